// Proves that a cluster raises its level when each of its machines understands the next one, and not before; that a plan
// of level 1 has the forms that muster 0.1.0 reads, and one of level 2 says the same in codes.
import { describe, expect, it } from 'vitest'
import { isCause } from '../../../src/core/model/cause.ts'
import { encodeCanonical, decodeStrict } from '../../../src/core/model/codec.ts'
import { announce, announced, levelMax, levelOf } from '../../../src/core/model/level.ts'
import { changeOf } from '../../../src/core/model/plan.ts'
import { certifiedPlanCodec } from '../../../src/core/model/wire.ts'
import { Site, node, operatorKey } from './site.ts'

const old = { version: '0.1.0' }
const today = { version: announce('0.2.0', levelMax) }

type Versions = readonly { readonly version: string }[]

/** A settled site whose machines have these versions. */
function settled(versions: Versions): Site {
  const site = new Site(versions.length)
  versions.forEach((facts, index) => site.set(node(index + 1), { facts }))
  site.born().settle()
  return site
}

it('announces a level beside the version, and takes a version without one for level 1', () => {
  expect(announced(announce('1.2.3-rc.1', 7))).toEqual({ version: '1.2.3-rc.1', level: 7 })
  expect(announced('0.1.0')).toEqual({ version: '0.1.0', level: 1 })
  expect(announce('0.1.0', 1)).toBe('0.1.0')
})

describe('the level of a cluster', () => {
  it('is the highest from the charter on where all understand it', () => {
    const site = settled([today, today, today])
    expect(levelOf(site.history[0]?.header)).toBe(levelMax)
  })

  it('stays 1 beside one old machine, and rises in one plan when that is upgraded', () => {
    const site = settled([today, today, today, old])
    expect(levelOf(site.chain())).toBe(1)
    expect('level' in site.chain()).toBe(false)
    site.set(node(4), { facts: today })
    expect(site.next()).toMatchObject({ kind: 'propose', done: [{ code: 'level-raised', level: levelMax }] })
    site.propose()
    expect(levelOf(site.chain())).toBe(levelMax)
    expect(site.next().kind).toBe('nothing')
  })

  it('waits for a machine that is off, whose version nobody has heard of since', () => {
    const site = settled([today, today, today, old])
    site.kill(node(4))
    site.settle()
    expect(levelOf(site.chain())).toBe(1)
  })

  it('does not rise in the plan that retires the last old machine, which has to read that plan', () => {
    const site = settled([today, today, today, today, today, old])
    site.leave(node(6))
    site.settle()
    const retiring = site.history.find(({ body }) => body.retired.length > 0)
    expect([levelOf(retiring?.header), levelOf(site.chain())]).toEqual([1, levelMax])
    expect(retiring).toBeDefined()
  })

  it('keeps machines outside that cannot read its plans, and says so', () => {
    const site = settled([today, today, today])
    site.set(node(4), { facts: old })
    expect(site.next()).toMatchObject({ kind: 'nothing', waits: [{ code: 'too-old', nodes: [node(4)] }] })
    site.set(node(4), { facts: today })
    expect(site.next()).toMatchObject({ done: [{ code: 'nodes-joined' }] })
  })
})

describe.each<readonly [string, Versions]>([
  ['level 1', [today, today, today, old]],
  ['the highest level', [today, today, today, today]],
])('a plan of %s', (_name, versions) => {
  it('names an addition and a removal that decide alike, and survives the wire', () => {
    const site = settled(versions)
    const server = site.servers()[1] ?? ''
    site.kill(server)
    const kinds = []
    for (let round = 0; round < 4; round++) {
      site.report()
      if (site.next().kind === 'nothing') break
      site.propose()
      kinds.push(changeOf(site.chain())?.kind)
      const whole = site.certified()
      expect(decodeStrict(certifiedPlanCodec, encodeCanonical(whole))).toEqual(whole)
    }
    expect(kinds).toEqual(['remove', 'add', undefined])
  })

  it('says that a machine was removed by order, and that one could not join', () => {
    const site = settled(versions)
    const worker = site.certified().plan.body.assignments.find(({ role }) => role === 'worker')?.nodeId ?? ''
    site.kill(worker)
    site.say(operatorKey, { kind: 'remove', ...site.base(), subject: worker, incarnation: 1 })
    site.report()
    site.propose()
    const [grave] = site.certified().plan.body.retired
    expect(isCause(grave?.reason ?? '', 'removed-by-order')).toBe(true)
    expect(isCause(grave?.reason ?? '', 'could-not-join')).toBe(false)
  })
})
