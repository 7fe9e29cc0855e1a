// Proves in virtual time who writes a site's status, and how its healthy time is counted.
import { beforeEach, expect, it } from 'vitest'
import { checkHealth } from '../../../src/agent/features/apps/health.ts'
import { HealthyTime } from '../../../src/agent/features/fleet/healthy-time.ts'
import { Publisher, type PublisherInit } from '../../../src/agent/features/fleet/publisher.ts'
import { Watcher, type WatcherInit } from '../../../src/agent/features/fleet/watcher.ts'
import type { SiteStatus } from '../../../src/api/fleet-resources.ts'
import type { Health } from '../../../src/apps/ports.ts'
import { runControllers } from '../../support/controllers.ts'
import { VirtualTime } from '../../support/virtual-time.ts'

const secret = Buffer.alloc(32, 7)
const planned = ['h1', 'h2'].map((nodeId) => ({ nodeId, name: nodeId, role: 'control-plane' }))
const diskFull = { type: 'K3sDiskSpace', reason: 'Full', message: 'It holds hunter2.', hint: '' }

/** Two servers with one application. */
class ReportingSite {
  readonly time = new VirtualTime()
  readonly written: SiteStatus[] = []
  readonly running = new Map<string, { stop: AbortController; answer?: () => object }>()
  report = { ready: true, problems: [] as object[] }
  rollout: object | null = null
  release = 'b'.repeat(64)
  withoutUplink = ''
  failedWrites = 0
  clockOffsetMs = 0
  pods = async (): Promise<Health> => ({ unready: [], restarts: { web: 0 } })
  readonly #disks = new Map<string, unknown>()

  get latest(): SiteStatus {
    return this.written.at(-1)!
  }

  /** Returns the healthy minutes of the OS in the latest status. */
  async minutes(count: number): Promise<number> {
    await this.time.pass(count * 60_000)
    return this.latest.releases[0]!.healthyMs / 60_000
  }

  stop(name: string): void {
    this.running.get(name)!.stop.abort()
    this.running.delete(name)
  }

