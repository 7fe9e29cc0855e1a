import { readConfigChunk, receiveConfig } from '../site-config/config-release.ts'
import { createInstaller } from '../wiring/installer.ts'
import type { InstallerComponents } from '../ports.ts'
import type { SiteConfig } from '../site-config/site-config.ts'
import { siteConfigOfMachine } from '../site-config/site-config.ts'
import type { Hash } from '../../core/model/ids.ts'
import { MusterError } from '../../errors/index.ts'
import type { HealthBaseline } from '../model/records.ts'
import { nextEntry } from '../model/slots.ts'
import { readEntries } from './inspect.ts'
import { recordsOfMachine } from './machine-facts.ts'
import type { ReleasePart } from './release-parts.ts'

/** What `ConfigPart` needs. */
export interface ConfigPartInit {
  readonly site: SiteConfig
  /** Id of the image that the next boot starts. */
  readonly nextImage: () => Promise<string>
  /** Measures the health baseline that the next boot is compared with. */
  readonly look: () => Promise<HealthBaseline | null>
}

/** The configuration of the site as a part of a rollout: `SiteConfig` keeps it, and the next boot tries it. */
export class ConfigPart implements ReleasePart {
  readonly #init: ConfigPartInit

  constructor(init: ConfigPartInit) {
    this.#init = init
  }

  /** For `ReleasePartsInit.isOnTrial`. */
  isOnTrial = (): Promise<boolean> => this.#init.site.isOnTrial()

  look: ReleasePart['look'] = (release) => this.#init.site.look(release)

  prepare: ReleasePart['prepare'] = async (release, work) => {
    const { site } = this.#init
    if ((await site.look(release)).state === 'getting') await receiveConfig(site, release, work)
  }

  /** Call this when the image of the same rollout starts next already: the two are tried together. */
  start: ReleasePart['start'] = async () => {
    const { site, nextImage, look } = this.#init
    const imageId = await nextImage()
    const detail = 'there is no image to boot next'
    if (imageId === '') throw new MusterError('ERR_RELEASE_NOT_READY', { detail })
    await site.tryNext(imageId, await look())
  }

  /** A chunk of the configuration that runs, or of the one that is staged. */
  readChunk = (chunk: Hash): Promise<Uint8Array | undefined> => readConfigChunk(this.#init.site, chunk)
}

/** The configuration part of a node that runs the muster image. */
export function configPartOfMachine(
  root: string,
  look: ConfigPartInit['look'],
  installer: InstallerComponents = createInstaller(),
): ConfigPart {
  const nextImage = async (): Promise<string> => {
    const next = nextEntry(await readEntries(recordsOfMachine(installer, root).entries))
    return next?.uki?.imageId ?? ''
  }
  return new ConfigPart({ site: siteConfigOfMachine(root), nextImage, look })
}
