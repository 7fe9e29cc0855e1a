// Proves what a medium does if it was left in a machine. It repairs a missing first partition table, as a power loss at
// the end of an installation leaves it, and does not install again. It boots the disk each time the firmware starts the
// medium, because the installed system resets the count. Meanwhile the hardware clock is decades behind. A second disk,
// which comes first, holds somebody's data, which does not change although the machine's own configuration mounts it.
import { spawnSync } from 'node:child_process'
import { closeSync, openSync, writeSync } from 'node:fs'
import { expect } from 'vitest'
import { tableRegions } from '../../../src/os/model/gpt.ts'
import { isoOf } from '../support/images.ts'
import { mustExec, reached, vmUntil, withVms } from '../support/machines.ts'
import { restart } from '../support/slots.ts'

export async function checkMediumLeft(): Promise<void> {
  const options = { name: 'medium-left', nodes: 1, iso: isoOf('a'), start: false, k3s: false }
  await withVms(options, async (lab) => {
    const otherDisk = `${lab.paths('m1').disk}.other`
    const untouched = `${otherDisk}.copy`
    makeDiskWithData(otherDisk)
    must('cp', '--sparse=always', otherDisk, untouched)
    // A clock without a battery. Of the year 70 this firmware makes 2070; it keeps none that is earlier than 1998.
    const hardware = { otherDisk, clock: '1998-01-01' }
    await lab.start('m1', hardware)
    await reached(lab, 'installed', 240)
    const machineId = (): Promise<string> =>
      vmUntil(lab, 'the machine answers', 240, () =>
        mustExec(lab, 'm1', ['cat', '/etc/machine-id']).catch(() => undefined),
      )
    const before = await machineId()
    const write = `printf '%s' '${ownFile}' >/config/cloud-config/30_site.yaml && sync`
    await mustExec(lab, 'm1', ['sh', '-c', write])
    await lab.cut('m1')
    const { primary } = tableRegions({ sizeBytes: lab.state.settings.diskBytes, sectorBytes: 512 })
    const disk = openSync(lab.paths('m1').disk, 'r+')
    writeSync(disk, new Uint8Array(primary.bytes), 0, primary.bytes, primary.offset)
    closeSync(disk)
    await lab.start('m1', hardware)
    await vmUntil(lab, 'the table is made whole', 240, () =>
      lab.console('m1').includes('was incomplete and has been restored from its backup') ? true : undefined,
    )
    const started = (boots: number): Promise<true> =>
      vmUntil(lab, `the disk is started, after ${boots} boots`, 240, async () => {
        const [seen] = await lab.status()
        return seen?.console.boots === boots && seen.console.stage === 'installed' ? true : undefined
      })
    await started(4)
    expect(await machineId()).toBe(before)

    // The firmware starts the medium next: it gives the machine back, and may do so as often again, since the disk was started.
    const entry = "efibootmgr | sed -n 's/^Boot\\([0-9A-F]*\\).*CD-ROM.*/\\1/p' | head -n 1"
    const startMedium = `n=$(${entry}); [ -n "$n" ] && efibootmgr --quiet --bootnext "$n"`
    await mustExec(lab, 'm1', ['sh', '-c', startMedium])
    await restart(lab, 'm1')
    await started(6)
    expect(await machineId()).toBe(before)
    await vmUntil(lab, 'the count begins anew', 240, async () => {
      // Four bytes of attributes, then the count.
      const read = 'od -An -tu4 -j4 /sys/firmware/efi/efivars/MusterHandovers-*'
      return (await mustExec(lab, 'm1', ['sh', '-c', read])).trim() === '0' ? true : undefined
    })
    expect(await mustExec(lab, 'm1', ['cat', '/sys/class/rtc/rtc0/date'])).toBe('1998-01-01\n')
    expect(await mustExec(lab, 'm1', ['lsblk', '-dno', 'FSTYPE', '/dev/vda'])).toBe('ext4\n')
    // What systemd had read before the configuration was there, and takes for mounted: the path persists.
    const mounted = ['df', '--output=source', '/var/lib/longhorn']
    expect(await mustExec(lab, 'm1', mounted)).toMatch(/\n\/dev\/vda\n$/)
    expect(await mustExec(lab, 'm1', ['cat', '/proc/sys/kernel/panic'])).toBe('11\n')
    must('cmp', otherDisk, untouched)
  })
}

/** A file of the machine's own: it mounts the other disk without a write to it, and says what the kernel does in a panic. */
const ownFile = `#cloud-config
write_files:
  - {path: /etc/fstab, content: "LABEL=somebody /var/lib/longhorn ext4 ro,noload 0 0"}
  - {path: /etc/sysctl.d/90-site.conf, content: "kernel.panic=11"}
`

/** As large as the machine's own, and with a file system on the whole device. */
function makeDiskWithData(path: string): void {
  must('truncate', '--size=8G', path)
  must('mke2fs', '-q', '-t', 'ext4', '-L', 'somebody', path)
}

function must(program: string, ...argv: readonly string[]): void {
  const { status, stderr } = spawnSync(program, argv, { encoding: 'utf8' })
  expect(`${program}: ${status} ${stderr}`).toBe(`${program}: 0 `)
}
