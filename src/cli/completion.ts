import { flagsOf } from './arguments.ts'
import { type Command, hostFlag } from './command.ts'

// Completion scripts, generated from the table of commands. Only for names of nodes and hosts do they ask muster.

/** For a placeholder in the table of commands: the command whose first column has the names. */
const listings: Readonly<Record<string, string>> = { NODE: 'node-names', HOST: 'lab status' }

/** What can be completed at one place of the command line. */
interface Place {
  /** The words so far, without flags; empty: right after `muster`. */
  readonly words: string
  /** What may follow, with one phrase each. */
  readonly candidates: ReadonlyMap<string, string>
}

/** A completion script for a shell. */
export function completionScript(shell: 'bash' | 'zsh' | 'fish', commands: readonly Command[]): string {
  if (shell === 'fish') return fish(commands)
  // Without candidates, the shell completes file names.
  const script = `${bash(commands)}complete -o default -F _muster muster\n`
  // zsh runs bash's functions through its own adapter; `#compdef` lets it be found on the function path.
  return shell === 'bash' ? script : `#compdef muster\nautoload -U +X bashcompinit && bashcompinit\n${script}`
}

/** Places in which something can be completed, the longest first. */
export function placesOf(commands: readonly Command[]): readonly Place[] {
  const places = new Map<string, Map<string, string>>()
  const add = (words: string, candidate: string, summary: string): void => {
    const candidates = places.get(words) ?? new Map<string, string>()
    // The summary of a command replaces the empty one of a group with the same words.
    if (!candidates.has(candidate) || summary !== '') candidates.set(candidate, summary)
    places.set(words, candidates)
  }
  for (const command of commands.filter(({ hidden }) => !hidden)) {
    for (const path of [command.path, ...(command.aliases ?? [])]) {
      for (const [index, word] of path.entries()) {
        add(path.slice(0, index).join(' '), word, index === path.length - 1 ? command.summary : '')
      }
      const here = path.join(' ')
      const [first] = command.positionals ?? []
      for (const choice of first?.choices ?? first?.suggestions ?? []) add(here, choice, '')
      for (const [name, flag] of Object.entries(flagsOf(command))) add(here, `--${name}`, flag.summary)
    }
  }
  add('', '--host', hostFlag.summary)
  return [...places]
    .map(([words, candidates]) => ({ words, candidates }))
    .toSorted((a, b) => b.words.length - a.words.length || (a.words < b.words ? -1 : 1))
}

/** Where a name can stand, and the command that lists the names. */
interface NamePlace {
  readonly words: string
  /** Several can follow one another. */
  readonly isRepeated: boolean
  readonly listing: string
}

function namePlacesOf(commands: readonly Command[]): readonly NamePlace[] {
  return commands.flatMap(({ path, aliases = [], positionals }) => {
    const [first] = positionals ?? []
    const listing = listings[first?.name ?? '']
    if (listing === undefined) return []
    const isRepeated = first?.rest === true
    return [path, ...aliases].map((words) => ({ words: words.join(' '), isRepeated, listing }))
  })
}

/**
 * Prints the first column of what a command lists. In a session of its own, nothing can ask for a password. With `--host`,
 * the names here would be the wrong ones.
 */
const namesPipe = `setsid -w timeout 3 muster $WORDS 2>/dev/null </dev/null | sed -n '2,$s/[* ].*//p'`

