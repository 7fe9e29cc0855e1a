import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { MusterError } from '../errors/index.ts'
import { signal } from '../system/processes.ts'
import { startInBackground } from './background.ts'
import { commandGroups, createHostGroups, removeGroups, settleFirstProcess, thawGroups } from './cgroups.ts'
import { installedConfigOf, installHost } from './machine/disk.ts'
import { machineState, startMachine } from './machine/power.ts'
import { type Enclosure, runInside, startHostNamespaces, type Wiring, wiringOnLan } from './namespaces.ts'
import { faultRules } from './network-faults.ts'
import { installOs } from './os/disk.ts'
import { dropUnwritten, osAgentPid, startOs, stateWithoutAgent, systemdOf, withinOs } from './os/host.ts'
import { environmentIn, placeOf, type Resident, routerName } from './places.ts'
import {
  commandLineOf,
  descendantsOf,
  endProcess,
  isAlive,
  isStopped,
  type ProcessReference,
  referenceTo,
} from './processes.ts'
import { prepareForPods } from './pod-host.ts'
import { wiringIn } from './routers.ts'
import { hostOf, type LabHost, type LabState, locationOf, updateLabState } from './state.ts'

/** State of a host's agent. `starting`: the host is; `off`: it is switched off. */
export type AgentState = 'starting' | 'running' | 'paused' | 'stopped' | 'off'

/** The outer namespaces of a lab, for running commands in them. */
export function switchOf(state: Pick<LabState, 'init' | 'rootless' | 'toolRoot'>): Enclosure {
  return { init: state.init, rootless: state.rootless, toolRoot: state.toolRoot, groups: [] }
}

/** A host's namespaces, for running commands in them. Throws ERR_LAB_HOST_OFF if the host is switched off. */
export function enclosureOf(state: LabState, host: LabHost): Enclosure {
  if (!isAlive(host.init)) throw new MusterError('ERR_LAB_HOST_OFF', { name: host.name })
  return enclosureAt(state, host.name, host.init)
}

/** The namespaces and the directory of a host, a machine without an agent, or a router. Throws ERR_LAB_HOST_UNKNOWN. */
export function machineOf(state: LabState, name: string): { enclosure: Enclosure; root: string } {
  const place = state.places?.find((each) => routerName(each) === name)
  const other = place
    ? { init: place.init, root: join(state.directory, name) }
    : state.extras?.find((each) => each.name === name)
  if (other !== undefined) return { enclosure: { ...switchOf(state), init: other.init }, root: other.root }
  const host = hostOf(state, name)
  const enclosure = enclosureOf(state, host)
  return { enclosure: host.bootsOs ? withinOs(enclosure, host) : enclosure, root: host.root }
}

function enclosureAt(state: Omit<LabState, 'hosts'>, name: string, init: ProcessReference): Enclosure {
  return { ...switchOf(state), init, groups: commandGroups(state.groups ?? [], name) }
}

/** Path of the API socket of a host's agent. */
export function socketOf(host: LabHost): string {
  const systemd = host.bootsOs && systemdOf(host)
  return join(systemd ? `/proc/${systemd.pid}/root` : host.root, 'run/muster/agent.sock')
}

/** Path of the log of a host's agent. */
export function logOf(host: LabHost): string {
  return join(host.root, 'var/log/muster.log')
}

/** Creates a host, like a machine after its first boot: files, and a link to the switch, but no agent yet. */
export async function makeHost(
  state: Omit<LabState, 'hosts'>,
  index: number,
  cloudConfig: string,
): Promise<LabHost> {
  const name = `h${index}`
  const root = join(state.directory, name)
  for (const directory of ['etc/muster', 'var/lib', 'var/log', 'run']) {
    mkdirSync(join(root, directory), { recursive: true, mode: 0o700 })
  }
  writeFileSync(join(root, 'etc/machine-id'), `${randomBytes(16).toString('hex')}\n`)
  writeFileSync(join(root, 'etc/hostname'), `${name}\n`)
  writeFileSync(join(root, 'etc/muster/config.yaml'), cloudConfig, { mode: 0o600 })
  if (state.machine !== undefined) installHost(root, { image: state.machine.image, cloudConfig })
  if (state.bootsOs) await installOs(root)
  const host = { name, index, root, ...(state.bootsOs && { bootsOs: state.bootsOs }) }
  return { ...host, init: await powerOn(state, host) }
}

