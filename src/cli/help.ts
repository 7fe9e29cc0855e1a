import { flagsOf } from './arguments.ts'
import { type Command, type Flag, type FlagGroup, flagGroups, type Positional } from './command.ts'
import type { Section } from './commands.ts'
import { folded } from '../terminal/table.ts'

/** Longest call that has its summary on the same line. */
const callColumns = 30
/** No line of a command's help is longer. */
const helpColumns = 120

/** The top-level help: the first word of every command, on one screen of 80 by 50. */
const topLevel = `Turn machines that share one token into one k3s cluster.

Usage: muster COMMAND [FLAGS]

Inspect the cluster:
  status, why   Show this node's state; explain what blocks it, and what to do
  dashboard     Watch the whole site, in the terminal or in a browser
  fleet         Show many sites; promote a release from one channel to the next
  get, netcheck List nodes, peers, conditions, addresses or the plan; check NAT
  plan          Explain why a node has its role
  events, wait  Show what has happened; wait until this node reaches a state
  kubeconfig    Print the admin kubeconfig

Change the cluster:
  app, stick    Build and apply applications; put updates on a USB stick
  rollout       Roll out an image to every node; show, pause, resume or abort it
  config        Validate, show or roll out the configuration
  spec, start   Change cluster-wide settings; bootstrap without missing nodes

Manage nodes and access:
  node, access  Admit, remove or ban nodes, or leave; show who may join
  admission     Set the admission policy
  voucher       Create a voucher that lets machines join unattended
  operator      Add or remove an operator key

Back up and recover:
  backup        Save a backup of the cluster to a file; list or verify backups
  volume        List, back up, restore or move the volumes of applications
  restore       Restore the cluster from a backup file
  recover, heal Recover from a lost majority; reunite two clusters
  rekey         Replace all keys after a server was stolen
  recovery-key  Print the key that unlocks a node's encrypted disk

Set up a site:
  init, site    Create the folder that holds a site; share it, upgrade its OS
  token, key    Create, show or rotate the network token; manage operator keys
  iso, image    Make the site's ISO; build, push or inspect OS images
  netboot       Install machines over the network, from an ISO or from a node
  lab, vm       Try a cluster on this computer, in namespaces or in VMs

Manage this machine:
  machine       Show its boot, images and disks; roll it back or reset it
  install       Install the OS to a disk
  upgrade       Upgrade only this machine
  health, agent Check whether this boot is healthy; run the agent

Other commands: alerts, connect, identity, relay, support, version, completion.
Run \`muster COMMAND --help\` for subcommands, flags and examples.
Run commands in the site folder, or add \`--host admin@ADDRESS\` to use SSH.
Exit codes: 0 ok, 1 failed, 2 usage, 3 pending or timed out, 4 invalid config.
`

/** The top-level help, or the list of the commands that begin with the words of `group`. */
export function overview(sections: readonly Section[], group: readonly string[] = []): string {
  if (group.length === 0) return topLevel
  const members = sections
    .flatMap(({ commands }) => commands)
    .filter(({ path, hidden }) => !hidden && group.every((word, index) => path[index] === word))
  const listed = members.filter(({ isUnlisted }) => !isUnlisted)
  return `Usage: muster ${group.join(' ')} COMMAND [FLAGS]

Commands:
${linesOf(listed.length > 0 ? listed : members)}
Run \`muster ${group.join(' ')} COMMAND --help\` for flags and examples.
`
}

/** The help for a terminal with so many columns: what is too long goes on below its beginning. */
export function fittedHelp(help: string, columns: number | undefined): string {
  if (columns === undefined) return help
  const fitted = help.split('\n').map((line) => {
    const [, lead = '', first = '', text = ''] = /^( *)(\S.*? {2,}|)(.*)$/.exec(line) ?? []
    const head = lead + first
    return head + folded(text, columns - head.length, 0).replaceAll('\n', `\n${' '.repeat(head.length)}`)
  })
  return fitted.join('\n')
}

function linesOf(commands: readonly Command[]): string {
  const lines = commands.map((command) => {
    const call = callOf(command)
    const gap = call.length > callColumns ? `\n${' '.repeat(callColumns + 4)}` : '  '
    return `  ${call.padEnd(callColumns)}${gap}${command.summary}\n`
  })
  return lines.join('')
}

/** Flags that are listed together. The everyday ones have no group. */
export interface FlagList {
  readonly group: FlagGroup | undefined
  readonly flags: readonly (readonly [name: string, flag: Flag])[]
}

/** A command's flags as the help, the reference and the manual pages list them: the everyday ones, then each group. */
export function flagListsOf(command: Command): readonly FlagList[] {
  const everyday = [...(command.everyday ?? []), ...(command.isPerNode ? ['host'] : [])]
  const byGroup = Map.groupBy(Object.entries(flagsOf(command)), ([name, { group }]) =>
    everyday.includes(name) ? undefined : group,
  )
  return [undefined, ...flagGroups]
    .map((group) => ({ group, flags: byGroup.get(group) ?? [] }))
    .filter(({ flags }) => flags.length > 0)
}

/** The help of one command. Its examples and everyday flags come before all details. */
export function commandHelp(command: Command): string {
  const width = Math.max(...Object.entries(flagsOf(command)).map(([name, flag]) => spell(name, flag).length))
  const listed = ({ group, flags }: FlagList): readonly string[] => [
    `${group ?? 'Flags'}:`,
    ...flags.map(([name, flag]) =>
      fittedHelp(`  ${spell(name, flag).padEnd(width)}  ${describe(flag)}`, helpColumns),
    ),
  ]
  const lists = flagListsOf(command)
  const aliases = (command.aliases ?? []).map((path) => `muster ${path.join(' ')}`)
  const paragraphs = [
    [`${command.summary}.`],
    [
      `Usage: muster ${[...command.path, '[FLAGS]', ...wordsOf(command)].join(' ')}`,
      ...(aliases.length === 0 ? [] : [`Alias: ${aliases.join(', ')}`]),
    ],
    ['Examples:', ...command.examples.map((example) => `  ${example}`)],
    ...lists.filter(({ group }) => group === undefined).map(listed),
    ...(command.description === undefined ? [] : [[command.description]]),
    ...lists.filter(({ group }) => group !== undefined).map(listed),
  ]
  return paragraphs.map((lines) => `${lines.join('\n')}\n`).join('\n')
}

/** The words of a command with its arguments. */
export function callOf(command: Command): string {
  return [...command.path, ...wordsOf(command)].join(' ')
}

function wordsOf({ positionals = [] }: Command): readonly string[] {
  return positionals.map((each) => (each.program === true ? `-- ${placeholder(each)}` : placeholder(each)))
}

function placeholder(positional: Positional): string {
  const name = positional.choices?.join('|') ?? positional.name
  const repeated = positional.rest === true ? `${name}…` : name
  return positional.optional === true ? `[${repeated}]` : repeated
}

/** A flag as it is written, with the name of its value. */
export function spell(name: string, flag: Flag): string {
  const short = flag.short === undefined ? '    ' : `-${flag.short}, `
  return `${short}--${name}${flag.type === 'string' ? ` ${flag.value ?? 'TEXT'}` : ''}`
}

/** What a flag does, its choices and its default. */
export function describe(flag: Flag): string {
  const choices = flag.choices === undefined ? '' : `: ${flag.choices.join(', ')}`
  const fallback = flag.default === undefined ? '' : ` (default: ${flag.default})`
  return `${flag.summary}${choices}${fallback}${flag.multiple === true ? '; may be repeated' : ''}`
}
