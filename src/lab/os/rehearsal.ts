import { constants, copyFileSync, existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseAllDocuments } from 'yaml'
import type { SiteFolder } from '../../client/folder/site-folder.ts'
import { tokenOf } from '../../components/keys.ts'
import { readConfig, withoutJoinDelay } from '../../config/index.ts'
import { usage } from '../../errors/index.ts'
import { openMedia } from '../../os/image/media.ts'
import { signingKey } from '../../os/image/signing.ts'
import { imageFiles } from '../../os/model/layout.ts'
import { k3sVersionOf, readUki, ukiHeadBytes } from '../../os/model/uki.ts'
import { readSavedText } from '../../system/saved-text.ts'
import { siteAddress } from '../addresses.ts'
import { type LabK3s, writeScript } from '../host-programs.ts'
import { rehearsalFiles } from './files.ts'
import { copyFolder } from './laptop.ts'
import { writeLayer } from './layer.ts'

/** A site, as far as a lab can play it. */
export interface Rehearsal {
  readonly site: SiteFolder
  readonly iso: string
  /** PEM of the public key that must have signed the ISO. */
  readonly imageKey: string
  readonly hasK3s: boolean
  /** The ISO's cloud-config, without the keys in `leftOut`. */
  readonly config: string
  readonly leftOut: readonly string[]
  /** How many machines bootstrap the site. */
  readonly machines: number
}

/** An older system insists on a FAT file system at /efi. */
const levelMin = 5

/** With these, a host would wait for a device or an address that it does not have. */
const hardwareKeys = [
  'install.encrypt',
  'install.encrypted_partitions',
  'install.data_disks',
  'install.partitions',
  'install.extra-partitions',
  'muster.k3s.api_address',
  'muster.address_interface',
  'muster.lan',
  'machines',
  'kubevip',
]

/** Reads the folder's ISO for this computer's architecture. Throws ERR_USAGE, ERR_IMAGE_UNKNOWN. */
export function rehearsalOf(site: SiteFolder, imageKeyPath: string): Rehearsal {
  const isArm = process.arch === 'arm64'
  const iso = join(site.path('output'), isArm ? 'arm64' : '', 'muster.iso')
  const remedy = `run \`muster iso${isArm ? ' --arch arm64' : ''}\``
  if (!existsSync(iso)) throw usage(`a rehearsal boots ${iso}, which does not exist: ${remedy}`)
  const media = openMedia(iso)
  const entry = media.read(imageFiles.installed, ukiHeadBytes)
  if ((readUki(entry)?.level ?? 1) < levelMin)
    throw usage(
      `${iso} has a muster older than 0.5.0, which cannot be rehearsed: ${remedy} with a newer base`,
    )
  const { config, leftOut } = withoutHardware(
    withoutJoinDelay(`${media.read(imageFiles.config).toString().trimEnd()}\n`),
  )
  const imageKey = signingKey(imageKeyPath, false).publicPem
  return {
    site,
    iso,
    imageKey,
    hasK3s: k3sVersionOf(entry) !== '',
    config,
    leftOut,
    machines: machinesOf(config),
  }
}

/** Removes the keys that a lab host cannot follow, and moves the site address into the lab. A text without them stays as it is. */
export function withoutHardware(text: string): Pick<Rehearsal, 'config' | 'leftOut'> {
  // With this schema every value is text, so `0644` is not written back as `644`.
  const documents = parseAllDocuments(text, { schema: 'failsafe' })
  const leftOut = documents.flatMap((document) =>
    hardwareKeys.filter((key) => document.hasIn(key.split('.')) && document.deleteIn(key.split('.'))),
  )
  const addressed = documents.filter((document) => document.hasIn(['muster', 'address']))
  for (const document of addressed) document.setIn(['muster', 'address'], siteAddress)
  if (leftOut.length + addressed.length === 0) return { config: text, leftOut }
  return { config: documents.map((document) => document.toString({ lineWidth: 0 })).join(''), leftOut }
}

function machinesOf(text: string): number {
  const { config } = readConfig([{ path: imageFiles.config, text }], 'machine')
  if (config?.token === undefined)
    throw usage('the ISO has no valid configuration with a token: run `muster iso`')
  const bootstrap = config.bootstrap ?? tokenOf(config.token).bootstrap
  if (bootstrap?.mode === 'voters')
    throw usage('a site that names its bootstrap voters cannot be rehearsed: lab hosts have other node ids')
  return bootstrap !== undefined && 'expect' in bootstrap ? bootstrap.expect : config.spec.controlPlane
}

/** Puts everything into the lab's directory, so that the rehearsal and the site folder never affect each other. */
export async function prepareRehearsal(directory: string, rehearsal: Rehearsal, k3s: LabK3s): Promise<void> {
  copyFileSync(rehearsal.iso, join(directory, rehearsalFiles.iso), constants.COPYFILE_FICLONE)
  writeFileSync(join(directory, rehearsalFiles.imageKey), rehearsal.imageKey)
  const copy = await copyFolder(rehearsal.site, join(directory, rehearsalFiles.folder))
  await copy.write('config', withoutHardware(readSavedText(copy.path('config'))).config)
  await writeLayer(join(directory, rehearsalFiles.layer), k3s)
  if (k3s.kind === 'pods') writeScript(directory, 'kubectl', [join(k3s.kubernetes, 'kubectl')])
}
