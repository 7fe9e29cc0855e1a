import { setTimeout as sleep } from 'node:timers/promises'
import { apiVersion } from '../../api/resources.ts'
import type { ExitCode } from '../../errors/index.ts'
import type { Partition } from '../../lab/network-faults.ts'
import { plainText } from '../../terminal/log-line.ts'
import { Redraw } from '../../terminal/redraw.ts'
import type { TableView } from '../../terminal/table.ts'
import { durationMs, usage, wholeNumber } from '../arguments.ts'
import { type Command, type Flag, type Invocation, outputFlag } from '../command.ts'
import { formatOf, resourceText } from '../render.ts'
import { labNameFlag } from './lab-outcome.ts'

// The verbs that `muster lab` and `muster vm` share.

export interface LabNetwork {
  partition(partition: Partition, lossPercent: number, delayMs: number): Promise<void>
  heal(): Promise<void>
}

/** What sets one kind of lab apart. Its members are hosts or machines. */
export interface LabKind<Lab extends LabNetwork> {
  readonly group: 'lab' | 'vm'
  readonly title: 'lab' | 'VM lab'
  /** A member's name is this word's first letter and a number. */
  readonly member: 'host' | 'machine'
  /** Each goal, and what it means. */
  readonly goals: Readonly<Record<string, string>>
  readonly timeoutFlag: Flag
  /** Whether its network can add latency. */
  readonly canDelay: boolean
  /** The names of the user's labs. */
  names(): Promise<readonly string[]>
  /** The lab that `--name` names. Throws if there is none. */
  open(invocation: Invocation): Promise<Lab>
  end(name: string): Promise<void>
  members(lab: Lab): readonly string[]
  /** Throws for a name that the lab does not have. */
  requireMember(lab: Lab, name: string): Promise<void>
  status(lab: Lab): Promise<LabStatus>
  /** Waits with live progress; then prints the next steps, or why the goal was not reached. */
  wait(invocation: Invocation, lab: Lab, goal: string): Promise<ExitCode>
  log(lab: Lab, name: string, lines: number): string
}

interface LabStatus {
  readonly kind: string
  readonly items: readonly unknown[]
  readonly tables: (view: TableView) => string
}

/** `status`, `wait` and `down`. */
export function wholeLabVerbs<Lab extends LabNetwork>(kind: LabKind<Lab>): readonly Command[] {
  const { group, title, member, goals } = kind
  const meanings = Object.entries(goals).map(([goal, meaning]) => `\`${goal}\` (${meaning})`)
  return [
    {
      path: [group, 'status'],
      summary: `Show the status of each ${member} of a ${title}`,
      flags: {
        watch: { type: 'boolean', short: 'w', summary: 'refresh every second' },
        ...outputFlag,
        ...labNameFlag,
      },
      examples: ['', ' --watch', ' -o json'].map((rest) => `muster ${group} status${rest}`),
      run: (invocation) => showStatus(kind, invocation),
    },
    {
      path: [group, 'wait'],
      summary: `Wait until every ${member} has reached a goal`,
      description: `Goals: ${meanings.join(',\n')}.`,
      positionals: [{ name: 'GOAL', choices: Object.keys(goals) }],
      flags: { timeout: kind.timeoutFlag, ...labNameFlag },
      examples: [`muster ${group} wait active --timeout 10m`],
      run: async (invocation) =>
        kind.wait(invocation, await kind.open(invocation), invocation.words[0] ?? ''),
    },
    {
      path: [group, 'down'],
      summary: `Stop a ${title} and delete its files`,
      flags: { ...labNameFlag, all: { type: 'boolean', summary: `remove all your ${title}s` } },
      examples: [`muster ${group} down`, `muster ${group} down --all`],
      run: async ({ flags, terminal }) => {
        for (const name of flags.isSet('all') ? await kind.names() : [flags.text('name') ?? '']) {
          await kind.end(name)
          terminal.stderr.write(`lab ${name} removed\n`)
        }
      },
    },
  ]
}

async function showStatus<Lab extends LabNetwork>(kind: LabKind<Lab>, invocation: Invocation): Promise<void> {
  const { flags, signal, terminal } = invocation
  const lab = await kind.open(invocation)
  const screen = new Redraw(terminal.stdout)
  do {
    const { tables, ...list } = await kind.status(lab)
    const text = await resourceText(terminal, formatOf(invocation), { apiVersion, ...list }, tables)
    if (flags.isSet('watch') && terminal.stdout.isTTY === true) screen.draw(text)
    else terminal.stdout.write(text)
    if (flags.isSet('watch')) await sleep(1_000, undefined, { signal }).catch(() => undefined)
  } while (flags.isSet('watch') && !signal.aborted)
}

/** What a verb does to some members of a lab. */
export interface MemberVerb<Lab> {
  readonly verb: string
  readonly summary: string
  /** Printed after their names. */
  readonly done: string
  readonly flags?: Readonly<Record<string, Flag>>
  readonly act: (lab: Lab, names: readonly string[], invocation: Invocation) => Promise<unknown>
}

