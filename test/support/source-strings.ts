import { parseAst } from 'rolldown/parseAst'

export interface Passage {
  /** Where it starts in its file. */
  readonly offset: number
  readonly text: string
}

/** Strings and templates of a source file. A string without a space is a code, a key or a path, and is skipped. `…` stands for each expression. */
export function stringsOf(path: string, source: string): readonly Passage[] {
  const passages: Passage[] = []
  const visit = (value: unknown): void => {
    if (typeof value !== 'object' || value === null) return
    const node = value as {
      type?: string
      start: number
      value?: unknown
      quasis?: { value: { cooked: string } }[]
    }
    const text =
      node.type === 'Literal' || node.type === 'JSXText'
        ? node.value
        : node.quasis?.map((part) => part.value.cooked).join('…')
    if (typeof text === 'string' && text.includes(' ')) passages.push({ offset: node.start, text })
    for (const child of Object.values(value)) visit(child)
  }
  visit(parseAst(source, { lang: path.endsWith('x') ? 'tsx' : 'ts' }, path))
  return passages
}
