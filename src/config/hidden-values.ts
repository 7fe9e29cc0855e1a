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

/** @param nameOf gets a secret as it is written, and as it is read */
export function hideValues(text: string, nameOf: (written: string, value: string) => string): string {
  const found = [...parseAllDocuments(text).flatMap(secretsIn), ...commentsIn(text)]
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

function secretsIn(document: Document.Parsed): readonly Found[] {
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
    return Object.is(node.value, shown) && !isSecret(value)
      ? []
      : [{ start: node.range[0], end: node.range[1], value }]
  }
  return walk(document.contents, withoutSecrets(document.toJS()))
}

/** An old token is often only commented out. */
function commentsIn(text: string): readonly Found[] {
  const marks: readonly string[] = [CST.DOCUMENT, CST.FLOW_END, CST.SCALAR]
  const found: Found[] = []
  let at = 0
  for (const token of new Lexer().lex(text)) {
    if (marks.includes(token)) continue
    const value = token.slice(1)
    if (token.startsWith('#') && (withoutSecretsInLine(value) !== value || isSecret(value)))
      found.push({ start: at + 1, end: at + token.length, value })
    at += token.length
  }
  return found
}
