import { operatorKeyPattern, secretKeysIn } from '../../config/index.ts'
import { kernelParameters } from '../model/layout.ts'
import type { NewEntry } from '../../system/tar.ts'

/** Larger files are no configuration and no key. */
const searchedBytesMax = 1_048_576

/**
 * Warnings about secrets that the options of a build put into the image itself. Everybody who gets an upgrade can read
 * them, and what is on the kernel's command line also every user of a machine.
 */
export function openSecrets(
  kernelArguments: readonly string[],
  trees: readonly NewEntry[],
): readonly string[] {
  const prefix = `${kernelParameters.config}=`
  const line = kernelArguments.findLast((word) => word.startsWith(prefix))?.slice(prefix.length) ?? ''
  const inLine = secretKeysIn(Buffer.from(line, 'base64').toString('utf8'))
  return [
    ...(inLine.length === 0
      ? []
      : [
          `--kernel-arguments: ${kernelParameters.config} has ${inLine.join(', ')}, readable by every user on a machine and by anyone who has the image: use --config`,
        ]),
    ...trees.flatMap((entry) => {
      const secret = secretOf(entry)
      return secret === undefined
        ? []
        : [`--tree: ${entry.path} has ${secret}, readable by anyone who has the image: use --config`]
    }),
  ]
}

function secretOf(entry: NewEntry): string | undefined {
  if (entry.kind !== 'file' || entry.content === undefined || entry.content.length > searchedBytesMax)
    return undefined
  const text = Buffer.from(entry.content).toString('latin1')
  if (operatorKeyPattern.test(text)) return 'an operator key'
  if (/\bmuster(-voucher)?\d+-[\w-]{16,}/.test(text)) return 'a token'
  const isConfig = /^(usr\/lib\/muster\/config\.d|etc\/muster)\/[^/]+\.ya?ml$/.test(entry.path)
  const keys = isConfig ? secretKeysIn(text) : []
  return keys.length === 0 ? undefined : keys.join(', ')
}
