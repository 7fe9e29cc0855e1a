import { blankAfterColon } from './suggest.ts'

// What people did when YAML cannot be read: the parser tells where it stumbled, which is often the line before or after.

/** A mistake in the words of somebody who writes a file. */
export interface Mistake {
  readonly line: number
  readonly column: number
  readonly message: string
  readonly suggestion: string
  /** Text that may be a part of a secret. */
  readonly secret?: string
}

/** Blanks that are none for YAML, and characters that nobody sees. */
const stray = /[\u00A0\u1680\u2000-\u200F\u2028-\u202F\u205F-\u2064\u3000\uFEFF\u00AD]/

/** Names the first odd blank or invisible character of a text; undefined: there is none. */
export function strayIn(text: string): string | undefined {
  const character = stray.exec(text)?.[0]
  if (character === undefined) return undefined
  const code = `U+${character.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')}`
  return /\s/.test(character) && character !== '\uFEFF'
    ? `a special blank (${code})`
    : `an invisible character (${code})`
}

export const retypeStray =
  'It came along when the text was copied: delete it, and type a plain blank where one belongs.'

/** What is most likely wrong near a line that the parser refuses; undefined if nothing is obvious. */
export function likelyMistake(text: string, line: number, problem: string): Mistake | undefined {
  const lines = text.split('\n')
  return (
    strayNear(lines, line) ??
    oddLine(lines, line) ??
    brokenWord(lines, line) ??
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
    const message = 'this line belongs to the page that the text was copied from'
    return { line, column, message, suggestion: 'Remove the lines with ```.' }
  }
  if (/^ *\t/.test(text)) {
    const suggestion = 'Replace the tab by blanks.'
    return {
      line,
      column: text.indexOf('\t') + 1,
      message: 'YAML does not allow a tab before a key',
      suggestion,
    }
  }
  const blank = blankAfterColon(text)
  if (blank !== undefined)
    return { line, column, message: 'the space after the colon is missing', suggestion: blank }
  const [, key, value] = /^\s*([\w-]+)\s*=\s*(\S+)/.exec(text) ?? []
  if (key !== undefined && value !== undefined) {
    const suggestion = `Write \`${key}: …\`.`
    return { line, column, message: 'a key is followed by a colon, not by `=`', suggestion }
  }
  const start = /^\s*(?:- )?[\w-]+: +([@%`“”„‘’‚«»])/.exec(text)?.[1]
  if (start === undefined) return undefined
  if (!'@%`'.includes(start)) {
    const message = `\`${start}\` is no quote for YAML`
    return { line, column: text.indexOf(start) + 1, message, suggestion: 'Type plain quotes: `"` or `\'`.' }
  }
  const suggestion = 'Put the value in quotes.'
  return {
    line,
    column: text.indexOf(start) + 1,
    message: `a value cannot begin with \`${start}\``,
    suggestion,
  }
}

/** A line that has neither a key nor an item: the rest of a value that a mail or a terminal has wrapped. */
function isRest(text: string | undefined): boolean {
  return text !== undefined && /^[^\s#&*!|>%@`{}[\]-][^:#]*$/.test(text)
}

/** A token or a key that goes on at the beginning of a line. */
function brokenWord(lines: readonly string[], line: number): Mistake | undefined {
  const rest = [line, line + 1].find((number) => number > 1 && isRest(lines[number - 1]))
  if (rest === undefined) return undefined
  let start = rest - 1
  while (start > 1 && isRest(lines[start - 1])) start--
  const [, key, value = ''] = /^\s*(?:- +)*(?:([\w-]+): +)?(\S.*)$/.exec(lines[start - 1] ?? '') ?? []
  if (value === '') return undefined
  let end = rest
  while (isRest(lines[end])) end++
  const what = key === undefined ? 'the value' : `\`${key}\``
  return {
    line: rest,
    column: 1,
    message: `${what} of line ${start} is broken: it goes on at the beginning of this line`,
    suggestion: 'Write it in one line.',
    secret: lines
      .slice(start - 1, end)
      .join(' ')
      .replace(/^\s*(- +)*([\w-]+: +)?/, ''),
  }
}

/** A key or an item that began. */
interface Level {
  readonly indent: number
  readonly name: string
  /** It has no value in its own line, so that what belongs to it may follow, further to the right. */
  readonly isOpen: boolean
}

/** A key that begins in no column of the keys around it, near this line. */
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
        : misfit(index + 1, indent, name, above, isItem && above.name === '-' ? undefined : inner[0])
    if (above === undefined && inner.length > 0) return misfit(index + 1, indent, name, undefined, inner[0])
    levels = levels.filter((level) => level.indent < indent)
    if (isItem) levels.push({ indent, name: '-', isOpen: name === '' && value === '' })
    if (name !== '')
      levels.push({ indent: indent + dashes.length, name, isOpen: /^(#|&\S+\s*$|$)/.test(value) })
    if (/^[|>][+\d-]*(\s|$)/.test(value)) textBelow = indent
  }
  return undefined
}

function misfit(
  line: number,
  indent: number,
  name: string,
  outer: Level | undefined,
  inner: Level | undefined,
): Mistake {
  const [outerBy, innerBy] = [indent - (outer?.indent ?? -Infinity), (inner?.indent ?? Infinity) - indent]
  const what = name === '' ? 'this item' : `\`${name}\``
  const nameOf = (level: Level): string => (level.name === '-' ? 'the item' : `\`${level.name}\``)
  const columnOf = (level: Level): string => `${nameOf(level)} above it begins in column ${level.indent + 1}`
  const blanks = (count: number): string => (count === 1 ? 'one blank' : `${count} blanks`)
  const message =
    inner === undefined
      ? `${blanks(outerBy)} too many before ${what}: ${columnOf(outer!)}`
      : outer === undefined || innerBy < outerBy
        ? `${blanks(innerBy)} too few before ${what}: ${columnOf(inner)}`
        : `${what} begins in column ${indent + 1}, but ${nameOf(outer)} above it in column ${outer.indent + 1}, and ${nameOf(inner)} in column ${inner.indent + 1}`
  const suggestion = 'Keys and items that belong together begin in the same column.'
  return { line, column: indent + 1, message, suggestion }
}

/** A text in quotes that never ends. */
function openQuote(lines: readonly string[], before: number): Mistake | undefined {
  const index = lines.slice(0, before).findLastIndex((text) => /[:-] +(["'])(?:(?!\1).)*$/.test(text))
  if (index === -1) return undefined
  const column = lines[index]!.search(/(["'])(?:(?!\1).)*$/) + 1
  const suggestion = 'Put the same quote at the end of the text.'
  return { line: index + 1, column, message: 'the quote that begins here is not closed', suggestion }
}

/** Files that cloud-init takes as well, which are no configuration. */
const otherUserData: readonly (readonly [RegExp, string, string])[] = [
  [/^#!/, 'a script', 'Write its commands under `runcmd:`.'],
  [
    /^(Content-Type|MIME-Version):/i,
    'in several parts (MIME)',
    'Use the part that begins with `#cloud-config` alone.',
  ],
  [
    /^#(include|cloud-boothook|part-handler|cloud-config-archive)/,
    'of another kind of cloud-init',
    'Write a `#cloud-config`.',
  ],
]

/** What a text is that cannot be read as a map of keys, and what to do. Undefined: nothing known. */
export function otherKind(
  text: string,
): { readonly message: string; readonly suggestion: string } | undefined {
  const found = otherUserData.find(([pattern]) => pattern.test(text))
  return (
    found && {
      message: `a configuration is a map of keys to values, and this file is ${found[1]}`,
      suggestion: found[2],
    }
  )
}
