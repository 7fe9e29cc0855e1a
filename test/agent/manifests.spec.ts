// Proves that k3s never gets to see an outdated manifest, and that it does get every current one.
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { layoutUnder } from '../../src/adapters/k3s/layout.ts'
import { Manifests } from '../../src/adapters/k3s/manifests.ts'
import { ManifestGuard } from '../../src/agent/features/manifests/guard.ts'
import { configStateOf } from '../../src/agent/features/manifests/index.ts'
import type { ConfigState } from '../../src/agent/features/manifests/verdict.ts'
import type { NodeGlance } from '../../src/core/node.ts'
import type { Distribution } from '../../src/core/ports.ts'
import { JsonCache } from '../../src/system/json-cache.ts'
import { node, Site } from '../core/planner/site.ts'

const start = {
  kind: 'start',
  role: 'server',
  files: [],
  allow: 'all',
  barred: [],
  restart: false,
  direct: [],
} as const

/** A server whose k3s applies shop.yaml whenever it can see it. `applied` is the cluster's version. */
function serverOf(applied: string, configured = ['apps/shop.yaml']) {
  const layout = layoutUnder(mkdtempSync(join(tmpdir(), 'muster-manifests-')))
  onTestFinished(() => rmSync(layout.root, { recursive: true }))
  const directory = join(layout.server, 'manifests')
  const file = join(directory, 'apps/shop.yaml')
  mkdirSync(join(directory, 'apps'), { recursive: true })
  const world = { applied, config: 'unknown' as ConfigState, hasApi: true, isRejected: false }
  const deploy = (): void => void (existsSync(file) && (world.applied = readFileSync(file, 'utf8')))
  const ask = async () => {
    const spec = world.isRejected
      ? {}
      : { checksum: createHash('sha256').update(world.applied).digest('hex') }
    const items = world.applied === '' ? [] : [{ metadata: { name: 'shop' }, spec }]
    return world.hasApi ? { status: 200, body: { items } } : { status: 503, body: {} }
  }
  const boot = async (version: string, config: ConfigState): Promise<ManifestGuard> => {
    writeFileSync(file, version)
    world.config = config
    const guard = new ManifestGuard({
      manifests: new Manifests(layout, { ask }),
      configured: new Set(configured),
      configState: async () => world.config,
      memory: new JsonCache(join(layout.root, 'memory.json')),
      logger: { info: () => undefined },
    })
    await guard.guarding({ run: deploy } as unknown as Distribution).run(start)
    for (const _ of ['compares', 'sees the result']) await guard.reconcile().then(deploy)
    return guard
  }
  return { world, boot, deploy, directory }
}

it.each([
  ['a replacement from the first ISO', 'outdated', 'ConfigOutdated'],
  ['the same after an abort, or a restore onto new machines', 'unknown', 'DiffersFromCluster'],
] as const)('withholds the manifest of %s until a rollout', async (_, config, reason) => {
  const { world, boot, directory } = serverOf('v2')
  const { condition } = await boot('v1', config)
  expect(world.applied).toBe('v2')
  expect(condition).toMatchObject({
    status: 'false',
    reason,
    message: expect.stringContaining('apps/shop.yaml'),
  })
  expect((await boot('v3', 'current')).condition?.status).toBe('true')
  expect([world.applied, readdirSync(join(directory, 'apps'))]).toEqual(['v3', ['shop.yaml']])
})

it.each([true, false])('withholds that of a server that was off, with an API: %s', async (hasApi) => {
  const { world, boot } = serverOf('v1')
  await boot('v1', 'current')
  Object.assign(world, { applied: 'v2', hasApi })
  await boot('v1', hasApi ? 'unknown' : 'current')
  expect(world.applied).toBe('v2')
})

it('goes back to an earlier version only if that is rolled out', async () => {
  const { world, boot } = serverOf('v1')
  await boot('v1', 'unknown')
  await boot('v2', 'current')
  await boot('v1', 'outdated')
  await boot('v1', 'unknown')
  expect(world.applied).toBe('v2')
  await boot('v1', 'current')
  expect(world.applied).toBe('v1')
})

it('withholds as soon as a rollout begins, because k3s may restart', async () => {
  const { world, boot, deploy } = serverOf('v1')
  const guard = await boot('v1', 'current')
  world.config = 'outdated'
  await guard.reconcile()
  world.applied = 'v2'
  deploy()
  expect(world.applied).toBe('v2')
})

it('withholds a file that an earlier configuration left, until it is edited', async () => {
  const { world, boot } = serverOf('v2', [])
  await boot('v1', 'current')
  expect(world.applied).toBe('v2')
  await boot('v3', 'current')
  expect(world.applied).toBe('v3')
})

it.each(['bootstrap', 'unknown'] as const)(
  'applies a manifest that is new to the cluster: %s',
  async (config) => {
    const { world, boot } = serverOf('')
    world.hasApi = config !== 'bootstrap'
    await boot('v1', config)
    expect(world.applied).toBe('v1')
  },
)

it('withholds a manifest of which the cluster has applied an unknown version in part', async () => {
  const { world, boot } = serverOf('v2')
  world.isRejected = true
  await boot('v1', 'unknown')
  expect(world.applied).toBe('v2')
})

it.each(['bootstrap', 'unknown'] as const)(
  'lets k3s retry a manifest that this server introduced: %s',
  async (config) => {
    const { world, boot } = serverOf('')
    world.isRejected = true
    await boot('v1', config)
    expect((await boot('v1', 'unknown')).condition?.status).toBe('true')
  },
)

it('applies an edit on a running server, also one that is undone', async () => {
  const { world, boot, deploy, directory } = serverOf('v1')
  const guard = await boot('v1', 'unknown')
  for (const version of ['v2', 'v1']) {
    writeFileSync(join(directory, 'apps/shop.yaml'), version)
    for (const _ of ['compares', 'sees the result']) await guard.reconcile().then(deploy)
    expect(world.applied).toBe(version)
  }
})

it("leaves k3s' own files alone, and those that it ignores", async () => {
  const { world, boot, directory } = serverOf('')
  const names = ['coredns.yaml', 'notes.txt', 'traefik.yaml.skip']
  for (const name of names) writeFileSync(join(directory, name), '')
  world.hasApi = false
  await boot('v1', 'outdated')
  expect(readdirSync(directory)).toEqual(['apps', ...names])
})

it("trusts the plan's configuration only while a majority of the voters is reachable", async () => {
  const site = new Site(3).born()
  site.settle()
  const { header, body } = site.certified().plan
  const chain = { newest: { plan: { header, body: { ...body, rollout: { config: { id: 'new' } } } } } }
  const stateWith = (state: 'done' | 'refused'): Promise<ConfigState> =>
    configStateOf({ chain, membership: site.view() } as unknown as NodeGlance, {
      tried: async () => undefined,
      look: async () => ({ state, detail: '' }),
    })
  expect([await stateWith('done'), await stateWith('refused')]).toEqual(['current', 'outdated'])
  site.kill(node(2), node(3))
  expect(await stateWith('done')).toBe('unknown')
})
