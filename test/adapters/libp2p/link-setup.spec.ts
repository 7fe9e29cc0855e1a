// Proves that a peer that is not admitted gets the time to read why: the connection stays open until it hangs up.
import { setImmediate as tick } from 'node:timers/promises'
import type { Connection } from '@libp2p/interface'
import { streamPair } from '@libp2p/utils'
import { expect, it, vi } from 'vitest'
import { admit, drawSession, lockoutDetails } from '../../../src/adapters/libp2p/admission.ts'
import { LinkSetup, type LinkSetupInit } from '../../../src/adapters/libp2p/link-setup.ts'
import { admissionStream, framesOf } from '../../../src/adapters/libp2p/peer-link.ts'
import { defaultLimits } from '../../../src/adapters/libp2p/settings.ts'

it('leaves it to a peer with a rotated token to hang up', async () => {
  const [ours, theirs] = await streamPair()
  const close = vi.fn<() => Promise<void>>(() => Promise.resolve())
  const connection = Object.assign(new EventTarget(), {
    remotePeer: 'old',
    remoteAddr: '',
    status: 'open',
    close,
  })
  const terms = { session: drawSession(), version: 1 }
  const key = new Uint8Array(32)
  const setup = new LinkSetup({
    ...terms,
    self: 'member',
    limits: { ...defaultLimits, admissionTimeoutMs: 600_000 },
    key: () => key,
    barred: () => ({ code: 'NotAdmitted', detail: lockoutDetails.TokenRotated }),
    refused: () => undefined,
  } as unknown as LinkSetupInit)
  const answered = setup.answer(connection as unknown as Connection, ours)
  const stream = admissionStream(framesOf(theirs), 1_024, new AbortController().signal)
  const verdict = await admit(stream, { ...terms, self: 'old', peer: 'member', role: 'opener', key })
  expect(verdict).toMatchObject({ by: 'them', code: 'TokenRotated' })
  await tick()
  expect(close).not.toHaveBeenCalled()
  connection.dispatchEvent(new Event('close'))
  await answered
  expect(close).toHaveBeenCalled()
})
