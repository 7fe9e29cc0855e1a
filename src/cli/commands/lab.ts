import { statSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import type { ExitCode } from '../../errors/index.ts'
import { type NetworkMode, placesModes } from '../../lab/addresses.ts'
import type { Admission } from '../../core/model/access.ts'
import type { Lab } from '../../lab/lab.ts'
import type { LabGoal } from '../../lab/observe.ts'
import type { LabOptions } from '../../lab/up.ts'
import { isExecutable } from '../../system/files.ts'
import { formatTable } from '../../terminal/table.ts'
import { durationMs, usage, wholeNumber } from '../arguments.ts'
import { checkedConfig } from '../checked-config.ts'
import { k3sFile } from '../k3s-release.ts'
import { type Command, type Flag, type Invocation, timeFlag } from '../command.ts'
import { labHints, rehearsalHints } from './lab-hints.ts'
import { labNameFlag, refuseBesideConfig, reportOutcome, spelledCommand } from './lab-outcome.ts'
import { type LabKind, wholeLabVerbs } from './lab-verbs.ts'

const goals = {
  chartered: 'every host has the initial plan',
  active: 'the initial servers are running',
  ready: 'k3s is ready on every host',
} satisfies Record<LabGoal, string>

export const waitFlags: Readonly<Record<'wait' | 'timeout', Flag>> = {
  wait: {
    type: 'string',
    value: 'GOAL',
    choices: [...Object.keys(goals), 'none'],
    default: 'active',
    summary: 'state to wait for',
  },
  timeout: timeFlag('180', 'how long to wait, such as 90s or 3m'),
}

export const hostLabs: LabKind<Lab> = {
  group: 'lab',
  title: 'lab',
  member: 'host',
  goals,
  timeoutFlag: waitFlags.timeout,
  canDelay: false,
  names: async () => (await import('../../lab/state.ts')).labHome.names(),
  open: async ({ flags }) => (await import('../../lab/lab.ts')).openLab(flags.text('name')),
  end: async (name) => (await import('../../lab/down.ts')).endLab(name),
  members: (lab) => lab.hosts.map(({ name }) => name),
  async requireMember(lab, name) {
    const { hostOf } = await import('../../lab/state.ts')
    const { isRelay } = await import('../../lab/relay.ts')
    if (!isRelay(lab.state, name)) hostOf(lab.state, name)
  },
  async status(lab) {
    const { hostColumns, placeColumns } = await import('../../lab/progress.ts')
    const [items, { locations }] = [await lab.status(), lab]
    return {
      kind: 'LabHostList',
      items,
      tables: (view) =>
        formatTable(hostColumns, items, view) +
        (locations.length === 0 ? '' : `\n${formatTable(placeColumns, locations, view)}`),
    }
  },
  wait: (invocation, lab, goal) => waitAndReport(invocation, lab, goal as LabGoal),
  log: (lab, name, lines) => lab.log(name, lines),
}

export const labCommands: readonly Command[] = [
  {
    path: ['lab', 'up'],
    summary: 'Start several hosts on this machine and watch them become a cluster',
    description: `Each host is a set of Linux namespaces with its own network interface, machine-id and disk. All hosts run the
real agent with the same cloud-config. No traffic leaves this machine, and nothing outside the lab is changed.
Works as root, or as an ordinary user if user namespaces are enabled.

By default, hosts run a k3s test double with a real etcd, and no pods. With --pods, the double runs upstream Kubernetes,
installed from Debian and, with micromamba, from conda-forge. It has CoreDNS, the manifests directory, \`local-path\`,
ServiceLB and the image \`busybox:lab\`, but no Helm controller or Traefik.

Both --pods and a real k3s (--k3s) require root, and give each host the \`write_files\` of --config. Hosts cannot reach a
registry, so for --k3s put the container images in an \`images\` directory next to the k3s binary, such as
\`k3s-airgap-images-amd64.tar.zst\` from the same release.

With --network nat, symmetric-nat or no-udp, h1 has a public address in a simulated internet, and every other host
is behind a router of its own. With cloud, all are behind 1:1 NAT. The cloud-config names h1 as a peer, and one host
becomes the server. \`muster lab exec router-p2 -- nft list ruleset\` shows a router's rules. With --relay, h1 is behind a
router too, and a machine named \`relay\` runs \`muster relay\`; \`lab kill\`, \`start\` and \`logs\` accept that name.`,
    flags: {
      nodes: { type: 'string', value: 'N', default: '5', summary: 'number of hosts' },
      'control-plane': {
        group: 'Cluster',
        type: 'string',
        value: 'N',
        summary: 'number of servers (default 3; behind routers 1)',
      },
      expect: {
        group: 'Cluster',
        type: 'string',
        value: 'N',
        summary: 'number of hosts needed to bootstrap (default: all)',
      },
      admission: {
        group: 'Cluster',
        type: 'string',
        value: 'WHO',
        choices: ['open', 'approve', 'voucher'],
        summary: 'who may join (default: `open`, any host with the token)',
      },
      pods: { type: 'boolean', summary: 'run real pods, with upstream Kubernetes behind the test double' },
      k3s: {
        type: 'string',
        value: 'PATH',
        summary: 'path to a real k3s, or a version to download (default: a test double with a real etcd)',
      },
      image: {
        type: 'string',
        value: 'DIR',
        summary: 'boot hosts from a `muster lab image` image, to try upgrades',
      },
      config: { type: 'string', value: 'FILE', summary: 'cloud-config for all hosts (default: generated)' },
      network: {
        group: 'Network',
        type: 'string',
        value: 'MODE',
        choices: ['default-route', 'no-route', 'ipv6-only', 'link-local', ...placesModes],
        default: 'default-route',
        summary: 'network setup of the hosts',
      },
      relay: {
        group: 'Network',
        type: 'boolean',
        summary: 'with routers: no host is public, and the token names a relay',
      },
      'no-mdns': {
        group: 'Network',
        type: 'boolean',
        summary: 'disable multicast discovery and use the first host as a static peer',
      },
      ...waitFlags,
      ...labNameFlag,
    },
    examples: [
      'muster lab up',
      'muster lab up --nodes 3 --pods',
      'muster lab up --nodes 3 --network ipv6-only',
      'muster lab up --nodes 3 --network nat',
      'muster lab up --nodes 3 --network symmetric-nat --relay',
      'muster lab up --admission voucher',
      'muster lab up --name big --nodes 9 --expect 5 --wait chartered',
    ],
    run: up,
  },
  ...wholeLabVerbs(hostLabs),
]

/** With more, everything else on this machine becomes slow. */
const hostsPerProcessor = 8

async function up(invocation: Invocation): Promise<ExitCode> {
  const { flags, terminal } = invocation
  refuseBesideConfig(invocation, ['expect', 'control-plane', 'admission', 'no-mdns'])
  const { createLab } = await import('../../lab/lab.ts')
  const { labHostsMax } = await import('../../lab/addresses.ts')
  const nodes = wholeNumber('nodes', flags.text('nodes') ?? '', 1, labHostsMax)
  const controlPlane = flags.text('control-plane')
  const expect = flags.text('expect')
  const admission = flags.text('admission')
  const k3s = await k3sOf(invocation)
  const config = flags.text('config')
  const image = flags.text('image')
  const options: LabOptions = {
    name: flags.text('name') ?? 'default',
    nodes,
    network: (flags.text('network') ?? 'default-route') as NetworkMode,
    pods: flags.isSet('pods'),
    relay: flags.isSet('relay'),
    mdns: !flags.isSet('no-mdns'),
    say: (line) => void terminal.stderr.write(`${line}\n`),
    ...(admission === undefined ? {} : { admission: admission as Admission }),
    ...(controlPlane === undefined ? {} : { controlPlane: wholeNumber('control-plane', controlPlane, 1, 7) }),
    ...(expect === undefined ? {} : { expect: wholeNumber('expect', expect, 1, 1_000) }),
    ...(k3s === undefined ? {} : { k3s }),
    ...(image === undefined ? {} : { image }),
    ...(config === undefined ? {} : { config: await checkedConfig(config, terminal, 'agent') }),
  }
  const goal = flags.text('wait') ?? 'active'
  if (goal !== 'none' && (options.expect ?? 0) > nodes)
    throw usage(
      `--expect ${expect}: ${nodes} hosts would wait forever; pass \`--wait none\` if that is intended`,
    )
  // Check the flag before anything is started.
  durationMs('timeout', flags.text('timeout') ?? '')
  const processors = availableParallelism()
  if (nodes > hostsPerProcessor * processors)
    terminal.stderr.write(
      `${nodes} hosts share ${processors} CPUs: this machine will be slow until you run \`muster lab down\`\n`,
    )
  const lab = await createLab(options)
  terminal.stderr.write(
    `${nodes} ${nodes === 1 ? 'host' : 'hosts'} started from one cloud-config in ${lab.state.directory}\n`,
  )
  terminal.stderr.write(`Watch it in a browser: ${spelledCommand('lab', lab.name)('dashboard')}\n`)
  return goal === 'none' ? 0 : waitAndReport(invocation, lab, goal as LabGoal)
}

/** The program that `--k3s` names. Throws ERR_USAGE. */
export async function k3sOf(invocation: Invocation): Promise<string | undefined> {
  const named = invocation.flags.text('k3s')
  if (named === undefined) return undefined
  const k3s = named && (await k3sFile(named, 'program', invocation))
  // The hosts reach no registry. For a path instead of a version, this does nothing.
  await k3sFile(named, 'airgap', invocation)
  if (!(isExecutable(k3s) && statSync(k3s).isFile())) throw usage(`--k3s: ${k3s} is not an executable file`)
  return k3s
}

/** Waits with live progress; then prints the next steps, or why the goal was not reached. */
export async function waitAndReport(invocation: Invocation, lab: Lab, goal: LabGoal): Promise<ExitCode> {
  const { terminal, flags, signal } = invocation
  const timeoutMs = durationMs('timeout', flags.text('timeout') ?? '180')
  const { hostPresentation, ProgressView } = await import('../../lab/progress.ts')
  const view = new ProgressView(terminal.stderr, hostPresentation)
  const result = await lab.await(goal, {
    timeoutMs,
    signal,
    onPoll: (hosts, elapsedMs) => view.show(hosts, elapsedMs),
  })
  view.end()
  return reportOutcome(invocation, {
    ...result,
    goal,
    timeoutMs,
    group: 'lab',
    hints: () => (lab.state.bootsOs ? rehearsalHints(lab.name) : labHints(lab.state, result.hosts)),
    logTail: (name) => lab.log(name, 5),
  })
}
