// Proves that the power may fail at any moment of an installation and an upgrade, on a disk that loses unflushed data:
// first in real boots, at random moments, then after each single write of the resulting installation and upgrade.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { timeFactor } from '../support/time-factor.ts'
import { checkOlderDisk } from './power/older-disk.ts'
import { NbdServer } from './support/nbd.ts'
import { readConsole, viewConsole } from '../../src/lab/vm/stage.ts'
import { VolatileDisk } from './support/volatile-disk.ts'
import type { VmLab } from '../../src/lab/vm/vm-lab.ts'
import { cutAfterEveryWrite, expectOrder } from './support/every-prefix.ts'
import { isoOf, versionOf } from './support/images.ts'
import { lots } from './support/lots.ts'
import { patienceMs, vmUntil, withVms } from './support/machines.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'
import { bootImage, DiskRecorder } from './support/recorded-disk.ts'
import { becomesGood, readSlots, runningVersion, upgrade } from './support/slots.ts'

const seed = Number(process.env['MUSTER_TEST_SEED'] ?? Math.floor(Math.random() * 2 ** 31))
const random = lots(seed)
const diskBytes = 8 * 2 ** 30

it.skipIf(isSkipped)(
  `a power cut at any moment leaves a machine that starts a verified image${skipNote}`,
  async () => {
    process.stdout.write(`MUSTER_TEST_SEED=${seed}\n`)
    const directory = mkdtempSync(join(tmpdir(), 'muster-power-'))
    const disk = new VolatileDisk(join(directory, 'disk.raw'), diskBytes, (event) => recorder.record(event))
    let recorder = new DiskRecorder(disk)
    const server = new NbdServer(join(directory, 'nbd.sock'), disk)
    await server.listen()
    try {
      await withVms({ name: 'power', nodes: 1, iso: isoOf('a'), start: false, k3s: false }, async (lab) => {
        const powerCut = async (): Promise<void> => {
          await lab.cut('m1')
          disk.losePower(random)
          recorder = new DiskRecorder(disk)
          await lab.start('m1', { disk: server.url })
        }
        await lab.start('m1', { disk: server.url })
        await cutWhileInstalling(lab, powerCut)
        await becomesGood(lab, 'm1', 'a', 1, 360)
        expect(await upgrade(lab, 'm1', 'b')).toMatchObject({ code: 0 })
        const recorded = await recorder.finish({ a: bootImage('a'), b: bootImage('b') })
        const scratch = join(directory, 'esp.img')
        const report = await cutAfterEveryWrite(recorded, { scratch, random, draws: 3 })
        process.stdout.write(`${report.cuts} cuts, ${report.readings} different boot partitions\n`)
        expectOrder(report)
        // Straight after the upgrade said that it is done: the new image may not be lost.
        await powerCut()
        await runs(lab, [versionOf('b')])
      })
    } finally {
      await server.close()
      disk.close()
      rmSync(directory, { recursive: true, force: true })
    }
  },
  3_600_000 * timeFactor,
)

it.skipIf(isSkipped)(
  `a disk that muster 0.2.0 has installed gets a new boot loader, whenever the power fails${skipNote}`,
  () => checkOlderDisk(),
)

/** Cuts the power at two moments of the installation, and lets it begin anew each time. */
async function cutWhileInstalling(lab: VmLab, powerCut: () => Promise<void>): Promise<void> {
  for (let cut = 1; cut <= 2; cut++) {
    const step = 1 + Math.floor(random() * 8)
    const note = await noteOfStep(lab, step)
    await sleep(random() * 3_000)
    process.stdout.write(`power cut while installing: ${note}\n`)
    await powerCut()
  }
}

/** Waits until this boot's installation has come to a step. Only the console is read: a step may last no longer than a moment. */
async function noteOfStep(lab: VmLab, step: number): Promise<string> {
  const before = viewConsole(readConsole(lab.paths('m1').console)).boots
  const end = performance.now() + patienceMs(lab, 240)
  for (;;) {
    const { stage, note, boots } = viewConsole(readConsole(lab.paths('m1').console))
    const at = Number(/^\[(\d+)\/\d+\]/.exec(note)?.[1] ?? 0)
    // Until the firmware has begun anew the console still shows the boot of before.
    if (boots > before) {
      if (stage === 'installing' && (at >= step || note.startsWith('next:'))) return note
      if (stage === 'installed') return 'it is done already'
    }
    if (performance.now() > end) throw new Error(`step ${step} of the installation: not in time: ${note}`)
    await sleep(100)
  }
}

/** Waits until the machine runs one of these versions from its disk, and its agent's early part is over. */
async function runs(lab: VmLab, versions: readonly string[]): Promise<string> {
  return vmUntil(lab, `the machine runs ${versions.join(' or ')}`, 360, async () => {
    const [seen] = await lab.status()
    if (seen?.console.stage !== 'installed') return undefined
    const version = await readSlots(lab, 'm1').then(runningVersion, () => '')
    return versions.includes(version) ? version : undefined
  })
}
