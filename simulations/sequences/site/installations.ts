import type { Installations } from '../../../src/core/ports.ts'
import { createTextFile } from '../../../src/os/disk/text-file.ts'
import { ConfigPart } from '../../../src/os/install/config-part.ts'
import { type ReleasePart, releasesOfMachine } from '../../../src/os/install/release-parts.ts'
import { digestOf } from '../../../src/os/site-config/site-config.ts'
import { chunkOf, imageOf } from './images.ts'
import type { Machine } from './machine.ts'

/** Two slots in memory, and the production code for the site's configuration. */
export function installationsOf(machine: Machine): Installations {
  const { slots, siteConfig: site } = machine
  const image: ReleasePart = {
    look: async ({ version }) => ({
      state: version === slots.running ? 'done' : version === slots.spare ? 'ready' : 'getting',
      detail: '',
    }),
    async prepare({ version, pieces }, { fetch }) {
      if (version !== slots.running && version !== slots.spare)
        slots.spare = Buffer.from(await fetch(pieces)).toString()
    },
    start: async ({ version }) => void (slots.next = version),
  }
  const config = new ConfigPart({
    site,
    nextImage: async () => imageOf(slots.next).id,
    look: async () => null,
  })
  let isUnderWay = false
  const restart = {
    isUnderWay: async () => isUnderWay,
    begin: async () => void (isUnderWay = true),
    cancel: async () => void (isUnderWay = false),
    perform: () => new Promise<never>(() => machine.rebootForRollout()),
  }
  return {
    ...releasesOfMachine({
      image,
      config,
      restart,
      restarted: createTextFile(machine.path('/config/restarted')),
      isOnTrial: async () => machine.isOnTrial,
      say: () => undefined,
    }),
    readChunk: async (chunk) => chunkOf([slots.running, slots.spare], chunk) ?? config.readChunk(chunk),
    running: async () => ({
      version: slots.running,
      imageId: imageOf(slots.running).id,
      configId:
        (await site.tried())?.id ?? ((await site.records()).present || digestOf((await site.own())!.text)),
      roomBytes: 2 ** 30,
    }),
  }
}
