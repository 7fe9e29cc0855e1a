// Proves that the token which an agent shows is one with which a machine joins: with the secret and an operator of today.
import { expect, it } from 'vitest'
import { presentToken } from '../../src/agent/api/present-access.ts'
import { tokenPrimitives } from '../../src/components/keys.ts'
import { firstAccess } from '../../src/core/model/access.ts'
import type { NodeView } from '../../src/core/node.ts'
import { keysOf } from '../../src/core/token/key-schedule.ts'
import { parseToken } from '../../src/core/token/text.ts'
import type { NetworkToken } from '../../src/core/token/token.ts'

const [first, second] = ['a1'.repeat(32), 'b2'.repeat(32)]
const token: NetworkToken = {
  version: 1,
  name: 'site',
  secret: new Uint8Array(32).fill(1),
  operatorKey: first,
  addresses4: '10.144.0.0/16',
  bootstrapPeers: [],
}

function shown(
  secrets: readonly string[],
  operators?: readonly string[],
  admittedBy?: string,
  voters: readonly string[] = [],
): NetworkToken {
  const body = { operatorKey: first, access: { ...firstAccess(first, 'open'), operators } }
  const newest = operators === undefined ? undefined : { plan: { body, header: { voters } } }
  const view = {
    secrets,
    chain: { newest },
    membership: { members: [] },
    own: { nodeId: 'self', specKeys: admittedBy ? { pass: `1.${admittedBy}.00` } : {} },
  } as unknown as NodeView
  const parsed = parseToken(presentToken(view, token).token, tokenPrimitives)
  if (!parsed.ok) throw new Error(parsed.detail)
  return parsed.token
}

it('is that of the file as long as nothing has changed', () => {
  expect(shown([])).toEqual(token)
  expect(shown(['01'.repeat(32)], [first, second])).toEqual(token)
})

it('has the new secret, in the same network', () => {
  const present = shown(['02'.repeat(32), '01'.repeat(32)], [first])
  expect(present.secret).toEqual(new Uint8Array(32).fill(2))
  expect(keysOf(present, tokenPrimitives).networkId).toBe(keysOf(token, tokenPrimitives).networkId)
})

it('names the key that has admitted most voters', () => {
  expect(shown([], [first, second], second, ['self']).operatorKey).toBe(second)
  expect(shown([], [first, second], second, ['self', 'b', 'c']).operatorKey).toBe(first)
})

it('names an operator that is left: machines follow no cluster that does not know the one in their token', () => {
  expect(shown([], [second]).operatorKey).toBe(second)
  // Of several, the one that signed the passes of the members.
  const third = 'ef'.repeat(32)
  expect(shown([], [second, third], third).operatorKey).toBe(third)
})
