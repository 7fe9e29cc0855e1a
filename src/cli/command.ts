import type { SiteFolder } from '../client/folder/site-folder.ts'
import type { ExitCode } from '../errors/index.ts'

// Commands as data: the parser, the help and the completion scripts are derived from it.

/** The headings under which the help lists flags, in this order, after a command's everyday flags. */
export const flagGroups = [
  'Installation',
  'Existing files and keys',
  'Image contents',
  'Kernel and hardware',
  'Image version and signature',
  'Build',
  'Machines',
  'Cluster',
  'Network',
  'Alerts',
  'Applications',
  'Rollout',
  'Automatic updates',
  'Erasing data',
  'Drain',
  'Reading backups',
  'Waiting',
  'Operator key',
  'Connection',
  'General',
] as const

export type FlagGroup = (typeof flagGroups)[number]

/** One flag of a command. */
export interface Flag {
  readonly type: 'string' | 'boolean'
  /** What it does, in one phrase. */
  readonly summary: string
  /** Its heading in the help. A flag without one is an everyday flag, and comes first. */
  readonly group?: FlagGroup
  /** Name of the value in the help, for example `N`; strings only. */
  readonly value?: string
  readonly short?: string
  readonly choices?: readonly string[]
  readonly default?: string
  /** Its default in a site folder, given the flags that were typed. */
  readonly inSite?: (site: SiteFolder, typed: FlagValues) => string | readonly string[] | undefined
  readonly multiple?: boolean
  /** The words that follow its value are values too, as from `--from *.yaml`. */
  readonly takesList?: true
  /** An empty value is harmless. Elsewhere it is refused: it usually comes from a variable that is not set. */
  readonly mayBeEmpty?: true
}

/** One word after the command. */
export interface Positional {
  /** These words are the command line of another program: its flags come after `--`. */
  readonly program?: true
  readonly name: string
  readonly optional?: boolean
  /** The default of a command's first word in a site folder. */
  readonly inSite?: (site: SiteFolder, typed: FlagValues) => string | undefined
  /** Takes all words that follow, `--` or not. */
  readonly rest?: boolean
  readonly choices?: readonly string[]
  /** What completion offers, where other words are allowed as well. */
  readonly suggestions?: readonly string[]
}

/** A command of the table. */
export interface Command {
  /** The words that name it, for example `['token', 'new']`. */
  readonly path: readonly string[]
  /** One sentence, without a full stop. */
  readonly summary: string
  /** More text, in lines of at most 120 columns. */
  readonly description?: string
  readonly positionals?: readonly Positional[]
  readonly flags?: Readonly<Record<string, Flag>>
  /** Flags that have a group, but are everyday flags of this command. */
  readonly everyday?: readonly string[]
  /** The first is the usual call, as it is typed in a site folder. */
  readonly examples: readonly string[]
  /**
   * What the command is about. `agent`: it uses only the agent's API. With `--host` it runs locally and reaches
   * the API over SSH, so files and keys stay on this computer. `machine`: the machine itself. With `--host` it runs
   * remotely. A command without a subject takes no `--host`.
   */
  readonly subject?: 'agent' | 'machine'
  /** It is about one particular node, so in a site folder neither any server nor this computer will do. */
  readonly isPerNode?: true
  /** It may remove an operator key, which a site folder must follow. */
  readonly removesKeys?: true
  /** Its words name nodes that are not trusted, so a site folder asks another one. */
  readonly distrustsNodes?: true
  /** It reads the site folder, although it needs no agent and takes no default from there. */
  readonly usesSite?: true
  /** It decides itself what to take from Git, so the folder is not synchronised for it. */
  readonly opensSite?: true
  /** It may be meant for another cluster with the site's token, which the folder then stays with. */
  readonly replacesCluster?: true
  /** `--host` may be repeated. */
  readonly takesHosts?: true
  /** Other names, such as Kairos' verbs. */
  readonly aliases?: readonly (readonly string[])[]
  /** Only muster itself calls it. It works and has its own help, but no list of commands shows it. */
  readonly hidden?: true
  /** Another command does the same. The reference describes this one, but the overview does not list it. */
  readonly isUnlisted?: true
  /** Runs the command. Imports heavy modules itself, so that `--help` is fast. */
  readonly run: (invocation: Invocation) => Promise<ExitCode | void>
}

