// Proves that a machine upgrades from chunks, fetches only those that it does not have, goes on after a power cut, and
// serves the others what it has got so far.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import type { Hash } from '../../../src/core/model/ids.ts'
import { encodeRecords, noRecords, withBlessing } from '../../../src/os/model/records.ts'
import type { BootFacts } from '../../../src/os/model/slots.ts'
import { inspectMachine } from '../../../src/os/install/inspect.ts'
import { offerImage } from '../../../src/os/install/offer-image.ts'
import { openImage } from '../../../src/os/install/open-image.ts'
import { upgradeImage } from '../../../src/os/install/upgrade-image.ts'
import { createChunkStore } from '../../../src/os/releases/machine-chunks.ts'
import { decodeChunkList } from '../../../src/os/releases/chunk-list.ts'
import type { OfferedImage, ChunkStore } from '../../../src/os/releases/chunk-store.ts'
import { PowerCut } from '../../support/ports/power.ts'
import { fakeImage, verifySignature } from '../install/support/fake-image.ts'
import type { MachineContent } from '../install/support/world.ts'
import { bootOf, installed, MemoryMachine, sourceOf } from '../install/support/world.ts'

const one = fakeImage({ version: '1', blocks: 120, commonBlocks: 80 })
const two = fakeImage({ version: '2', blocks: 120, commonBlocks: 80 })

let directory = ''
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'muster-chunks-'))
})
afterEach(() => rmSync(directory, { recursive: true, force: true }))

/** A machine that runs version 1 from slot a, and knows that it is good. */
async function goodOne(): Promise<MachineContent> {
  const records = encodeRecords(withBlessing(noRecords, one.manifest.imageId, 1))
  return { ...(await installed(one)), records }
}

async function storeOf(machine: MemoryMachine, boot: BootFacts): Promise<ChunkStore> {
  const { disk, entries } = machine
  const { places, state } = await inspectMachine(machine.installed, boot)
  return createChunkStore({ disk, entries, places, state, directory })
}

/** Upgrades to what is offered. Returns the chunks that it fetched. */
async function upgrade(machine: MemoryMachine, { release, read }: OfferedImage): Promise<readonly Hash[]> {
  const fetched: Hash[] = []
  const boot = bootOf(one, 'a')
  const store = await storeOf(machine, boot)
  const fetch = async (chunk: Hash): Promise<Uint8Array> => {
    fetched.push(chunk)
    return (await read(chunk))!
  }
  const source = await store.open(release, { fetch, signal: new AbortController().signal })
  const init = {
    boot,
    architecture: 'x86_64',
    runningEpoch: 1,
    look: async () => null,
    force: false,
    onProgress: () => undefined,
    chunkBytes: 32_768,
  } as const
  try {
    await upgradeImage({ ...machine.installed, image: await openImage(source, verifySignature) }, init)
  } catch (error) {
    if (!(error instanceof PowerCut)) throw error
  }
  return fetched
}

const offer = (): Promise<OfferedImage> => offerImage(sourceOf(two), verifySignature)
const chunksOf = ({ list }: OfferedImage): readonly Hash[] => [
  ...new Set(decodeChunkList(list).files.flatMap(({ chunks }) => chunks.map(({ id }) => id))),
]

describe('the chunks of a machine', () => {
  it('are read where they lie, before and after the restart into a release, and only the rest is fetched', async () => {
    const offered = await offer()
    const chunks = chunksOf(offered)
    const machine = new MemoryMachine(await goodOne())
    const fetched = await upgrade(machine, offered)
    expect(new Set(fetched).size).toBe(fetched.length)
    const own = chunks.filter((id) => !fetched.includes(id))
    expect(own.length).toBeGreaterThan(2)
    for (const boot of [bootOf(one, 'a'), bootOf(two, 'b')]) {
      const store = await storeOf(machine, boot)
      for (const id of [...chunks, offered.release.pieces])
        expect(Buffer.from((await store.read(id))!).equals((await offered.read(id))!)).toBe(true)
      expect(await store.read('00'.repeat(32))).toBeUndefined()
    }
    expect((await upgrade(machine, offered)).length).toBe(0)
  })

  it('are those that a power cut has left, when the work goes on', async () => {
    const offered = await offer()
    const uncut = new MemoryMachine(await goodOne())
    const all = await upgrade(uncut, offered)
    let saved = 0
    for (let cutAt = 1; cutAt < uncut.power.operations; cutAt += 4) {
      rmSync(directory, { recursive: true, force: true })
      const machine = new MemoryMachine(await goodOne(), cutAt)
      await upgrade(machine, offered)
      machine.power.settle('kept')
      const again = await upgrade(new MemoryMachine(machine.content), offered)
      expect(again.length).toBeLessThan(all.length)
      saved = Math.max(saved, all.length - again.length)
    }
    expect(saved).toBeGreaterThan(all.length / 2)
  })
})
