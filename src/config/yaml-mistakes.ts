import { blankAfterColon } from './suggest.ts'

// Guesses the actual mistake behind a YAML syntax error. The parser often reports the line before or after it.

/** A mistake, described for the person who wrote the file. */
export interface Mistake {
  readonly line: number
  readonly column: number
  readonly message: string
  readonly suggestion: string
  /** Text that may be a part of a secret. */
  readonly secret?: string
}

/** Unicode spaces that YAML does not treat as whitespace, and invisible characters. */
const stray = /[\u00A0\u1680\u2000-\u200F\u2028-\u202F\u205F-\u2064\u3000\uFEFF\u00AD]/

/** Names the first Unicode space or invisible character in a text; undefined if there is none. */
export function strayIn(text: string): string | undefined {
  const character = stray.exec(text)?.[0]
  if (character === undefined) return undefined
  const code = `U+${character.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')}`
  return /\s/.test(character) && character !== '\uFEFF'
    ? `a non-standard space (${code})`
    : `an invisible character (${code})`
}

export const retypeStray =
  'It probably came from copy and paste. Delete it, or replace it with a regular space.'

/** What is most likely wrong near a line that the parser refuses; undefined if nothing is obvious. */
export function likelyMistake(text: string, line: number, problem: string): Mistake | undefined {
  const lines = text.split('\n')
  return (
    strayNear(lines, line) ??
    oddLine(lines, line) ??
    wrappedValue(lines, line) ??
    wrongIndent(lines, line) ??
    (problem.includes('closing') ? openQuote(lines, line) : undefined)
  )
}

