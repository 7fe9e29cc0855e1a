// Proves that a machine goes from an order to the new image, or back to the former one with the reason, wherever the power
// fails: while the image is written, while it is made to start, in its trial, and when it is judged. Also proves what
// becomes of an image that lies ready when somebody upgrades the machine by hand.
import { describe, expect, it } from 'vitest'
import type { Release } from '../../../src/core/model/rollout.ts'
import type { Installed } from '../../../src/core/ports.ts'
import { bless, recordBoot, recordFailure } from '../../../src/os/install/boot-records.ts'
import { inspectMachine, readRecords } from '../../../src/os/install/inspect.ts'
import { ImagePart, type ImagePartInit } from '../../../src/os/install/image-part.ts'
import { upgradeImage } from '../../../src/os/install/upgrade-image.ts'
import type { WriteReleaseInit } from '../../../src/os/install/write-release.ts'
import { writeRelease } from '../../../src/os/install/write-release.ts'
import type { BootFacts } from '../../../src/os/model/slots.ts'
import { slotStatuses } from '../../../src/os/model/slots.ts'
import { powerOn } from '../../support/ports/boot-model.ts'
import type { WriteLoss } from '../../support/ports/power.ts'
import { losses, PowerCut } from '../../support/ports/power.ts'
import type { FakeImage } from './support/fake-image.ts'
import { fakeImage, verifySignature } from './support/fake-image.ts'
import type { MachineContent } from './support/world.ts'
import { bootOf, bootsOneOf, installed, MemoryMachine, modelOf, opened, sourceOf } from './support/world.ts'
import { architectureOfMachine } from '../../../src/os/install/machine-facts.ts'
import { imageSetId } from '../../../src/system/image-set-id.ts'

const one = fakeImage({ version: '1' })
const two = fakeImage({ version: '2' })
const three = fakeImage({ version: '3' })
const all = [one, two, three]

const releaseOf = ({ manifest }: FakeImage): Release => ({
  id: manifest.imageId,
  version: manifest.version,
  pieces: '0'.repeat(64),
  bytes: 1,
  k3sVersion: '',
})
const work = {
  fetch: async () => new Uint8Array(0),
  onProgress: () => undefined,
  signal: new AbortController().signal,
}

/** The image of a rollout on a machine in memory. */
function partOf(
  machine: MemoryMachine,
  boot: BootFacts,
  change: Partial<WriteReleaseInit> & { readonly image?: FakeImage } = {},
  health: Partial<Pick<ImagePartInit, 'look' | 'now'>> = {},
): ImagePart {
  const { image = two, ...init } = change
  const running = { boot, disk: '/dev/vda', partition: '' }
  return new ImagePart({
    open: async () => ({ ...machine.installed, running, close: async () => undefined }),
    write: (release, how) =>
      writeRelease(machine.installed, release, how, {
        chunks: { open: async () => sourceOf(image) },
        verify: verifySignature,
        boot,
        architecture: 'x86_64',
        runningEpoch: 1,
        chunkBytes: 8_192,
        ...init,
      }),
    look: async () => ({ peers: 2 }),
    now: () => 0,
    clearOverrides: async () => undefined,
    ...health,
  })
}

async function goodOne(): Promise<MachineContent> {
  const machine = new MemoryMachine(await installed(one))
  await bless(machine, bootOf(one, 'a'), 1)
  return machine.content
}

/** What the firmware, the loader and the initrd do: which image starts, from where, with its try counted. */
async function powered(content: MachineContent): Promise<readonly [MachineContent, BootFacts]> {
  const model = await modelOf(content, all)
  const { outcome, disk } = powerOn(model)
  if (outcome.kind !== 'system' || outcome.mode !== 'installed') throw new Error(JSON.stringify(outcome))
  const names = new Map(model.entries.map(({ name }, index) => [name, disk.entries[index]!.name]))
  const entries = new Map([...content.entries!].map(([name, bytes]) => [names.get(name) ?? name, bytes]))
  const { imageId } = outcome
  const place = disk.slots.find(({ mounts }) => mounts === imageId)!.place
  return [
    { ...content, entries },
    { mode: 'installed', imageId, place },
  ]
}

