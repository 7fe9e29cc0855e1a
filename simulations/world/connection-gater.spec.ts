// Proves that simulated machines let each other in by the rules of real ones: versions, bans, members and secrets.
import { describe, expect, it } from 'vitest'
import type { AccessList } from '../../src/core/ports.ts'
import { ConnectionGater } from './connection-gater.ts'
import type { Endpoint } from './endpoint.ts'

const endpoint = (index: number, secrets: readonly string[], version = 1): Endpoint => ({
  index,
  id: `node-${index}`,
  boots: 1,
  version,
  release: 'current',
  secrets,
  push: () => undefined,
})

/** Machine 0, whose core has said this, and machine 1. */
function gater(
  secrets: readonly [readonly string[], readonly string[]],
  door?: Partial<AccessList>,
): ConnectionGater {
  const made = new ConnectionGater(secrets.map((each, index) => endpoint(index, each)))
  for (const index of [0, 1]) made.started(index)
  if (door !== undefined) made.change(0, { kind: 'door', door: { banned: [], members: [], ...door } })
  return made
}

describe('simulated doors', () => {
  it.each([
    ['a common secret', [['a'], ['a']], {}, undefined],
    ['no common secret', [['a'], ['b']], {}, 'ForeignNetwork'],
    ['a former one of a member', [['b', 'a'], ['a']], { members: ['node-1'] }, undefined],
    ['a banned machine', [['a'], ['a']], { banned: ['node-1'], members: ['node-1'] }, 'NotAdmitted'],
  ] as const)('with %s', (_, secrets, door, code) => {
    const made = gater(secrets, door)
    // Both ends refuse, and say the same.
    expect([made.refusal(0, 1)?.code, made.refusal(1, 0)?.code]).toEqual([code, code])
  })

  it('tell a machine that has only a former secret that the token was rotated', () => {
    const made = gater([['b', 'a'], ['a']], {})
    expect([made.refusal(0, 1)?.code, made.refusal(1, 0)?.code]).toEqual(['NotAdmitted', 'TokenRotated'])
  })

  it('leave the link of a member that has another secret by now', () => {
    const made = gater([['a'], ['a']], { members: ['node-1'] })
    made.change(0, { kind: 'secrets', secrets: ['b'] })
    expect(made.refusal(0, 1)).toMatchObject({ code: 'ForeignNetwork' })
    made.change(1, { kind: 'door', door: { banned: [], members: ['node-0'] } })
    expect(made.refusal(0, 1, 'node-1')).toBeUndefined()
  })

  it('open again at a start, until the core says more', () => {
    const made = gater([['a'], ['a']], { banned: ['node-1'] })
    made.started(0)
    expect(made.refusal(0, 1)).toBeUndefined()
  })

  it('refuse another version, and name both', () => {
    const made = new ConnectionGater([endpoint(0, ['a'], 1), endpoint(1, ['a'], 2)])
    expect(made.refusal(0, 1)).toEqual({ code: 'ProtocolVersion', detail: 'protocol versions 1 and 2' })
  })
})
