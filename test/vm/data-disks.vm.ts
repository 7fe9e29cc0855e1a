// Proves that a data disk keeps a volume, that k3s never runs without it, and that an encrypted machine encrypts and erases it.
import { spawnSync } from 'node:child_process'
import { readFileSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { monitor } from '../../src/lab/vm/monitor.ts'
import type { VmLab } from '../../src/lab/vm/vm-lab.ts'
import { watchConsole } from './support/console.ts'
import { isoOf, versionOf } from './support/images.ts'
import { installFromHere } from './support/installed-lab.ts'
import { reached, vmUntil } from './support/machines.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'
import { upgrade } from './support/slots.ts'
import { isGood, shell, steppedLab } from './support/stepped-lab.ts'
import { erasedMark } from '../../src/os/install/blank-disk.ts'

const volumes = '/var/lib/rancher/k3s/storage'
const planted = 'text in a volume of a pod'
const install = `  disk: { min_size: 4GB }
  data_disks:
    - { name: volumes, mount: ${volumes}, disk: { min_size: 200MB } }
    - { name: archive, mount: /srv/archive, disk: { serial: 'small*' }, optional: true }
`

const fileOf = (lab: VmLab, name: string) => join(lab.state.directory, name)
const holdsText = (path: string) => spawnSync('grep', ['-qaF', planted, path]).status === 0

function makeDisks(lab: VmLab): void {
  for (const [name, mebibytes] of Object.entries({ large: 640, spare: 640, small: 64 })) {
    writeFileSync(fileOf(lab, name), '')
    truncateSync(fileOf(lab, name), mebibytes * 2 ** 20)
  }
}

async function powerOn(lab: VmLab, ...disks: string[]) {
  await lab.cut('m1')
  const shows = watchConsole(lab, 'm1')
  await lab.start('m1', { dataDisks: disks.map((name) => fileOf(lab, name)) })
  return shows
}

describe.skipIf(isSkipped)(`data disks${skipNote}`, () => {
  const more = 'stages: { after-reset: [{ commands: [echo reset >>/config/resets] }] }\n'
  const lab = steppedLab('disks', () => ({ nodes: 1, iso: isoOf('a'), install, more }))
  const run = (script: string) => shell(lab, 'm1', script)
  const deviceOfVolumes = () => run(`findmnt -no SOURCE ${volumes}`)

  it('are formatted at the first boot', async () => {
    makeDisks(lab)
    installFromHere(lab, isoOf('a'))
    await (
      await powerOn(lab, 'large', 'small')
    )(isGood)
    await reached(lab, 'ready', 240)
    expect(await run('muster machine disks')).toMatch(
      new RegExp(`large +the data disk "volumes", at ${volumes}`),
    )
    expect(await run(`stat -f -c %T ${volumes} /srv/archive`)).toBe('xfs\next2/ext3\n')
    await run(`echo ${planted} | tee ${volumes}/text /srv/archive/text; sync`)
    expect(holdsText(fileOf(lab, 'large'))).toBe(true)
  })

  it('keep a volume through an upgrade, and a boot with the disks in another order', async () => {
    const before = await deviceOfVolumes()
    expect(await upgrade(lab, 'm1', 'b')).toMatchObject({ code: 0 })
    await (
      await powerOn(lab, 'spare', 'small', 'large')
    )(isGood)
    expect(await deviceOfVolumes()).not.toBe(before)
    expect(await run(`cat ${volumes}/text; grep IMAGE_VERSION /etc/os-release`)).toBe(
      `${planted}\nIMAGE_VERSION=${versionOf('b')}\n`,
    )
    // The upgrade has brought all that a network boot needs.
    const key = readFileSync(fileOf(lab, 'operator.key'), 'utf8').trim()
    expect(
      await run(`echo '${key}' >/run/key; muster netboot open --machines 1 --for 1s --operator-key /run/key`),
    ).toContain(`version ${versionOf('b')}`)
  })

  it('make k3s wait while one is missing, and are not replaced by an empty one', async () => {
    await (
      await powerOn(lab, 'spare', 'small')
    )(/muster: phase: .*a data disk is not mounted/)
    const why = await run('muster why || true')
    process.stdout.write(why)
    expect(why.replaceAll(/\s+/g, ' ')).toMatch(
      /data disk "volumes" for \S+ is missing .*serial large.*forget-disk volumes/,
    )
    expect(await run(`touch ${volumes}/new || systemctl is-active k3s || true`)).toMatch(
      /Read-only.*\ninactive/,
    )
    expect(statSync(fileOf(lab, 'spare')).blocks).toBe(0)
  })

  it('let k3s start when it is attached', async () => {
    const file = { driver: 'file', filename: fileOf(lab, 'large') }
    const shows = watchConsole(lab, 'm1')
    await monitor(lab.paths('m1').monitor, [
      { execute: 'blockdev-add', arguments: { driver: 'raw', 'node-name': 'large', file } },
      {
        execute: 'device_add',
        arguments: { driver: 'scsi-hd', bus: 'media.0', drive: 'large', id: 'large' },
      },
    ])
    await shows(/the control plane is ready/)
    expect(await run(`cat ${volumes}/text`)).toBe(`${planted}\n`)
  })

  it('are named by a reset, which deletes the volumes and keeps the rest', async () => {
    const said = await run('systemctl stop muster; muster machine reset --level data --force; sync')
    expect(said).toMatch(/"volumes".*: all data is deleted\n.*"archive".*: not touched/)
    await (
      await powerOn(lab, 'large', 'small')
    )(/"archive": \S+ is mounted/)
    expect(await run(`ls ${volumes}; cat /srv/archive/text /config/resets`)).toBe(`${planted}\nreset\n`)
  })

  it('stop k3s when one is disconnected', async () => {
    const shows = watchConsole(lab, 'm1')
    await monitor(lab.paths('m1').monitor, [{ execute: 'device_del', arguments: { id: 'large' } }])
    await shows(/muster: phase: .*a data disk is not mounted/)
    expect(await run('muster machine status')).toContain('"volumes" was disconnected')
    await lab.cut('m1')
  })
})

describe.skipIf(isSkipped)(`an encrypted machine${skipNote}`, () => {
  const lab = steppedLab('sealed-disks', () => ({
    nodes: 1,
    iso: isoOf('signed'),
    secureBoot: true,
    k3s: false,
    install,
  }))
  const run = (script: string) => shell(lab, 'm1', script)

  it('installs on the selected disk, and encrypts its data disk with the same recovery key', async () => {
    makeDisks(lab)
    const log = await (
      await powerOn(lab, 'large')
    )(/"volumes": \S+ is mounted|cannot be mounted|not selected yet/, 600)
    await vmUntil(
      lab,
      'the data disk is mounted',
      240,
      async () => (await run(`findmnt -no FSTYPE ${volumes} || true`)).includes('xfs') || undefined,
    )
    expect(log).toContain('install.disk (min_size: 4GB) matches /dev/vda')
    const copy = await run(`echo ${planted} >${volumes}/text; mount -o remount,ro ${volumes}
tr -d '\\n' </config/keys/recovery | cryptsetup open --readonly --key-file - $(losetup -rf --show /dev/sda1) copy
mkdir /run/copy; mount -t xfs -o ro,norecovery,nouuid /dev/mapper/copy /run/copy; cat /run/copy/text; sync`)
    expect(copy).toContain(planted)
    expect(holdsText(fileOf(lab, 'large'))).toBe(false)
  })

  it('unlocks it at the next boot, and erases it with the machine', async () => {
    await (
      await powerOn(lab, 'large')
    )(/"volumes": \S+ is mounted/)
    expect(
      await run(`systemctl stop muster; cat ${volumes}/text; muster machine reset --level erase --force`),
    ).toMatch(new RegExp(`${planted}[^]*"volumes".*: erased`))
    await (
      await powerOn(lab, 'large')
    )(/is erased; powering off/)
    expect(
      readFileSync(fileOf(lab, 'large'))
        .subarray(0, 3 * 2 ** 20)
        .fill(0, erasedMark.offset, erasedMark.offset + erasedMark.bytes.length)
        .some(Boolean),
    ).toBe(false)
  })
})
