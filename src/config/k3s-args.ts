import type { RootBlock } from './schema/root.ts'

/** One long flag of k3s with its values. */
export interface K3sFlag {
  /** Without dashes. */
  readonly name: string
  /** At least one; `true` for a flag without a value. */
  readonly values: readonly string[]
  /** Index of the argument that it came from, for messages. */
  readonly index: number
}

/** An argument that is neither a long flag nor the value of one. */
export interface K3sArgumentProblem {
  readonly index: number
  readonly message: string
}

/**
 * Reads arguments as k3s' command line does: `--name=value`, `--name value` (in one item or two) and `--name` alone.
 * Quotes group words. A repeated flag collects its values, in their order.
 */
export function parseK3sArguments(args: readonly string[]): {
  readonly flags: readonly K3sFlag[]
  readonly problems: readonly K3sArgumentProblem[]
} {
  const flags = new Map<string, { index: number; values: string[] }>()
  const problems: K3sArgumentProblem[] = []
  let open: { name: string; index: number } | undefined

  const add = (name: string, index: number, value: string): void => {
    const flag = flags.get(name)
    if (flag === undefined) flags.set(name, { index, values: [value] })
    else flag.values.push(value)
  }
  const close = (): void => {
    if (open !== undefined) add(open.name, open.index, 'true')
    open = undefined
  }

  for (const [index, argument] of args.entries()) {
    for (const word of splitWords(argument)) {
      const match = /^--([a-z][a-z0-9-]*)(?:=(.*))?$/s.exec(word)
      if (match !== null) {
        close()
        if (match[2] === undefined) open = { name: match[1]!, index }
        else add(match[1]!, index, match[2])
      } else if (word.startsWith('-')) {
        close()
        problems.push({ index, message: `\`${word}\` is not a long flag; use the form \`--name=value\`` })
      } else if (open !== undefined) {
        add(open.name, open.index, word)
        open = undefined
      } else {
        problems.push({
          index,
          message: `\`${word}\` is neither a flag nor a flag's value; flags start with \`--\``,
        })
      }
    }
  }
  close()
  return { flags: [...flags].map(([name, { index, values }]) => ({ name, index, values })), problems }
}

/** One value of a k3s flag, and where the configuration sets it. */
export interface WrittenFlag {
  readonly path: readonly string[]
  /** If `path` is the text of a file: the line of that text. */
  readonly line?: number | undefined
  readonly name: string
  readonly value: string
  /** The nodes that get it. */
  readonly role: 'server' | 'agent' | 'both'
}

/** All values in the argument lists of a configuration. */
export function writtenFlags(root: RootBlock): readonly WrittenFlag[] {
  const lists = [
    ['k3s.args', 'server', root.k3s?.args],
    ['k3s-agent.args', 'agent', root['k3s-agent']?.args],
    ['muster.k3s.server_args', 'server', root.muster?.k3s?.server_args],
    ['muster.k3s.agent_args', 'agent', root.muster?.k3s?.agent_args],
  ] as const
  return lists.flatMap(([key, role, args = []]) =>
    parseK3sArguments(args).flags.flatMap(({ name, values, index }) =>
      values.map((value) => {
        // `index` is that of the first value of a repeated flag.
        const own = args.findIndex((argument, at) => at >= index && argument.includes(value))
        return {
          path: [...key.split('.'), String(values.length > 1 && own !== -1 ? own : index)],
          name,
          value,
          role,
        }
      }),
    ),
  )
}

/** Words of a shell line, with their quotes. */
export function writtenWords(line: string): readonly string[] {
  return line.match(/(?:[^\s"']|"[^"]*"|'[^']*')+/g) ?? []
}

/** Words of a shell line: quotes group, nothing is expanded. */
function splitWords(line: string): string[] {
  return writtenWords(line).map((word) =>
    word.replaceAll(/"([^"]*)"|'([^']*)'/g, (_, double?: string, single?: string) => double ?? single ?? ''),
  )
}
