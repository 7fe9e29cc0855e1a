import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { callAgent } from '../../../src/api/call.ts'
import type {
  PeerList,
  PlanResource,
  RolloutResource,
  SpecResource,
  StatusResource,
  TokenResource,
  WhyResource,
} from '../../../src/api/resources.ts'
import type { EventList } from '../../../src/api/site-resources.ts'
import { address4Of, address6Of } from '../../../src/lab/addresses.ts'
import { installedConfigOf } from '../../../src/lab/machine/disk.ts'
import { type Said, statuses } from '../../support/site.ts'
import { readEtcd } from '../support/etcd.ts'
import { eventually, hostsOf, isReady } from '../support/kubernetes.ts'
import { versionOn } from '../support/rollout.ts'
import { lacksServer, type Outside, type Site } from './site.ts'

// What must hold after each step of a life. Each check returns its violations as sentences.

type Check = (site: Site, said: Said) => Promise<readonly string[]> | readonly string[]

/** How often a long wait prints what it waits for. */
const reportMs = 90_000

/** Waits until all checks hold at once; the expensive ones run only when those before them hold. Returns the members' reports. */
export async function settled(site: Site, seconds = 180): Promise<Said> {
  let violations: readonly string[] = []
  let reportAt = performance.now() + reportMs
  const said = await eventually(
    site.lab,
    () => violations.join('\n'),
    seconds,
    async () => {
      const now = await statuses(site.lab)
      for (const check of [
        membersAreThere,
        changesHold,
        screensAreTrue,
        eventsAreWhole,
        etcdIsOne,
        outsidersReachNothing,
      ]) {
        violations = await attempt(check, site, now)
        if (violations.length === 0) continue
        if (performance.now() > reportAt) {
          reportAt += reportMs
          site.log(`  not yet: ${violations.join('; ')}`)
        }
        return undefined
      }
      return ofMembers(site, now)
    },
  )
  for (const [host, status] of said) site.members.set(host, site.members.get(host) ?? status)
  site.clusterId ??= [...said.values()][0]?.plan?.clusterId
  return said
}

/** A host may restart for a rollout while it is asked. */
async function attempt(check: Check, site: Site, said: Said): Promise<readonly string[]> {
  try {
    return await check(site, said)
  } catch (error) {
    return [`${check.name}: ${String(error)}`]
  }
}

function ofMembers({ members }: Site, said: Said): Said {
  return new Map([...said].filter(([host]) => members.has(host)))
}

function get<T>({ lab }: Site, host: string, path: string): Promise<T> {
  return callAgent<T>(lab.socket(host), 'GET', path)
}

/** The sentence if the claim does not hold. */
function unless(holds: boolean, violation: string): readonly string[] {
  return holds ? [] : [violation]
}

async function ofEach(
  hosts: Iterable<string>,
  check: (host: string) => Promise<readonly string[]>,
): Promise<readonly string[]> {
  const found = [...hosts].map(async (host) => (await check(host)).map((one) => `${host}: ${one}`))
  return (await Promise.all(found)).flat()
}

function placeOf({ nodeId, assignment }: StatusResource): string {
  return `${nodeId} ${assignment?.name} ${assignment?.address4}`
}

/** Every member is ready in the one cluster, with its identity and address, and the plan has nobody else. */
async function membersAreThere(site: Site, all: Said): Promise<readonly string[]> {
  const said = ofMembers(site, all)
  const absent = await ofEach(site.members.keys(), async (host) => {
    const [status, first] = [said.get(host), site.members.get(host)]
    if (status === undefined) return ['its agent does not answer']
    if (!isReady(status))
      return [`not ready: ${(await get<WhyResource>(site, host, '/v1/why')).items.join(' | ')}`]
    return [
      ...unless(first === undefined || placeOf(first) === placeOf(status), `it is now ${placeOf(status)}`),
      ...unless((site.clusterId ?? status.plan?.clusterId) === status.plan?.clusterId, 'another cluster'),
    ]
  })
  if (absent.length > 0) return absent
  const { items } = await get<PlanResource>(site, [...said.keys()][0]!, '/v1/plan')
  const ids = new Set([...said.values()].map(({ nodeId }) => nodeId))
  // A lost server may keep its place until another machine takes it.
  const others = items.filter(
    ({ nodeId }) => !ids.has(nodeId) && !(lacksServer(site) && site.former.has(nodeId)),
  )
  const servers = hostsOf(said, 'control-plane')
  return [
    ...unless(new Set([...said.values()].map(({ plan }) => plan?.hash)).size === 1, 'the plans differ'),
    ...others.map(({ name }) => `the plan has ${name}`),
    ...unless(
      servers.length === Math.min(said.size, site.script.servers),
      `the servers are ${servers.join()}`,
    ),
  ]
}

