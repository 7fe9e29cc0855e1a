// Proves that a peer that is not admitted gets the time to read why, and that only a verdict on its current token counts.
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
    own: () => ({ networks: [], port: 0, relays: false }),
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

it.each([
  [true, 'refused'],
  [false, 'failed'],
])('with the current secret: %s, counts the verdict that it was rotated as %s', async (isCurrent, told) => {
  const [ours, theirs] = await streamPair()
  const connection = { remotePeer: 'member', remoteAddr: '', close: () => Promise.resolve() }
  const terms = { session: drawSession(), version: 1 }
  const key = new Uint8Array(32)
  const heard: string[] = []
  const setup = new LinkSetup({
    ...terms,
    self: 'old',
    limits: { ...defaultLimits, admissionTimeoutMs: 600_000 },
    key: () => key,
    own: () => ({ networks: [], port: 0, relays: false }),
    barred: () => undefined,
    isCurrent: () => isCurrent,
    refused: () => heard.push('refused'),
    failed: () => heard.push('failed'),
  } as unknown as LinkSetupInit)
  const answered = setup.answer(connection as unknown as Connection, ours)
  const stream = admissionStream(framesOf(theirs), 1_024, new AbortController().signal)
  const barred = { code: 'NotAdmitted', detail: lockoutDetails.TokenRotated } as const
  await admit(stream, { ...terms, self: 'member', peer: 'old', role: 'opener', key, barred })
  await answered
  expect(heard).toEqual([told])
})
