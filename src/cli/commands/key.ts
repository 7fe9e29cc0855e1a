import type { OperatorKey } from '../../client/operator.ts'
import { apiVersion } from '../../api/resources.ts'
import { usage } from '../arguments.ts'
import { type Command, type Flag, type Invocation, outputFlag } from '../command.ts'
import { newPassphraseOf, passphraseFlag, passphraseOf } from '../operator-key.ts'
import { formatOf, printResource } from '../render.ts'
import { rememberPassphrase } from '../site-access.ts'

/** Flags of the commands that write a new operator key. */
export const lockFlags: Readonly<Record<'passphrase' | 'passphrase-file', Flag>> = {
  passphrase: { type: 'boolean', summary: 'protect the key with a passphrase, and prompt for it' },
  'passphrase-file': {
    type: 'string',
    value: 'FILE',
    summary: 'protect the key with the passphrase in this file',
  },
}

/** Commands for the files of operator keys. They need no agent. */
export const keyCommands: readonly Command[] = [
  {
    path: ['key', 'new'],
    summary: 'Create another operator key',
    description: 'Prints the public key. The cluster accepts the key only after `muster operator add`.',
    positionals: [{ name: 'FILE' }],
    flags: { ...lockFlags, ...outputFlag },
    examples: ['muster key new second.key --passphrase'],
    run: async (invocation) => {
      const { newOperatorKey } = await import('../../client/operator.ts')
      const path = invocation.words[0] ?? ''
      const key = newOperatorKey()
      await writeNewKey(invocation, path, key)
      await print(invocation, key.publicKey, isToLock(invocation))
    },
  },
  {
    path: ['key', 'show'],
    summary: 'Print the public key of an operator key file',
    positionals: [{ name: 'FILE', inSite: (site) => site.path('operatorKey') }],
    flags: outputFlag,
    examples: ['muster key show', 'muster key show second.key'],
    run: async (invocation) => {
      const { readOperatorKey } = await import('../../client/operator.ts')
      const { publicKey, isLocked } = await readOperatorKey(invocation.words[0] ?? '')
      await print(invocation, publicKey, isLocked)
    },
  },
  {
    path: ['key', 'passphrase'],
    summary: 'Set, change or remove the passphrase of an operator key',
    description: `The key stays the same. The copy in ~/.config/muster/keys changes too, but your own copies do not.`,
    positionals: [{ name: 'FILE', inSite: (site) => site.path('operatorKey') }],
    flags: {
      remove: { type: 'boolean', summary: 'remove the passphrase' },
      ...passphraseFlag,
      'new-passphrase-file': { type: 'string', value: 'FILE', summary: 'file with the new passphrase' },
    },
    everyday: ['passphrase-file'],
    examples: ['muster key passphrase', 'muster key passphrase second.key --remove'],
    run: changeKey,
  },
]

async function changeKey(invocation: Invocation): Promise<void> {
  const { flags, terminal, words } = invocation
  const { changePassphrase, readOperatorKey } = await import('../../client/operator.ts')
  const path = words[0] ?? ''
  const isRemoved = flags.isSet('remove')
  if (isRemoved && flags.isSet('new-passphrase-file')) {
    throw usage('use --remove or --new-passphrase-file, not both')
  }
  const stored = await readOperatorKey(path)
  const key = await stored.open(() => passphraseOf(invocation, path))
  const passphrase = isRemoved ? undefined : await newPassphraseOf(invocation, path, 'new-passphrase-file')
  await changePassphrase(path, key, passphrase)
  const { KeptKeys } = await import('../../client/folder/kept-keys.ts')
  await new KeptKeys(terminal.environment).renew(path, key.publicKey)
  terminal.stderr.write(`${path} has ${isRemoved ? 'no passphrase' : 'the new passphrase'}\n`)
}

/**
 * Writes an operator key to a new file, with a passphrase if `lockFlags` ask for one. Throws ERR_USAGE if the file cannot
 * be written, ERR_PASSPHRASE.
 */
export async function writeNewKey(invocation: Invocation, path: string, key: OperatorKey): Promise<void> {
  const { writeOperatorKey } = await import('../../client/operator.ts')
  const passphrase = isToLock(invocation)
    ? await newPassphraseOf(invocation, path, 'passphrase-file')
    : undefined
  if (passphrase !== undefined) rememberPassphrase(invocation, path, passphrase)
  await writeOperatorKey(path, key, passphrase).catch((error: unknown) => {
    const cause = error instanceof Error ? (error.cause as NodeJS.ErrnoException | undefined) : undefined
    if (cause?.code === undefined) throw error
    const { code } = cause
    const { command } = invocation
    const other =
      command.flags?.['operator-key'] === undefined
        ? 'name another file'
        : 'name another file with --operator-key'
    throw usage(
      code === 'EEXIST'
        ? `${path} already exists, and a key is never overwritten: move it, or ${other}`
        : `${path} cannot be written (${code}): check its directory, or ${other}`,
    )
  })
}

function isToLock({ flags }: Invocation): boolean {
  return flags.isSet('passphrase') || flags.isSet('passphrase-file')
}

async function print(invocation: Invocation, publicKey: string, hasPassphrase: boolean): Promise<void> {
  const resource = { apiVersion, kind: 'OperatorKey', publicKey, hasPassphrase } as const
  await printResource(invocation.terminal, formatOf(invocation), resource, () => `${publicKey}\n`)
}