/** Where a command reads and writes. Data goes to stdout, messages go to stderr. */
export interface Terminal {
  readonly stdin: NodeJS.ReadableStream & { readonly isTTY?: boolean }
  readonly stdout: NodeJS.WritableStream & { readonly isTTY?: boolean; readonly columns?: number }
  readonly stderr: NodeJS.WritableStream & { readonly isTTY?: boolean; readonly columns?: number }
  readonly environment: Readonly<Record<string, string | undefined>>
}

/** A command as it was called. */
export interface Invocation {
  /** The same object for all that one command line does, so that it logs in and asks for a passphrase only once. */
  readonly line: object
  readonly command: Command
  readonly words: readonly string[]
  readonly flags: FlagValues
  readonly terminal: Terminal
  /** Aborted by ^C, SIGTERM and SIGHUP, and when the terminal behind stderr is gone. */
  readonly signal: AbortSignal
  /** `--host` or $MUSTER_HOST, for a command that talks to a remote agent. */
  readonly host?: string
  /** All of them, if `--host` is repeated. */
  readonly hosts?: readonly string[]
  /** The site folder in which the command runs. */
  readonly site?: SiteFolder
  /** All commands, for `completion`. */
  readonly commands: readonly Command[]
}

/** Values of flags as they were given, or their defaults. */
export class FlagValues {
  readonly #values: ReadonlyMap<string, readonly string[]>

  constructor(values: ReadonlyMap<string, readonly string[]>) {
    this.#values = values
  }

  /** The last value given. */
  text(name: string): string | undefined {
    return this.#values.get(name)?.at(-1)
  }

  texts(name: string): readonly string[] {
    return this.#values.get(name) ?? []
  }

  with(name: string, value: string | readonly string[]): FlagValues {
    return new FlagValues(new Map(this.#values).set(name, [value].flat()))
  }

  without(...names: readonly string[]): FlagValues {
    return new FlagValues(new Map([...this.#values].filter(([name]) => !names.includes(name))))
  }

  isSet(name: string): boolean {
    return this.#values.has(name)
  }
}

/** Gives a group to each of these flags that has none. */
export function inGroup<Name extends string>(
  group: FlagGroup,
  flags: Readonly<Record<Name, Flag>>,
): Readonly<Record<Name, Flag>> {
  const entries = Object.entries<Flag>(flags).map(([name, flag]) => [name, { group, ...flag }])
  return Object.fromEntries(entries) as Record<Name, Flag>
}

/** Flag of every command that prints data. */
export const outputFlag: Readonly<Record<'output', Flag>> = {
  output: {
    group: 'General',
    type: 'string',
    short: 'o',
    value: 'FORMAT',
    choices: ['table', 'wide', 'json', 'yaml'],
    default: 'table',
    summary: 'output format',
  },
}

/** Flag of every command that applies what a site folder has. */
export const forceFlag: Readonly<Record<'force', Flag>> = {
  force: { type: 'boolean', summary: 'overwrite changes that this copy of the site folder has not seen' },
}

/** Flag of every command that inspects the machine itself. */
export const rootFlag: Readonly<Record<'root', Flag>> = {
  root: {
    group: 'Connection',
    type: 'string',
    mayBeEmpty: true,
    value: 'DIR',
    summary: 'root directory of the machine ($MUSTER_ROOT)',
  },
}

/** Flag of every command with a subject. It may also stand before the command. */
export const hostFlag: Flag = {
  group: 'Connection',
  type: 'string',
  value: 'ADDRESS',
  summary: 'a node of the site folder, or admin@192.0.2.7 for SSH ($MUSTER_HOST)',
}

/** Flags of every command that talks to an agent. */
export const agentFlags: Readonly<Record<'root' | 'socket', Flag>> = inGroup('Connection', {
  root: {
    type: 'string',
    mayBeEmpty: true,
    value: 'DIR',
    summary: 'root directory of the agent ($MUSTER_ROOT)',
  },
  socket: { type: 'string', value: 'PATH', summary: "the agent's API socket ($MUSTER_SOCKET)" },
})

/** A flag that takes a duration, which `durationMs` reads. */
export function timeFlag(byDefault: string, summary: string): Flag {
  return { type: 'string', value: 'TIME', default: byDefault, summary }
}
