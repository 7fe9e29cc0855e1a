import { CST, type Document, isAlias, isMap, isScalar, isSeq, Lexer, parseAllDocuments } from 'yaml'
import { withoutCredentials, withoutSecrets, withoutSecretsInLine } from './secrets.ts'

// A configuration that may be committed: the same text, with `<secret:NAME>` in place of all that `withoutSecrets` hides.

const placeholder = /<secret:(\w+)>/g

interface Found {
  readonly start: number
  readonly end: number
  /** As YAML reads it. */
  readonly value: string
}

/**
 * @param nameOf gets a secret as it is written, and as it is read
 * @param known earlier secrets as they were written. They stay hidden in a comment, or under another key.
 */
export function hideValues(
  text: string,
  nameOf: (written: string, value: string) => string,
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
  for (const { start, end, value } of found.toSorted((a, b) => a.start - b.start)) {
    const written = text.slice(start, end).trimEnd()
    if (start < at || written === '') continue
    shown += `${text.slice(at, start)}<secret:${nameOf(written, value)}>`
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
  const walk = (node: unknown, shown: unknown): readonly Found[] => {
    const inner = (key: unknown): unknown => (shown as Record<string, unknown> | null)?.[String(key)]
    if (isAlias(node)) return walk(node.resolve(document), shown)
    if (isSeq(node)) return node.items.flatMap((item, index) => walk(item, inner(index)))
    if (isMap(node))
      return node.items.flatMap(({ key, value }) => {
        const name = isScalar(key) ? key.value : undefined
        return [...walk(key, name), ...walk(value, inner(name))]
      })
    if (!isScalar(node) || !node.range) return []
    const value = String(node.value)
    return Object.is(node.value, shown) &&
      !isSecret(value) &&
      !value.split('\n').some((line) => known.includes(line.trim()))
      ? []
      : [{ start: node.range[0], end: node.range[1], value }]
  }
  return walk(document.contents, withoutSecrets(document.toJS()))
}

/** The content of a file, or a variable. */
const commentedOut = /^[\s#-]*(?:content|entity|list|[A-Z][A-Z\d_]+)(?:: +|=)\S+\s*$/

/** An old secret is often only commented out. */
function commentsIn(text: string, known: readonly string[]): readonly Found[] {
  const marks: readonly string[] = [CST.DOCUMENT, CST.FLOW_END, CST.SCALAR]
  const found: Found[] = []
  let at = 0
  for (const token of new Lexer().lex(text)) {
    if (marks.includes(token)) continue
    const value = token.slice(1)
    const isKnown = (): boolean => commentedOut.test(value) || known.some((each) => value.includes(each))
    if (token.startsWith('#') && (withoutSecretsInLine(value) !== value || isSecret(value) || isKnown()))
      found.push({ start: at + 1, end: at + token.length, value })
    at += token.length
  }
  return found
}
