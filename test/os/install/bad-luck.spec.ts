// Proves how each kind of failure ends: with which error, and that the machine still boots what it booted before.
import { Readable } from 'node:stream'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { bootUntilSettled } from '../../support/ports/boot-model.ts'
import { partitionNames } from '../../../src/os/model/layout.ts'
import { encodeRecords, parseRecords } from '../../../src/os/model/records.ts'
import { MusterError } from '../../../src/errors/index.ts'
import { bless, recordBoot, rollback } from '../../../src/os/install/boot-records.ts'
import { readTable, regionOf } from '../../../src/os/install/read-table.ts'
import type { Step } from '../../../src/os/install/steps.ts'
import type { UpgradeInit } from '../../../src/os/install/upgrade-image.ts'
import { upgradeImage } from '../../../src/os/install/upgrade-image.ts'
import type { FakeImage } from './support/fake-image.ts'
import { fakeImage, sha256, withManifest } from './support/fake-image.ts'
import { insertMedia } from './support/media.ts'
import type { MachineContent } from './support/world.ts'
import {
  blankMachine,
  bootOf,
  bootsOneOf,
  install,
  installed,
  MemoryMachine,
  modelOf,
  opened,
} from './support/world.ts'

const one = fakeImage({ version: '1' })
const two = fakeImage({ version: '2' })
const all = [one, two]

async function upgrade(
  machine: MemoryMachine,
  image: FakeImage,
  change?: Partial<Record<string, Uint8Array>>,
  init: Partial<UpgradeInit> = {},
): Promise<unknown> {
  return upgradeImage(
    { ...machine.installed, image: await opened(image, change) },
    {
      boot: bootOf(one, 'a'),
      architecture: 'x86_64',
      runningEpoch: 1,
      look: async () => null,
      force: false,
      onProgress: () => undefined,
      ...init,
    },
  )
}

async function goodOne(): Promise<MachineContent> {
  const machine = new MemoryMachine(await installed(one))
  await bless(machine, bootOf(one, 'a'), 1)
  return machine.content
}

const cut = (bytes: Uint8Array): Uint8Array => bytes.subarray(0, bytes.length - 1_000)
const changed = (bytes: Uint8Array): Uint8Array => {
  const copy = new Uint8Array(bytes)
  copy[2_000]! ^= 1
  return copy
}
const longer = (bytes: Uint8Array): Uint8Array => Buffer.concat([bytes, Buffer.alloc(1)])

