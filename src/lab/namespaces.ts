import { spawn } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { MusterError } from '../errors/index.ts'
import { commandWithin } from './cgroups.ts'
import { address4Of, address6Of, gateway, hostDevice, macOf, type NetworkMode } from './addresses.ts'
import {
  commandLineOf,
  descendantsOf,
  pidChain,
  processesWhere,
  type ProcessReference,
  referenceTo,
} from './processes.ts'
import { mustRun, run } from './run.ts'
import { labEnvironment } from './tools.ts'

// One mechanism for root and for ordinary users: a holder process per namespace set, and nsenter.
//
//   this machine
//   └── lab init          own net (the switch: bridge `lab0`), pid, mount, uts; as an ordinary user: own user
//       ├── host h1 init  own net (eth0 on the bridge), pid, mount, uts
//       ├── host h2 init
//       └── …             in a lab with places also routers (routers.ts), and machines without an agent
//
// Everything that runs in the lab is in a pid namespace below the lab's. When a host's init is killed, the kernel kills
// all processes of that host, as a power loss would. When the lab's init is killed, the whole lab ends, with its links,
// mounts and rules. Nothing outside the lab is changed, so nothing has to be restored.
//
// With pods, each host has control groups of its own too (cgroups.ts). They alone must be removed.

/** A set of namespaces that can be entered. */
export interface Enclosure {
  readonly init: ProcessReference
  readonly rootless: boolean
  /** Directory into which tools were unpacked; empty if the machine has them installed. */
  readonly toolRoot: string
  /** Control groups for commands that run here; none: those of the caller. */
  readonly groups: readonly string[]
}

/** How a host is connected. */
export interface Wiring {
  readonly bridge: string
  /** Commands of `ip` that give it its addresses and routes. */
  readonly setup: readonly string[]
}

const bridgeDevice = 'lab0'

/** Runs as the first process of a machine must: ignores SIGTERM, SIGINT and SIGHUP, and collects orphans. */
const holderScript = 'trap : TERM INT HUP; while :; do sleep 3600 & wait $!; done'

/** The command that runs `command` in these namespaces. */
export function enterCommand(enclosure: Enclosure, command: readonly string[]): string[] {
  const { groups } = enclosure
  return commandWithin(groups, [
    'nsenter',
    `--target=${enclosure.init.pid}`,
    ...(enclosure.rootless ? ['--user', '--preserve-credentials'] : []),
    ...(groups.length > 0 ? ['--cgroup'] : []),
    '--mount',
    '--net',
    '--pid',
    '--uts',
    '--',
    ...command,
  ])
}

/** Runs a command in these namespaces and returns its output. Throws ERR_LAB_COMMAND if it fails. */
export function runInside(enclosure: Enclosure, command: readonly string[], input = ''): Promise<string> {
  return mustRun(enterCommand(enclosure, command), { input, environment: labEnvironment(enclosure.toolRoot) })
}

/** Why this user cannot create namespaces here; undefined if it works. */
export async function namespaceBlocker(rootless: boolean): Promise<string | undefined> {
  const probe = await run(['unshare', ...unshareFlags(rootless), 'mount', '-t', 'proc', 'proc', '/proc'])
  return probe.code === 0 ? undefined : probe.stderr.trim().split('\n').at(-1)
}

/** Command line of a lab's first process. It names the lab's directory, to find the process if the state is gone. */
function switchHolder(directory: string): string[] {
  return ['sh', '-c', holderScript, directory]
}

/** First processes of the lab in this directory, found by their command line. */
export function switchesOf(directory: string): ProcessReference[] {
  const holder = switchHolder(directory).join('\0')
  return processesWhere((commandLine) => commandLine.join('\0') === holder)
}

/** Creates the lab's outer namespaces with the switch in them. */
export async function startSwitch(
  directory: string,
  rootless: boolean,
  network: NetworkMode,
  toolRoot: string,
): Promise<Enclosure> {
  const init = await startHolder(['unshare', ...unshareFlags(rootless), ...switchHolder(directory)])
  const enclosure = { init, rootless, toolRoot, groups: [] }
  const addresses =
    network === 'default-route'
      ? `addr add ${gateway.address4}/24 dev ${bridgeDevice}
addr add ${gateway.address6}/64 dev ${bridgeDevice} nodad
`
      : ''
  await enterScript(enclosure, 'mount -t proc proc /proc')
  // Without snooping the bridge floods multicast to every port, as a plain switch does.
  await enterBatch(
    enclosure,
    `link set lo up
link add ${bridgeDevice} type bridge mcast_snooping 0 forward_delay 0
link set ${bridgeDevice} up
${addresses}`,
  )
  return enclosure
}

