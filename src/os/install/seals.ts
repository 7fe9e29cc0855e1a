import type { X509Certificate } from 'node:crypto'
import { MusterError } from '../../errors/index.ts'
import type { Platform } from '../ports.ts'
import type { SecureBootEvent } from '../secure/event-log.ts'
import { hasOtherAuthority, measuredDatabase, predictPcr7, readEvents, replay } from '../secure/event-log.ts'
import type { FirmwareKeys } from '../secure/firmware-keys.ts'
import { holdsCertificate } from '../secure/firmware-keys.ts'
import type { ImageTrust } from '../secure/image-trust.ts'
import { keyFingerprint, sealingPolicy, tpmPublicKey, unusedPcr } from '../secure/tpm-policy.ts'

// A seal is the key of /config, sealed to the TPM for one signer and one value of PCR 7. A disk has one for each way in which
// its machine can boot: usually one, and several while its keys are being replaced.

/** For which boots a key is sealed. */
export interface SealRequest {
  /** Their boot entries may unlock the disk, as long as the firmware trusts them. */
  readonly signers: readonly X509Certificate[]
  /** The keys that the firmware may have at the next boot. */
  readonly states: readonly FirmwareKeys[]
  /** Of the running image; undefined if it is not signed. */
  readonly running: ImageTrust | undefined
  /** The keys have probably changed since this boot, so its value of PCR 7 is not enough. */
  readonly isAhead?: boolean
}

export async function readFirmwareKeys(platform: Platform): Promise<FirmwareKeys> {
  const read = platform.readKeys
  return { PK: await read('PK'), KEK: await read('KEK'), db: await read('db'), dbx: await read('dbx') }
}

/** Why a key that is sealed in this boot would not be safe, or not come back; undefined if it would. */
export async function sealingBlocker(platform: Platform): Promise<string | undefined> {
  if (!(await platform.hasTpm())) return 'this machine has no TPM 2.0, or it is disabled in the firmware'
  const driver = await platform.lateTpmDriver()
  if (driver !== undefined)
    return `the TPM needs the driver ${driver}, which is not available early in the boot`
  const secureBoot = await platform.secureBoot()
  if (secureBoot === 'setup') return 'Secure Boot is in setup mode, without keys'
  if (secureBoot === 'off') return 'Secure Boot is off'
  if (['', unusedPcr].includes(await platform.readPcr(7)))
    return 'the firmware has not measured this boot with SHA-256: enable that PCR bank'
  if ((await platform.readPcr(12)) !== unusedPcr)
    return 'something was added to the kernel command line or the initrd of this boot (PCR 12)'
  if (hasOtherAuthority(readEvents(await platform.readEventLog())))
    return 'this system was started through shim or another loader with keys of its own'
  return undefined
}

/** The items of the token `muster-tpm2`. Throws ERR_TPM_SEAL, ERR_PROGRAM. */
export async function makeSeals(
  platform: Platform,
  key: Uint8Array,
  request: SealRequest,
): Promise<readonly string[]> {
  const blocker = await sealingBlocker(platform)
  if (blocker !== undefined) throw new MusterError('ERR_TPM_SEAL', { detail: blocker })
  const boots = bootsOf(request, await platform.readPcr(7), readEvents(await platform.readEventLog()))
  const unique = [...new Map(boots.map((boot) => [`${keyFingerprint(boot.signer)}:${boot.pcr7}`, boot]))]
  const policies = unique.map(([, { signer, pcr7 }]) => sealingPolicy(signer, pcr7))
  const sealed = await platform.seal(key, policies)
  return unique.map(([label, { signer }], index) => {
    const parts = [tpmPublicKey(signer), sealed[index]!.public, sealed[index]!.private]
    return [label, ...parts.map((part) => Buffer.from(part).toString('base64'))].join(':')
  })
}

interface Boot {
  /** Of the boot entry. */
  readonly signer: X509Certificate
  readonly pcr7: string
}

function bootsOf(
  { signers, states, running, isAhead = false }: SealRequest,
  pcr7: string,
  events: readonly SecureBootEvent[],
): readonly Boot[] {
  const own = [...signers, ...[running?.signer, running?.replaces?.signer].flatMap((each) => each ?? [])]
  const isComplete = replay(events.map(({ digest }) => digest)) === pcr7
  const measured = measuredDatabase(events) ?? Buffer.alloc(0)
  const boots = states.flatMap((keys): readonly Boot[] => {
    const trusted = signers.filter((each) => holdsCertificate(keys.db, each))
    const predicted = trusted.flatMap((signer) =>
      trusted.flatMap((loader) => {
        const value = isComplete ? predictPcr7(events, own, { keys, chain: [loader, signer] }) : undefined
        return value === undefined ? [] : [{ signer, pcr7: value }]
      }),
    )
    const current = trusted.filter(({ raw }) => running?.signer.raw.equals(raw))
    if (predicted.length === 0 && (isAhead || states.length > 1 || current.length < trusted.length))
      throw new MusterError('ERR_TPM_SEAL', {
        detail: "the firmware's event log does not show how PCR 7 would change with other keys",
      })
    // This boot is known to work, whatever the firmware measures. But a key that it trusted must not stay useful.
    const hasLostKey = own.some(
      (each) => holdsCertificate(measured, each) && !holdsCertificate(keys.db, each),
    )
    return [...predicted, ...(hasLostKey ? [] : current.map((signer) => ({ signer, pcr7 })))]
  })
  if (boots.length > 0) return boots
  throw new MusterError('ERR_TPM_SEAL', { detail: "the firmware's db has no key that may unlock the disk" })
}