/** Creates a machine that runs no agent. */
export async function makeExtra(state: Omit<LabState, 'hosts'>, extra: Resident): Promise<LabHost> {
  const root = join(state.directory, extra.name)
  mkdirSync(root, { mode: 0o700 })
  const init = await startHostNamespaces(switchOf(state), extra, wiringOf(state, extra))
  // A rehearsal's laptop must not reach this computer's sockets, such as those of systemd or of `muster connect`.
  if (state.bootsOs) await runInside({ ...switchOf(state), init }, ['mount', '-t', 'tmpfs', 'run', '/run'])
  return { ...extra, root, init }
}

function wiringOf({ places, network }: Omit<LabState, 'hosts'>, { name, index }: Resident): Wiring {
  const place = placeOf(places, name)
  return place === undefined ? wiringOnLan(index, network) : wiringIn(place, name)
}

/** Starts a host's first process, as a machine that boots: with its link, and with what pods need. */
async function powerOn(
  state: Omit<LabState, 'hosts'>,
  host: Omit<LabHost, 'init'>,
): Promise<ProcessReference> {
  if (state.groups === undefined) return startHostNamespaces(switchOf(state), host, wiringOf(state, host))
  // Groups may be left over from before a power loss.
  await removeGroups(state.directory, host.name)
  const groups = createHostGroups(state.groups, host.name)
  const init = await startHostNamespaces(switchOf(state), host, wiringOf(state, host), groups)
  try {
    settleFirstProcess(groups)
    if (!host.bootsOs) await prepareForPods(enclosureAt(state, host.name, init), state, host.root)
    return init
  } catch (error) {
    await endProcess(init)
    throw error
  }
}

/** Starts the agent as a process that outlives this one. Switches the host on first if necessary. */
export async function startAgent(labName: string, hostName: string): Promise<void> {
  const { state, host } = await switchOn(labName, hostName)
  if (agentPid(state, host) !== undefined) return
  if (host.bootsOs) return startOs(enclosureOf(state, host), host, logOf(host))
  if (state.machine !== undefined && machineState(host) !== 'up') {
    if (machineState(host) === 'starting') return
    const programs = join(state.directory, 'bin')
    const { healthSeconds } = state.machine
    const power = { root: host.root, log: logOf(host), programs, k3s: state.k3s, healthSeconds }
    return startMachine(enclosureOf(state, host), power)
  }
  const agent = [...state.program, 'agent', '--root', host.root, '--services', 'process']
  if (state.k3s !== '') agent.push('--k3s', state.k3s)
  // The part of the agent unit's environment that matters here.
  const environment = { MALLOC_ARENA_MAX: '1', ...environmentIn(placeOf(state.places, host.name)) }
  await startInBackground(enclosureOf(state, host), agent, logOf(host), environment)
  // An agent that exits immediately is no error here: callers that wait for it will notice, and its log has the reason.
  await trueWithin(() => agentPid(state, host) !== undefined, 2_000)
}

/** Ends only the agent: immediately (`SIGKILL`), or gracefully and by force after 15 s (`SIGTERM`). k3s keeps running. */
export async function endAgent(state: LabState, host: LabHost, how: 'SIGKILL' | 'SIGTERM'): Promise<void> {
  const pid = agentPid(state, host)
  if (pid === undefined) return
  // Otherwise systemd would start it again, as it does after SIGKILL.
  if (host.bootsOs && how === 'SIGTERM')
    await runInside(machineOf(state, host.name).enclosure, ['systemctl', 'stop', '--no-block', 'muster'])
  else signal(pid, how)
  // A stopped process handles SIGTERM only after it is resumed.
  if (how === 'SIGTERM') signal(pid, 'SIGCONT')
  if (await trueWithin(() => agentPid(state, host) !== pid, 15_000)) return
  signal(pid, 'SIGKILL')
  await trueWithin(() => agentPid(state, host) !== pid, 5_000)
}