/** One start of the machine, until it restarts by itself or has nothing left to do. */
async function live(
  machine: MemoryMachine,
  boot: BootFacts,
  isHealthy: boolean,
): Promise<Installed | undefined> {
  if ((await recordBoot(machine, boot)).restart) return undefined
  const part = partOf(machine, boot)
  const before = await part.look(releaseOf(two))
  if (before.state === 'trial') {
    await (isHealthy
      ? bless(machine, boot, 1)
      : recordFailure(machine, 'k3s was ready before but is not ready yet'))
    if (!isHealthy) return undefined
  }
  if (before.state === 'getting') await part.prepare(releaseOf(two), work)
  const found = await part.look(releaseOf(two))
  if (found.state !== 'ready') return found
  await part.start(releaseOf(two))
  return undefined
}

/** Where the machine ends if the power stays, and what it was at the beginning of each start. */
async function settled(
  content: MachineContent,
  isHealthy: boolean,
): Promise<{ readonly end: string; readonly starts: readonly MachineContent[] }> {
  const starts: MachineContent[] = []
  let current = content
  for (let count = 0; count < 8; count++) {
    starts.push(current)
    const [counted, boot] = await powered(current)
    const machine = new MemoryMachine(counted)
    const end = await live(machine, boot, isHealthy)
    current = machine.content
    const runs = all.find(({ manifest }) => manifest.imageId === boot.imageId)!.manifest.version
    if (end !== undefined) return { end: `${runs} ${end.state} ${end.detail}`.trim(), starts }
  }
  return { end: 'it never ends', starts }
}

/** Cuts the power at every operation of every start; returns all ends. */
async function cutEverywhere(isHealthy: boolean, lossesOf: (operation: number) => readonly WriteLoss[]) {
  const { end, starts } = await settled(await goodOne(), isHealthy)
  const ends = new Set([end])
  let cuts = 0
  for (const start of starts) {
    const [counted, boot] = await powered(start)
    const whole = new MemoryMachine(counted)
    await live(whole, boot, isHealthy)
    for (let operation = 1; operation <= whole.power.operations; operation++) {
      for (const loss of lossesOf(operation)) {
        const machine = new MemoryMachine(counted, operation)
        await expect(live(machine, boot, isHealthy)).rejects.toBeInstanceOf(PowerCut)
        machine.power.settle(loss)
        expect(await bootsOneOf(all)(machine.content)).toBeUndefined()
        ends.add((await settled(machine.content, isHealthy)).end)
        cuts++
      }
    }
  }
  return { ends: [...ends], cuts }
}

describe('a power cut between an order and its end', () => {
  const rotating = (operation: number): readonly WriteLoss[] =>
    losses.filter((_, index) => index % 3 === operation % 3)

  it('delays a good image', async () => {
    const { ends, cuts } = await cutEverywhere(true, rotating)
    expect(ends).toEqual(['2 done'])
    expect(cuts).toBeGreaterThan(60)
  })

  it('does not change that a bad one is refused, nor the reason', async () => {
    const { ends, cuts } = await cutEverywhere(false, rotating)
    expect(ends).toEqual([
      '1 refused it never passed the boot health check: k3s was ready before but is not ready yet',
    ])
    expect(cuts).toBeGreaterThan(60)
  })
})