  start(self: string): void {
    const stop = new AbortController()
    this.running.set(self, { stop })
    const init = this.#portsOf(self) as WatcherInit & PublisherInit
    const healthyTime = new HealthyTime(300_000, init.time, this.#disks.get(self))
    const publisher = new Publisher(init)
    runControllers(
      [new Watcher({ ...init, healthyTime, onStatus: (status) => publisher.offer(status) }), publisher],
      this.time,
      stop,
    )
  }

  #portsOf(self: string): object {
    const time = {
      now: () => this.time.now(),
      wallMs: () => this.time.wallMs() + this.clockOffsetMs,
      sleep: this.time.sleep.bind(this.time),
    }
    const apps = () => [
      { name: 'shop', step: 'running', channel: '', running: { release: this.release, version: '1' } },
    ]
    const nodes = () =>
      planned.map((node) => ({
        ...node,
        ...(this.running.has(node.name)
          ? { liveness: 'alive', knowledge: 'current' }
          : { liveness: 'dead', knowledge: 'silent' }),
        record: { ...node, specKeys: { image: `1 ${'a'.repeat(16)} - 1` } },
        report: this.report,
        summary: 'Starting.',
        version: '',
        k3sVersion: '',
        imageVersion: '',
      }))
    const library = { index: async () => ({ parts: [] }) as never }
    return {
      self,
      time,
      intervalMs: 300_000,
      scrub: (text: string) => text.replace('hunter2', '(hidden)'),
      view: () => ({ networkId: 'n', refusals: [], secrets: [secret.toString('hex')] }),
      glance: () => ({
        chain: { newest: { plan: { body: { assignments: planned } } } },
        membership: { members: nodes() },
      }),
      checkApps: () => checkHealth({ time, library, workloads: { health: this.pods } }, apps() as never),
      file: { save: async (tally: unknown) => this.#disks.set(self, tally) },
      observer: {
        refresh: async () => undefined,
        site: () => ({ via: { name: self }, rollout: this.rollout, nodes: nodes(), applications: apps() }),
        serve: (_topic: string, answer: () => object) => (this.running.get(self)!.answer = answer),
        ask: async (to: string) => this.running.get(to)?.answer?.() ?? 'silent',
      },
      writeStatus: async ({ content }: { content: Buffer }) => {
        if (self === this.withoutUplink) throw new Error(`no route (attempt ${++this.failedWrites})`)
        this.written.push((JSON.parse(String(content)) as { status: SiteStatus }).status)
      },
    }
  }
}

let site: ReportingSite

beforeEach(async () => {
  site = new ReportingSite()
  for (const { name } of planned) site.start(name)
  await site.minutes(65)
})

it('has one writer, and the next server takes over with its own count', async () => {
  site.written.length = 0
  await site.minutes(9)
  expect(site.written.map(({ writer }) => writer)).toEqual(['h1', 'h1'])
  site.withoutUplink = 'h1'
  expect(await site.minutes(6)).toBeGreaterThan(70)
  expect(site.latest.writer).toBe('h2')
})

it('backs off to its interval during an outage, and writes again after it', async () => {
  site.withoutUplink = 'h1'
  await site.minutes(120)
  expect(site.failedWrites).toBeLessThan(40)
  site.withoutUplink = ''
  await site.minutes(11)
  expect(site.latest.writer).toBe('h1')
})

it.each([
  [2, true],
  [6, false],
])('after the writer was down for %i minutes, the time is kept: %s', async (minutes, isKept) => {
  site.stop('h1')
  await site.minutes(minutes)
  expect(site.latest).toMatchObject({ writer: 'h2', problems: [{ name: 'NodeUnreachable' }] })
  site.start('h1')
  expect((await site.minutes(10)) > 60).toBe(isKept)
  expect(site.latest.writer).toBe('h1')
})

it.each<[string, string, Partial<ReportingSite>]>([
  ['a full disk', 'It holds (hidden).', { report: { ready: true, problems: [diskFull] } }],
  ['a node that is not ready', 'Starting.', { report: { ready: false, problems: [] } }],
  ['failing pods', 'In shop, web is not ready.', { pods: async () => ({ unready: ['web'], restarts: {} }) }],
  [
    'a hanging API',
    'The pods of shop cannot be checked: Kubernetes is not responding.',
    { pods: () => new Promise(() => undefined) },
  ],
])('reports %s within a minute, and counts again after it', async (_, message, fault) => {
  const { report, pods } = site
  Object.assign(site, fault)
  await site.minutes(1)
  expect(site.latest.problems[0]).toMatchObject({ message })
  await site.minutes(5)
  Object.assign(site, { report, pods })
  expect(await site.minutes(10)).toSatisfy((minutes: number) => minutes > 0 && minutes < 10)
  expect(site.latest).toMatchObject({ problems: [], setback: message })
})

it('counts again after a pod has crashed between two looks', async () => {
  site.pods = async () => ({ unready: [], restarts: { web: 1 } })
  expect(await site.minutes(1)).toBeLessThan(1)
  expect(site.latest.setback).toBe('Pod web of shop restarted.')
})

it('notices the crash of a new pod while the agents restart, and only once', async () => {
  const restartAgents = (): Promise<number> => {
    for (const { name } of planned) site.stop(name)
    for (const { name } of planned) site.start(name)
    return site.minutes(20)
  }
  site.pods = async () => ({ unready: [], restarts: { replacement: 1 } })
  expect(await restartAgents()).toBeLessThan(20)
  expect(await restartAgents()).toBeGreaterThan(30)
})

it('counts again after a node has rebooted between two looks', async () => {
  Object.assign(site.report, { usage: { uptimeSeconds: 7_200 } })
  expect(await site.minutes(1)).toBeGreaterThan(55)
  Object.assign(site.report, { usage: { uptimeSeconds: 40 } })
  expect(await site.minutes(1)).toBeLessThan(1)
  expect(site.latest.setback).toBe('h1 booted.')
})

it('forgives one short problem, but not one that keeps coming back', async () => {
  const flap = async (): Promise<number> => {
    site.report.problems = [diskFull]
    await site.minutes(2)
    site.report.problems = []
    return site.minutes(2)
  }
  expect(await flap()).toBeGreaterThan(60)
  for (const _ of [1, 2]) await flap()
  expect(await flap()).toBeLessThan(3)
})

it('gains nothing from a jump of the clock, or while a rollout waits for a node', async () => {
  site.clockOffsetMs = 86_400_000
  await site.minutes(1)
  site.rollout = { reason: '', nodes: [{ nodeId: 'h2', progress: 'restarting' }] }
  site.stop('h2')
  expect(await site.minutes(20)).toSatisfy((minutes: number) => minutes > 60 && minutes <= 66)
  expect(site.latest).toMatchObject({ isUpdating: true, problems: [] })
  expect(await site.minutes(20), 'a paused rollout waits for ever').toBe(0)
  expect(site.latest).toMatchObject({ isUpdating: false, problems: [{ name: 'NodeUnreachable' }] })
})

it('counts for each release separately', async () => {
  site.release = 'c'.repeat(64)
  expect(await site.minutes(1)).toBeGreaterThan(60)
  expect(site.latest.releases[1]!.healthyMs).toBeLessThan(60_000)
})