describe('an image', () => {
  it.each([
    ['whose root is cut', { 'root.img': cut(two.root) }, 'ERR_IMAGE_DAMAGED'],
    ['whose root was changed', { 'root.img': changed(two.root) }, 'ERR_IMAGE_DAMAGED'],
    ['whose root is too long', { 'root.img': longer(two.root) }, 'ERR_IMAGE_DAMAGED'],
    ['whose entry is cut', { 'installed.efi': cut(two.files['installed.efi']) }, 'ERR_IMAGE_DAMAGED'],
    [
      'whose entry was changed',
      { 'installed.efi': changed(two.files['installed.efi']) },
      'ERR_IMAGE_DAMAGED',
    ],
    ['whose manifest was changed', { 'manifest.json': one.manifestBytes }, 'ERR_IMAGE_SIGNATURE'],
    ['whose signature was changed', { 'manifest.sig': new Uint8Array(64) }, 'ERR_IMAGE_SIGNATURE'],
    ['whose signature is empty', { 'manifest.sig': new Uint8Array(0) }, 'ERR_IMAGE_UNSIGNED'],
    ['without a signature', { 'manifest.sig': undefined }, 'ERR_IMAGE_UNSIGNED'],
    ['without a manifest', { 'manifest.json': undefined }, 'ERR_IMAGE_SOURCE'],
  ] as const)('%s is refused, and the machine starts what it started', async (_, change, code) => {
    const content = await goodOne()
    const machine = new MemoryMachine(content)
    await expect(upgrade(machine, two, change)).rejects.toMatchObject({ code })
    expect(await bootsOneOf([one], { former: [two] })(machine.content)).toBeUndefined()
    expect([...machine.entries.content.keys()]).not.toContain('muster_2+3.efi')
    // And the good one can be installed afterwards.
    const again = new MemoryMachine(machine.content)
    await upgrade(again, two)
    expect(await bootsOneOf([two], { former: [one] })(again.content)).toBeUndefined()
  })

  it('whose hash tree is not the one of its id is refused, though it is signed', async () => {
    const root = Buffer.from(two.root)
    root[(two.manifest.blocks + 1) * 4_096]! ^= 1
    const files = { ...two.manifest.files, 'root.img': { bytes: root.length, sha256: sha256(root) } }
    const faulty = withManifest({
      ...two,
      files: { ...two.files, 'root.img': root },
      manifest: { ...two.manifest, files },
    })
    const machine = new MemoryMachine(await goodOne())
    await expect(upgrade(machine, faulty)).rejects.toThrow('hash tree')
    expect(await bootsOneOf([one], { former: [two] })(machine.content)).toBeUndefined()
  })

  it.each([
    [
      'of another architecture',
      fakeImage({ version: '2', architecture: 'aarch64' }),
      'ERR_IMAGE_ARCHITECTURE',
    ],
    ['of an older epoch', fakeImage({ version: '2', epoch: 0 }), 'ERR_IMAGE_EPOCH'],
    ['of an older version', fakeImage({ version: '0.9' }), 'ERR_IMAGE_NOT_NEWER'],
  ] as const)('%s changes nothing at all', async (_, image, code) => {
    const machine = new MemoryMachine(await goodOne())
    await expect(upgrade(machine, image)).rejects.toMatchObject({ code })
    expect(machine.power.operations).toBe(0)
  })

  it('is not written while another one is on trial', async () => {
    const machine = new MemoryMachine(await goodOne())
    await upgrade(machine, two)
    const three = fakeImage({ version: '3' })
    const before = machine.power.operations
    await expect(upgrade(machine, three, {}, { boot: bootOf(two, 'b') })).rejects.toMatchObject({
      code: 'ERR_SLOT_BUSY',
    })
    expect(machine.power.operations).toBe(before)
  })

  it('is not written while the first installation is on trial', async () => {
    const machine = new MemoryMachine(await installed(one))
    await expect(upgrade(machine, two)).rejects.toMatchObject({
      code: 'ERR_SLOT_BUSY',
      details: { detail: 'the running image is not marked good yet' },
    })
    expect(machine.power.operations).toBe(0)
    await bless(machine, bootOf(one, 'a'), 1)
    await upgrade(machine, two)
    expect(await bootsOneOf([two], { former: [one] })(machine.content)).toBeUndefined()
  })

  it('takes nothing back of what was recorded while it was written', async () => {
    const machine = new MemoryMachine(await goodOne())
    const meanwhile = {
      name: 'meanwhile',
      title: 'somebody else records something',
      run: async () => {
        const records = parseRecords(machine.records.text!)!
        await machine.records.save(encodeRecords({ ...records, highestEpoch: 7 }))
      },
    }
    const reorder = (steps: readonly Step[]): readonly Step[] =>
      steps.flatMap((step) => (step.name === 'record' ? [meanwhile, step] : [step]))
    await upgrade(machine, two, {}, { reorder })
    expect(parseRecords(machine.records.text!)).toMatchObject({ highestEpoch: 7, trial: { version: '2' } })
  })

  it('is measured by what the machine could do before or after it was written', async () => {
    const machine = new MemoryMachine(await goodOne())
    const looks = [
      { k3sReady: false, peers: 'b,c', links: 2, full: '/config,/persist' },
      { k3sReady: true, peers: 'c,d', links: 1, full: '/persist' },
    ]
    await upgrade(machine, two, {}, { look: async () => looks.shift() ?? null })
    expect(parseRecords(machine.records.text!)?.baseline).toEqual({
      k3sReady: true,
      peers: 'c,d,b',
      links: 2,
      full: '/persist',
    })
  })

  it.each([
    [{ 'root.img': cut(one.root) }, 'ERR_IMAGE_DAMAGED'],
    [{ 'installed.efi': changed(one.files['installed.efi']) }, 'ERR_IMAGE_DAMAGED'],
    [{ 'loader.efi': changed(one.files['loader.efi']) }, 'ERR_IMAGE_DAMAGED'],
  ] as const)('that is damaged is never installed: %#', async (change, code) => {
    const machine = new MemoryMachine(blankMachine)
    const image = { ...one, files: { ...one.files, ...change } }
    await expect(install(machine, image)).rejects.toMatchObject({ code })
    expect(await bootsOneOf([], { orNotInstalled: true })(machine.content)).toBeUndefined()
  })
})

