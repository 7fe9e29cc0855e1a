// Proves that a change of an application ends at the old or the new release, wherever its server loses power.
import { expect, it } from 'vitest'
import {
  type AppCluster,
  appPortsOf,
  emptyCluster,
  indexOf,
  partsOf,
} from '../../../simulations/sequences/site/apps.ts'
import { Applier, type ApplierInit } from '../../../src/agent/features/apps/applier.ts'
import type { Lacking } from '../../../src/agent/features/apps/coordinator.ts'
import { Lease } from '../../../src/agent/features/apps/lease.ts'
import type { Situation } from '../../../src/agent/features/apps/situation.ts'
import { StrayImages } from '../../../src/agent/features/apps/stray-images.ts'
import { Wakeup } from '../../../src/agent/runtime/controller.ts'
import type { OperationItem } from '../../../src/api/site-resources.ts'
import { admit, compareAppVersions } from '../../../src/apps/admit.ts'
import { parseObjects } from '../../../src/apps/objects.ts'
import { type AppRecord, heldBy, isFinal } from '../../../src/apps/record.ts'
import type { AppRelease } from '../../../src/apps/release.ts'
import type { AppAction } from '../../../src/apps/request.ts'
import { newSecretsKey, sealSecrets } from '../../../src/apps/secrets.ts'
import { MusterError } from '../../../src/errors/index.ts'
import { aborted } from '../../../src/system/time.ts'
import { runControllers, silent } from '../../support/controllers.ts'
import { boardOf, underWay } from '../../support/operations.ts'
import { VirtualTime } from '../../support/virtual-time.ts'

const secretsKey = await newSecretsKey()
const installed = '{ kind: Service, metadata: { name: web } }'
const node = { id: 'a', name: 'a', architecture: 'amd64', isServer: true, runsPods: true }

class Site {
  readonly cluster = emptyCluster()
  readonly releases = new Map<string, AppRelease>()
  situation: Situation = {
    networkId: 'n',
    history: '0',
    operators: ['key'],
    nodes: [node],
    coordinator: 'a',
    window: null,
  }
  lacking: readonly Lacking[] = []
  other: OperationItem | undefined
  /** The step of the record in each backup of etcd. */
  readonly backups: string[] = []
  /** Until then, Helm's upgrades and rollbacks fail. */
  webhookStartsAt = 0
  /** Why nobody can reach the Service of a release that is being verified. */
  unreachable: string | undefined
  backUp: ApplierInit['backUpVolumes'] = async () => [{ claim: 'shop/data', takenAt: 0 }]
  #now = 0

  get record(): AppRecord {
    return this.cluster.records['shop']!.value
  }

  request(
    version: string | null,
    change: Partial<AppRelease> = {},
    settings: Partial<Extract<AppAction, { kind: 'apply' }>> = {},
  ): this {
    const release = version === null ? undefined : { ...indexOf(version), id: version, signer: '', ...change }
    const action: AppAction = release
      ? {
          kind: 'apply',
          release: release.id,
          values: {},
          secrets: '',
          delegation: null,
          mayDowngrade: true,
          keepsValues: false,
          secretsKey,
          ...settings,
        }
      : { kind: 'remove' }
    const request = { networkId: 'n', name: 'shop', serial: ++this.cluster.writes, backsUp: true, action }
    const authority = {
      ...this.situation,
      records: Object.values(this.cluster.records).map(({ value }) => value),
      highestSerial: () => 0,
      crypto: { verifyOperator: () => true },
    }
    if (release) this.releases.set(release.id, release)
    this.cluster.records['shop'] = {
      value: admit({ kind: 'request', request, signer: 'key', signature: '' }, release, authority),
      version: `${request.serial}`,
    }
    return this
  }