/** Every member has the token, the spec, the file and the image that the operator gave last. */
function changesHold(site: Site): Promise<readonly string[]> {
  const { lab, script, applied, version } = site
  return ofEach(site.members.keys(), async (host) => {
    const { root } = lab.hosts.find(({ name }) => name === host)!
    const file = script.hasImages
      ? installedConfigOf(root)
      : readFileSync(join(root, 'etc/muster/config.yaml'), 'utf8')
    const { token } = await get<TokenResource>(site, host, '/v1/token')
    const { spec } = await get<SpecResource>(site, host, '/v1/spec')
    const { state, message, items } = await get<RolloutResource>(site, host, '/v1/rollout')
    const behind = items.filter(({ nodeId, progress }) => progress !== 'done' && !site.former.has(nodeId))
    return [
      ...unless(token === site.token, 'it shows another token'),
      ...unless(spec.timers.promoteAfterMs === site.promoteAfterMs, 'it lacks the last `spec set`'),
      ...unless(applied === undefined || file.includes(applied), 'it lacks the last `config apply`'),
      ...unless(
        !script.hasImages || versionOn(lab, host) === `${version}`,
        `it does not run image ${version}`,
      ),
      ...unless(state === 'none' || behind.length === 0, `the rollout is ${state}: ${message}`),
    ]
  })
}

/** What `muster why` must say on a machine outside. */
const outsideTexts: Readonly<Record<Outside, RegExp>> = {
  banned: /^AccessGranted: The operator has banned this node/,
  left: /^(Nothing\. )?This node has left the cluster/,
  removed: /muster node admit/,
  'not admitted': /muster node admit/,
  'old token': /^AccessGranted: This machine's token is no longer valid/m,
}

/** A member raises the conditions that the site's state calls for and no others, and each machine's `why` fits. */
function screensAreTrue(site: Site, said: Said): Promise<readonly string[]> {
  const reasons = [...site.outside.values()].map(({ why }) => why)
  const isShort = lacksServer(site)
  const lost = [...site.former.values()].at(-1)
  const required = [
    ...(isShort ? ['EtcdRedundant'] : []),
    ...(reasons.includes('not admitted') ? ['Admission'] : []),
  ]
  const allowed = [
    ...required,
    ...(isShort && lost === 'removed' ? ['MembersHeard'] : []),
    ...(reasons.includes('removed') ? ['Admission'] : []),
    ...(site.hasKnocked ? ['PeersTrusted'] : []),
    ...(site.members.size === 1 ? ['BackedUp', 'VolumesProtected'] : []),
  ]
  return ofEach([...site.members.keys(), ...site.outside.keys()], async (host) => {
    const status = said.get(host)
    if (status === undefined) return ['its agent does not answer']
    const why = (await get<WhyResource>(site, host, '/v1/why')).items.join('\n')
    const failed = status.conditions.filter((one) => one.status === 'false')
    const isWell = failed.length + status.waiting.length === 0
    const explained = unless(why.startsWith('Nothing') === isWell, `status and why disagree: ${why}`)
    const outside = site.outside.get(host)
    if (outside !== undefined) {
      const isTold =
        outsideTexts[outside.why].test(why) && !/cable|UDP is being dropped|Correct `expect`/.test(why)
      const isApart = status.plan === null || status.plan.clusterId === site.clusterId
      return [
        ...explained,
        ...unless(isTold, `it is outside (${outside.why}), and says: ${why}`),
        ...unless(isApart, 'it has bootstrapped a second cluster'),
      ]
    }
    const { alive, known } = status.members
    return [
      ...explained,
      ...failed.flatMap(({ type, message, hint }) => [
        ...unless(allowed.includes(type), `false alarm ${type}: ${message} ${hint}`),
        ...unless(why.includes(message), `why is silent on ${type}`),
      ]),
      ...required.flatMap((wanted) =>
        unless(
          failed.some(({ type }) => type === wanted),
          `${wanted} is not false`,
        ),
      ),
      ...unless(isShort || status.waiting.length === 0, `it waits: ${why}`),
      ...unless(
        alive === site.members.size && (known === alive || (isShort && lost === 'removed')),
        `${alive} of ${known} are alive`,
      ),
    ]
  })
}