describe('the baseline of a node whose k3s stops being ready while the image is written', () => {
  /** The first attempt to write fails. */
  const baselineAfter = async (waitedMinutes: number): Promise<unknown> => {
    const machine = new MemoryMachine(await goodOne())
    let [now, attempts] = [0, 0]
    const open = async (): Promise<ReturnType<typeof sourceOf>> => {
      now += 120 * 60_000
      if (attempts++ === 0) throw new Error('no node has the chunk')
      return sourceOf(two)
    }
    const look = async (): Promise<{ k3sReady: boolean }> => ({ k3sReady: attempts === 0 })
    const part = partOf(machine, bootOf(one, 'a'), { chunks: { open } }, { look, now: () => now })
    await expect(part.prepare(releaseOf(two), work)).rejects.toThrow()
    await part.prepare(releaseOf(two), work)
    now += waitedMinutes * 60_000
    await part.start(releaseOf(two))
    return (await readRecords(machine.installed)).records.baseline
  }

  it('still asks for k3s', async () => {
    expect(await baselineAfter(59)).toEqual({ k3sReady: true })
  })

  it('does not once the image has waited for an hour', async () => {
    expect(await baselineAfter(61)).toEqual({ k3sReady: false })
  })
})

describe('an image that lies ready', () => {
  const boot = bootOf(one, 'a')
  const ready = async (): Promise<MemoryMachine> => {
    const machine = new MemoryMachine(await goodOne())
    await partOf(machine, boot).prepare(releaseOf(two), work)
    return new MemoryMachine(machine.content)
  }
  const upgrade = async (machine: MemoryMachine, image: FakeImage): Promise<readonly string[]> => {
    const steps = new Set<string>()
    await upgradeImage(
      { ...machine.installed, image: await opened(image) },
      {
        boot,
        architecture: 'x86_64',
        runningEpoch: 1,
        look: async () => null,
        force: false,
        onProgress: ({ step }) => void steps.add(step),
      },
    )
    return [...steps]
  }

  it('is shown in its slot', async () => {
    const { state } = await inspectMachine((await ready()).installed, boot)
    expect(slotStatuses(state)).toMatchObject([
      { slot: 'a', version: '1', running: true, next: true, ready: false },
      { slot: 'b', version: '2', running: false, next: false, ready: true, entry: '' },
      { slot: 'recovery', ready: false },
    ])
  })

  it('does not start, even after many restarts, until it is told to', async () => {
    let { content } = await ready()
    for (let count = 0; count < 4; count++) {
      const [counted, own] = await powered(content)
      const machine = new MemoryMachine(counted)
      await recordBoot(machine, own)
      ;({ content } = machine)
    }
    const [last, facts] = await powered(content)
    expect(facts.imageId).toBe(one.manifest.imageId)
    const part = partOf(new MemoryMachine(last), facts)
    expect(await part.look(releaseOf(two))).toEqual({ state: 'ready', detail: '' })
    await part.start(releaseOf(two))
    expect(await part.look(releaseOf(two))).toEqual({ state: 'ready', detail: '' })
    // Its turn may be repeated, after a crash of the agent.
    await part.start(releaseOf(two))
  })

  it('is not written again by `muster upgrade` with the same image', async () => {
    const machine = await ready()
    expect(await upgrade(machine, two)).toEqual(['record', 'commit'])
    expect((await powered(machine.content))[1].imageId).toBe(two.manifest.imageId)
  })

  it('gives way to `muster upgrade` with another one, and is refused for good when that is newer', async () => {
    const machine = await ready()
    expect(await upgrade(machine, three)).toContain('write-slot')
    const part = partOf(machine, boot)
    expect(await part.look(releaseOf(two))).toMatchObject({ state: 'getting' })
    await expect(part.start(releaseOf(two))).rejects.toMatchObject({ code: 'ERR_RELEASE_NOT_READY' })
    const [content, facts] = await powered(machine.content)
    const next = new MemoryMachine(content)
    const after = partOf(next, facts)
    await expect(after.prepare(releaseOf(two), work)).rejects.toMatchObject({ code: 'ERR_SLOT_BUSY' })
    await bless(next, facts, 1)
    await expect(after.prepare(releaseOf(two), work)).rejects.toMatchObject({ code: 'ERR_IMAGE_NOT_NEWER' })
  })

  it('is written again when its boot entry has rotted meanwhile', async () => {
    const machine = await ready()
    const rotten = new Map(machine.content.entries)
    const disk = { ...machine.content, entries: rotten }
    const name = [...rotten.keys()].find((each) => each.endsWith('.part'))!
    const bytes = new Uint8Array(rotten.get(name)!)
    bytes[bytes.length - 1]! ^= 1
    rotten.set(name, bytes)
    expect(await upgrade(new MemoryMachine(disk), two)).toContain('write-entry')
    const part = partOf(new MemoryMachine(disk), boot)
    await expect(part.start(releaseOf(two))).rejects.toMatchObject({ code: 'ERR_RELEASE_NOT_READY' })
    expect(await part.look(releaseOf(two))).toMatchObject({ state: 'getting' })
    await part.prepare(releaseOf(two), work)
    await part.start(releaseOf(two))
  })
})

