import { accessSync, constants, cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { newNetwork, relayKeyText } from '../client/operator.ts'
import { tokenOf } from '../components/keys.ts'
import type { Admission } from '../core/model/access.ts'
import { relayPortDefault } from '../core/model/relay.ts'
import { MusterError, usage } from '../errors/index.ts'
import { address4Of, address6Of, isPlacesMode, labHostsMax, type NetworkMode } from './addresses.ts'
import { createLabGroups } from './cgroups.ts'
import { labCloudConfig, withTokenAlone } from './cloud-config.ts'
import { clearLab } from './down.ts'
import { provideK3s, writeK3s, writeProgram, writeScript } from './host-programs.ts'
import { makeExtra, makeHost, startAgent, switchOf } from './hosts.ts'
import { readLabImage } from './machine/lab-image.ts'
import { brokenK3s } from './machine/power.ts'
import { labVoucher, admitHost, operatorKeyOf } from './operator.ts'
import { namespaceBlocker, startSwitch } from './namespaces.ts'
import { laptop } from './os/laptop.ts'
import { prepareRehearsal, type Rehearsal } from './os/rehearsal.ts'
import { isHost, isReachable, layoutOf, newPlace, type PlaceLayout, planPlaces } from './places.ts'
import { isAlive } from './processes.ts'
import { relayKeysOf, relayMachine, relayOf, relayPlace, startRelay } from './relay.ts'
import { configureRouter, startInternet, startPlace } from './routers.ts'
import {
  labAbsent,
  labHome,
  type LabState,
  locationOf,
  placeNamed,
  updateLabState,
  updatePlace,
} from './state.ts'
import { provideTools, type ToolName } from './tools.ts'
import { thisProgram } from '../system/this-program.ts'

/** Options of a new lab. By default it has five hosts, three of them servers. */
export interface LabOptions {
  readonly name?: string
  readonly nodes?: number
  readonly controlPlane?: number
  /** Number of hosts that bootstrap the cluster; default: all of them. */
  readonly expect?: number
  /** Who joins, if the lab makes the cloud-config: with `approve`, the lab lets in the hosts that it starts with. */
  readonly admission?: Admission
  /** Path of a real k3s; default: the contract double in front of a real etcd. Empty: no k3s. */
  readonly k3s?: string
  /** Whether the double runs real pods, with upstream Kubernetes. Needs root. A real k3s runs them anyway. */
  readonly pods?: boolean
  /**
   * Directory of an image for labs: hosts start it as machines do, and can be upgraded. Default: they run the agent alone.
   */
  readonly image?: string
  /** How long a host with an image may take to become healthy after a start; default: 120. */
  readonly healthSeconds?: number
  /** How long `Lab.exec` lets a command run; default: a minute. */
  readonly commandTimeoutMs?: number
  /** The site whose ISO the hosts are installed from. They boot its root, and a machine `laptop` has a copy of its folder. */
  readonly rehearsal?: Rehearsal
  /** Text of the cloud-config for all hosts; default: one with a new token. */
  readonly config?: string
  readonly network?: NetworkMode
  /** Places behind routers, in place of `network` and `nodes`. By default, the hosts of the first one are the servers. */
  readonly places?: readonly PlaceLayout[]
  /** In a lab with places: adds a public machine `relay` that runs `muster relay`. The token names it, and no peer is named. */
  readonly relay?: boolean
  /** In a lab with places: the hosts whose public addresses the cloud-config names; default: the first reachable one. */
  readonly peers?: readonly string[]
  /** More lines below `muster:` in the cloud-config that the lab makes, with their indentation. */
  readonly moreConfig?: string
  /** Whether hosts discover each other by multicast; default yes. Otherwise the first host is configured as a peer. */
  readonly mdns?: boolean
  /** Command that starts muster; default: this source tree or bundle. */
  readonly program?: readonly string[]
  /** Whether to start the agents; default yes. */
  readonly startAgents?: boolean
  /** Receives progress messages, one line at a time. */
  readonly say?: (line: string) => void
}

export const labDefaults: { readonly name: string; readonly nodes: number; readonly controlPlane: number } = {
  name: 'default',
  nodes: 5,
  controlPlane: 3,
}

/**
 * Creates the hosts and starts their agents; does not wait for a cluster. If it fails, it removes everything. Throws
 * ERR_LAB_EXISTS, ERR_LAB_TOOLS, ERR_LAB_KUBERNETES, ERR_LAB_RIGHTS, ERR_USAGE.
 */
export async function startLab(options: LabOptions = {}): Promise<LabState> {
  const name = options.name ?? labDefaults.name
  const network = options.places === undefined ? (options.network ?? 'default-route') : 'nat'
  const asked = options.nodes ?? labDefaults.nodes
  const { rehearsal, relay = false, say = () => undefined } = options
  if (relay && (!isPlacesMode(network) || options.config !== undefined)) {
    const detail = '--relay needs --network nat, symmetric-nat, cloud or no-udp, and no --config'
    throw new MusterError('ERR_USAGE', { detail })
  }
  const layout = options.places ?? (isPlacesMode(network) ? layoutOf(network, asked, relay) : [])
  const places = planPlaces(relay ? [...layout, relayPlace] : layout)
  const sizes = places.map(({ residents }) => residents.filter(isHost).length)
  const nodes = isPlacesMode(network) ? sizes.reduce((sum, size) => sum + size, 0) : asked
  const expect = options.expect ?? nodes
  const together = sizes.find((size) => size > 0) ?? nodes
  const controlPlane = options.controlPlane ?? Math.min(labDefaults.controlPlane, together)
  if (nodes < 1 || nodes > labHostsMax) {
    throw usage(`a lab has 1 to ${labHostsMax} hosts, not ${nodes}`)
  }
  const rootless = process.getuid?.() !== 0
  const runsPods =
    rehearsal !== undefined || (options.k3s === undefined ? options.pods === true : options.k3s !== '')
  if (runsPods && rootless) throw new MusterError('ERR_LAB_RIGHTS', { detail: 'running pods requires root' })
  const image = options.image === undefined ? undefined : readLabImage(options.image).manifest
  refuseExisting(name)
  const toolRoot = await provideTools(toolsFor(options, runsPods), say)
  await checkRights(rootless)
  const k3s = await provideK3s(options, say)
  if (!labHome.create(name)) {
    refuseExisting(name)
    // After a reboot of this machine, the directory of a previous lab may still exist.
    await clearLab(name)
    if (!labHome.create(name)) throw new MusterError('ERR_LAB_EXISTS', { name, count: 0 })
  }
  const directory = labHome.directoryOf(name)
  const program = options.program ?? thisProgram()
  try {
    const switchPart = await startSwitch(directory, rootless, network, toolRoot)
    if (places.length > 0) await startInternet(switchPart)
    const routed = await Promise.all(places.map((place) => startPlace(switchPart, place, directory)))
    const base: LabState = {
      version: 1,
      name,
      directory,
      rootless,
      network,
      expect,
      controlPlane,
      program,
      ...(rehearsal === undefined ? await writeK3s(directory, k3s, toolRoot) : { k3s: '', bootsOs: true }),
      ...(runsPods ? { groups: createLabGroups(directory) } : {}),
      ...(image === undefined
        ? {}
        : { machine: { ...keptImage(directory, options), version: image.version } }),
      toolRoot,
      init: switchPart.init,
      hosts: [],
      ...(relay ? { relay: {} } : {}),
      ...(places.length > 0 ? { places: routed } : {}),
      faults: [],
      startedAt: new Date().toISOString(),
    }
    labHome.save(base)
    const cloudConfig = options.config ?? (await newCloudConfig(base, options))
    writeFileSync(join(directory, 'config.yaml'), cloudConfig, { mode: 0o600 })
    // So that `lab exec h1 -- muster status` works.
    writeScript(directory, 'muster', program)
    if (base.machine !== undefined) writeProgram(directory, 'broken-k3s', brokenK3s(base.k3s))
    if (rehearsal !== undefined) await prepareRehearsal(directory, rehearsal, k3s)
    const indices = Array.from({ length: nodes }, (_, position) => position + 1)
    const hosts = await Promise.all(indices.map((index) => makeHost(base, index, cloudConfig)))
    const others = places.flatMap(({ residents }) => residents.filter((each) => !isHost(each)))
    if (rehearsal !== undefined) others.push(laptop)
    const extras = await Promise.all(others.map((extra) => makeExtra(base, extra)))
    const state = { ...base, hosts, ...(extras.length > 0 ? { extras } : {}) }
    labHome.save(state)
    if (relay) await relayOf(await startRelay(state)).printed('relaying for')
    if (options.startAgents ?? true) {
      await Promise.all(hosts.map((host) => startAgent(name, host.name)))
      if (options.admission === 'approve') await Promise.all(hosts.map((host) => admitHost(state, host)))
    }
    labHome.created(name)
    return state
  } catch (error) {
    await clearLab(name)
    throw error
  }
}

/** Throws ERR_LAB_EXISTS if a lab with this name runs or is being created. */
function refuseExisting(name: string): void {
  const existing = labHome.load(name)
  if ((existing !== undefined && isAlive(existing.init)) || labHome.isBeingMade(name))
    throw new MusterError('ERR_LAB_EXISTS', { name, count: existing?.hosts.length ?? 0 })
}

/** How a host is added to a running lab. */
export interface AddOptions {
  /** Whether to omit `admission` and `voucher` from its cloud-config, to simulate a leaked token. */
  readonly tokenAlone?: boolean
  /** In a lab with places: the one in which it stands; default: a new one behind NAT, as `--network` named it. */
  readonly place?: string
}

/** Adds a host to a running lab, with the same cloud-config, and starts its agent. Returns its name. */
export async function addHost(name: string, { tokenAlone = false, place }: AddOptions = {}): Promise<string> {
  const state = labHome.load(name)
  if (state === undefined || !isAlive(state.init)) throw labAbsent(name)
  if (place !== undefined) placeNamed(state, place)
  const next = Math.max(0, ...state.hosts.map((host) => host.index)) + 1
  const index = labHome.addDirectory(state, 'h', next, labHostsMax)
  if (index === undefined) throw usage(`a lab has at most ${labHostsMax} hosts`)
  const cloudConfig = readFileSync(join(state.directory, 'config.yaml'), 'utf8')
  const host = await makeHost(
    await settle(state, index, place),
    index,
    tokenAlone ? withTokenAlone(cloudConfig) : cloudConfig,
  )
  updateLabState(name, (latest) => ({ ...latest, hosts: [...latest.hosts, host] }))
  await startAgent(name, host.name)
  return host.name
}

/** Gives a new host its place, if the lab has places. Returns the state that has it. */
async function settle(state: LabState, index: number, place: string | undefined): Promise<LabState> {
  const { name, network, places = [] } = state
  if (!isPlacesMode(network)) return state
  const host = { name: `h${index}`, index }
  if (place !== undefined) {
    const grown = updatePlace(name, place, (each) => ({ ...each, residents: [...each.residents, host] }))
    await configureRouter(switchOf(state), grown)
    return { ...state, places: [grown] }
  }
  // The index is this process's alone, even if another one adds a host at the same time.
  const number = index + places.filter(({ residents }) => !residents.some(isHost)).length
  const started = await startPlace(
    switchOf(state),
    newPlace(number, { kind: network }, [host]),
    state.directory,
  )
  return updateLabState(name, (latest) => ({ ...latest, places: [...(latest.places ?? []), started] }))
}

function toolsFor(options: LabOptions, runsPods: boolean): ToolName[] {
  const tools: ToolName[] = ['unshare', 'ip', 'nft', 'ping']
  if (options.places !== undefined || runsPods) tools.push('conntrack')
  if (options.rehearsal !== undefined) tools.push('systemd-nspawn', 'mcopy', 'mkfs.vfat', 'mke2fs')
  if (options.image !== undefined && /\blan:/.test(options.config ?? '')) tools.push('busybox')
  if (options.k3s === undefined) tools.push('etcd', 'etcdctl', 'openssl')
  if (/\b(api_address|eip):|^ {2}address:/m.test(options.config ?? '')) tools.push('keepalived')
  return tools
}

async function checkRights(rootless: boolean): Promise<void> {
  const blocker = await namespaceBlocker(rootless)
  if (blocker !== undefined) throw new MusterError('ERR_LAB_RIGHTS', { detail: blocker })
  try {
    accessSync('/dev/net/tun', constants.R_OK | constants.W_OK)
  } catch (error) {
    throw new MusterError('ERR_LAB_RIGHTS', { detail: '/dev/net/tun cannot be opened' }, { cause: error })
  }
}

async function newCloudConfig(state: LabState, options: LabOptions): Promise<string> {
  const { mdns = true, admission, moreConfig = '' } = options
  const host = state.relay && locationOf(state, relayMachine)?.publicAddress
  const relays = host === undefined ? [] : [{ host, port: relayPortDefault }]
  const { token, operatorKey } = newNetwork({ name: tokenName(state.name), relays })
  if (host !== undefined)
    writeFileSync(relayKeysOf(state), `${relayKeyText(tokenOf(token))}\n`, { mode: 0o600 })
  const keyText = `${operatorKey.privateKeyText}\n`
  writeFileSync(operatorKeyOf(state), keyText, { mode: 0o600 })
  return labCloudConfig({
    token,
    expect: state.expect,
    controlPlane: state.controlPlane,
    mdns,
    peers: peersOf(state, options),
    more: moreConfig,
    ...(admission === 'approve' ? { admission } : {}),
    ...(admission === 'voucher' ? { voucher: await labVoucher(state, token) } : {}),
  })
}

/** The addresses that the cloud-config names. */
function peersOf(state: LabState, { mdns = true, peers, relay }: LabOptions): string[] {
  const { places, network } = state
  if (places === undefined) return mdns ? [] : [network === 'ipv6-only' ? address6Of(1) : address4Of(1)]
  const reachable = places.flatMap((place) =>
    place.residents.filter((each) => isHost(each) && isReachable(place, each.name)).map(({ name }) => name),
  )
  return (peers ?? reachable.slice(0, relay === true ? 0 : 1)).map(
    (name) => locationOf(state, name)?.publicAddress ?? name,
  )
}

/** Name of a lab's token: at most 32 characters, and no hyphen at the end. */
function tokenName(labName: string): string {
  return `lab-${labName}`.slice(0, 32).replace(/-+$/, '')
}

/** Keeps the image, so that hosts can be added later. */
function keptImage(
  directory: string,
  { image = '', healthSeconds = 120 }: LabOptions,
): Omit<NonNullable<LabState['machine']>, 'version'> {
  const kept = join(directory, 'image')
  cpSync(image, kept, { recursive: true })
  return { image: kept, healthSeconds }
}
