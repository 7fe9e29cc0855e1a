// Proves that a machine that muster 0.2.0 installed, on Debian 12, is upgraded to today's image and can fall back. It keeps its
// identity, its data and the names of its network cards. Its boot loader is replaced, and the power may fail at any write.
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, it } from 'vitest'
import type { VmLab } from '../../src/lab/vm/vm-lab.ts'
import { loaderPaths, imageFiles } from '../../src/os/model/layout.ts'
import { releasedSource } from '../lab/support/release.ts'
import { timeFactor } from '../support/time-factor.ts'
import { BootPartition } from './support/boot-partition.ts'
import { isoOf } from './support/images.ts'
import { withInstalledVms } from './support/installed-lab.ts'
import { lots } from './support/lots.ts'
import { allStatuses, mustExec, reached, vmUntil } from './support/machines.ts'
import { NbdServer } from './support/nbd.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'
import { bootImage, DiskRecorder, type RecordedDisk } from './support/recorded-disk.ts'
import { releasedIso } from './support/released-iso.ts'
import { becomesGood, readSlots, restart, runningVersion, upgrade } from './support/slots.ts'
import { VolatileDisk } from './support/volatile-disk.ts'
import { remainsAfter } from './support/write-log.ts'

// Today's image comes first: its build makes the signing key.
if (!isSkipped) for (const name of ['a', 'no-k3s'] as const) isoOf(name)
const iso = isSkipped ? undefined : releasedIso('0.2.0')
const lacks = iso === undefined && !isSkipped ? ' (SKIPPED: this checkout lacks the history)' : ''

it.skipIf(iso === undefined)(
  `a machine of muster 0.2.0 falls back from a bad Debian 13 image, and moves to a good one${skipNote}${lacks}`,
  async () => {
    const test = async (lab: VmLab): Promise<void> => {
      let recorder: DiskRecorder | undefined
      const disk = new VolatileDisk(lab.paths('m1').disk, undefined, (event) => recorder?.record(event))
      const server = new NbdServer(join(lab.state.directory, 'nbd.sock'), disk)
      await server.listen()
      try {
        await lab.start('m1', { disk: server.url })
        await vmUntil(
          lab,
          'the first boot is good',
          300,
          () => /this boot is good/.exec(lab.console('m1')) ?? undefined,
        )
        await reached(lab, 'ready', 300)
        await shell(lab, 'echo kept >/var/lib/rancher/note')
        const before = await describe(lab)
        expect(before).toMatchObject({ debian: '12', data: 'kept', loader: '252' })

        // Today's agent runs in each of the three attempts.
        expect(await upgrade(lab, 'm1', 'no-k3s')).toMatchObject({ code: 0 })
        await restart(lab, 'm1')
        await vmUntil(lab, 'the old image runs again', 900, async () => {
          const isBack = lab.console('m1').split('BdsDxe: starting Boot').length > 5
          const slots = isBack ? await readSlots(lab, 'm1').catch(() => undefined) : undefined
          return slots !== undefined && runningVersion(slots) === '0.2.0' ? true : undefined
        })
        expect(lab.console('m1')).toContain('Debian GNU/Linux 13')
        expect(lab.console('m1').match(/this boot is not good: .*k3s: k3s was ready before/g)).toHaveLength(3)
        expect(await describe(lab)).toEqual(before)

        expect(await upgrade(lab, 'm1', 'a')).toMatchObject({ code: 0 })
        await shell(lab, 'sync')
        recorder = new DiskRecorder(disk)
        await restart(lab, 'm1')
        await becomesGood(lab, 'm1', 'a', 6, 360)
        expect(await describe(lab)).toEqual({ ...before, debian: '13' })
        await restart(lab, 'm1')
        await becomesGood(lab, 'm1', 'a', 7, 360)
        expect(await describe(lab)).toEqual({ ...before, debian: '13', loader: '257' })
        const recorded = await recorder.finish({ a: bootImage('a'), b: bootImage('a') })
        recorder = undefined
        // The firmware of a disk that was installed elsewhere boots the fallback path.
        expect(loadersAfterCuts(recorded, join(lab.state.directory, 'esp.img'))).toEqual([
          'old old',
          'new old',
          'new new',
        ])

        // The cluster has moved to a level that muster 0.2.0 does not support.
        expect(await shell(lab, '! muster rollback 2>&1')).toContain('ERR_ROLLBACK_LEVEL')
      } finally {
        await lab.cut('m1')
        await server.close()
        disk.close()
      }
    }
    await withInstalledVms(
      { name: 'debian12', nodes: 1, iso: iso ?? '', start: false },
      test,
      releasedSource('0.2.0'),
    )
  },
  5_400_000 * timeFactor,
)

async function shell(lab: VmLab, line: string): Promise<string> {
  return (await mustExec(lab, 'm1', ['sh', '-c', line])).trim()
}

/** Waits until k3s is ready. */
async function describe(lab: VmLab): Promise<object> {
  await reached(lab, 'ready', 300)
  const status = (await allStatuses(lab)).get('m1')!
  const found = {
    debian: await shell(lab, 'cut -d. -f1 /etc/debian_version'),
    loader: await shell(
      lab,
      "tr -d '\\0' </sys/firmware/efi/efivars/LoaderInfo-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f | grep -ao 'boot [0-9]*' | cut -c6-",
    ),
    machineId: await shell(lab, 'cat /etc/machine-id'),
    nodeId: status.nodeId,
    clusterId: status.plan!.clusterId,
    cards: await shell(lab, 'ls -d /sys/class/net/*/device'),
    data: await shell(lab, 'cat /var/lib/rancher/note'),
  }
  process.stdout.write(`${JSON.stringify(found)}\n`)
  return found
}

/** What a power loss after any write leaves at the fallback path and at the firmware's, in the order of first occurrence. */
function loadersAfterCuts({ events, esp, heldBefore }: RecordedDisk, scratch: string): readonly string[] {
  const hashOf = (path: string): string =>
    createHash('sha256')
      .update(readFileSync(join(dirname(path), 'image', imageFiles.loader)))
      .digest('hex')
  const names = new Map([
    [hashOf(iso!), 'old'],
    [hashOf(isoOf('a')), 'new'],
  ])
  const partition = new BootPartition(scratch, esp, events)
  const seen = new Set<string>()
  const random = lots(1)
  for (let count = heldBefore; count <= events.length; count++) {
    for (const lot of [() => 0, () => 0.5, ...Array.from({ length: 6 }, () => random)]) {
      const files = partition.read(remainsAfter(events, count, lot))
      const nameAt = (path: string): string =>
        names.get(files.find((one) => one.path === path)?.hash ?? '') ?? 'broken'
      seen.add(loaderPaths('x86_64').map(nameAt).join(' '))
    }
  }
  partition.close()
  process.stdout.write(
    `${events.length - heldBefore} writes and flushes, ${partition.readings} different boot partitions\n`,
  )
  return [...seen]
}
