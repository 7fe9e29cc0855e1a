import type { KeyFile } from '../agent/api/operator.ts'
import { MusterError } from '../errors/index.ts'
import { readSavedText } from '../system/saved-text.ts'
import { usage } from './arguments.ts'
import type { Flag, FlagValues, Invocation } from './command.ts'
import { reportExposure } from './tell-exposure.ts'

/** A short one is found by trying. */
const passphraseLettersMin = 8

/** Flag of every command that opens or writes an operator key. */
export const passphraseFlag: Readonly<Record<'passphrase-file', Flag>> = {
  'passphrase-file': {
    type: 'string',
    value: 'FILE',
    summary: "file with the key's passphrase (a descriptor: /dev/fd/N); else it is asked for",
  },
}

/** Flags of every command whose order must be signed. */
export const signingFlags: Readonly<Record<'key' | 'passphrase-file', Flag>> = {
  key: { type: 'string', value: 'FILE', summary: 'the operator key that `muster token new` wrote' },
  ...passphraseFlag,
}

/** The operator key of each command, so that nothing is asked or said twice. */
const keys = new WeakMap<FlagValues, KeyFile>()

/** The operator key of `--key`; undefined if none is named. Its passphrase is asked for when it signs first. */
export async function operatorKeyOf(invocation: Invocation): Promise<KeyFile | undefined> {
  const path = invocation.flags.text('key')
  if (path === undefined) return undefined
  const known = keys.get(invocation.flags)
  if (known !== undefined) return known
  reportExposure(invocation.terminal, path, 'sign orders with it')
  const { KeyFile } = await import('../agent/api/operator.ts')
  const { reviewSettings } = await import('./review.ts')
  const key = new KeyFile(
    path,
    () => passphraseOf(invocation, path),
    (...request) => reviewSettings(invocation, ...request),
  )
  keys.set(invocation.flags, key)
  return key
}

/** Like `operatorKeyOf`, for an order that must be signed. Throws ERR_USAGE if no key is named. */
export async function requireOperatorKey(invocation: Invocation): Promise<KeyFile> {
  const key = await operatorKeyOf(invocation)
  if (key === undefined) throw usage('this must be signed: name the operator key with --key FILE')
  return key
}

/** The passphrase of a key: from `--passphrase-file`, or from the terminal. Throws ERR_PASSPHRASE. */
export async function passphraseOf(invocation: Invocation, path: string): Promise<string> {
  const file = invocation.flags.text('passphrase-file')
  return file === undefined ? asked(invocation, path, `Passphrase of ${path}: `) : firstLine(file)
}

/**
 * A new passphrase for a key: from the file that a flag names, or from the terminal, where it is asked for twice. Throws
 * ERR_PASSPHRASE.
 */
export async function newPassphraseOf(invocation: Invocation, path: string, flag: string): Promise<string> {
  const file = invocation.flags.text(flag)
  const passphrase =
    file === undefined ? await asked(invocation, path, `New passphrase for ${path}: `) : firstLine(file)
  if (passphrase.length < passphraseLettersMin) {
    throw refused(path, `it must have at least ${passphraseLettersMin} characters`)
  }
  if (file === undefined && (await asked(invocation, path, 'The same again: ')) !== passphrase) {
    throw refused(path, 'the two are not the same')
  }
  return passphrase
}

async function asked({ signal }: Invocation, path: string, question: string): Promise<string> {
  const { askHidden } = await import('./passphrase.ts')
  const answer = await askHidden(question, signal)
  if (answer === undefined) throw refused(path, 'nobody typed it at a terminal')
  return answer
}

function firstLine(file: string): string {
  return readSavedText(file).split('\n', 1)[0] ?? ''
}

function refused(path: string, detail: string): MusterError {
  return new MusterError('ERR_PASSPHRASE', { path, detail })
}
