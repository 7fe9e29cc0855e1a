import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { errorText } from '../../errors/index.ts'
import { readIfThere } from '../../system/files.ts'
import type { MachineProtection } from '../../core/model/protection.ts'
import { systemPaths } from '../model/layout.ts'
import type { InstallerComponents } from '../ports.ts'
import { holdsCertificate } from '../secure/firmware-keys.ts'
import { parseImageTrust } from '../secure/image-trust.ts'
import { createInstaller } from '../wiring/installer.ts'
import type { BootSecurity } from './admit-entry.ts'
import { openEncryptedDisk } from './encrypted-disk.ts'
import { makeSeals, readFirmwareKeys } from './seals.ts'

/** The firmware, the TPM and the encrypted disk of the machine below `root`. */
export async function securityOfMachine(installer: InstallerComponents, root: string): Promise<BootSecurity> {
  const trust = await readIfThere(join(root, systemPaths.secureBoot))
  return {
    platform: installer.openPlatform(root),
    encrypted: await openEncryptedDisk(installer, root),
    running: trust === undefined ? undefined : parseImageTrust(trust),
  }
}

/** Replaces all seals with those for the keys that the firmware has now. Throws ERR_TPM_SEAL, ERR_PROGRAM, ERR_DISK. */
export async function sealAgain(
  { platform, encrypted, running }: BootSecurity,
  isAhead = false,
): Promise<void> {
  if (encrypted === undefined) return
  const request = {
    signers: await encrypted.signers(),
    states: [await readFirmwareKeys(platform)],
    running,
    isAhead,
  }
  await encrypted.saveTokens({ 'muster-tpm2': await makeSeals(platform, await encrypted.key(), request) })
}

/** Seals again, and notes the outcome for `readProtection`. Throws what `sealAgain` throws. */
export async function sealMachine(security: BootSecurity, root: string): Promise<void> {
  // After a boot that the TPM has unlocked, the only reason to seal is a change since then.
  await sealAgain(security, (await readIfThere(join(root, systemPaths.unlocked)))?.trim() === 'tpm')
  await rm(join(root, systemPaths.unsealed), { force: true })
}

/** At the beginning of a boot that needed the recovery key: makes sure that the next one does not. Returns lines for the log. */
export async function sealAfterRecovery(
  installer: InstallerComponents,
  root: string,
): Promise<readonly string[]> {
  if ((await readIfThere(join(root, systemPaths.unlocked)))?.trim() !== 'recovery-key') return []
  try {
    await sealMachine(await securityOfMachine(installer, root), root)
    return ['the disk is sealed to the TPM again: the next boot needs no recovery key']
  } catch (error) {
    const { details } = error as { readonly details?: { readonly detail?: string } }
    await writeFile(join(root, systemPaths.unsealed), details?.detail ?? errorText(error))
    return [`the next boot needs the recovery key again: ${errorText(error)}`]
  }
}

/** What protects the machine below `root` in this boot. */
export async function readProtection(
  root: string,
  installer: InstallerComponents = createInstaller(),
): Promise<MachineProtection> {
  const { platform, encrypted, running } = await securityOfMachine(installer, root)
  const unlockedBy = (await readIfThere(join(root, systemPaths.unlocked)))?.trim()
  const previous = running?.replaces?.signer
  return {
    secureBoot: await platform.secureBoot(),
    trustsReplacedKey: previous !== undefined && holdsCertificate(await platform.readKeys('db'), previous),
    hasTpm: await platform.hasTpm(),
    isEncrypted: encrypted !== undefined,
    unlockedBy: unlockedBy === 'tpm' || unlockedBy === 'recovery-key' ? unlockedBy : '',
    sealFault: (await readIfThere(join(root, systemPaths.unsealed))) ?? '',
  }
}