describe('a medium', () => {
  it('for another architecture touches no disk', async () => {
    const machine = new MemoryMachine(blankMachine)
    const foreign = fakeImage({ version: '1', architecture: 'aarch64' })
    await expect(install(machine, foreign)).rejects.toMatchObject({ code: 'ERR_IMAGE_ARCHITECTURE' })
    expect(machine.power.operations).toBe(0)
  })
})

describe('an upgrade that fails its boots', () => {
  it('falls back, is remembered with its reason, and is never tried again unless forced', async () => {
    const machine = new MemoryMachine(await goodOne())
    await upgrade(machine, two)
    const settled = bootUntilSettled(await modelOf(machine.content, all), (id) => id !== two.manifest.imageId)
    expect(settled).toMatchObject({ outcome: { kind: 'system', imageId: one.manifest.imageId }, powerOns: 4 })
    const names = settled.disk.entries.map(({ name }) => name)
    expect(names).toContain('muster_2+0-3.efi')
    await machine.entries.rename('muster_2+3.efi', 'muster_2+0-3.efi')
    await machine.entries.sync()
    await recordBoot(machine, bootOf(one, 'a'))
    expect(parseRecords(machine.records.text!)?.rejected).toMatchObject([{ version: '2' }])
    await expect(upgrade(machine, two)).rejects.toMatchObject({ code: 'ERR_IMAGE_REJECTED' })
    await upgrade(machine, two, {}, { force: true })
    expect(await bootsOneOf([two], { former: [one] })(machine.content)).toBeUndefined()
    expect(parseRecords(machine.records.text!)).toMatchObject({ rejected: [], trial: { version: '2' } })
  })

  it('ends in the recovery when both slots are bad', async () => {
    const machine = new MemoryMachine(await installed(one))
    const model = await modelOf(machine.content, all)
    const bad = {
      ...model,
      slots: model.slots.map((slot) => (slot.place === 'recovery' ? slot : { ...slot, verifies: false })),
    }
    expect(bootUntilSettled(bad).outcome).toMatchObject({ kind: 'system', mode: 'recovery' })
  })

  it('ends in the recovery when the slots of a machine that was good for years are bad, and is mended from there', async () => {
    const machine = new MemoryMachine(await goodOne())
    const model = await modelOf(machine.content, all)
    const bad = {
      ...model,
      slots: model.slots.map((slot) => (slot.place === 'recovery' ? slot : { ...slot, verifies: false })),
    }
    const settled = bootUntilSettled(bad)
    expect(settled.outcome).toMatchObject({ kind: 'system', mode: 'recovery' })
    for (const { name } of settled.disk.entries.filter(({ uki }) => uki?.mode === 'installed'))
      await machine.entries.rename('muster_1.efi', name)
    await machine.entries.sync()
    const boot = { ...bootOf(one, 'a'), mode: 'recovery', place: 'recovery' } as const
    await upgrade(machine, two, {}, { boot })
    expect(await bootsOneOf([two], { former: [one] })(machine.content)).toBeUndefined()
  })

  it('ends in the recovery, which takes the very image again that has rotted, and in its slot', async () => {
    const machine = new MemoryMachine(await goodOne())
    const { offset } = regionOf((await readTable(machine.disk))!, partitionNames.slotA, machine.disk)!
    await machine.disk.write(offset + 8_192, new Uint8Array(4_096))
    await machine.disk.flush()
    const settled = bootUntilSettled(await modelOf(machine.content, all))
    expect(settled.outcome).toMatchObject({ kind: 'system', mode: 'recovery' })
    await machine.entries.rename('muster_1.efi', 'muster_1+0-4.efi')
    await machine.entries.sync()
    const boot = { ...bootOf(one, 'a'), mode: 'recovery', place: 'recovery' } as const
    await upgrade(machine, one, {}, { boot })
    expect([...machine.entries.content.keys()].toSorted()).toEqual(['muster-recovery.efi', 'muster_1+3.efi'])
    expect(await bootsOneOf([one])(machine.content)).toBeUndefined()
  })
})

