// Proves which images the nodes hold at each step, and that one that arrives without them gets no pods.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { appPortsOf, emptyCluster, indexOf } from '../../../simulations/sequences/site/apps.ts'
import type { AppStep } from '../../../src/api/app-resources.ts'
import { Coordinator } from '../../../src/agent/features/apps/coordinator.ts'
import { Holder } from '../../../src/agent/features/apps/holder.ts'
import { Memory } from '../../../src/agent/features/apps/memory.ts'
import type { Announcement } from '../../../src/agent/features/apps/wire.ts'
import { onePass } from '../../support/controllers.ts'
import { VirtualTime } from '../../support/virtual-time.ts'

/** All releases use the tag `stable`, and their id is their image's digest. */
const index = async (id: string) => indexOf('stable', [], { sha256: id, bytes: 0, list: '' })
const library = { index, get: index, prune: async () => undefined }

async function newSite() {
  const root = mkdtempSync(join(tmpdir(), 'muster-apps-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  const [cluster, time, holders, tainted] = [
    emptyCluster(),
    new VirtualTime(),
    new Map<string, Holder>(),
    new Set<string>(),
  ]
  const situation = () => ({
    coordinator: 'a',
    nodes: [...holders.keys()].map((id) => ({ id, name: id, runsPods: true })),
  })
  const boot = async (self: string, pinned = new Map<string, string>()) => {
    const init = {
      ...appPortsOf(() => cluster, pinned),
      self,
      time,
      situation,
      library,
      memory: await Memory.open(join(root, self), time),
      appStore: { share: async () => undefined },
      facts: { arch: 'x64' },
      // The role does not apply to a node that already runs pods.
      config: { k3s: { enabled: true }, isWitness: self === 'a' },
    }
    holders.set(self, new Holder(init as never))
    return init
  }
  const pinned = new Map<string, string>()
  const coordinator = new Coordinator({
    ...(await boot('a', pinned)),
    lease: {},
    exchange: { announce: (id: string, announcement: Announcement) => holders.get(id)!.hear(announcement) },
    workloads: {
      setTaint: async (node: string, isOn: boolean) => (isOn ? tainted.add(node) : tainted.delete(node)),
    },
  } as never)
  /** Only these nodes get to their images. Returns the tainted ones. */
  const after = async (seconds: number, ...working: readonly string[]): Promise<string> => {
    await coordinator.announce()
    for (const id of working) await holders.get(id)!.reconcile(onePass)
    await time.pass(1_000 * seconds)
    await coordinator.reconcile()
    return [...tainted].join()
  }
  const enter = async (step: AppStep, ...releases: readonly string[]): Promise<void> => {
    const [wanted = null, running = null, previous = null] = releases.map((release) => ({
      release,
      version: release,
    }))
    const record = {
      name: 'shop',
      serial: 1,
      step,
      wanted,
      running,
      previous,
      message: '',
      touched: [],
      installed: [],
      notes: [],
      restoreHints: [],
    }
    await coordinator.write(record as never, cluster.records['shop']?.version ?? '')
    await after(30, ...holders.keys())
  }
  return { boot, after, enter, pinned, holders }
}

it('moves a tag only with the upgrade, and deletes what is older than the previous release', async () => {
  const { enter, pinned } = await newSite()
  const steps = [
    ['running', '2 2 1', '2 of 1,2'],
    ['spreading', '3 2 1', '2 of 1,2,3'],
    ['upgrading', '3 2 1', '3 of 1,2,3'],
    ['rolling-back', '3 2 1', '2 of 1,2,3'],
    ['failed', '3 2 1', '2 of 1,2'],
    ['running', '4 4 2', '4 of 2,4'],
  ] as const
  for (const [step, releases, expected] of steps) {
    await enter(step, ...releases.split(' '))
    const held = `${pinned.get('example.com/web:stable')} of ${[...new Set(pinned.values())].toSorted().join()}`
    expect([step, held.replaceAll('sha256:', '')]).toEqual([step, expected])
  }
})

it('taints a node that is new or has missed a release, until it has the images or ten minutes have passed', async () => {
  const { boot, after, enter, holders } = await newSite()
  await enter('running', '1', '1')
  await boot('b')
  expect(await after(2)).toBe('b')
  expect(await after(2, 'b')).toBe('')
  await boot('b')
  expect(await after(30)).toBe('')
  holders.delete('b')
  await enter('running', '2', '2', '1')
  await boot('b')
  expect(await after(590)).toBe('b')
  expect(await after(20)).toBe('')
})