function strayNear(lines: readonly string[], line: number): Mistake | undefined {
  // The parser notices the mistake at the next key, which may follow any number of comments and empty lines.
  const previous = lines.slice(0, line - 1).findLastIndex((text) => !/^[ \t\r]*(#|$)/.test(text)) + 1
  for (const number of [line, line + 1, previous, line - 1]) {
    const found = strayIn(lines[number - 1] ?? '')
    if (found === undefined) continue
    const column = lines[number - 1]!.search(stray) + 1
    return { line: number, column, message: `there is ${found} here`, suggestion: retypeStray }
  }
  return undefined
}

/** Mistakes within the line itself. */
function oddLine(lines: readonly string[], line: number): Mistake | undefined {
  const text = lines[line - 1] ?? ''
  const column = text.search(/\S/) + 1
  if (/^\s*```/.test(text)) {
    const message = 'this Markdown code fence was copied along with the configuration'
    return { line, column, message, suggestion: 'Remove the lines with ```.' }
  }
  if (/^ *\t/.test(text)) {
    const suggestion = 'Replace the tab with spaces.'
    return {
      line,
      column: text.indexOf('\t') + 1,
      message: 'YAML does not allow tabs for indentation',
      suggestion,
    }
  }
  const blank = blankAfterColon(text)
  if (blank !== undefined)
    return { line, column, message: 'missing space after the colon', suggestion: blank }
  const [, key, value] = /^\s*([\w-]+)\s*=\s*(\S+)/.exec(text) ?? []
  if (key !== undefined && value !== undefined) {
    const suggestion = `Use \`${key}: …\`.`
    return { line, column, message: 'a key must be followed by a colon, not `=`', suggestion }
  }
  const start = /^\s*(?:- )?[\w-]+: +([@%`“”„‘’‚«»])/.exec(text)?.[1]
  if (start === undefined) return undefined
  if (!'@%`'.includes(start)) {
    const message = `\`${start}\` is not a YAML quote character`
    return { line, column: text.indexOf(start) + 1, message, suggestion: 'Use straight quotes: `"` or `\'`.' }
  }
  const suggestion = 'Put the value in quotes.'
  return {
    line,
    column: text.indexOf(start) + 1,
    message: `a value cannot begin with \`${start}\``,
    suggestion,
  }
}

/** A line with neither a key nor an item: the continuation of a value that an email or a terminal has wrapped. */
function isContinuation(text: string | undefined): boolean {
  return text !== undefined && /^[^\s#&*!|>%@`{}[\]-][^:#]*$/.test(text)
}

/** A token or key that was wrapped onto the next line. */
function wrappedValue(lines: readonly string[], line: number): Mistake | undefined {
  const wrapped = [line, line + 1].find((number) => number > 1 && isContinuation(lines[number - 1]))
  if (wrapped === undefined) return undefined
  let start = wrapped - 1
  while (start > 1 && isContinuation(lines[start - 1])) start--
  const [, key, value = ''] = /^\s*(?:- +)*(?:([\w-]+): +)?(\S.*)$/.exec(lines[start - 1] ?? '') ?? []
  if (value === '') return undefined
  let end = wrapped
  while (isContinuation(lines[end])) end++
  const what = key === undefined ? 'the value' : `\`${key}\``
  return {
    line: wrapped,
    column: 1,
    message: `${what} on line ${start} was wrapped and continues on this line`,
    suggestion: 'Put it on a single line.',
    secret: lines
      .slice(start - 1, end)
      .join(' ')
      .replace(/^\s*(- +)*([\w-]+: +)?/, ''),
  }
}

/** An enclosing key or list item. */
interface Level {
  readonly indent: number
  readonly name: string
  /** It has no value in its own line, so that what belongs to it may follow, further to the right. */
  readonly isOpen: boolean
}

/** Finds a key near this line whose indentation matches none of the keys around it. */
function wrongIndent(lines: readonly string[], near: number): Mistake | undefined {
  let levels: Level[] = []
  let textBelow: number | undefined
  for (const [index, text] of lines.slice(0, near + 1).entries()) {
    const indent = text.search(/\S/)
    if (indent === -1 || text[indent] === '#') continue
    if (textBelow !== undefined && indent > textBelow) continue
    textBelow = undefined
    const [, dashes = '', name = '', value = ''] =
      /^\s*((?:- +|-$)*)(?:([^\s'"{[][^:]*|'[^']*'|"[^"]*"):(?=\s|$))?\s*(.*)$/.exec(text) ?? []
    if (dashes === '' && name === '') continue
    const inner = levels.filter((level) => level.indent > indent)
    levels = levels.filter((level) => level.indent <= indent)
    const above = levels.at(-1)
    const isItem = dashes !== ''
    const isChild = above?.isOpen === true && inner.length === 0
    if (above !== undefined && above.indent !== indent && !isChild)
      return index + 1 < near - 1
        ? undefined
        : indentMistake(index + 1, indent, name, above, isItem && above.name === '-' ? undefined : inner[0])
    if (above === undefined && inner.length > 0)
      return indentMistake(index + 1, indent, name, undefined, inner[0])
    levels = levels.filter((level) => level.indent < indent)
    if (isItem) levels.push({ indent, name: '-', isOpen: name === '' && value === '' })
    if (name !== '')
      levels.push({ indent: indent + dashes.length, name, isOpen: /^(#|&\S+\s*$|$)/.test(value) })
    if (/^[|>][+\d-]*(\s|$)/.test(value)) textBelow = indent
  }
  return undefined
}

function indentMistake(
  line: number,
  indent: number,
  name: string,
  outer: Level | undefined,
  inner: Level | undefined,
): Mistake {
  const [outerBy, innerBy] = [indent - (outer?.indent ?? -Infinity), (inner?.indent ?? Infinity) - indent]
  const what = name === '' ? 'this item' : `\`${name}\``
  const nameOf = (level: Level): string => (level.name === '-' ? 'the item' : `\`${level.name}\``)
  const columnOf = (level: Level): string => `${nameOf(level)} above it starts in column ${level.indent + 1}`
  const spaces = (count: number): string => (count === 1 ? 'one space' : `${count} spaces`)
  const message =
    inner === undefined
      ? `${what} is indented ${spaces(outerBy)} too far: ${columnOf(outer!)}`
      : outer === undefined || innerBy < outerBy
        ? `${what} is indented ${spaces(innerBy)} too little: ${columnOf(inner)}`
        : `${what} starts in column ${indent + 1}, but ${nameOf(outer)} above it starts in column ${outer.indent + 1} and ${nameOf(inner)} in column ${inner.indent + 1}`
  const suggestion = 'Keys and items at the same level must start in the same column.'
  return { line, column: indent + 1, message, suggestion }
}

/** A text in quotes that never ends. */
function openQuote(lines: readonly string[], before: number): Mistake | undefined {
  const index = lines.slice(0, before).findLastIndex((text) => /[:-] +(["'])(?:(?!\1).)*$/.test(text))
  if (index === -1) return undefined
  const column = lines[index]!.search(/(["'])(?:(?!\1).)*$/) + 1
  const suggestion = 'Add the matching quote at the end of the string.'
  return { line: index + 1, column, message: 'this quote is never closed', suggestion }
}

/** Other kinds of user-data that cloud-init accepts and muster does not. */
const otherUserData: readonly (readonly [RegExp, string, string])[] = [
  [/^#!/, 'a script', 'Put its commands under `runcmd:`.'],
  [
    /^(Content-Type|MIME-Version):/i,
    'a MIME multipart archive',
    'Use only the part that starts with `#cloud-config`.',
  ],
  [
    /^#(include|cloud-boothook|part-handler|cloud-config-archive)/,
    'another kind of cloud-init user-data',
    'Use a `#cloud-config` file.',
  ],
]

/** Recognises user-data that is not a cloud-config, and suggests what to do. Undefined: no known kind. */
export function otherKind(
  text: string,
): { readonly message: string; readonly suggestion: string } | undefined {
  const found = otherUserData.find(([pattern]) => pattern.test(text))
  return (
    found && {
      message: `the configuration must be a YAML map, but this file is ${found[1]}`,
      suggestion: found[2],
    }
  )
}