/** Creates the namespaces of a host or a router, without any link. Returns their first process. */
export function startMachineNamespaces(
  outer: Enclosure,
  groups: readonly string[] = [],
): Promise<ProcessReference> {
  const own = ['--net', '--mount', '--pid', '--uts', ...(groups.length > 0 ? ['--cgroup'] : [])]
  const holder = ['unshare', ...own, '--fork', 'sh', '-c', holderScript]
  return startHolder(commandWithin(groups, enterCommand(outer, holder)))
}

/**
 * Creates one host's namespaces and connects them to the switch. Returns the host's first process. If it is started in
 * control groups of its own, the host takes them for the root.
 */
export async function startHostNamespaces(
  outer: Enclosure,
  host: { readonly name: string; readonly index: number },
  wiring: Wiring,
  groups: readonly string[] = [],
): Promise<ProcessReference> {
  const init = await startMachineNamespaces(outer, groups)
  const enclosure = { ...outer, init }
  const pidInLab = pidChain(init.pid).at(-2)
  const port = `port${host.index}`
  // After a power loss, the kernel takes a while to remove the old link.
  await enterScript(outer, `ip link del ${port} 2>/dev/null || true`)
  await enterBatch(
    outer,
    `link add ${port} type veth peer name ${hostDevice} netns ${pidInLab} address ${macOf(host.index)}
link set ${port} master ${wiring.bridge}
link set ${port} up
`,
  )
  // Addresses here are unique by construction, so duplicate address detection would only cost time.
  await enterScript(
    enclosure,
    `mount -t proc proc /proc && hostname ${host.name}
echo 0 > /proc/sys/net/ipv6/conf/${hostDevice}/accept_dad`,
  )
  await enterBatch(enclosure, ['link set lo up', `link set ${hostDevice} up`, ...wiring.setup, ''].join('\n'))
  return init
}

/** How a host is connected in a lab with one LAN. */
export function wiringOnLan(index: number, network: NetworkMode): Wiring {
  if (network === 'link-local')
    return { bridge: bridgeDevice, setup: [`addr add 169.254.77.${index}/16 scope link dev ${hostDevice}`] }
  const lines: string[] = []
  if (network !== 'ipv6-only') lines.push(`addr add ${address4Of(index)}/24 dev ${hostDevice}`)
  lines.push(`addr add ${address6Of(index)}/64 dev ${hostDevice} nodad`)
  if (network === 'default-route') {
    lines.push(`route add default via ${gateway.address4}`, `route add ::/0 via ${gateway.address6}`)
  }
  return { bridge: bridgeDevice, setup: lines }
}

/** Runs `ip -batch` in these namespaces. */
export async function enterBatch(enclosure: Enclosure, batch: string): Promise<void> {
  await runInside(enclosure, ['ip', '-batch', '-'], batch)
}

async function enterScript(enclosure: Enclosure, script: string): Promise<void> {
  await runInside(enclosure, ['sh', '-ec', script])
}

function unshareFlags(rootless: boolean): string[] {
  return [...(rootless ? ['--user', '--map-root-user'] : []), '--net', '--mount', '--pid', '--uts', '--fork']
}

/**
 * Starts a holder and returns its first process: the first descendant that is process 1 of its own namespace and runs
 * the shell. Before that, `unshare` may still be mapping users and making mounts private.
 */
async function startHolder(command: readonly string[]): Promise<ProcessReference> {
  const [program = '', ...args] = command
  const child = spawn(program, args, { detached: true, stdio: 'ignore', cwd: '/' })
  // If the program does not exist, the child has no pid, which ends the loop below.
  child.on('error', () => undefined)
  child.unref()
  const giveUpAt = performance.now() + 20_000
  while (child.pid !== undefined && child.exitCode === null && performance.now() < giveUpAt) {
    const outerDepth = pidChain(child.pid).length
    const pid = descendantsOf(child.pid).find((candidate) => {
      const chain = pidChain(candidate)
      return chain.at(-1) === 1 && chain.length > outerDepth && commandLineOf(candidate)[0] === 'sh'
    })
    const init = pid === undefined ? undefined : referenceTo(pid)
    if (init !== undefined) return init
    await sleep(10)
  }
  child.kill('SIGKILL')
  throw new MusterError('ERR_LAB_RIGHTS', { detail: `${command.join(' ')} did not start` })
}
