import { closest } from './suggest.ts'

// Hides secrets: excerpts of files with errors, and whole configurations, end up in logs and bug reports.

/** Names of keys, variables and flags whose values are secrets: all that contain one of these words. */
const secretWord = String.raw`[\w-]*(?:token|voucher|secret|passwd|password|passphrase|credentials?(?![\w-])|authorization(?![\w-])|(?:access|api|auth|client|join|license|preshared|private|setup)[-_]?key|(?:webhook|heartbeat)[-_]?url|(?<![a-z])(?:psk|pass|pwd|auth)(?![\w-]))[\w-]*`

/** Names that contain such a word although their values are not secret. */
const harmless = String.raw`(?:[\w-]*[-_]?file|lock_passwd|secrets-encryption|anonymous-auth|authkey_hash)(?![\w-])`

const secretName = new RegExp(`^(?!${harmless})${secretWord}$`, 'i')

/** The private half of an operator key, in any text. */
export const operatorKeyPattern: RegExp = /muster-operator[a-z-]*\d*-\w{16,}/i

const value = String.raw`(?:\\?"[^"]*"|'[^']*'|[^\s"',\]}]+)`

/** Secrets that are known by their form: tokens of k3s, Tailscale, GitHub and GitLab, JWTs, and hashes of passwords. */
const knownForms =
  /(\bK10[\da-f]*::(?:server:|node:)?|\btskey-|\bgh[opsu]_|\bgithub_pat_|\bglpat-|\beyJ(?=[\w-]+\.eyJ)|\$(?:[156y]|2[aby])\$)[^\s"'`,\]}]+/g

const replacements: readonly (readonly [RegExp, string])[] = [
  [knownForms, '$1…'],
  [/(:\/\/[^\s?"']+\?)[^\s"']+/g, '$1…'],
  [/((?:webhook|heartbeat)[-_]?url\W+)https?:.+/i, '$1…'],
  [/(-----BEGIN [A-Z ]*PRIVATE KEY-----).+/, '$1…'],
  // Programs that take a password after a short flag, or on stdin.
  [new RegExp(String.raw`(\bcurl\b.*\s(?:-u|--user|-U|--proxy-user)[\s=]*)${value}`), '$1…'],
  [
    new RegExp(
      String.raw`(\b(?:sshpass|login)\b.*?\s-p\s*|\bk3s\b.*\s-t[\s=]+|\s(?:psk|password)\s+)${value}`,
    ),
    '$1…',
  ],
  [/(\b(?:echo|printf)\s)[^|]+(?=\|.*(?:\b(?:ch)?passwd\b|--password-stdin|cryptsetup))/, '$1… '],
  [/(muster(?:[12]|-voucher1)-)[\w-]+/gi, '$1…'],
  [/(muster-operator[a-z-]*\d*-)[\w-]+/gi, '$1…'],
  // A token of Kairos is one long word.
  [/^(\s*(?:- )?["']?)(?!\/)[\w+/=-]{64,}(["']?\s*)$/, '$1…$2'],
  [/(:\/\/)(?:[^\s"'/:@]*:[^\s"']*|[^\s"'/@]+)@/g, '$1…@'],
  [
    new RegExp(`(?<![\\w-])(--(?!${harmless})${secretWord})(["']?[\\s,=]+)(?!["']?--)${value}`, 'gi'),
    '$1$2…',
  ],
  [new RegExp(`(?<![\\w-])(?!${harmless})(${secretWord})(["']?\\s*[:=]\\s*).+$`, 'i'), '$1$2…'],
]

/** Whether a key, a variable or a flag of this name holds a secret. */
export function isSecretName(name: string): boolean {
  return secretName.test(name)
}

/** Whether an item of a list is a flag such as `--authkey`, whose secret is the next item. */
export function isSecretFlag(item: unknown): boolean {
  return typeof item === 'string' && item.startsWith('--') && isSecretName(item.slice(2))
}

/** Whether an unknown key is probably the mistyped name of a secret. */
export function soundsSecret(name: string): boolean {
  return closest(name, ['token', 'network_token', 'passwd', 'password', 'secret']) !== undefined
}

/** Hides tokens, operator keys, and passwords and signatures in URLs. All other text is kept. */
export function withoutCredentials(text: string): string {
  return text
    .replaceAll(knownForms, '$1…')
    .replaceAll(/(muster(?:-[a-z]+)*\d+-)[\w-]{16,}/gi, '$1…')
    .replaceAll(/(:\/\/)[^\s/@]+@/g, '$1…@')
    .replaceAll(/(:\/\/[^\s?]+\?)[^\s'"`;,]+/g, '$1…')
}

/** Hides what looks like a secret in a line, even if the file cannot be read as YAML. */
export function withoutSecretsInLine(line: string): string {
  let shown = line
  for (const [pattern, replacement] of replacements) shown = shown.replace(pattern, replacement)
  return shown
}

const hidden = '(hidden)'

/** Keys with arbitrary text, which may contain secrets: files, lines of `/etc/shadow`, and `chpasswd.list`. */
const opaqueKeys: ReadonlySet<string> = new Set(['content', 'entity', 'list'])

/** Keys that contain variables: the values are hidden, the names are shown. */
const variableKeys: ReadonlySet<string> = new Set([
  'ssh_keys',
  'env',
  'environment',
  'serverEnvironment',
  'agentEnvironment',
])

/** A configuration that is safe to show, with `(hidden)` for passwords, variables, file contents and the like. */
export function withoutSecrets(tree: unknown, key = '', isVariable = false): unknown {
  if (Array.isArray(tree))
    return tree.map((item, index) =>
      isSecretFlag(tree[index - 1]) && !String(item).startsWith('--')
        ? hidden
        : withoutSecrets(item, key, isVariable),
    )
  if (typeof tree === 'object' && tree !== null) {
    const entries = Object.entries(tree)
    return Object.fromEntries(
      entries.map(([name, inner]) => [name, withoutSecrets(inner, name, variableKeys.has(key))]),
    )
  }
  if (tree === undefined || tree === null || typeof tree === 'boolean') return tree
  if (isVariable || variableKeys.has(key) || opaqueKeys.has(key) || isSecretName(key)) return hidden
  return typeof tree === 'string' ? tree.split('\n').map(withoutSecretsInLine).join('\n') : tree
}