  /** Runs a new server for a while. Returns whether it lost power, at this access to the cluster. */
  async serve(self = 'a', cutAt = Infinity, minutes = 2): Promise<boolean> {
    let accesses = 0
    const power = new AbortController()
    const reach = (): AppCluster | undefined => {
      if (++accesses >= cutAt) power.abort()
      return power.signal.aborted ? undefined : this.cluster
    }
    const ports = appPortsOf(reach, new Map())
    const health = ports.workloads.health.bind(ports.workloads)
    ports.workloads.health = async (...terms) =>
      this.unreachable !== undefined && this.record.step === 'verifying'
        ? { unready: ['Service web'], restarts: {}, blocker: this.unreachable }
        : health(...terms)
    const pause = async (ms: number): Promise<void> => void (this.#now += ms)
    const index = async (id: string): Promise<AppRelease> => this.releases.get(id)!
    const init = {
      ...ports,
      self,
      signal: power.signal,
      logger: silent,
      time: { now: () => this.#now, wallMs: () => 0, sleep: pause },
    }
    const applier = new Applier({
      ...init,
      facts: { arch: 'x64' } as never,
      lease: new Lease(init),
      situation: () => this.situation,
      backUpVolumes: this.backUp,
      backUpEtcd: async () => this.backups.push(this.record.step),
      board: boardOf(() => this.other),
      helm: (...terms) => {
        const fail = (): Promise<never> => Promise.reject(new Error('failed calling webhook'))
        return {
          ...ports.helm(...terms),
          manifest: async () => parseObjects(installed),
          ...(this.#now < this.webhookStartsAt && { apply: fail, rollback: fail }),
        }
      },
      library: { index, get: index, verify: async () => undefined, pathOf: () => '' },
      coordinator: {
        records: [this.record],
        work: new Wakeup(),
        read: ports.ledger.list,
        write: ports.ledger.write,
        announce: async () => undefined,
        lacking: () => this.lacking,
      },
    })
    for (
      const end = this.#now + 60_000 * minutes;
      this.#now < end && !isFinal(this.record.step) && !power.signal.aborted;
    ) {
      await applier.reconcile({ progress: () => undefined, pause })
      await pause(3_000)
    }
    return power.signal.aborted
  }
}

async function running(): Promise<Site> {
  const site = new Site()
  await site.request('1').serve()
  return site
}

const old = 'db 1 deployed, web 1 deployed'

it.each([
  ['a first installation', async () => new Site().request('1'), 'running', old],
  ['an upgrade', async () => (await running()).request('2'), 'running', 'db 2 deployed, web 2 deployed'],
  [
    'a release that drops a part',
    async () => (await running()).request('2', indexOf('2', ['web'])),
    'running',
    'web 2 deployed',
  ],
  [
    'a broken release with a new part',
    async () => (await running()).request('2-broken', indexOf('2-broken', ['db', 'cache', 'web'])),
    'failed',
    old,
  ],
  ['a release whose pod restarts', async () => (await running()).request('2-crashing'), 'failed', old],
  ['a removal', async () => (await running()).request(null), 'removed', ''],
])('another server finishes %s after a power cut at any point', async (_, begin, step, parts) => {
  let cutAt = 0
  for (let wasCut = true; wasCut;) {
    const site = await begin()
    wasCut = await site.serve('a', ++cutAt)
    await site.serve('b')
    expect([site.record.step, partsOf(site.cluster), site.record.touched], `cut at ${cutAt}`).toEqual([
      step,
      parts,
      [],
    ])
  }
  expect(cutAt).toBeGreaterThan(20)
})

it('says which pod failed, without the secret, and restores the previous secrets', async () => {
  const sealed = async (password: string) => ({
    secrets: await sealSecrets({ db: { data: { password: btoa(password) } } }, secretsKey),
  })
  const site = new Site()
  await site.request('1', {}, await sealed('first')).serve()
  await site.request('2-broken', {}, await sealed('second')).serve()
  expect(site.record.message).toMatch(
    /^shop 2-broken failed: pod web-0: its probe printed \[secret\];.* Rolled back to 1\.$/,
  )
  expect(site.record.restoreHints).toEqual([
    expect.stringContaining('muster volume restore shop/data --at 1970'),
  ])
  expect(site.cluster.secrets).toEqual({ db: { data: { password: btoa('first') } } })
})

it('leaves a release in place that opts out of the rollback', async () => {
  const site = await running()
  await site.request('2-broken', { rollsBack: false }).serve()
  expect(partsOf(site.cluster)).toBe('db 2-broken deployed, web 2-broken failed')
  await site.request('3-broken').serve()
  expect(partsOf(site.cluster)).toBe('db 3-broken deployed, web 3-broken failed')
})

const withContainer = (fields: string) => ({
  values: { web: `{ kind: Pod, metadata: { name: a }, spec: { containers: [{ ${fields} }] } }` },
})

it.each<[RegExp, (site: Site) => unknown]>([
  [/^failed .*uses the image other:1/, (site) => site.request('2', {}, withContainer('image: "other:1"'))],
  [
    /^failed .*needs the Secret db/,
    (site) =>
      site.request(
        '2',
        {},
        withContainer('image: "example.com/web:2", envFrom: [{ secretRef: { name: db } }]'),
      ),
  ],
  [/^failed .*not built for a\b/, (site) => site.request('2', { architectures: ['arm64'] })],
  [/^failed .*key that opens its secrets/, (site) => site.request('2', {}, { secrets: 'other' })],
  [
    /^failed .*on a, too small/,
    (site) => (site.lacking = [{ name: 'a', detail: 'too small', isFull: true }]),
  ],
  [/^failed .*--no-backup/, (site) => (site.backUp = () => Promise.reject(new Error('full')))],
  [/^failed .*restored/, (site) => (site.situation = { ...site.situation, history: '1' })],
  [
    /^failed .*key that signed it was removed/,
    (site) => (site.situation = { ...site.situation, operators: [] }),
  ],
  [/^spreading .*a \(10 %\)/, (site) => (site.lacking = [{ name: 'a', detail: '10 %', isFull: false }])],
  [/^waiting .*the move of shop/, (site) => (site.other = underWay.volume)],
  [/^waiting .*the reboot of b/, (site) => (site.other = underWay.reboot)],
])('changes nothing: %s', async (status, arrange) => {
  const site = (await running()).request('2')
  await arrange(site)
  await site.serve()
  expect(`${site.record.step} ${site.record.message}`).toMatch(status)
  expect(partsOf(site.cluster)).toBe(old)
})

it.each<[RegExp, (site: Site) => unknown]>([
  [/^running/, (site) => (site.other = underWay.reboot)],
  [
    /^failed .*not reached a \(10 %\)/,
    (site) => (site.lacking = [{ name: 'a', detail: '10 %', isFull: false }]),
  ],
  [
    /^failed .*--no-backup/,
    (site) => (site.backUp = () => Promise.reject(new MusterError('ERR_NOT_READY', { detail: '' }))),
  ],
  [/^running $/, (site) => (site.webhookStartsAt = 180_000)],
  [/^failed .*webhook. Rolled back to 1\.$/, (site) => (site.webhookStartsAt = 480_000)],
])('is patient, but does not wait forever: %s', async (status, arrange) => {
  const site = (await running()).request('2')
  arrange(site)
  await site.serve('a', Infinity, 61)
  expect(`${site.record.step} ${site.record.message}`).toMatch(status)
})

it('backs up every namespace with volumes before a change, and etcd also after it', async () => {
  const site = await running()
  site.backUp = async (namespace) => [{ claim: `${namespace}/data`, takenAt: 0 }]
  await site
    .request('2', {}, { values: { db: '{ kind: Database, metadata: { name: a, namespace: other } }' } })
    .serve()
  expect(site.record.restoreHints.join()).toMatch(/shop\/data.*other\/data/)
  expect(site.backups).toEqual(['running', 'backing-up', 'running'])
})

it('rolls back a change that a restored backup has caught halfway', async () => {
  for (let cutAt = 1; ; cutAt++) {
    const site = (await running()).request('2')
    await site.serve('a', cutAt)
    if (site.record.step === 'pruning') return
    site.situation = { ...site.situation, history: 'restored' }
    await site.serve('b')
    expect([site.record.step, partsOf(site.cluster)], `cut at ${cutAt}`).toEqual(['failed', old])
  }
})

it('takes over a Helm release only with `adopt`, and gives it back wherever the power fails', async () => {
  const begin = (adopts: boolean): Site => {
    const site = new Site()
    site.cluster.helm['web'] = [{ version: 'helm', status: 'deployed' }]
    return site.request('1-broken', { adopts })
  }
  const refusing = begin(false)
  await refusing.serve()
  expect(refusing.record.message).toMatch(/shop\/web.*`adopt: true`.*Nothing was changed/)
  for (let [cutAt, wasCut] = [1, true]; wasCut; cutAt++) {
    const site = begin(true)
    wasCut = await site.serve('a', cutAt)
    await site.serve('b')
    expect([partsOf(site.cluster), site.record.installed], `cut at ${cutAt}`).toEqual([
      'db 1-broken deployed, web helm deployed',
      ['db'],
    ])
  }
})

it('gives a Helm release back when its takeover is rolled back by hand', async () => {
  const site = await running()
  site.cluster.helm['cache'] = [{ version: 'helm', status: 'deployed' }]
  await site.request('2', { ...indexOf('2', ['db', 'web', 'cache']), adopts: true }).serve()
  site.request('1')
  Object.assign(site.record, { isRollback: true })
  await site.serve()
  expect(partsOf(site.cluster)).toBe(`cache helm deployed, ${old}`)
})

it('deletes a Secret that the site folder has dropped, unless a pod needs it', async () => {
  const secrets = await sealSecrets({ db: { data: {} } }, secretsKey)
  const site = new Site()
  await site.request('1', {}, { secrets }).serve()
  const needy = withContainer('image: "example.com/web:2", envFrom: [{ secretRef: { name: db } }]')
  await site.request('2', {}, needy).serve()
  expect([site.record.message, site.cluster.secrets]).toEqual([
    expect.stringContaining('needs the Secret db'),
    { db: { data: {} } },
  ])
  await site.request('2').serve()
  expect([site.record.step, site.cluster.secrets]).toEqual(['running', {}])
})

it('names the volumes that it has not backed up', async () => {
  const site = await running()
  site.backUp = async () => []
  await site.request('2').serve()
  expect(site.record.notes).toEqual([expect.stringMatching(/^No backup was made of shop\/data/)])
})

it('names the images that pods want and no release has', async () => {
  const site = await running()
  const strays = new StrayImages({
    time: new VirtualTime(),
    library: { index: async (id) => site.releases.get(id)! },
    workloads: {
      ...appPortsOf(() => site.cluster, new Map()).workloads,
      imagesIn: async () => ['example.com/web:1', 'acme/engine:2'],
    },
  })
  await strays.look([site.record])
  expect(strays.noteOn(site.record)).toMatch(/Add to app.yaml: images: \[acme\/engine:2\]$/)
})

it.each([
  ['1.0.0-alpha.1', '1.0.0-alpha.beta'],
  ['1.0.0-rc.1', '1.0.0'],
  ['1.0.0-rc.1+9', '1.0.0-rc.1.1'],
  ['1.0.0+1', 'v1.0.0+2'],
  ['2026.9', '2026.10'],
])('takes %s for older than %s', (older, newer) => {
  expect([compareAppVersions(older, newer), compareAppVersions(newer, older)]).toEqual([-1, 1])
})

it('does not uninstall a new part that may have adopted objects', async () => {
  const site = await running()
  await site.request('2-broken', { ...indexOf('2-broken', ['cache', 'db', 'web']), adopts: true }).serve()
  expect(partsOf(site.cluster)).toBe(`cache 2-broken deployed, ${old}`)
  expect(heldBy(site.record)).toEqual(['1', '2-broken'])
})

it('refuses to move an object to another part, whose predecessor would prune it', async () => {
  const site = await running()
  const values = { front: installed }
  await site.request('2', { ...indexOf('2', ['front']), adopts: true }, { values }).serve()
  expect(site.record.message).toMatch(
    /Service web cannot move from the part db to front.*Nothing was changed/,
  )
})

it("keeps the site's values and secrets if a request is made without its folder, and survives a malformed key", async () => {
  const site = new Site()
  const settings = { values: { db: 'a: 1' }, secrets: await sealSecrets({ db: { data: {} } }, secretsKey) }
  await site.request('1', {}, settings).serve()
  await site.request('2', {}, { keepsValues: true, secretsKey: 'x' }).serve()
  expect(site.record.running).toMatchObject({ version: '2', ...settings })
})

it('a server that is cut off stops Helm before another can start it', async () => {
  const [cluster, time, log] = [emptyCluster(), new VirtualTime(), new Set<string>()]
  const [a, b] = ['a', 'b'].map(
    (self) =>
      new Lease({
        ...appPortsOf(() => (self === 'a' && log.has('cut') ? undefined : cluster), new Map()),
        self,
        time,
        signal: new AbortController().signal,
      }),
  )
  runControllers([a!, b!], time)
  void a!.hold((signal) => aborted(signal).then(() => void log.add('a stops')))
  for (let second = 0; second < 200; second += 5) {
    await time.pass(5_000)
    if (second === 100) log.add('cut')
    await b!.hold(async () => void log.add('b starts'))
  }
  expect([...log]).toEqual(['cut', 'a stops', 'b starts'])
})

it('a release that nobody can reach is rolled back, with the reason', async () => {
  const site = await running()
  site.unreachable = 'Service web cannot get port 80'
  await site.request('2').serve()
  expect(site.record).toMatchObject({ step: 'failed', running: { version: '1' } })
  expect(site.record.message).toContain('cannot get port 80. Rolled back to 1')
})
