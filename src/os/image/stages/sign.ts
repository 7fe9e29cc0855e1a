import { signProgram } from '../../secure/authenticode.ts'
import { additionSection } from '../../secure/image-trust.ts'
import { policySection, signMeasurement } from '../../secure/tpm-policy.ts'
import { findProgram } from '../root/boot-parts.ts'
import type { Root } from '../root/root.ts'
import type { SecureBootKeys } from '../secure-boot-keys.ts'
import type { BootMode, UkiParts } from './uki.ts'
import { makeUki } from './uki.ts'

/** Words for the command line of a signed image. Firmware tables could otherwise give systemd a root password. */
export const signedParameters: readonly string[] = ['systemd.import_credentials=no']

/** Programs that a root lacks to unlock an encrypted disk, each with its package. */
export function missingForEncryption(root: Root): readonly string[] {
  const packages = { tpm2: 'tpm2-tools', cryptsetup: 'cryptsetup-bin' }
  return Object.entries(packages).flatMap(([program, name]) =>
    findProgram(root, program) === undefined ? [`${program} (package ${name})`] : [],
  )
}

/**
 * A signed boot entry. The live system gives root to anyone with a `cidata` volume, so its measurement is never signed.
 * @param canUnlock whether the root has the programs for an encrypted disk
 */
export function signedUki(
  mode: BootMode,
  parts: UkiParts,
  { signer, addition }: SecureBootKeys,
  canUnlock: boolean,
): Buffer {
  const more: [string, Buffer][] = []
  if (mode !== 'live' && canUnlock) more.push([policySection, signMeasurement(makeUki(parts), signer)])
  if (mode === 'installed' && addition !== undefined) more.push([additionSection, addition])
  return signProgram(makeUki(parts, more), signer)
}
