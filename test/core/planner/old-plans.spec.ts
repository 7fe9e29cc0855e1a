// Proves that plans of every level are still read and verified, and that a node which holds one below the oldest supported
// level changes nothing but the level.
//
// old-plans.cbor holds the certified plans of a simulated site with real keys, written by the released cores. 0.1.0 founded
// it, replaced a server and retired a worker. 0.2.0 changed the spec and the token, 0.3.0 closed admission and replaced a
// server, 0.4.0 banned one, and 0.5.0 raised the level.
import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { createCrypto } from '../../../src/adapters/crypto.ts'
import { identityFromSeed } from '../../../src/adapters/crypto/identity.ts'
import type { Chain } from '../../../src/core/consensus/chain.ts'
import { emptyChain, extendChain } from '../../../src/core/consensus/chain.ts'
import { decodeStrict, list } from '../../../src/core/model/codec.ts'
import { announce, levelMax, levelMin, levelOf } from '../../../src/core/model/level.ts'
import type { ClusterPlan } from '../../../src/core/model/plan.ts'
import { certifiedPlanCodec } from '../../../src/core/model/wire.ts'
import { refuseRequest } from '../../../src/core/node/signed-requests.ts'
import { vetPlan } from '../../../src/core/node/vet.ts'
import type { Planned } from '../../../src/core/planner/context.ts'
import { judge } from '../../../src/core/planner/judge.ts'
import { planNext } from '../../../src/core/planner/next.ts'
import { causeText } from '../../../src/core/planner/sentences.ts'
import { node, Site } from './site.ts'

const crypto = createCrypto({ identity: identityFromSeed(new Uint8Array(32)) })
const stored = new Uint8Array(readFileSync(new URL('old-plans.cbor', import.meta.url)))
const certified = decodeStrict(list(certifiedPlanCodec, 100), stored)
const charter = certified[0]!.plan
const { networkId } = charter.header

/** The chain up to each plan, with its certificates verified. */
const chains = certified.map((newest, generation): Chain => {
  const links = certified
    .slice(0, generation + 1)
    .map(({ plan, certificate }) => ({ header: plan.header, certificate }))
  const extension = extendChain(emptyChain, networkId, links, newest, crypto)
  if (extension.kind !== 'extended') throw new Error(`plan ${generation} is ${extension.kind}`)
  return extension.chain
})

function planOf({ newest }: Chain): ClusterPlan {
  return newest!.plan
}

it('a node follows each stored plan from every earlier one, and from none', () => {
  expect(new Set(chains.map((chain) => levelOf(planOf(chain).header)))).toEqual(new Set([1, 2, 3, 4, 5]))
  const { operatorKey, prefix6 } = charter.body
  const init = { crypto, operatorKey, prefix6, bootstrap: { mode: 'auto' } } as never
  for (const [generation, offered] of chains.entries())
    for (const held of [emptyChain, ...chains.slice(0, generation)])
      expect(
        vetPlan(init, held, offered, () => true),
        `${held.headers.length - 1} to ${generation}`,
      ).toBeUndefined()
})

it("shows the sentences of level 1 in today's words", () => {
  const shown = certified.flatMap(({ plan }) => plan.body.assignments.map(({ reason }) => causeText(reason)))
  expect(shown).toEqual(
    expect.arrayContaining([
      'the first server, which creates the cluster',
      'one of the initial servers',
      'joined as a worker',
    ]),
  )
  expect(shown.filter((text) => /initialiser|are gone/.test(text))).toEqual([])
})

describe.each(
  chains
    .filter((chain) => levelOf(planOf(chain).header) < levelMin)
    .map((chain) => [planOf(chain).header.generation, chain] as const),
)('under stored plan %i, which is below the oldest supported level', (_, chain) => {
  const { header, body } = planOf(chain)

  /** What a voter plans if one node announces this level. A new machine waits, so there is always something to do. */
  function plannedBeside(level: number): Planned {
    const site = new Site(0)
    for (const { nodeId } of body.assignments) site.set(nodeId, {})
    site.set(node(1), {})
    const self = header.voters.find((id) => body.access?.banned.includes(id) !== true)!
    site.set(self, { facts: { version: announce('0', level) } })
    const members = site.view().members.map((one) => ({ ...one, record: { ...one.record, networkId } }))
    return planNext({
      ...{ self, networkId, crypto, view: { self, members }, now: site.now, clock: 0, graceUntil: 0 },
      ...{ parent: chain.newest!, secrets: [], statements: [], leavers: [], etcdAnswers: true },
    })
  }

  it('nothing is planned or accepted while a node is too old', () => {
    expect(plannedBeside(levelMin - 1)).toEqual({ kind: 'nothing', waits: [{ code: 'level-too-low' }] })
    const { epoch, clusterId } = header
    const request = { kind: 'spec', networkId, epoch, clusterId, serial: 9, spec: body.spec } as const
    expect(refuseRequest(request, { header, body }, new Site(0).view())?.reason).toBe('OlderMachines')
  })

  it.each([levelMin, levelMax])('a plan that only raises the level to %i follows once none is', (level) => {
    const planned = plannedBeside(level)
    if (planned.kind === 'nothing') throw new Error('no plan')
    expect(planned.done).toEqual([{ code: 'level-raised', level }])
    expect(judge({ header, body }, chain.hash, planned.plan, crypto)).toEqual({ ok: true })
  })
})