describe('a rollback', () => {
  it('is refused where nothing good is left, and done where there is', async () => {
    const machine = new MemoryMachine(await goodOne())
    await expect(rollback(machine, bootOf(one, 'a'), 'x')).rejects.toMatchObject({
      code: 'ERR_ROLLBACK_NONE',
    })
    await upgrade(machine, two)
    await bless(machine, bootOf(two, 'b'), 1)
    expect(await rollback(machine, bootOf(two, 'b'), 'too slow')).toEqual({ from: '2', to: '1' })
    expect(await bootsOneOf([one], { former: [two] })(machine.content)).toBeUndefined()
    await recordBoot(machine, bootOf(one, 'a'))
    await expect(upgrade(machine, two)).rejects.toMatchObject({
      code: 'ERR_IMAGE_REJECTED',
      details: { detail: 'too slow' },
    })
  })

  it('during the trial stands, though the health check ends well afterwards', async () => {
    const machine = new MemoryMachine(await goodOne())
    await upgrade(machine, two)
    await rollback(machine, bootOf(two, 'b'), 'too slow')
    const before = machine.power.operations
    expect(await bless(machine, bootOf(two, 'b'), 1)).toBe(false)
    expect(machine.power.operations).toBe(before)
    expect(parseRecords(machine.records.text!)?.rejected).toMatchObject([{ version: '2' }])
    expect(await bootsOneOf([one], { former: [two] })(machine.content)).toBeUndefined()
  })

  it('never leads below an epoch that was raised; the loader still has the former image when nothing else starts', async () => {
    const machine = new MemoryMachine(await goodOne())
    await upgrade(machine, two)
    await bless(machine, bootOf(two, 'b'), 2)
    await expect(rollback(machine, bootOf(two, 'b'), 'x')).rejects.toMatchObject({
      code: 'ERR_ROLLBACK_NONE',
    })
    await recordBoot(machine, bootOf(two, 'b'))
    const names = (await machine.entries.list()).map(({ name }) => name)
    expect(names).toContain('muster_2.efi')
    expect(names).toContain('muster_1+3.efi')
  })
})

describe('a disk', () => {
  it('is written between the stages of the configuration that surround an installation', async () => {
    const { done } = await insertMedia([new MemoryMachine(blankMachine)], { image: one })
    expect([done[0], done.at(-1)]).toEqual(['before-install', 'after-install'])
    expect(new Set(done).size).toBeGreaterThan(9)
  })

  it('that is too small is not touched', async () => {
    const machine = new MemoryMachine(blankMachine)
    const wishes = { persistentBytes: 2 ** 40, extra: [] }
    await expect(install(machine, one, { wishes })).rejects.toMatchObject({ code: 'ERR_DISK_TOO_SMALL' })
    expect(machine.power.operations).toBe(0)
  })

  it.each([1, 5, 12, 20])('that vanishes at write %i leaves no half installation', async (failAt) => {
    let writes = 0
    const machine = new MemoryMachine(blankMachine, undefined, () => {
      if (++writes >= failAt)
        throw new MusterError('ERR_DISK', { disk: '/dev/memory', detail: 'EIO: i/o error' })
    })
    await expect(install(machine, one)).rejects.toMatchObject({ code: 'ERR_DISK' })
    expect(await bootsOneOf([], { orNotInstalled: true })(machine.content)).toBeUndefined()
    // It is back: the medium begins anew.
    const again = new MemoryMachine(machine.content)
    expect((await insertMedia([again], { image: one })).outcome.kind).toBe('installed')
    expect(await bootsOneOf([one])(again.content)).toBeUndefined()
  })

  it.each(['slotA', 'recovery'] as const)(
    'that keeps %s otherwise than it was written is not installed',
    async (name) => {
      const pattern = new MemoryMachine(await installed(one))
      const { offset } = regionOf((await readTable(pattern.disk))!, partitionNames[name], pattern.disk)!
      const machine = new MemoryMachine(blankMachine)
      const at = offset + one.root.length - 1
      const rot = {
        name: 'rot',
        title: 'one bit changes',
        run: async () =>
          machine.disk.write(
            at,
            machine.disk.peek(at, 1).map((byte) => byte ^ 1),
          ),
      }
      const reorder = (steps: readonly Step[]): readonly Step[] =>
        steps.flatMap((step) => (step.name === 'verify' ? [rot, step] : [step]))
      await expect(install(machine, one, { reorder })).rejects.toMatchObject({ code: 'ERR_IMAGE_DAMAGED' })
      expect(await bootsOneOf([], { orNotInstalled: true })(machine.content)).toBeUndefined()
    },
  )

  it.each([1, 2, 3, 4])('that fails at write %i of an upgrade leaves the running version', async (failAt) => {
    let writes = 0
    const machine = new MemoryMachine(await goodOne(), undefined, () => {
      if (++writes >= failAt)
        throw new MusterError('ERR_DISK', { disk: '/dev/memory', detail: 'ENODEV: no such device' })
    })
    await expect(upgrade(machine, two, {}, { chunkBytes: 8_192 })).rejects.toMatchObject({ code: 'ERR_DISK' })
    expect(await bootsOneOf([one], { former: [two] })(machine.content)).toBeUndefined()
  })
})

