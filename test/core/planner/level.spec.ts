// Proves that a cluster raises its level when each of its machines understands the next one, and not before, and that
// none is founded below the oldest supported level.
import { describe, expect, it } from 'vitest'
import { announce, announced, levelMax, levelMin, levelOf } from '../../../src/core/model/level.ts'
import { Site, node, nodes } from './site.ts'

const old = { version: announce('0', levelMin) }
const today = { version: announce('0', levelMax) }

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

  it('stays beside one old machine, and rises in one plan when that is upgraded', () => {
    const site = settled([today, today, today, old])
    expect(levelOf(site.chain())).toBe(levelMin)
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
    expect(levelOf(site.chain())).toBe(levelMin)
  })

  it('does not rise in the plan that retires the last old machine, which has to read that plan', () => {
    const site = settled([today, today, today, today, today, old])
    site.leave(node(6))
    site.settle()
    const retiring = site.history.find(({ body }) => body.retired.length > 0)
    expect([levelOf(retiring?.header), levelOf(site.chain())]).toEqual([levelMin, levelMax])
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

describe.each([1, levelMin - 1])('a machine that announces level %i', (level) => {
  const facts = { version: announce('0', level) }

  it('holds the charter back until it announces more', () => {
    const site = new Site(4)
    site.set(node(4), { facts })
    expect(site.charter(nodes(3))).toMatchObject({
      reason: 'OlderMachines',
      message: expect.stringMatching(/^host-aae cannot take part/),
    })
    site.set(node(4), { facts: today })
    expect(levelOf(site.born().chain())).toBe(levelMax)
  })

  it('does not once it is gone', () => {
    const site = new Site(4)
    site.set(node(4), { facts, liveness: 'dead' })
    expect(site.charter(nodes(3))).toMatchObject({ plan: { header: { level: levelMin } } })
  })
})
