import { unescape } from 'node:querystring'
import { parse } from 'yaml'
import { isSecretName, withoutSecrets } from '../../../config/secrets.ts'

// Finds the secrets in a configuration or a file, in every form in which a program may print them.

const unpackedBytesMax = 1_024 * 1_024

/** The texts of a configuration that `muster config show` hides, and the secrets within them. */
export function hiddenIn(tree: unknown, shown: unknown = withoutSecrets(tree)): readonly string[] {
  if (typeof tree === 'string') {
    const visible = typeof shown === 'string' ? shown : ''
    // A flag or a command line hides only some of its words.
    const parts = visible === '(hidden)' ? partsOf(tree) : tree.split(/[\s"'=:@]+/)
    return parts.map((part) => part.trim()).filter((part) => !visible.includes(part))
  }
  if (typeof tree !== 'object' || tree === null) return []
  return [
    ...Object.entries(tree).flatMap(([key, inner]) =>
      hiddenIn(inner, (shown as Record<string, unknown> | undefined)?.[key] ?? ''),
    ),
    ...partsOf(decodedContent(tree)),
  ]
}

/** The secrets in the text of a file: the lines of a private key, and values whose names say so, in YAML, JSON or variables. */
export function hiddenInFile(text: string): readonly string[] {
  if (text.includes('PRIVATE KEY-----') && text.startsWith('-----BEGIN'))
    return text.split('\n').filter((line) => !line.startsWith('-----'))
  const variables = [...text.matchAll(/^(?:export )?([\w-]+) ?= ?["']?(.+?)["']?$/gm)]
  return [
    ...variables.flatMap(([, name, value]) => (isSecretName(name!) ? value! : [])),
    ...hiddenIn(treeIn(text)),
  ]
}

/** A secret as it is, in a quoted log message, in a URL, and in a Secret. */
export function formsOf(secret: string): readonly string[] {
  const forms = [secret, JSON.stringify(secret).slice(1, -1)]
  if (/\s/.test(secret)) return forms
  return [...forms, encodeURIComponent(secret.toWellFormed()), Buffer.from(secret).toString('base64')]
}

/** The markers of a key stay, since they show where other keys are. */
function partsOf(text: string): readonly string[] {
  if (text === '') return []
  const passwords = text.match(/(?<=:\/\/[^\s/:@]*:)[^\s@]+(?=@)/g) ?? []
  const lines = text.split('\n').filter((line) => !line.trim().startsWith('-----'))
  return [text, ...lines, ...passwords, ...passwords.map((one) => unescape(one)), ...hiddenInFile(text)]
}

function treeIn(text: string): object {
  try {
    const tree: unknown = parse(text, { logLevel: 'error' })
    // The copy throws if aliases form a loop.
    return typeof tree === 'object' && tree !== null ? (JSON.parse(JSON.stringify(tree)) as object) : {}
  } catch {
    return {}
  }
}

/** The text of an entry of `write_files` in base64; otherwise empty. */
function decodedContent({
  content,
  encoding,
}: {
  readonly content?: unknown
  readonly encoding?: unknown
}): string {
  if (typeof content !== 'string' || typeof encoding !== 'string' || !/64$|^gz/.test(encoding)) return ''
  try {
    const bytes = Buffer.from(content, 'base64')
    if (!encoding.startsWith('gz')) return bytes.toString()
    // Few sites compress a file, so the agent loads zlib only here.
    const { gunzipSync } = process.getBuiltinModule('node:zlib')
    return gunzipSync(bytes, { maxOutputLength: unpackedBytesMax }).toString()
  } catch {
    return ''
  }
}
