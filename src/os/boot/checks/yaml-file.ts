import { LineCounter, isMap, isNode, parseAllDocuments } from 'yaml'
import type { RuleViolation } from '../../../config/index.ts'
import { messageOf } from '../../../errors/index.ts'
import { errorIn, warningIn } from './site.ts'
import type { SiteFile } from './site.ts'

/** One document of a YAML file. */
export interface YamlDocument {
  readonly value: unknown
  /** Line of the value at a path, or of the nearest one above it. */
  readonly lineOf: (...path: readonly (string | number)[]) => number
}

/** The documents of a file that are not empty; none if there is a fault. */
export interface YamlFile {
  readonly documents: readonly YamlDocument[]
  readonly faults: readonly RuleViolation[]
}

/**
 * Reads a file as the parser of k3s does: YAML 1.1, in which `yes` is a boolean and a key may be repeated.
 * @param consequence what happens if it cannot be read
 */
export function readYaml(file: SiteFile, consequence: string): YamlFile {
  const { text = '' } = file
  const lineCounter = new LineCounter()
  const lineAt = (offset: number): number => lineCounter.linePos(Math.min(offset, text.trimEnd().length)).line
  const refused = (line: number, reason: string, isCertain = true): YamlFile => ({
    documents: [],
    faults: [
      isCertain
        ? errorIn(file, line, `not valid YAML (${reason}): ${consequence}`)
        : warningIn(file, line, `not strictly valid YAML (${reason}), so the file was not checked`),
    ],
  })
  if (file.appends) return { documents: [], faults: [] }
  try {
    const parsed = parseAllDocuments(text, {
      version: '1.1',
      uniqueKeys: false,
      prettyErrors: false,
      logLevel: 'silent',
      lineCounter,
    })
    const [error] = parsed.flatMap(({ errors }) => errors)
    if (error !== undefined) {
      const line = lineAt(error.pos[0])
      const isCertain = !mayBeTolerated(error.message, text)
      // An open quote swallows the lines up to the next quote, and the parser stumbles only there.
      const quoted =
        text
          .split('\n')
          .slice(0, line)
          .findLastIndex((each) => openQuote.test(each)) + 1
      const isQuote = isCertain && quoted > 0 && text.split('"').length % 2 === 0
      return isQuote ? refused(quoted, 'a quote is not closed') : refused(line, error.message, isCertain)
    }
    const documents = parsed.map((document) => ({
      value: document.toJS({ maxAliasCount: 10_000 }) as unknown,
      lineOf: (...path: readonly (string | number)[]): number => {
        for (let length = path.length; length > 0; length--) {
          const parent = document.getIn(path.slice(0, length - 1), true)
          const node: unknown = isMap(parent)
            ? parent.items.find(({ key }) => String(key) === path[length - 1])?.key
            : document.getIn(path.slice(0, length), true)
          if (isNode(node)) return lineAt(node.range?.[0] ?? 0)
        }
        return lineAt(document.contents?.range[0] ?? 0)
      },
    }))
    return { documents: documents.filter(({ value }) => value !== null), faults: [] }
  } catch (error) {
    // An alias without an anchor, such as the unquoted `*` of a mirror for all registries.
    const line = text.split('\n').findIndex((each) => /(^\s*|[:-]\s+)\*/.test(each)) + 1
    return refused(Math.max(line, 1), messageOf(error))
  }
}

const openQuote = /^[^"#]*"[^"]*$/

/** Go's parser does not require the continuation of brackets and quotes to be indented, nor a space before a comment. */
function mayBeTolerated(problem: string, text: string): boolean {
  const count = (sign: string): number => text.split(sign).length - 1
  if (problem.includes('sufficiently indented')) return count('[') === count(']') && count('{') === count('}')
  const quote = /Missing closing (["'])quote/.exec(problem)?.[1]
  return quote === undefined ? problem.includes('Comments must be separated') : count(quote) % 2 === 0
}

/** Whether a value is a YAML map. */
export function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype
}
