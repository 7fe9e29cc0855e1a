// Proves that a node says that it has the network's new secret only when that opens its own door, and starts with the
// secret that its plan names: the others end the former one by its word.
import { expect, it } from 'vitest'
import { firstAccess } from '../../../src/core/model/access.ts'
import { Keyring } from '../../../src/core/node/keyring.ts'
import { Outbox } from '../../../src/core/node/outbox.ts'
import { secretsAtStart } from '../../../src/core/token/secrets.ts'
import { virtualCrypto, virtualId } from '../../support/virtual-cluster.ts'

const [first, second] = ['11'.repeat(32), '22'.repeat(32)]
const crypto = virtualCrypto('operator')
const secret = crypto.digest('muster/secret/1', { secret: second })
const assignments = [0, 1].map((index) => ({ nodeId: virtualId(index) }))

function planWith(access: object): never {
  return {
    header: { voters: [] },
    body: { assignments, access: { ...firstAccess('none', 'open'), ...access } },
  } as never
}

it('takes a secret before the plan names it, and shows and uses it only then', () => {
  const outbox = new Outbox(virtualId(0))
  const init = { self: virtualId(0), crypto, secrets: [first], stored: { values: {} } }
  const keyring = new Keyring({ init, outbox, moment: { now: 0 } } as never)
  const stored = () =>
    outbox
      .drain()
      .flatMap((effect) => (effect.kind === 'persist' ? effect.writes.map(({ value }) => value) : []))
  const order = { statement: { kind: 'access', serial: 1, secret }, signer: 'operator' } as never
  const [before, after] = [planWith({}), planWith({ serial: 1, secret })]
  const view = { self: virtualId(0), members: [] }

  expect(keyring.take(second, before, [order])).toBe(true)
  keyring.settle(before, [order], view, [])
  expect(keyring.shown(before)).toBeUndefined()
  expect(keyring.secrets).toEqual([first])
  // The others have only the first one, so a restart must not begin with the second.
  expect(secretsAtStart(stored()[0], first)).toEqual([first, second])

  keyring.settle(after, [], view, [])
  expect(keyring.shown(after)).toBe(secret.slice(0, 16))
  expect(keyring.secrets).toEqual([second, first])
  expect(secretsAtStart(stored()[0], first)).toEqual([second, first])
})

it('stores the secret with which it joined: a rollout may put a file with an earlier token in place of its own', () => {
  const outbox = new Outbox(virtualId(0))
  const init = { self: virtualId(0), crypto, secrets: [second], stored: { values: {} } }
  const keyring = new Keyring({ init, outbox, moment: { now: 0 } } as never)
  keyring.settle(planWith({ serial: 1, secret }), [], { self: virtualId(0), members: [] }, [])
  const [stored] = outbox.drain().flatMap((effect) => (effect.kind === 'persist' ? effect.writes : []))
  expect(secretsAtStart(stored?.value, first)).toContain(second)
})

it("uses the secret of a changed token first once its plan's is refused, also after a restart", () => {
  const third = '33'.repeat(32)
  const [plan, view] = [planWith({ serial: 1, secret }), { self: virtualId(0), members: [] }]
  const alone = {
    ...(plan as object),
    body: { ...(plan as { body: object }).body, assignments: [] },
  } as never
  let kept: unknown = { secrets: [second, first] }
  const start = (): Keyring => {
    const outbox = new Outbox(virtualId(0))
    const secrets = secretsAtStart(kept, third)
    const init = { self: virtualId(0), crypto, secrets, stored: { values: { secrets: kept } } }
    const keyring = new Keyring({ init, outbox, moment: { now: 0 } } as never)
    keyring.settle(alone, [], view, [])
    for (const effect of outbox.drain()) if (effect.kind === 'persist') kept = effect.writes[0]?.value
    return keyring
  }
  expect(start().secrets).toEqual([second, third])

  const keyring = start()
  expect(keyring.secrets).toEqual([second, third])
  keyring.noteRotated(alone)
  keyring.settle(alone, [], view, [])
  expect(keyring.secrets).toEqual([third, second])

  // The changed token is refused too, so it may be the older one.
  keyring.noteRotated(alone)
  keyring.settle(alone, [], view, [])
  expect(keyring.secrets).toEqual([second, third])
})

it('never goes back to the secret of a token that it has had before', () => {
  const stored = { values: { secrets: { secrets: [second, first] } } }
  const init = { self: virtualId(0), crypto, secrets: secretsAtStart(stored.values.secrets, first), stored }
  const keyring = new Keyring({ init, outbox: new Outbox(virtualId(0)), moment: { now: 0 } } as never)
  const plan = planWith({ serial: 1, secret })
  keyring.noteRotated(plan)
  keyring.settle(plan, [], { self: virtualId(0), members: [] }, [])
  expect(keyring.secrets[0]).toBe(second)
})
