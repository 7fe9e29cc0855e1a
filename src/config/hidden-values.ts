import { CST, type Document, isAlias, isMap, isScalar, isSeq, Lexer, parseAllDocuments } from 'yaml'
import { isPublicValue } from './public-keys.ts'
import { withoutCredentials, withoutSecrets, withoutSecretsInLine } from './secrets.ts'

// A configuration that may be committed: the same text, with `<secret:NAME>` in place of all that is not known to be public.

const placeholder = /<secret:(\w+)>/g

interface Found {
  readonly start: number
  readonly end: number
  /** As YAML reads it. */
  readonly value: string
  /** It looks like a secret. Otherwise it is only not known to be public. */
  readonly isRecognised: boolean
}

/**
 * @param nameOf gets a secret as it is written, and as it is read
 * @param known earlier secrets as they were written. They stay hidden in a comment, or under another key.
 */
export function hideValues(
  text: string,
  nameOf: (written: string, value: string, isRecognised: boolean) => string,
  known: readonly string[] = [],
): string {
  const lines = known
    .flatMap((each) => each.split('\n'))
    .map((line) => line.trim().replace(/^(["'])(.*)\1$/, '$2'))
  // A shorter one would be found everywhere.
  const telling = lines.filter(({ length }) => length >= 6)
  const found = [
    ...parseAllDocuments(text).flatMap((each) => secretsIn(each, telling)),
    ...commentsIn(text, telling),
  ]
  let [shown, at] = ['', 0]
  for (const { start, end, value, isRecognised } of found.toSorted((a, b) => a.start - b.start)) {
    const written = text.slice(start, end).trimEnd()
    if (start < at || written === '') continue
    shown += `${text.slice(at, start)}<secret:${nameOf(written, value, isRecognised)}>`
    at = start + written.length
  }
  return shown + text.slice(at)
}

export function revealValues(text: string, valueOf: (name: string) => string): string {
  return text.replaceAll(placeholder, (_, name: string) => valueOf(name))
}

function isSecret(text: string): boolean {
  return withoutCredentials(text) !== text || text.includes('<secret:')
}

function secretsIn(document: Document.Parsed, known: readonly string[]): readonly Found[] {
  /** @param path undefined for a key */
  const walk = (node: unknown, shown: unknown, path?: readonly (string | number)[]): readonly Found[] => {
    const inner = (item: unknown, key: string | number): readonly Found[] =>
      walk(item, (shown as Record<string, unknown> | null)?.[key], [...(path ?? []), key])
    if (isAlias(node)) return walk(node.resolve(document), shown, path)
    if (isSeq(node)) return node.items.flatMap((item, index) => inner(item, index))
    if (isMap(node))
      return node.items.flatMap(({ key, value }) => {
        const name = isScalar(key) ? key.value : undefined
        return [...walk(key, name), ...inner(value, String(name))]
      })
    if (!isScalar(node) || !node.range) return []
    const value = String(node.value)
    const isRecognised = !Object.is(node.value, shown) || isSecret(value)
    const isPublic =
      node.comment?.trim() === publicMark ||
      ((path === undefined || isPublicValue(path, node.value)) &&
        !value.split('\n').some((line) => known.includes(line.trim())))
    return isPublic && !isRecognised
      ? []
      : [{ start: node.range[0], end: node.range[1], value, isRecognised }]
  }
  return walk(document.contents, withoutSecrets(document.toJS()), [])
}

/** The comment after a value that the owner wants in Git. */
const publicMark = 'public'

/** Not prose: a setting with its value, an item of a list, a URL, or a word that looks random. */
const notProse = /^[\s#]*(?:- |[a-z][\w-]*: +\S)|\w=\S|:\/\/|\b(?=\w*\d)(?=\w*[a-zA-Z])\w{8}|\w{24}/

/** An old secret is often only commented out. */
function commentsIn(text: string, known: readonly string[]): readonly Found[] {
  const marks: readonly string[] = [CST.DOCUMENT, CST.FLOW_END, CST.SCALAR]
  const found: Found[] = []
  let at = 0
  for (const token of new Lexer().lex(text)) {
    if (marks.includes(token)) continue
    const value = token.slice(1)
    if (token.startsWith('#')) {
      const isRecognised = withoutSecretsInLine(value) !== value || isSecret(value)
      if (isRecognised || notProse.test(value) || known.some((each) => value.includes(each)))
        found.push({ start: at + 1, end: at + token.length, value, isRecognised })
    }
    at += token.length
  }
  return found
}
