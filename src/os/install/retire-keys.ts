import type { X509Certificate } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { errorText } from '../../errors/index.ts'
import { closing } from '../../system/disposable.ts'
import { unfinishedEnding } from '../model/entry-name.ts'
import { loaderPaths, systemPaths } from '../model/layout.ts'
import type { BootEntries, InstallerComponents, LoaderFiles } from '../ports.ts'
import { claimedSigner, signatureRegion, verifiedSignature } from '../secure/authenticode.ts'
import { needsMoreThan, readEvents } from '../secure/event-log.ts'
import { holdsCertificate, readUpdate } from '../secure/firmware-keys.ts'
import { replacedVariables } from '../secure/image-trust.ts'
import { createInstaller } from '../wiring/installer.ts'
import type { BootSecurity } from './admit-entry.ts'
import { sealAgain, securityOfMachine } from './boot-security.ts'
import { openInstalled, architectureOfMachine } from './machine-facts.ts'
import { makeSeals, readFirmwareKeys } from './seals.ts'
import { loaderFilesOf } from './upgrade-loader.ts'

// The second half of a replacement of the keys. `admitEntry` has added the new signer to the firmware. The previous keys are
// removed when nothing on the boot partition needs them any more.

export interface RetireComponents {
  readonly security: BootSecurity
  readonly entries: Pick<BootEntries, 'list' | 'read'>
  readonly loaders: Pick<LoaderFiles, 'read' | 'replace'>
  /** The boot loader of the running image. */
  readonly loader: Uint8Array
}

/** Call it only for an image that is marked good. Returns lines for the log, and never throws: the next boot retries. */
export async function retireKeysOfMachine(
  root: string,
  installer: InstallerComponents = createInstaller(),
): Promise<readonly string[]> {
  try {
    const security = await securityOfMachine(installer, root)
    if (!(await hasKeysToRetire(security))) return []
    await using machine = closing(await openInstalled(installer, root, 'write'))
    const loader = await readFile(join(root, systemPaths.loader))
    return await retireKeys({ security, entries: machine.entries, loaders: loaderFilesOf(root), loader })
  } catch (error) {
    return [`cannot remove the previous Secure Boot keys: ${errorText(error)}`]
  }
}

async function hasKeysToRetire({ platform, encrypted, running }: BootSecurity): Promise<boolean> {
  const previous = running?.replaces?.signer
  if (previous === undefined || (await platform.secureBoot()) !== 'on') return false
  if (holdsCertificate(await platform.readKeys('db'), previous)) return true
  // The power failed before the seals were pruned.
  return ((await encrypted?.signers()) ?? []).some(({ raw }) => raw.equals(previous.raw))
}

/** Removes the keys that those of the running image replace, if it can. Interrupted work is simply done again. */
export async function retireKeys(components: RetireComponents): Promise<readonly string[]> {
  const { security } = components
  const { platform, encrypted, running } = security
  if (running?.replaces === undefined || !(await hasKeysToRetire(security))) return []
  const { signer: previous, updates } = running.replaces
  const signers = (await encrypted?.signers()) ?? []
  const keys = await readFirmwareKeys(platform)
  if (holdsCertificate(keys.db, previous)) {
    const needing = await entriesOfOthers(components.entries, running.signer)
    if (needing.length > 0) return [`the previous Secure Boot key stays trusted for ${needing.join(' and ')}`]
    const events = readEvents(await platform.readEventLog())
    if (needsMoreThan(events, readUpdate(updates.db).lists, [previous, running.signer, ...signers]))
      return [
        'the previous Secure Boot key stays trusted: the new db lacks the certificate of an option ROM (see `muster image keys --trust`)',
      ]
    await replaceLoaders(components, running.signer)
    const pending = replacedVariables.filter((name) => !keys[name].equals(readUpdate(updates[name]).lists))
    const states = [keys]
    for (const name of pending) states.push({ ...states.at(-1)!, [name]: readUpdate(updates[name]).lists })
    // At any power loss, the disk has a seal for the keys that the firmware has.
    await encrypted?.saveTokens({
      'muster-tpm2': await makeSeals(platform, await encrypted.key(), { signers, states, running }),
    })
    for (const name of pending) await platform.updateKeys(name, updates[name], 'replace')
  }
  await sealAgain(security)
  await encrypted?.saveSigners(signers.filter(({ raw }) => !raw.equals(previous.raw)))
  return ['the previous Secure Boot keys are removed from the firmware']
}

/** Enough for the headers of a PE file. */
const headBytes = 4_096

/** Names of the boot entries, staged ones included, that another key has signed. */
async function entriesOfOthers(
  entries: RetireComponents['entries'],
  signer: X509Certificate,
): Promise<readonly string[]> {
  const names: string[] = []
  for (const { name, bytes } of await entries.list()) {
    const isEntry = name.endsWith('.efi') || name.endsWith(`.efi${unfinishedEnding}`)
    if (!isEntry || bytes < headBytes) continue
    const region = signatureRegion(Buffer.from(await entries.read(name, headBytes)))
    // The firmware would not start one that is unsigned or cut off anyway.
    if (region.bytes === 0 || region.offset + region.bytes > bytes) continue
    const found = claimedSigner(Buffer.from(await entries.read(name, region.bytes, region.offset)))
    if (found !== undefined && !found.raw.equals(signer.raw)) names.push(name)
  }
  return names
}

async function replaceLoaders({ loaders, loader }: RetireComponents, signer: X509Certificate): Promise<void> {
  for (const path of loaderPaths(architectureOfMachine())) {
    const present = verifiedSignature(Buffer.from((await loaders.read(path)) ?? []))
    if (present?.signer.raw.equals(signer.raw) !== true) await loaders.replace(path, loader)
  }
}
