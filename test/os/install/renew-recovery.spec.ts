// Proves that only an image that proved itself on this machine replaces the recovery, and that a power loss after any
// of the writes leaves the good version, and no boot entry without an image.
import { beforeAll, describe, expect, it } from 'vitest'
import type { BootFacts } from '../../../src/os/model/slots.ts'
import { bless } from '../../../src/os/install/boot-records.ts'
import { inspectMachine } from '../../../src/os/install/inspect.ts'
import { renewRecovery } from '../../../src/os/install/renew-recovery.ts'
import type { UpgradeInit, UpgradeResult } from '../../../src/os/install/upgrade-image.ts'
import { upgradeImage } from '../../../src/os/install/upgrade-image.ts'
import type { FakeImage } from './support/fake-image.ts'
import { fakeImage } from './support/fake-image.ts'
import type { MachineContent } from './support/world.ts'
import {
  bootOf,
  bootsOneOf,
  cutEverywhere,
  installed,
  MemoryMachine,
  opened,
  lossesAt,
} from './support/world.ts'

const one = fakeImage({ version: '1' })
const two = fakeImage({ version: '2' })
const three = fakeImage({ version: '3' })
const running = bootOf(three, 'a')
const judge = bootsOneOf([three], { former: [one, two] })

/** Version 3 runs from slot a, on trial; slot b holds version 2, and the recovery version 1. */
let onTrial: MachineContent
/** The same, and version 3 is known to be good. */
let good: MachineContent

beforeAll(async () => {
  const machine = new MemoryMachine(await installed(one))
  await bless(machine, bootOf(one, 'a'), 1)
  await upgrade(machine, two, bootOf(one, 'a'))
  await bless(machine, bootOf(two, 'b'), 1)
  await upgrade(machine, three, bootOf(two, 'b'))
  onTrial = machine.content
  const later = new MemoryMachine(onTrial)
  await bless(later, running, 1)
  good = later.content
})

async function upgrade(machine: MemoryMachine, image: FakeImage, boot: BootFacts): Promise<void> {
  const init = { architecture: 'x86_64', runningEpoch: 1, look: async () => null, force: false } as const
  await upgradeImage(
    { ...machine.installed, image: await opened(image) },
    { ...init, boot, onProgress: () => undefined, chunkBytes: 8_192 },
  )
}

async function renew(
  machine: MemoryMachine,
  image: FakeImage = three,
  reorder: UpgradeInit['reorder'] = (steps) => steps,
): Promise<UpgradeResult> {
  return renewRecovery(
    { ...machine.installed, image: await opened(image) },
    { boot: running, onProgress: () => undefined, chunkBytes: 8_192, reorder },
  )
}

describe('the recovery', () => {
  it.each(['root.img', 'recovery.efi'] as const)('stays as it is if %s has a changed byte', async (name) => {
    const machine = new MemoryMachine(good)
    const bytes = three.files[name]
    const damaged = { ...three, files: { ...three.files, [name]: bytes.with(9, bytes[9]! ^ 1) } }
    await expect(renew(machine, damaged)).rejects.toMatchObject({ code: 'ERR_IMAGE_DAMAGED' })
    expect(machine.power.operations).toBe(0)
  })

  it('becomes the image that runs, once', async () => {
    const machine = new MemoryMachine(good)
    expect((await inspectMachine(machine.installed, running)).state.held.recovery).toBe(one.manifest.imageId)
    expect(await renew(machine)).toMatchObject({ changed: true, version: '3', slot: 'recovery' })
    expect((await inspectMachine(machine.installed, running)).state.held.recovery).toBe(
      three.manifest.imageId,
    )
    expect(
      Buffer.from(three.files['recovery.efi']).equals(machine.entries.content.get('muster-recovery.efi')!),
    ).toBe(true)
    const { operations } = machine.power
    expect(await renew(machine)).toMatchObject({ changed: false, slot: null })
    expect(machine.power.operations).toBe(operations)
  })

  it('takes nothing that did not prove itself here', async () => {
    for (const [content, image, detail] of [
      [onTrial, three, 'version 3 is still on trial'],
      [good, one, 'version 1 is not the running image'],
    ] as const) {
      const machine = new MemoryMachine(content)
      await expect(renew(machine, image)).rejects.toMatchObject({
        code: 'ERR_IMAGE_UNPROVEN',
        details: { detail },
      })
      expect(machine.power.operations).toBe(0)
    }
  })

  it('outlives a power cut at any moment of it, and is made when it is asked for again', async () => {
    const report = await cutEverywhere({ content: good, run: renew, judge, resume: renew })
    expect(report.failures).toEqual([])
    expect(report.operations).toBeGreaterThanOrEqual(12)
    expect(report.cuts).toBe(report.operations * lossesAt(1).length)
  })

  it('would leave an entry that leads nowhere if that were taken away too late', async () => {
    const { failures } = await cutEverywhere({
      content: good,
      run: (machine) => renew(machine, three, ([, discard, write, ...rest]) => [write!, discard!, ...rest]),
      judge,
      stopAtFirst: true,
    })
    expect(failures[0]?.detail).toContain('muster-recovery.efi leads nowhere')
  })
})