/** Cuts the host's power: all its processes, links and devices are gone immediately; the disk stays. */
export async function cutPower(host: LabHost): Promise<void> {
  if (!isAlive(host.init)) return
  if (host.bootsOs) await dropUnwritten(host)
  signal(host.init.pid, 'SIGKILL')
  if (await trueWithin(() => !isAlive(host.init), 1_000)) return
  await thawGroups(dirname(host.root), host.name)
  await trueWithin(() => !isAlive(host.init), 10_000)
}

/** Switches a host off and makes it a new machine that keeps only its name and its cloud-config. */
export async function wipeHost(state: LabState, host: LabHost): Promise<void> {
  await cutPower(host)
  for (const directory of ['var', 'run', 'etc/rancher', 'etc/cni']) {
    rmSync(join(host.root, directory), { recursive: true, force: true })
  }
  for (const directory of ['var/lib', 'var/log', 'run']) {
    mkdirSync(join(host.root, directory), { recursive: true, mode: 0o700 })
  }
  writeFileSync(join(host.root, 'etc/machine-id'), `${randomBytes(16).toString('hex')}\n`)
  if (host.bootsOs) await installOs(host.root)
  if (state.machine === undefined) return
  installHost(host.root, { image: state.machine.image, cloudConfig: installedConfigOf(host.root) })
}

/** Stops or resumes all processes of a host, except commands that `lab exec` is running there. */
export async function setPaused(state: LabState, host: LabHost, paused: boolean): Promise<void> {
  enclosureOf(state, host)
  const pids = descendantsOf(host.init.pid)
  for (const pid of pids) signal(pid, paused ? 'SIGSTOP' : 'SIGCONT')
  await trueWithin(
    () => pids.every((pid) => isStopped(pid) === paused || referenceTo(pid) === undefined),
    5_000,
  )
}

/** State of a host's agent, as its processes show it. */
export function agentState(state: LabState, host: LabHost): AgentState {
  if (!isAlive(host.init)) return 'off'
  const pid = agentPid(state, host)
  if (pid === undefined && host.bootsOs) return stateWithoutAgent(host)
  if (pid === undefined) return machineState(host) === 'starting' ? 'starting' : 'stopped'
  return isStopped(pid) ? 'paused' : 'running'
}

/** Id of the agent's process, as seen from this process. Found by the command line, so that it is never out of date. */
export function agentPid(state: LabState, host: LabHost): number | undefined {
  if (!isAlive(host.init)) return undefined
  if (host.bootsOs) return osAgentPid(host)
  const expected = [...state.program, 'agent', '--root', host.root]
  return descendantsOf(host.init.pid).find((pid) => {
    const found = commandLineOf(pid)
    return expected.every((word, position) => found[position] === word)
  })
}

/** Makes a host drop the frames that the lab's faults name. */
export async function applyFaults(state: LabState, host: LabHost): Promise<void> {
  if (!isAlive(host.init)) return
  const rules = faultRules(state.faults, host.index, (sender) => {
    const location = locationOf(state, `h${sender}`)
    return location?.place === locationOf(state, host.name)?.place ? undefined : location?.publicAddress
  })
  await runInside(enclosureOf(state, host), ['nft', '-f', '-'], rules)
}

/** Switches a host on if it is off: with new namespaces, a new link, and the lab's current faults. */
export async function switchOn(
  labName: string,
  hostName: string,
): Promise<{ state: LabState; host: LabHost }> {
  const before = updateLabState(labName, (state) => state)
  const found = hostOf(before, hostName)
  if (isAlive(found.init)) return { state: before, host: found }
  const socket = socketOf(found)
  if (existsSync(socket)) rmSync(socket)
  const host = { ...found, init: await powerOn(before, found) }
  const state = updateLabState(labName, (latest) => ({
    ...latest,
    hosts: latest.hosts.map((candidate) => (candidate.name === hostName ? host : candidate)),
  }))
  await applyFaults(state, host)
  return { state, host }
}

async function trueWithin(holds: () => boolean, timeoutMs: number): Promise<boolean> {
  const giveUpAt = performance.now() + timeoutMs
  while (!holds()) {
    if (performance.now() > giveUpAt) return false
    await sleep(20)
  }
  return true
}
