import { accessSync, constants, statSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { apiVersion } from '../../api/resources.ts'
import type { ExitCode } from '../../errors/index.ts'
import type { NetworkMode } from '../../lab/addresses.ts'
import type { Admission } from '../../core/model/access.ts'
import type { Lab } from '../../lab/lab.ts'
import type { LabGoal } from '../../lab/observe.ts'
import type { LabOptions } from '../../lab/up.ts'
import { Redraw } from '../../terminal/redraw.ts'
import { formatTable } from '../../terminal/table.ts'
import { durationMs, usage, wholeNumber } from '../arguments.ts'
import { checkedConfig } from '../checked-config.ts'
import { k3sFile } from '../k3s-release.ts'
import { type Command, type Flag, type Invocation, outputFlag } from '../command.ts'
import { formatOf, resourceText } from '../render.ts'
import { labHints } from './lab-hints.ts'
import { labNameFlag, refuseBesideConfig, reportOutcome } from './lab-outcome.ts'

/** The lab that `--name` names. Throws ERR_LAB_ABSENT. */
export async function labOf({ flags }: Invocation): Promise<Lab> {
  const { openLab } = await import('../../lab/lab.ts')
  return openLab(flags.text('name'))
}

const waitFlags: Readonly<Record<'wait' | 'timeout', Flag>> = {
  wait: {
    type: 'string',
    value: 'GOAL',
    choices: ['chartered', 'active', 'ready', 'none'],
    default: 'active',
    summary: 'what to wait for',
  },
  timeout: { type: 'string', value: 'TIME', default: '180', summary: 'longest wait, in seconds or as 3m' },
}

export const labCommands: readonly Command[] = [
  {
    path: ['lab', 'up'],
    summary: 'Start several hosts on this machine and watch them become a cluster',
    description: `Each host is a set of namespaces with its own network interface, machine-id and disk, running the real
agent from the same cloud-config file. Nothing leaves this machine, and nothing outside the lab is
changed. Works as root, and as an ordinary user where user namespaces are allowed.

A real k3s (--k3s) needs root. The hosts reach no registry: what pods need must lie in the directory
\`images\` beside the binary, as \`k3s-airgap-images-amd64.tar.zst\` of the same release.`,
    flags: {
      nodes: { type: 'string', value: 'N', default: '5', summary: 'hosts' },
      'control-plane': { type: 'string', value: 'N', summary: 'control-plane nodes (default 3)' },
      expect: { type: 'string', value: 'N', summary: 'machines that found the cluster (default: all)' },
      admission: {
        type: 'string',
        value: 'WHO',
        choices: ['open', 'approve', 'voucher'],
        summary: 'who may join (default: `open`, every machine that has the token)',
      },
      k3s: {
        type: 'string',
        value: 'PATH',
        summary:
          'a real k3s: its path, or a version to download (default: the contract double, with a real etcd)',
      },
      image: {
        type: 'string',
        value: 'DIR',
        summary:
          'an image of `muster lab image`: hosts start it as machines do, to be upgraded; not with --k3s',
      },
      config: { type: 'string', value: 'FILE', summary: 'cloud-config for all hosts (default: a new one)' },
      network: {
        type: 'string',
        value: 'MODE',
        choices: ['default-route', 'no-route', 'ipv6-only'],
        default: 'default-route',
        summary: 'network of the hosts',
      },
      'no-mdns': {
        type: 'boolean',
        summary: 'no multicast discovery; only the address of the first host is known',
      },
      ...waitFlags,
      ...labNameFlag,
    },
    examples: [
      'muster lab up',
      'muster lab up --nodes 3 --network ipv6-only',
      'muster lab up --admission voucher',
      'muster lab up --name big --nodes 9 --expect 5 --wait chartered',
    ],
    run: raise,
  },
  {
    path: ['lab', 'status'],
    summary: 'Show the hosts of a lab, their progress and what they wait for',
    flags: {
      watch: { type: 'boolean', short: 'w', summary: 'show it anew every second' },
      ...outputFlag,
      ...labNameFlag,
    },
    examples: ['muster lab status', 'muster lab status --watch', 'muster lab status -o json'],
    run: async (invocation) => {
      const { flags, signal, terminal } = invocation
      const lab = await labOf(invocation)
      const { hostColumns } = await import('../../lab/progress.ts')
      const screen = new Redraw(terminal.stdout)
      do {
        const items = await lab.status()
        const list = { apiVersion, kind: 'LabHostList', items } as const
        const text = await resourceText(terminal, formatOf(invocation), list, (view) =>
          formatTable(hostColumns, items, view),
        )
        if (flags.isSet('watch') && terminal.stdout.isTTY === true) screen.draw(text)
        else terminal.stdout.write(text)
        if (flags.isSet('watch')) await sleep(1_000, undefined, { signal }).catch(() => undefined)
      } while (flags.isSet('watch') && !signal.aborted)
    },
  },
  {
    path: ['lab', 'wait'],
    summary: 'Wait until every host has reached a goal',
    positionals: [{ name: 'GOAL', choices: ['chartered', 'active', 'ready'] }],
    flags: { timeout: waitFlags.timeout, ...labNameFlag },
    examples: ['muster lab wait active --timeout 3m'],
    run: async (invocation) => {
      const lab = await labOf(invocation)
      return waitAndTell(invocation, lab, invocation.words[0] as LabGoal)
    },
  },
  {
    path: ['lab', 'down'],
    summary: 'End a lab and remove everything of it',
    flags: { ...labNameFlag, all: { type: 'boolean', summary: "all of this user's labs" } },
    examples: ['muster lab down', 'muster lab down --all'],
    run: async ({ flags, terminal }) => {
      const { endLab } = await import('../../lab/down.ts')
      const { labHome } = await import('../../lab/state.ts')
      const names = flags.isSet('all') ? labHome.names() : [flags.text('name') ?? '']
      for (const name of names) {
        await endLab(name)
        terminal.stderr.write(`lab ${name} is gone\n`)
      }
    },
  },
]

/** With more, everything else on this machine becomes slow. */
const hostsPerProcessor = 8

async function raise(invocation: Invocation): Promise<ExitCode> {
  const { flags, terminal } = invocation
  refuseBesideConfig(invocation, ['expect', 'control-plane', 'admission', 'no-mdns'])
  const { createLab } = await import('../../lab/lab.ts')
  const { labHostsMax } = await import('../../lab/addresses.ts')
  const nodes = wholeNumber('nodes', flags.text('nodes') ?? '', 1, labHostsMax)
  const controlPlane = flags.text('control-plane')
  const expect = flags.text('expect')
  const admission = flags.text('admission')
  const named = flags.text('k3s')
  const k3s = named && (await k3sFile(named, 'program', invocation))
  // The hosts reach no registry. A path of somebody's own stays as it is.
  if (named !== undefined) await k3sFile(named, 'airgap', invocation)
  const config = flags.text('config')
  const image = flags.text('image')
  const options: LabOptions = {
    name: flags.text('name') ?? 'default',
    nodes,
    network: (flags.text('network') ?? 'default-route') as NetworkMode,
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
  if (k3s !== undefined && !isProgram(k3s)) throw usage(`--k3s: there is no program ${k3s}`)
  if (goal !== 'none' && (options.expect ?? 0) > nodes)
    throw usage(`--expect ${expect}: with ${nodes} hosts they would wait forever; \`--wait none\` allows it`)
  // Check the flag before anything is started.
  durationMs('timeout', flags.text('timeout') ?? '')
  const processors = availableParallelism()
  if (nodes > hostsPerProcessor * processors)
    terminal.stderr.write(
      `${nodes} hosts share ${processors} processors: this machine will be busy for minutes, until \`muster lab down\`\n`,
    )
  const lab = await createLab(options)
  terminal.stderr.write(`${nodes} hosts started from one cloud-config; state in ${lab.state.directory}\n`)
  return goal === 'none' ? 0 : waitAndTell(invocation, lab, goal as LabGoal)
}

/** Waits with live progress; then says how to look at the cluster, or why there is none. */
async function waitAndTell(invocation: Invocation, lab: Lab, goal: LabGoal): Promise<ExitCode> {
  const { terminal, flags, signal } = invocation
  const timeoutMs = durationMs('timeout', flags.text('timeout') ?? '180')
  const { hostPresentation, ProgressView } = await import('../../lab/progress.ts')
  const view = new ProgressView(terminal.stderr, hostPresentation)
  const result = await lab.await(goal, {
    timeoutMs,
    signal,
    onLook: (hosts, elapsedMs) => view.show(hosts, elapsedMs),
  })
  return reportOutcome(invocation, {
    ...result,
    goal,
    timeoutMs,
    group: 'lab',
    hints: () => labHints(lab.state, result.hosts),
    logTail: (name) => lab.log(name, 5),
  })
}

function isProgram(path: string): boolean {
  try {
    accessSync(path, constants.X_OK)
    return statSync(path).isFile()
  } catch {
    return false
  }
}
