// Proves that a voter gives an initialiser time anew with each progress that it shows, and each new one all of its time,
// and that a new voter gets the words of the others.
import { expect, it } from 'vitest'
import type { ClusterPlan } from '../../../src/core/model/plan.ts'
import type { MemberPhase } from '../../../src/core/model/member.ts'
import type { History } from '../../../src/core/node/history.ts'
import { Moment } from '../../../src/core/node/moment.ts'
import type { NodeInit } from '../../../src/core/node/node-view.ts'
import { Outbox } from '../../../src/core/node/outbox.ts'
import { Quarantine } from '../../../src/core/node/quarantine.ts'
import { Statements } from '../../../src/core/node/statements.ts'
import { certifiedCharter, cryptoOf, id } from '../consensus/decisions.ts'
import { recordOf } from '../membership/virtual-network.ts'

const charter = certifiedCharter().plan
const { voters, clusterId, networkId } = charter.header
const self = voters[0]!
const { initTimeoutMs } = charter.body.spec.timers

function granted(number: number, initialiser: string): ClusterPlan {
  const grant = { number, team: [initialiser] }
  return { ...charter, header: { ...charter.header, phase: 'granted', generation: number, grant } }
}

/** The words of the first voter under a plan that the test may replace. */
function wordsUnder(now: { plan: ClusterPlan }): {
  readonly words: Statements
  readonly moment: Moment
  readonly outbox: Outbox
} {
  const moment = new Moment(0)
  const history = {
    get plan() {
      return now.plan
    },
    spec: charter.body.spec,
    get chain() {
      return { headers: [{ header: now.plan.header }] }
    },
  } as unknown as History
  const stored = { values: {}, chain: [] }
  const init = { self, networkId, crypto: cryptoOf(self), operatorKey: 'none', stored } as unknown as NodeInit
  const [outbox, quarantine] = [new Outbox(self), new Quarantine(self, 'boot', undefined)]
  return { words: new Statements({ init, moment, outbox, quarantine }, history), moment, outbox }
}

it('a grant stalls only if nothing new is heard of its initialiser for as long as the spec says', () => {
  const now = { plan: granted(1, voters[1]!) }
  const { words, moment } = wordsUnder(now)
  const hasStalled = (at: number): boolean => {
    moment.advance(at, at)
    words.testify({ self, members: [] }, [])
    return words
      .all()
      .some(
        ({ statement }) => statement.kind === 'stalled' && statement.grant === now.plan.header.grant?.number,
      )
  }
  const report = (phase: MemberPhase, note: string): void =>
    void words.recorded(recordOf(voters[1]!, { phase, note, plan: { clusterId, generation: 1, hash: '' } }))

  words.adopted(now.plan)
  expect(hasStalled(initTimeoutMs - 1)).toBe(false)
  report('k3s-starting', 'creating the certificate authority')
  expect(hasStalled(2 * initTimeoutMs - 2)).toBe(false)
  // What it has said before is no progress.
  report('k3s-starting', 'creating the certificate authority')
  expect(hasStalled(2 * initTimeoutMs)).toBe(true)

  now.plan = granted(2, voters[2] ?? id(2))
  words.adopted(now.plan)
  expect(hasStalled(3 * initTimeoutMs - 1)).toBe(false)
  expect(hasStalled(3 * initTimeoutMs)).toBe(true)
})

it('a new voter is told what was said before it became one', () => {
  const now = { plan: granted(1, voters[1]!) }
  const { words, outbox } = wordsUnder(now)
  words.adopted(now.plan)
  words.publish({ kind: 'initialised', grant: 1, caHash: 'aa' })
  outbox.drain()
  const { header } = now.plan
  now.plan = { ...now.plan, header: { ...header, voters: [...header.voters, id(5)] } }
  words.adopted(now.plan)
  expect(outbox.drain()).toMatchObject([
    { kind: 'send', to: id(5), message: { signed: { statement: { kind: 'initialised' } } } },
  ])
})
