import { isSecretName, withoutCredentials, withoutSecretsInLine } from '../../../config/secrets.ts'
import { redact } from '../../../core/token/token.ts'

/** Shorter values, such as `true` in a variable, would hide ordinary words. */
export const secretLengthMin = 8

/** Takes secrets out of texts that leave this node: those that it knows, and whatever has the form of one. */
export class Scrubber {
  readonly #secrets: () => readonly string[]
  /** Most nodes of a site have the same note. */
  #last: { readonly secrets: readonly string[]; readonly text: string; readonly shown: string } | undefined

  constructor(secrets: () => readonly string[]) {
    this.#secrets = secrets
  }

  /** For a sentence of muster, which may quote k3s or a configuration. */
  text(text: string): string {
    if (text.length < secretLengthMin) return text
    const secrets = this.#secrets()
    if (this.#last?.secrets !== secrets || this.#last.text !== text)
      this.#last = { secrets, text, shown: scrubbed(text, secrets) }
    return this.#last.shown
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

function scrubbed(text: string, secrets: readonly string[]): string {
  let shown = text
  for (const secret of secrets) shown = withoutKnown(shown, secret)
  return withoutPrivateKeys(withoutCredentials(redact(shown)))
    .replaceAll(/(?<![\w-])(--([\w-]+)[ =]["']?)[^\s"'`]{8,}/g, (all, flag: string, name: string) =>
      isSecretName(name) && !all.includes(' --') ? `${flag}…` : all,
    )
    .replaceAll(/\b(Bearer|Basic) [\w+/=.~-]{8,}/g, '$1 …')
    .replaceAll(/AGE-SECRET-KEY-\w+/g, 'AGE-SECRET-KEY-…')
}

/** Also hides the beginning of the secret where a message was cut within it. */
function withoutKnown(text: string, secret: string): string {
  const start = secret.slice(0, secretLengthMin)
  if (!text.includes(start)) return text
  const parts = text.replaceAll(secret, '(hidden)').split('…')
  return parts
    .map((part, index) => {
      const at = index === parts.length - 1 ? -1 : part.lastIndexOf(start)
      return at >= 0 && secret.startsWith(part.slice(at)) ? `${part.slice(0, at)}(hidden)` : part
    })
    .join('…')
}

/** A log may begin or end within a key. `LS0tLS1CRUdJTi` is `-----BEGIN` in base64, as a kubeconfig has it. */
function withoutPrivateKeys(text: string): string {
  const parts = text
    .replaceAll(/LS0tLS1CRUdJTi[A-Za-z0-9+/=]+/g, '(hidden)')
    .replaceAll(/(-----BEGIN [A-Z ]*PRIVATE KEY-----)[^]*?(-----END [A-Z ]*PRIVATE KEY-----|$)/g, '$1…')
    .split(/(?=-----END [A-Z ]*PRIVATE KEY-----)/)
  return parts.map((part, index) => (index === parts.length - 1 ? part : withoutLastKeyLines(part))).join('')
}

/** Hides the words in base64 that end the last lines. Only the last line of a key is short. */
function withoutLastKeyLines(text: string): string {
  const lines = text.split('\n')
  for (let at = lines.length - 2; at >= 0; at--) {
    const word = /(?<![A-Za-z0-9+/=])[A-Za-z0-9+/=]+(?="?\s*$)/.exec(lines[at]!)?.[0] ?? ''
    if (word.length < (at === lines.length - 2 ? 1 : 40)) break
    lines[at] = lines[at]!.replaceAll(word, '…')
  }
  return lines.join('\n')
}
