import { randomBytes } from 'node:crypto'
import type { AgentConfig } from '../../config/index.ts'
import { parseToken } from '../../core/token/text.ts'
import { MusterError } from '../../errors/index.ts'
import { imageFiles, kernelParameters, keyPaths, partitionNames } from '../model/layout.ts'
import { sectionContent } from '../model/pe.ts'
import { withTokens } from '../secure/luks-header.ts'
import type { Volume } from '../secure/volume.ts'
import { tokenPrimitives } from '../wiring/boot.ts'
import type { BootSecurity } from './admit-entry.ts'
import { loadFile, requireUnlocking, trustedSigner } from './admit-entry.ts'
import type { OpenImage } from './open-image.ts'
import { makeSeals, readFirmwareKeys, sealingBlocker } from './seals.ts'

/** Everything that an encrypted installation writes besides what a plain one does. */
export interface DiskEncryption {
  readonly config: Volume
  readonly persistent: Volume
  /** Texts for /config, by their paths. */
  readonly files: Readonly<Record<string, string>>
}

/** The site for which a disk is encrypted. */
export interface EncryptionOwner {
  /** As it is written in the configuration. */
  readonly token: string
  /** The public key that the token names, in hex. */
  readonly operatorKey: string
}

type Security = Omit<BootSecurity, 'encrypted'>

export function cannotEncrypt(detail: string): MusterError {
  return new MusterError('ERR_ENCRYPTION', { detail })
}

/** Without an operator key, no one could get the recovery key of a locked machine. Throws ERR_ENCRYPTION. */
export function encryptionOwner(
  { token }: Pick<AgentConfig, 'token'>,
  inImage: readonly { readonly text: string }[] = [],
): EncryptionOwner {
  if (token === undefined)
    throw cannotEncrypt(
      '`muster.token` must be in the configuration that is installed, not in the image or a file',
    )
  if (inImage.some(({ text }) => text.includes(token)))
    throw cannotEncrypt("the token is in the image's own configuration too, which is not encrypted")
  const parsed = parseToken(token, tokenPrimitives)
  if (!parsed.ok) throw cannotEncrypt(`the token is not valid: ${parsed.detail}`)
  const { operatorKey } = parsed.token
  if (operatorKey === 'none')
    throw cannotEncrypt('the token names no operator key to seal the recovery key to')
  return { token, operatorKey }
}

/**
 * Checks that this machine will boot an image, and, with an owner, creates and seals the keys of its disk. Writes nothing to
 * the disk. Throws ERR_ENCRYPTION, ERR_IMAGE_SECURE_BOOT, ERR_TPM_SEAL, ERR_PROGRAM.
 */
export async function prepareEncryption(
  { platform, running }: Security,
  source: OpenImage,
  owner: EncryptionOwner | undefined,
): Promise<DiskEncryption | undefined> {
  const blocker = owner && (await sealingBlocker(platform))
  if (blocker !== undefined) throw cannotEncrypt(blocker)
  if ((await platform.secureBoot()) !== 'on') return undefined
  const keys = await readFirmwareKeys(platform)
  // The three files have one signer, and the manifest's signature covers them all.
  const file = imageFiles.installed
  const { bytes: entry } = await loadFile(source, file)
  const signer = trustedSigner(file, entry, keys)
  if (owner === undefined) return undefined
  requireUnlocking(file, entry, signer)
  if (commandLineConfig(entry).includes(owner.token))
    throw cannotEncrypt('the token is on the kernel command line of the image, which is not encrypted')
  // Only this needs elliptic curves, which are slow to load.
  const { newRecoveryKey, recoveryItems, sealRecoveryKey } = await import('../secure/recovery-key.ts')
  const passphrase = newRecoveryKey()
  const volume = async (label: string): Promise<Volume> => {
    const key = randomBytes(64)
    return { key, header: await platform.makeHeader({ key, passphrase, label }) }
  }
  const [config, persistent] = [await volume(partitionNames.config), await volume(partitionNames.persistent)]
  const { operatorKey } = owner
  const header = withTokens(config.header, {
    'muster-tpm2': await makeSeals(platform, config.key, { signers: [signer], states: [keys], running }),
    'muster-recovery': recoveryItems('', [
      { operator: operatorKey, code: sealRecoveryKey(passphrase, operatorKey) },
    ]),
  })
  const hex = ({ key }: Volume): string => `${Buffer.from(key).toString('hex')}\n`
  const files = {
    [keyPaths.config]: hex(config),
    [keyPaths.persistent]: hex(persistent),
    [keyPaths.recovery]: `${passphrase}\n`,
    [keyPaths.signers]: signer.toString(),
  }
  return { config: { ...config, header }, persistent, files }
}

function commandLineConfig(entry: Buffer): string {
  const words = Buffer.from(sectionContent(entry, '.cmdline') ?? [])
    .toString()
    .split(' ')
  const prefix = `${kernelParameters.config}=`
  const values = words.filter((word) => word.startsWith(prefix)).map((word) => word.slice(prefix.length))
  return values.map((value) => Buffer.from(value, 'base64').toString()).join('\n')
}
