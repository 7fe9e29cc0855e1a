// What sshd takes for a public key: a type, and base64 of fields with their lengths. The first field is the type again.

/** How many fields each type has. */
const fieldCounts: readonly (readonly [RegExp, number])[] = [
  [/^ssh-ed25519$/, 2],
  [/^ssh-rsa$/, 3],
  [/^ecdsa-/, 3],
  [/^sk-ssh-/, 3],
  [/^sk-ecdsa-/, 4],
]

const keyPattern = /(?:^|\s)((?:ssh|ecdsa|sk)-[\w@.-]+) +([A-Za-z0-9+/=]{16,})(?= |$)/

/** A line as sshd reads it: without quotes, and with plain blanks. Chats and web pages put in others. */
export function tidyKey(line: string): string {
  const plain = line
    .replaceAll(/\p{Cf}/gu, '')
    .replaceAll(/\s+/g, ' ')
    .trim()
  const inner = /^(?:\p{Quotation_Mark}|`)(.*)(?:\p{Quotation_Mark}|`)$/u.exec(plain)?.[1]
  return (inner ?? plain).trim()
}

/** The lines of a text that are not empty, as sshd reads them. */
export function keyLines(text: string): readonly string[] {
  return text.split('\n').map(tidyKey).filter(Boolean)
}

/** What is wrong with a key of a configuration, and what to do; undefined: sshd takes it. */
export interface KeyFault {
  readonly message: string
  readonly suggestion: string
}

const wholeLine = 'Use the whole line from a `.pub` file, `github:NAME`, `gitlab:NAME`, or an https:// URL.'

/** The manual writes this, and the account is a stranger's. */
export function isSampleAccount(text: string): boolean {
  return /^\w+:NAME$/.test(text.trim())
}

/** Judges a text with one key, or with a whole file of them. */
export function faultOfKeys(text: string): KeyFault | undefined {
  if (isSampleAccount(text))
    return { message: 'has the placeholder NAME', suggestion: 'Replace it with the name of your account.' }
  if (/PRIVATE KEY/.test(text))
    return {
      message: 'is a private key, which must never be put on a machine',
      suggestion: 'Use the matching `.pub` file.',
    }
  if (/BEGIN SSH2 PUBLIC KEY/.test(text)) {
    const suggestion =
      'Convert it with `ssh-keygen -i -f FILE`, or copy the key from the top field of PuTTYgen.'
    return { message: 'is in the PuTTY format, which sshd cannot read', suggestion }
  }
  const lines = keyLines(text).filter((line) => !line.startsWith('#'))
  if (lines.length === 0) return { message: 'is not a public key', suggestion: wholeLine }
  return lines.map(faultOfLine).find((fault) => fault !== undefined)
}

function faultOfLine(line: string): KeyFault | undefined {
  const [, type = '', encoded = ''] = keyPattern.exec(line) ?? []
  const fields = fieldsOf(Buffer.from(encoded, 'base64'))
  if (fields !== 'cut' && (fields[0] !== type || type === ''))
    return { message: 'is not a public key', suggestion: wholeLine }
  if (fields === 'cut' || fields.length < countOf(type))
    return {
      message: 'is truncated or wrapped: sshd ignores it',
      suggestion: 'Put the whole key on one line.',
    }
  return type === 'ssh-dss'
    ? {
        message: 'is a DSA key, which sshd does not accept',
        suggestion: 'Generate a new key: `ssh-keygen -t ed25519`.',
      }
    : undefined
}

function countOf(type: string): number {
  return fieldCounts.find(([pattern]) => pattern.test(type) && !type.includes('-cert-'))?.[1] ?? 1
}

/** The fields of a key; `cut` if the last one is shorter than its length says. */
function fieldsOf(bytes: Buffer): readonly string[] | 'cut' {
  const fields: string[] = []
  for (let at = 0; at < bytes.length;) {
    const end = at + 4 + (at + 4 <= bytes.length ? bytes.readUInt32BE(at) : Infinity)
    if (end > bytes.length) return 'cut'
    fields.push(bytes.toString('latin1', at + 4, end))
    at = end
  }
  return fields
}
