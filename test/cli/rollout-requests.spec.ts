// Proves what `muster rollout delegate` and `restart` sign, and what they refuse first.
import { generateKeyPairSync } from 'node:crypto'
import { afterEach, beforeEach, expect, it } from 'vitest'
import type { RolloutResource } from '../../src/api/resources.ts'
import { FakeSite, machine, release } from './fake-site.ts'

const newKey = (): string =>
  String(generateKeyPairSync('ed25519').publicKey.export({ type: 'spki', format: 'pem' }))
const delegate = 'delegate --repository registry.example.com/os'
const halted = { image: release, state: 'halted', items: [machine('h1', { progress: 'refused' })] } as const

let site: FakeSite
beforeEach(async () => {
  site = new FakeSite()
  await site.listen()
  site.imageKeys = [newKey()]
  site.change({ level: 5 })
  site.onOrder = ({ serial, restart }) => ({ applied: serial, restart, state: 'going' })
})
afterEach(() => site.agent.close())

const rollout = (line: string) => site.sign('rollout', ...line.split(' '))

it.each<[string, Partial<RolloutResource>, string]>([
  [`${delegate}:1.0`, {}, 'chooses the tag'],
  [`${delegate} --verify-key package.json`, {}, 'not an image key'],
  ['restart', halted, 'image 0.3.0 is halted'],
  ['restart', { image: release, state: 'done', isPaused: true }, 'is paused'],
  ['restart --only h9', {}, "no node 'h9'"],
  ['restart --only h2', { without: [machine('h2').nodeId] }, 'no node to reboot'],
  ['restart', { items: [machine('h1', { system: null })] }, 'no node to reboot'],
])('refuses `%s` (case %#)', async (line, change, words) => {
  site.change(change)
  expect((await rollout(line)).stderr).toContain(words)
  expect(site.orders).toEqual([])
})

it('does not give a failed image to the next node by a delegation', async () => {
  // The image had replaced this restart.
  site.change({ ...halted, restart: { at: 'noon', imageId: '', nodes: [] } })
  expect(await rollout(delegate)).toMatchObject({ code: 0 })
  expect(site.orders[0]).not.toHaveProperty('restart')
  expect(site.orders).toMatchObject([
    { image: null, channel: { reference: 'oci:registry.example.com/os', after: '0.3.0', isDelegated: true } },
  ])
})

it('drops a failed image from a delegation, and keeps the configuration that works', async () => {
  const config = { ...release, id: 'c1'.repeat(32), version: 'noon' }
  const system = { ...machine('h1').system!, configId: 'c1'.repeat(8) }
  site.change({
    ...halted,
    config,
    items: [machine('h1', { progress: 'refused', system }), machine('h2', { progress: 'ready' })],
  })
  await rollout(delegate)
  expect(site.orders).toMatchObject([{ image: null, config }])
})

it.each([
  ['done', false],
  ['off', true],
] as const)('a delegation after a restart whose last node is %s keeps it: %s', async (progress, isKept) => {
  const items = [machine('h1'), machine('h2', { progress })]
  site.change({ state: 'done', items, restart: { at: 'noon', imageId: '', nodes: [machine('h2').nodeId] } })
  await rollout(delegate)
  expect('restart' in site.orders[0]!).toBe(isKept)
})

it('restarts once when it is repeated, and excludes a node only from that restart', async () => {
  for (const _ of [1, 2]) expect(await rollout('restart --without h5 --no-wait')).toMatchObject({ code: 0 })
  const nodes = ['h1', 'h2', 'h3', 'h4'].map((name) => machine(name).nodeId)
  expect(site.orders).toMatchObject([{ without: [], restart: { nodes } }])
})

it('keeps the window of an image that an offline node lacks', async () => {
  const pace = { ...site.rollout.pace, window: { from: 60, until: 120 } }
  site.change({
    image: release,
    state: 'done',
    pace,
    items: [machine('h1'), machine('h4', { progress: 'off' })],
  })
  await rollout('restart --only h1 --no-wait')
  expect(site.orders).toMatchObject([{ pace }])
})
