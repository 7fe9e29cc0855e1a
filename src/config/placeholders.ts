import { isScalar, isPair, isSeq, parseAllDocuments, visit } from 'yaml'
import type { RuleViolation } from './diagnostics.ts'

/** How the manual and the examples mark a value that the owner must supply. */
const placeholder = /REPLACE_ME|^[\w-]*…$/

export const placeholderMessage = 'is a placeholder'

export function placeholdersIn(text: string): readonly RuleViolation[] {
  const found: RuleViolation[] = []
  for (const document of parseAllDocuments(text))
    visit(document, {
      Scalar(place, node, above) {
        if (place === 'key' || !placeholder.test(String(node.value))) return
        const path = above.flatMap((each, at) => {
          if (isSeq(each)) return String(each.items.indexOf(above[at + 1] ?? node))
          return isPair(each) && isScalar(each.key) ? String(each.key.value) : []
        })
        found.push({ path, message: placeholderMessage, suggestion: 'Replace it with your own value.' })
      },
    })
  return found
}
