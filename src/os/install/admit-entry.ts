import type { X509Certificate } from 'node:crypto'
import { MusterError } from '../../errors/index.ts'
import type { ManifestFile } from '../model/manifest.ts'
import { sectionContent } from '../model/pe.ts'
import type { Platform } from '../ports.ts'
import { collect } from '../releases/offer.ts'
import { verifiedSignature } from '../secure/authenticode.ts'
import type { FirmwareKeys } from '../secure/firmware-keys.ts'
import { findEntry, holdsCertificate, readUpdate } from '../secure/firmware-keys.ts'
import type { ImageTrust } from '../secure/image-trust.ts'
import { additionSection } from '../secure/image-trust.ts'
import { canUnseal } from '../secure/tpm-policy.ts'
import type { EncryptedDisk } from './encrypted-disk.ts'
import type { OpenImage } from './open-image.ts'
import { makeSeals, readFirmwareKeys } from './seals.ts'
import { only } from './stages.ts'
import type { Step } from './steps.ts'

// The boot loader does not fall back from an entry that the firmware refuses: it returns to the firmware. So an image is
// judged as the firmware and the TPM will judge it, before anything is written.

/** What decides which images a machine can boot. */
export interface BootSecurity {
  readonly platform: Platform
  /** Undefined if the disk is not encrypted. */
  readonly encrypted: EncryptedDisk | undefined
  /** Of the running image; undefined if it is not signed. */
  readonly running: ImageTrust | undefined
}

/** Reads a file of an image whole. The returned image does not fetch it again. */
export async function loadFile(
  image: OpenImage,
  file: ManifestFile,
): Promise<{ readonly bytes: Buffer; readonly image: OpenImage }> {
  const whole = await collect(image.open(file))
  const bytes = Buffer.from(whole.buffer, whole.byteOffset, whole.byteLength)
  return { bytes, image: { ...image, open: (name) => (name === file ? only(bytes)() : image.open(name)) } }
}

function untrusted(detail: string): MusterError {
  return new MusterError('ERR_IMAGE_SECURE_BOOT', { detail })
}

function nameOf({ subject }: X509Certificate): string {
  return `"${subject.replaceAll('\n', ', ').replace(/^CN=/, '')}"`
}

/** The signer of an EFI program, unless the firmware has revoked either. Throws ERR_IMAGE_SECURE_BOOT. */
function signerOf(file: string, program: Buffer, { dbx }: FirmwareKeys): X509Certificate {
  const signature = verifiedSignature(program)
  if (signature === undefined) throw untrusted(`${file} has no valid Secure Boot signature`)
  const { signer, digest } = signature
  if (holdsCertificate(dbx, signer) || findEntry(dbx, digest) !== undefined)
    throw untrusted(`the firmware's dbx revokes ${file} or its signer ${nameOf(signer)}`)
  return signer
}

function unknownSigner(file: string, signer: X509Certificate): MusterError {
  return untrusted(`${file} is signed by ${nameOf(signer)}, which is not in the firmware's db`)
}

/** The signer of an EFI program that firmware with these keys starts. Throws ERR_IMAGE_SECURE_BOOT. */
export function trustedSigner(file: string, program: Buffer, keys: FirmwareKeys): X509Certificate {
  const signer = signerOf(file, program, keys)
  if (!holdsCertificate(keys.db, signer)) throw unknownSigner(file, signer)
  return signer
}

/** Throws ERR_IMAGE_SECURE_BOOT unless a boot entry can unlock a disk that is sealed for its signer. */
export function requireUnlocking(file: string, entry: Buffer, signer: X509Certificate): void {
  if (!canUnseal(entry, signer))
    throw untrusted(`${file} has no signed measurement to unlock an encrypted disk`)
}

/**
 * Checks that this machine can boot an entry of an image. Returns the steps that must come before it is written, if the image
 * brings a new key. Throws ERR_IMAGE_SECURE_BOOT, and changes nothing.
 */
export async function admitEntry(
  security: BootSecurity | undefined,
  source: OpenImage,
  file: ManifestFile,
): Promise<{ readonly image: OpenImage; readonly steps: readonly Step[] }> {
  const isEnforced = (await security?.platform.secureBoot()) === 'on'
  if (security === undefined || (!isEnforced && security.encrypted === undefined))
    return { image: source, steps: [] }
  const { platform, encrypted, running } = security
  const { bytes, image } = await loadFile(source, file)
  const keys = await readFirmwareKeys(platform)
  const signer = signerOf(file, bytes, keys)
  if (encrypted !== undefined) requireUnlocking(file, bytes, signer)
  const before = (await encrypted?.signers()) ?? []
  const isSigner = before.some(({ raw }) => raw.equals(signer.raw))
  const isTrusted = holdsCertificate(keys.db, signer)
  if (isEnforced ? isTrusted && (encrypted === undefined || isSigner) : isSigner) return { image, steps: [] }
  if (!isEnforced) throw untrusted(`${file} has a new signer, which needs Secure Boot to be on`)
  const addition = isTrusted ? undefined : additionIn(bytes, signer, keys)
  if (!isTrusted && addition === undefined) throw unknownSigner(file, signer)
  const signers = isSigner ? before : [...before, signer]
  const seal = async (...states: readonly FirmwareKeys[]): Promise<void> => {
    if (encrypted === undefined) return
    const seals = await makeSeals(platform, await encrypted.key(), { signers, states, running })
    await encrypted.saveTokens({ 'muster-tpm2': seals })
    await encrypted.saveSigners(signers)
  }
  // At any power loss, the disk has a seal for the keys that the firmware has.
  const run = async (): Promise<void> => {
    if (addition === undefined) return seal(keys)
    const expected = Buffer.concat([keys.db, readUpdate(addition).lists])
    await seal(keys, { ...keys, db: expected })
    await platform.updateKeys('db', addition, 'append')
    const after = await readFirmwareKeys(platform)
    if (!holdsCertificate(after.db, signer)) throw unknownSigner(file, signer)
    if (!after.db.equals(expected)) await seal(after)
  }
  return { image, steps: [{ name: 'trust', title: `trusting the new key ${nameOf(signer)}`, run }] }
}

/** The entry's own update that adds its signer to `db`, if it names a key that this firmware takes updates from. */
function additionIn(entry: Buffer, signer: X509Certificate, { KEK }: FirmwareKeys): Buffer | undefined {
  const section = sectionContent(entry, additionSection)
  if (section === undefined) return undefined
  const addition = Buffer.from(section)
  const update = readUpdate(addition)
  return holdsCertificate(KEK, update.signer) && holdsCertificate(update.lists, signer) ? addition : undefined
}