describe('a boot partition', () => {
  it('that is full is seen before anything is deleted', async () => {
    const content = await goodOne()
    const filled = new Map([...content.entries!, ['somebody.bin', new Uint8Array(2 ** 24 - 50_000)]])
    const machine = new MemoryMachine({ ...content, entries: filled })
    await expect(upgrade(machine, two)).rejects.toMatchObject({ code: 'ERR_ESP_FULL' })
    expect(machine.power.operations).toBe(0)
  })

  it('that becomes full while it is written leaves the running version, and takes the new one when there is room', async () => {
    const machine = new MemoryMachine(await goodOne())
    const write = machine.entries.write.bind(machine.entries)
    machine.entries.write = async (name, content): Promise<void> => {
      for await (const part of content) {
        await write(name, Readable.from([part]))
        throw new MusterError('ERR_ESP_FULL', { detail: 'ENOSPC' })
      }
    }
    await expect(upgrade(machine, two)).rejects.toMatchObject({ code: 'ERR_ESP_FULL' })
    await machine.entries.sync()
    expect([...machine.entries.content.keys()]).toContain('muster_2+3.efi.part')
    expect(await bootsOneOf([one], { former: [two] })(machine.content)).toBeUndefined()
    const again = new MemoryMachine(machine.content)
    await upgrade(again, two)
    expect(await bootsOneOf([two], { former: [one] })(again.content)).toBeUndefined()
  })

  it('with two names on the same clusters keeps both files whole', async () => {
    const content = await goodOne()
    const shared = content.entries!.get('muster_1.efi')!
    const twins = new Map([...content.entries!, ['muster_1+3.efi.part', shared]])
    const machine = new MemoryMachine({ ...content, entries: twins })
    await upgrade(machine, two)
    expect(await bootsOneOf([two], { former: [one] })(machine.content)).toBeUndefined()
    expect(
      Buffer.from(machine.entries.content.get('muster_1.efi')!).equals(
        Buffer.from(one.files['installed.efi']),
      ),
    ).toBe(true)
  })
})

describe('a clock at 1970', () => {
  afterEach(() => void vi.useRealTimers())

  /** Installed, found good, upgraded, found good again, and gone back: all that is left on the disk. */
  async function lifeAt(now: string): Promise<MachineContent> {
    vi.useFakeTimers({ toFake: ['Date'], now: new Date(now) })
    const machine = new MemoryMachine(await goodOne())
    await upgrade(machine, two)
    await recordBoot(machine, bootOf(two, 'b'))
    await bless(machine, bootOf(two, 'b'), 1)
    await rollback(machine, bootOf(two, 'b'), 'too slow')
    await recordBoot(machine, bootOf(one, 'a'))
    return machine.content
  }

  it('changes nothing of what is written', async () => {
    const life = await lifeAt('1970-01-01T00:00:00Z')
    expect(life).toEqual(await lifeAt('2026-12-24T18:00:00Z'))
    expect(parseRecords(life.records!)?.rejected).toMatchObject([{ version: '2', reason: 'too slow' }])
  })
})
