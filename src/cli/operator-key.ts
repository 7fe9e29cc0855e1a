import type { SigningReview } from '../client/types.ts'
import { MusterError } from '../errors/index.ts'
import { readSavedText } from '../system/saved-text.ts'
import { usage } from './arguments.ts'
import { type Flag, inGroup, type Invocation } from './command.ts'

/** A shorter passphrase is easy to brute-force. */
const passphraseLengthMin = 8

/** Flag of every command that opens or writes an operator key. */
export const passphraseFlag: Readonly<Record<'passphrase-file', Flag>> = {
  'passphrase-file': {
    group: 'Operator key',
    type: 'string',
    value: 'FILE',
    summary: "read the key's passphrase from a file (or /dev/fd/N) instead of prompting",
  },
}

/** Flags of every command that signs a request. */
export const signingFlags: Readonly<Record<'operator-key' | 'passphrase-file', Flag>> = {
  'operator-key': {
    group: 'Operator key',
    type: 'string',
    value: 'FILE',
    inSite: (site) => site.path('operatorKey'),
    summary: 'the operator key (default: that of the site folder)',
  },
  ...passphraseFlag,
}

/** The path in `--operator-key`. Throws ERR_USAGE if there is none. */
export function operatorKeyPath({ flags }: Invocation): string {
  const path = flags.text('operator-key')
  if (path === undefined)
    throw usage('this request must be signed: pass the operator key with --operator-key FILE')
  return path
}

/**
 * With `--host`, prints what a request takes from the remote node. At a terminal, asks before a request that could grant
 * something: an admission, or settings. Without `--host` there is nothing to protect, since root on the node can read the key.
 * A request that discards data is always shown, and needs an answer or `--yes`. The rekey of a revocation discards none.
 */
export async function confirmSigning(
  invocation: Invocation,
  { action, text }: SigningReview,
  nameOfSite: () => Promise<string>,
): Promise<boolean> {
  const { host, flags, terminal } = invocation
  const { stdin, stderr } = terminal
  const discards = ['restore', 'recover', 'rekey', 'heal', 'volume'].includes(action)
  if (host === undefined && !discards) return true
  // The name is only for orientation, so the review goes on without it.
  const name = await nameOfSite().catch(() => '')
  const { printable } = await import('../client/review.ts')
  stderr.write(name === '' ? text : `Site:        ${printable(name)}\n${text}`)
  const isRevocation = action === 'rekey' && invocation.command.flags?.['keep-keys'] !== undefined
  if (discards && (flags.isSet('yes') || (isRevocation && stdin.isTTY !== true))) return true
  // Only a person can tell whether the settings that an unbound request repeats are the site's.
  if (action === 'settings' && stdin.isTTY !== true) return false
  if (discards && stdin.isTTY !== true)
    throw usage('cannot ask for confirmation without a terminal: pass --yes')
  if (stdin.isTTY !== true || (action !== 'admit' && action !== 'settings' && !discards)) return true
  return isAnsweredYes(invocation, discards ? 'Continue?' : 'Sign this?')
}

export async function isAnsweredYes(
  { terminal: { stdin, stderr }, signal }: Invocation,
  question: string,
): Promise<boolean> {
  const { createInterface } = await import('node:readline')
  const lines = createInterface({ input: stdin, terminal: false, signal })
  try {
    stderr.write(`${question} [y/N] `)
    const answer = await new Promise<string>((resolve) =>
      lines.once('line', resolve).once('close', () => resolve('')),
    )
    return /^y(es)?$/i.test(answer.trim())
  } finally {
    lines.close()
  }
}

/** The passphrase of a key: from `--passphrase-file`, $MUSTER_PASSPHRASE_FILE or the terminal. Throws ERR_PASSPHRASE. */
export async function passphraseOf(invocation: Invocation, path: string): Promise<string> {
  const { flags, terminal } = invocation
  const isBackupKey = path === flags.text('backup-key')
  const file = isBackupKey
    ? flags.text('backup-passphrase-file')
    : (flags.text('passphrase-file') ?? (terminal.environment['MUSTER_PASSPHRASE_FILE'] || undefined))
  return file === undefined ? prompt(invocation, path, `Passphrase for ${path}: `) : firstLine(file)
}

/**
 * A new passphrase for a key: from the file that a flag names, or from the terminal, where it is asked for twice. Throws
 * ERR_PASSPHRASE.
 */
export async function newPassphraseOf(invocation: Invocation, path: string, flag: string): Promise<string> {
  const file = invocation.flags.text(flag)
  const passphrase =
    file === undefined ? await prompt(invocation, path, `New passphrase for ${path}: `) : firstLine(file)
  if (passphrase.length < passphraseLengthMin) {
    throw refused(path, `it must have at least ${passphraseLengthMin} characters`)
  }
  if (file === undefined && (await prompt(invocation, path, 'Repeat the passphrase: ')) !== passphrase) {
    throw refused(path, 'the two entries do not match')
  }
  return passphrase
}

async function prompt({ signal }: Invocation, path: string, question: string): Promise<string> {
  const { askHidden } = await import('./passphrase.ts')
  const answer = await askHidden(question, signal)
  if (answer === undefined) throw refused(path, 'none was entered at a terminal')
  return answer
}

function firstLine(file: string): string {
  return readSavedText(file).split('\n', 1)[0] ?? ''
}

function refused(path: string, detail: string): MusterError {
  return new MusterError('ERR_PASSPHRASE', { path, detail })
}

export const backupKeyFlags: Readonly<Record<string, Flag>> = inGroup('Reading backups', {
  'backup-key': {
    type: 'string',
    value: 'FILE',
    summary: 'decrypt the backup with this key, such as one that was removed; it signs nothing',
  },
  'backup-passphrase-file': {
    type: 'string',
    value: 'FILE',
    summary: "read that key's passphrase from a file",
  },
})