function bash(commands: readonly Command[]): string {
  const places = placesOf(commands).map(({ words, candidates }) => {
    const flags = [...candidates.keys()].filter(isFlag).join(' ')
    const others = [...candidates.keys()].filter((candidate) => !isFlag(candidate)).join(' ')
    return `    ${pattern(words)}) candidates="${others}" flags="${flags}" ;;\n`
  })
  const first = [
    ...new Set(commands.flatMap(({ path, aliases = [] }) => [path, ...aliases].map(([word]) => word))),
  ]
  const values = valuesOf(commands).map(
    ({ words, spellings, choices, listing }) =>
      `    ${spellings.map((spelling) => `"${words}|${spelling}"`).join('|')}) candidates="${listing === undefined ? choices.join(' ') : `$(_muster_names ${listing})`}" ;;\n`,
  )
  const names = namePlacesOf(commands).map(
    ({ words, isRepeated, listing }) =>
      `    ${isRepeated ? pattern(words) : `"${words}"`}) candidates="$candidates $(_muster_names ${listing})" ;;\n`,
  )
  return `_muster_names() {
  case " \${COMP_WORDS[*]}" in *" --host"*) return ;; esac
  ${namesPipe.replace('$WORDS', '"$@"')}
}
_muster() {
  local current="\${COMP_WORDS[COMP_CWORD]}" previous="\${COMP_WORDS[COMP_CWORD-1]}" typed="" word candidates="" flags=""
  local address="" first=" ${first.join(' ')} "
  for word in "\${COMP_WORDS[@]:1:$((COMP_CWORD-1))}"; do
    # An address is several words for bash. It ends where a command begins.
    case "$address$first" in yes*" $word "*) address="" ;; esac
    case "$address$word" in --host*) address=yes ;; yes*|-*) ;; *) typed="\${typed:+$typed }$word" ;; esac
  done
  case "$typed" in
${places.join('')}  esac
  case "$current|$previous" in -*|*"|-"*) ;; *) case "$typed" in
${names.join('')}  esac ;; esac
  case "$typed|$previous" in
${values.join('')}  esac
  case "$current" in -*) candidates="$flags" ;; esac
  COMPREPLY=($(compgen -W "$candidates" -- "$current"))
}
`
}

function fish(commands: readonly Command[]): string {
  const lines = placesOf(commands).flatMap(({ words, candidates }) =>
    [...candidates].map(([candidate, summary]) => {
      const note = summary === '' ? '' : ` -d ${quote(summary)}`
      return isFlag(candidate)
        ? `complete -c muster -n "__muster_in ${quote(words)}" -l ${candidate.slice(2)}${note}\n`
        : `complete -c muster -f -n "__muster_at ${quote(words)}" -a ${candidate}${note}\n`
    }),
  )
  const values = valuesOf(commands).map(({ words, name, choices, listing }) => {
    const offered = listing === undefined ? choices.join(' ') : `(__muster_names ${listing})`
    return `complete -c muster -n "__muster_in ${quote(words)}" -l ${name} -x -a ${quote(offered)}\n`
  })
  const names = namePlacesOf(commands).map(({ words, isRepeated, listing }) => {
    const where = `${isRepeated ? '__muster_in' : '__muster_at'} ${quote(words)}`
    return `complete -c muster -f -n "${where}" -a '(__muster_names ${listing})'\n`
  })
  return `function __muster_names
  contains -- --host (commandline -opc); and return
  ${namesPipe.replace('$WORDS', '$argv')}
end
function __muster_path
  set -l words (commandline -opc)[2..-1]
  if test "$words[1]" = --host
    set words $words[3..-1]
  end
  string join ' ' (string match -v -- '-*' $words)
end
function __muster_at
  set -l path (__muster_path)
  test "$path" = "$argv[1]"
end
function __muster_in
  set -l path (__muster_path)
  test "$path" = "$argv[1]"; or string match -q -- "$argv[1] *" "$path"
end
${lines.join('')}${values.join('')}${names.join('')}`
}

/** What can follow a flag: a fixed set of values, or the names that a command lists. */
interface ValuePlace {
  readonly words: string
  readonly name: string
  readonly spellings: readonly string[]
  readonly choices: readonly string[]
  readonly listing: string | undefined
}

function valuesOf(commands: readonly Command[]): readonly ValuePlace[] {
  return commands.flatMap((command) =>
    [command.path, ...(command.aliases ?? [])].flatMap((path) =>
      Object.entries(command.flags ?? {}).flatMap(([name, { choices = [], short, value = '' }]) => {
        const listing = listings[value]
        const spellings = [`--${name}`, ...(short === undefined ? [] : [`-${short}`])]
        return choices.length === 0 && listing === undefined
          ? []
          : [{ words: path.join(' '), name, spellings, choices, listing }]
      }),
    ),
  )
}

function isFlag(candidate: string): boolean {
  return candidate.startsWith('-')
}

/** Shell pattern for these words, alone or with others after them. */
function pattern(words: string): string {
  return `"${words}"|"${words} "*`
}

function quote(text: string): string {
  return `'${text.replaceAll("'", String.raw`\'`)}'`
}