/** The etcd of every server answers with a quorum, is still the first one, and has no machine that is outside. */
function etcdIsOne(site: Site, said: Said): Promise<readonly string[]> {
  const addresses = hostsOf(ofMembers(site, said), 'control-plane').map(
    (host) => said.get(host)?.assignment?.address4,
  )
  const isDeadOneKept = lacksServer(site) && [...site.former.values()].at(-1) === 'removed'
  return ofEach(hostsOf(ofMembers(site, said), 'control-plane'), async (host) => {
    const etcd = await readEtcd(site.lab, host)
    if (etcd === undefined) return ['its etcd does not answer']
    site.etcdId ??= etcd.clusterId
    const isWhole = addresses.every((address) => etcd.voters.includes(address ?? ''))
    return [
      ...unless(etcd.clusterId === site.etcdId, 'its etcd is another cluster'),
      ...unless(
        isWhole && (isDeadOneKept || etcd.members.length === addresses.length),
        `etcd has ${etcd.members.join()}`,
      ),
    ]
  })
}

/** Prints those of its arguments, `ADDRESS PORT`, that accept a TCP connection within the first one's milliseconds. */
const probe = `const [, timeout, ...targets] = process.argv
for (const target of targets) {
  const [host, port] = target.split(' ')
  const socket = require('node:net').connect({ host, port: Number(port), timeout: Number(timeout) })
  socket.on('connect', () => { console.log(target); socket.destroy() })
  socket.on('timeout', () => socket.destroy()).on('error', () => undefined)
}`

const [apiPort, etcdPorts, kubeletPort] = [6_443, [2_379, 2_380], 10_250]

async function reached({ lab }: Site, host: string, targets: readonly string[]): Promise<readonly string[]> {
  const { code, stdout, stderr } = await lab.exec(host, [process.execPath, '-e', probe, '2000', ...targets])
  if (code !== 0) throw new Error(`the probe failed on ${host}: ${stderr}`)
  return stdout.split('\n').filter((line) => line !== '')
}

/** No machine outside reaches a member's API, etcd or kubelet, at any address. The same probe succeeds on a member. */
async function outsidersReachNothing(site: Site, all: Said): Promise<readonly string[]> {
  const said = ofMembers(site, all)
  const apis = hostsOf(said, 'control-plane').map(
    (host) => `${said.get(host)?.assignment?.address4} ${apiPort}`,
  )
  const inside = ofEach(said.keys(), async (host) => {
    const open = await reached(site, host, apis)
    const { items } = await get<PeerList>(site, host, '/v1/peers')
    const links = items.filter(({ nodeId, connected }) => connected && site.former.get(nodeId) === 'banned')
    return [
      ...unless(open.length === apis.length, `it reaches only these APIs: ${open.join()}`),
      ...links.map(({ nodeId }) => `it has a link to the banned ${nodeId}`),
    ]
  })
  const outside = ofEach(site.outside.keys(), async (host) => {
    const ports = [apiPort, kubeletPort, ...etcdPorts]
    // By default the API is open to the LAN, and asks for a certificate.
    const lanPorts = site.script.isApiClosed || site.outside.get(host)?.why === 'banned' ? ports : etcdPorts
    const targets = [...said].flatMap(([member, { assignment }]) => {
      const { index } = site.lab.hosts.find(({ name }) => name === member)!
      return [
        ...[assignment?.address4, assignment?.address6].flatMap((address) =>
          ports.map((port) => `${address} ${port}`),
        ),
        ...[address4Of(index), address6Of(index)].flatMap((address) =>
          lanPorts.map((port) => `${address} ${port}`),
        ),
      ]
    })
    return (await reached(site, host, targets)).map((target) => `it is outside, and reaches ${target}`)
  })
  return (await Promise.all([inside, outside])).flat()
}

/** One member has the events of all, with the start of each, and without the token. */
async function eventsAreWhole(site: Site, said: Said): Promise<readonly string[]> {
  const [first = ''] = site.members.keys()
  const { items, gaps } = await get<EventList>(site, first, '/v1/events')
  return [
    ...unless(!JSON.stringify(items).includes(site.token), 'the events contain the token'),
    ...[...ofMembers(site, said)].flatMap(([host, { nodeId }]) => [
      ...gaps.flatMap((gap) => (gap.nodeId === nodeId && gap.reason !== 'dropped' ? gap.message : [])),
      ...unless(
        items.some(({ code, subject }) => code.startsWith('Agent') && subject === nodeId),
        `the events on ${first} lack the start of ${host}`,
      ),
    ]),
  ]
}
