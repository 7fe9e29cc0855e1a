// Proves that an agent whose site file has the first token goes on under the newest secret on its disk: a machine with
// the new token reaches it, and one that has only the old token does not.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'
import { readFacts } from '../../src/adapters/facts.ts'
import { openState } from '../../src/adapters/store/open-state.ts'
import { newNetwork } from '../../src/client/operator.ts'
import { tokenPrimitives } from '../../src/components/index.ts'
import { defaults } from '../../src/config/index.ts'
import { hex } from '../../src/core/model/bytes.ts'
import type { NetworkEvent } from '../../src/core/ports.ts'
import { rotated } from '../../src/core/token/key-schedule.ts'
import { formatToken, parseToken } from '../../src/core/token/text.ts'
import { canNetns, createNetLab } from '../support/netns.ts'
import type { NetProcess } from '../support/netns.ts'

const program = fileURLToPath(new URL('network-child.ts', import.meta.url))

/** What an agent keeps that was told a new secret. */
async function keep(root: string, secrets: readonly Uint8Array[]): Promise<void> {
  const { birth } = readFacts({ root, excludedLinks: ['muster0'], statePath: root })
  const directory = join(root, 'var/lib/muster')
  const { store } = await openState({ directory, birth, createSeed: () => new Uint8Array(32).fill(7) })
  await store.persist([{ op: 'put', key: 'secrets', value: { secrets: secrets.map(hex) } }])
  await store.close()
}

describe.skipIf(!canNetns)('a new secret (skipped without root and network namespaces)', () => {
  it('counts from the next start on, also under the old token', async () => {
    const { token: text } = newNetwork({ name: 'site' })
    const parsed = parseToken(text, tokenPrimitives)
    if (!parsed.ok) throw new Error(parsed.detail)
    const later = rotated(parsed.token, new Uint8Array(32).fill(9), tokenPrimitives)
    const roots = [0, 1, 2].map(() => mkdtempSync(join(tmpdir(), 'muster-secret-')))
    const lab = await createNetLab('muster-secret', [
      { ipv4: '10.9.0.1/24' },
      { ipv4: '10.9.0.2/24' },
      { ipv4: '10.9.0.3/24' },
    ])
    const start = (index: number, token: string): NetProcess =>
      lab.host(index).node(program, roots[index] ?? '', token, `/ip4/10.9.0.1/tcp/${defaults.port}`)
    const event = (child: NetProcess, kind: NetworkEvent['kind']): Promise<object> =>
      child.until(kind, (line) => ((line as NetworkEvent).kind === kind ? (line as object) : undefined))
    try {
      await keep(roots[0] ?? '', [later.secret, parsed.token.secret])
      const member = start(0, text)
      const self = await member.until('a start', (line) => (line as { readonly ready?: string }).ready)
      const newcomer = start(1, formatToken(later, tokenPrimitives))
      expect(await event(newcomer, 'peer-up')).toMatchObject({ peer: self })
      const stranger = start(2, text)
      expect(await event(stranger, 'peer-refused')).toMatchObject({
        peer: self,
        code: 'TokenRotated',
        detail: expect.stringContaining('the token is an old one'),
      })
    } finally {
      await lab.close()
      for (const root of roots) rmSync(root, { recursive: true, force: true })
    }
  })
})