it.each([
  ['whose signature nobody trusts', { verify: () => false }, 'ERR_IMAGE_SIGNATURE'],
  ['that is not the one that was ordered', { image: three }, 'ERR_IMAGE_DAMAGED'],
  ['for another architecture', { architecture: 'aarch64' as const }, 'ERR_IMAGE_ARCHITECTURE'],
])('an image %s changes nothing on the machine', async (_, change, code) => {
  const before = await goodOne()
  const machine = new MemoryMachine(before)
  const part = partOf(machine, bootOf(one, 'a'), change)
  await expect(part.prepare(releaseOf(two), work)).rejects.toMatchObject({ code })
  expect(machine.power.operations).toBe(0)
})

it.each([
  [
    'other bytes',
    (bytes: Uint8Array) => bytes.map((byte, at) => (at === 9 ? ~byte : byte)),
    'its hash does not match',
  ],
  ['more bytes', (bytes: Uint8Array) => Buffer.concat([bytes, bytes]), 'it is longer'],
])('a root with %s than its manifest names never becomes ready', async (_, spoil, cause) => {
  const source = sourceOf(two)
  async function* open(file: string) {
    for await (const bytes of source.open(file)) yield file === 'root.img' ? spoil(bytes) : bytes
  }
  const part = partOf(new MemoryMachine(await goodOne()), bootOf(one, 'a'), {
    chunks: { open: async () => ({ ...source, open }) },
  })
  await expect(part.prepare(releaseOf(two), work)).rejects.toThrow(cause)
  expect(await part.look(releaseOf(two))).toMatchObject({ state: 'getting' })
})

it('an older image that is still here is not taken for one that lies ready', async () => {
  const { starts } = await settled(await goodOne(), true)
  const [content, boot] = await powered(starts.at(-1)!)
  const part = partOf(new MemoryMachine(content), boot, { image: one })
  await bless(new MemoryMachine(content), boot, 1)
  expect(await part.look(releaseOf(one))).toMatchObject({ state: 'getting' })
  await expect(part.prepare(releaseOf(one), work)).rejects.toMatchObject({ code: 'ERR_IMAGE_NOT_NEWER' })
})

it('a machine follows its own image of a set, from the slot to the fallback', async () => {
  const id = imageSetId((each) => (each === architectureOfMachine() ? two : one).manifest.imageId)
  const set = { ...releaseOf(two), id }
  let machine = new MemoryMachine(await goodOne())
  const part = partOf(machine, bootOf(one, 'a'))
  const states = [(await part.look(set)).state]
  await part.prepare(releaseOf(two), work)
  states.push((await part.look(set)).state)
  await part.start(set)
  for (let boots = 0; boots < 4; boots++) {
    const [content, boot] = await powered(machine.content)
    machine = new MemoryMachine(content)
    await recordBoot(machine, boot)
    states.push((await partOf(machine, boot).look(set)).state)
  }
  expect(states).toEqual(['getting', 'ready', 'trial', 'trial', 'trial', 'refused'])
})

it('an image is not ready before k3s has been given its container images', async () => {
  const seen: string[] = []
  const useSlot = async (): Promise<void> => void seen.push((await part.look(releaseOf(two))).state)
  const part: ImagePart = partOf(new MemoryMachine(await goodOne()), bootOf(one, 'a'), { useSlot })
  await part.prepare(releaseOf(two), work)
  expect([...seen, (await part.look(releaseOf(two))).state]).toEqual(['getting', 'ready'])
})
