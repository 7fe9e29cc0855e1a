import { withoutCredentials, withoutSecrets, withoutSecretsInLine } from '../../config/secrets.ts'
import { redact } from '../../core/token/token.ts'

/** Shorter values, such as `true` in a variable, would hide ordinary words. */
const secretLengthMin = 8

/** The texts of a configuration that `muster config show` hides, each line of them, and the password of each URL in them. */
export function hiddenIn(tree: unknown, shown: unknown = withoutSecrets(tree)): readonly string[] {
  if (typeof tree === 'string') {
    const visible = typeof shown === 'string' ? shown : ''
    // A flag or a command line hides only some of its words.
    const parts =
      visible === '(hidden)'
        ? [tree, ...tree.split('\n'), ...(tree.match(/(?<=:\/\/[^\s/:@]*:)[^\s@]+(?=@)/g) ?? [])]
        : tree.split(/[\s"'=:@]+/)
    return parts.map((part) => part.trim()).filter((part) => !visible.includes(part))
  }
  if (typeof tree !== 'object' || tree === null) return []
  return Object.entries(tree).flatMap(([key, inner]) =>
    hiddenIn(inner, (shown as Record<string, unknown> | undefined)?.[key] ?? ''),
  )
}

/** Takes secrets out of texts that leave this node: those that it knows, and whatever has the form of one. */
export class Scrubber {
  readonly #secrets: () => readonly string[]

  constructor(secrets: () => readonly string[]) {
    this.#secrets = secrets
  }

  /** For a sentence of muster, which may quote k3s or a configuration. */
  text(text: string): string {
    let shown = text
    for (const secret of this.#secrets()) {
      if (secret.length < secretLengthMin) continue
      // The logs of muster and k3s have their messages in quotes, with escapes.
      shown = shown.replaceAll(secret, '(hidden)').replaceAll(JSON.stringify(secret).slice(1, -1), '(hidden)')
    }
    return withoutCredentials(redact(shown))
      .replaceAll(/(-----BEGIN [A-Z ]*PRIVATE KEY-----)[^]*?(-----END [A-Z ]*PRIVATE KEY-----|$)/g, '$1…')
      .replaceAll(/\b(Bearer|Basic) [\w+/=.~-]{8,}/g, '$1 …')
      .replaceAll(/AGE-SECRET-KEY-\w+/g, 'AGE-SECRET-KEY-…')
  }

  /** For the output of any program. It also hides the value after a word such as `password`. */
  log(text: string): string {
    return this.text(text)
      .split('\n')
      .map((line) => withoutSecretsInLine(line.slice(0, 2_000)))
      .join('\n')
  }

  /** The same data, with every text in it scrubbed. */
  tree<T>(value: T): T {
    return JSON.parse(JSON.stringify(value), (_, inner: unknown) =>
      typeof inner === 'string' ? this.text(inner) : inner,
    ) as T
  }
}
