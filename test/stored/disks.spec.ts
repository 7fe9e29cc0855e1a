// Proves that today's code reads and upgrades a disk that an earlier release installed.
import { expect, it } from 'vitest'
import { inspectMachine } from '../../src/os/install/inspect.ts'
import { upgradeImage } from '../../src/os/install/upgrade-image.ts'
import { type BootFacts, slotStatuses } from '../../src/os/model/slots.ts'
import { fakeImage } from '../os/install/support/fake-image.ts'
import { MemoryMachine, opened } from '../os/install/support/world.ts'
import { storedJson } from './stored.ts'

interface StoredDisk {
  readonly pages: readonly [number, string][]
  readonly entries: readonly [string, string][]
  readonly records: string
  readonly boot: BootFacts
}

function decoded<Key>(pairs: readonly [Key, string][]): ReadonlyMap<Key, Uint8Array> {
  return new Map(pairs.map(([key, text]) => [key, new Uint8Array(Buffer.from(text, 'base64'))]))
}

it.each(['0.2.0', '0.5.0'])(
  'finds the images on a disk of %s, and replaces the spare one',
  async (release) => {
    const { pages, entries, records, boot } = storedJson(release, 'disk.json.gz') as StoredDisk
    const { installed } = new MemoryMachine({ pages: decoded(pages), entries: decoded(entries), records })
    const slots = async (): Promise<unknown> => slotStatuses((await inspectMachine(installed, boot)).state)
    const recovery = { slot: 'recovery', version: '1.0.0' }
    const running = { slot: 'b', version: '1.1.0', running: true, good: true }
    expect(await slots()).toMatchObject([
      { version: '1.0.0', good: true },
      { ...running, next: true },
      recovery,
    ])
    await upgradeImage(
      { ...installed, image: await opened(fakeImage({ version: '2.0.0' })) },
      {
        boot,
        architecture: 'x86_64',
        runningEpoch: 1,
        look: async () => ({}),
        force: false,
        onProgress: () => undefined,
      },
    )
    expect(await slots()).toMatchObject([{ version: '2.0.0', good: false, next: true }, running, recovery])
  },
)