/** A command for one or several members, or with `--all` for all. It checks every name before it acts. */
export function memberVerb<Lab extends LabNetwork>(
  kind: LabKind<Lab>,
  { verb, summary, done, flags = {}, act }: MemberVerb<Lab>,
): Command {
  const { group, member } = kind
  return {
    path: [group, verb],
    summary,
    positionals: [{ name: member.toUpperCase(), rest: true, optional: true }],
    flags: { ...flags, all: { type: 'boolean', summary: `all ${member}s in the lab` }, ...labNameFlag },
    examples: [`muster ${group} ${verb} ${member[0]}2`, `muster ${group} ${verb} --all`],
    run: async (invocation) => {
      const { words, terminal } = invocation
      const isAll = invocation.flags.isSet('all')
      if (isAll && words.length > 0) throw usage(`specify ${member}s or --all, not both`)
      if (!isAll && words.length === 0) throw usage(`specify a ${member}, or --all`)
      const lab = await kind.open(invocation)
      for (const name of words) await kind.requireMember(lab, name)
      const names = isAll ? kind.members(lab) : words
      await act(lab, names, invocation)
      terminal.stderr.write(`${names.join(', ')}: ${done}\n`)
    },
  }
}

/** `partition` and `heal`. */
export function networkVerbs<Lab extends LabNetwork>(kind: LabKind<Lab>): readonly Command[] {
  const { group, member, canDelay } = kind
  const [one, two, three] = [1, 2, 3].map((number) => `${member[0]}${number}`)
  const side = `${member.toUpperCase()}S`
  return [
    {
      path: [group, 'partition'],
      summary: `Partition the network between ${member}s, or add ${canDelay ? 'latency or ' : ''}packet loss`,
      description: `'A,B / C,D' drops all traffic between the two sides. 'A,B > C' drops traffic from A and B to C, but not the
other way. Other ${member}s are not affected. Partitions accumulate until \`muster ${group} heal\`.`,
      positionals: [{ name: `${side} / ${side}`, rest: true }],
      flags: {
        loss: {
          type: 'string',
          value: 'PERCENT',
          summary: `percentage of packets to drop (default 100${canDelay ? ', or 0 with --delay' : ''})`,
        },
        ...(canDelay && {
          delay: { type: 'string', value: 'TIME', summary: 'latency to add to the remaining packets' },
        }),
        ...labNameFlag,
      },
      examples: [
        `${one},${two} / ${three}`,
        `'${one} > ${two}'`,
        `${canDelay ? '--delay 80ms --loss 5' : '--loss 20'} ${one} / ${two},${three}`,
      ].map((rest) => `muster ${group} partition ${rest}`),
      run: (invocation) => partition(kind, invocation),
    },
    {
      path: [group, 'heal'],
      summary: `Remove all partitions${canDelay ? ', packet loss and latency' : ' and packet loss'}`,
      flags: labNameFlag,
      examples: [`muster ${group} heal`],
      run: async (invocation) => {
        await (await kind.open(invocation)).heal()
        invocation.terminal.stderr.write('all links restored\n')
      },
    },
  ]
}

async function partition<Lab extends LabNetwork>(kind: LabKind<Lab>, invocation: Invocation): Promise<void> {
  const { flags, terminal, words } = invocation
  const { parsePartition } = await import('../../lab/network-faults.ts')
  const sides = parsePartition(words)
  const delay = kind.canDelay ? flags.text('delay') : undefined
  const delayMs = delay === undefined ? 0 : durationMs('delay', delay)
  const written = flags.text('loss') ?? (delay === undefined ? '100' : '0')
  const loss = wholeNumber('loss', written, kind.canDelay ? 0 : 1, 100)
  await (await kind.open(invocation)).partition(sides, loss, delayMs)
  const named = `${sides.left.join(', ')} ${sides.direction === 'both' ? '/' : '>'} ${sides.right.join(', ')}`
  terminal.stderr.write(
    `${named}: ${loss}% packet loss${delayMs === 0 ? '' : `, ${delayMs} ms added latency`}\n`,
  )
}

/** @param subject what is printed of a member */
export function logsVerb<Lab extends LabNetwork>(kind: LabKind<Lab>, subject: string): Command {
  const { group, member } = kind
  return {
    path: [group, 'logs'],
    summary: `Print the ${subject} of one ${member}, or of all ${member}s`,
    positionals: [{ name: member.toUpperCase(), optional: true }],
    flags: {
      tail: { type: 'string', short: 'n', value: 'LINES', summary: 'print only the last LINES lines' },
      ...labNameFlag,
    },
    examples: [`muster ${group} logs ${member[0]}1`, `muster ${group} logs --tail 20`],
    run: async (invocation) => {
      const { words, flags, terminal } = invocation
      const lab = await kind.open(invocation)
      const tail = flags.text('tail')
      const lines = tail === undefined ? Number.POSITIVE_INFINITY : wholeNumber('tail', tail, 1, 1_000_000)
      const names = words.length > 0 ? words : kind.members(lab)
      for (const name of names) {
        const logged = kind.log(lab, name, lines)
        const text = terminal.stdout.isTTY === true ? plainText(logged) : logged
        const shown = names.length === 1 ? text : text.replaceAll(/^/gm, `${name}  `)
        if (text !== '') terminal.stdout.write(`${shown}\n`)
      }
    },
  }
}
