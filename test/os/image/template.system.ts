// Proves that a disk for virtual machines becomes an installed one of any size, with what its hypervisor says and the
// applications of its ISO, and that a BIOS is told what is wrong.
import { execFileSync, spawn } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it, onTestFinished } from 'vitest'
import { appPaths } from '../../../src/apps/places.ts'
import { newNetwork } from '../../../src/client/operator.ts'
import { readSeed } from '../../../src/config/index.ts'
import { writeTemplate } from '../../../src/os/image/card/write-template.ts'
import { inspectImage } from '../../../src/os/image/inspect.ts'
import { signingKey } from '../../../src/os/image/signing.ts'
import { makeIso } from '../../../src/os/image/stages/iso.ts'
import { readTable, regionOf } from '../../../src/os/install/read-table.ts'
import { setUpCard } from '../../../src/os/install/setup-card.ts'
import { appsOffset, cardPartitions } from '../../../src/os/model/card.ts'
import { partitionNames, systemPaths } from '../../../src/os/model/layout.ts'
import { createInstaller } from '../../../src/os/wiring/installer.ts'
import { closing } from '../../../src/system/disposable.ts'
import { muster } from '../../cli/fake-agent.ts'
import { proxmoxSeed } from '../../support/seed.ts'
import { smallBase } from '../../support/small-base.ts'
import { timeFactor } from '../../support/time-factor.ts'

let root = ''
const at = (path: string): string => join(root, path)
const site = `#cloud-config\ninstall: { partitions: { persistent: { fs: ext4 } } }\nmuster:\n  token: ${newNetwork({ name: 'vm' }).token}\n`

beforeEach(async () => {
  root = mkdtempSync(join(tmpdir(), 'muster-template-'))
  writeFileSync(at('site.yaml'), site)
  mkdirSync(at(systemPaths.imageKeys), { recursive: true })
  writeFileSync(at(`${systemPaths.imageKeys}/owner.pem`), signingKey(at('key'), true).publicPem)
  const flags = [
    '--base',
    await smallBase(root),
    '--signing-key',
    at('key'),
    '--config',
    at('site.yaml'),
    '--out',
    root,
  ]
  const { code, stderr } = await muster(['iso', ...flags, '--disk', 'qcow2'])
  if (code !== 0) throw new Error(stderr)
})
afterEach(() => rmSync(root, { recursive: true }))

it('a qcow2 disk is small, private and whole', () => {
  const { size, mode } = statSync(at('muster.qcow2'))
  expect([size < 2 ** 23, mode & 0o777]).toEqual([true, 0o600])
  expect(execFileSync('qemu-img', ['check', at('muster.qcow2')], { encoding: 'utf8' })).toContain('No errors')
})

it("its first boot uses all of the disk, and keeps the hypervisor's settings and the applications", async () => {
  const pack = 'the applications'
  writeFileSync(at('pack'), pack)
  await writeTemplate(at('muster.iso'), at('disk'), 'raw', {
    path: at('pack'),
    offset: 0,
    bytes: pack.length,
  })
  truncateSync(at('disk'), 200 * 2 ** 30)
  const [, , setup] = cardPartitions(inspectImage(at('muster.iso')).manifest)!
  mkdirSync(at('MUSTER'))
  execFileSync('mcopy', ['-s', '-i', `${at('disk')}@@${setup.offset}`, '::/*', at('MUSTER')])
  const files = proxmoxSeed('vm1', 'bc:24:11:00:00:01', '192.0.2.10', '192.0.2.1', '192.0.2.53')
  const seed = readSeed('cidata', (path) => ({ text: files[path] ?? '' }))
  const sources = [
    { name: '20_medium.yaml', path: '', text: readFileSync(at('MUSTER/site.yaml'), 'utf8') },
    ...seed.sources,
  ]
  await setUpCard({ root, directory: at('MUSTER'), device: at('disk'), sources, isTemplate: true, say() {} })

  await using disk = closing(await createInstaller().openDisk(at('disk'), 'read'))
  const table = (await readTable(disk))!
  const [slot, config, data] = [partitionNames.slotA, partitionNames.config, partitionNames.persistent].map(
    (name) => regionOf(table, name, disk)!,
  )
  expect([slot!.bytes, data!.bytes > 180 * 2 ** 30]).toEqual([2 ** 32, true])
  expect(await disk.readTextFile(config!, 'cloud-config/45_machine.yaml')).toContain('Address=192.0.2.10/24')
  expect(await disk.readTextFile(config!, 'cloud-config/20_medium.yaml')).toBe(site)
  expect(await disk.readTextFile(data!, appPaths.media.replace(/^\//, ''))).toBe(pack)
  expect(new Set(await disk.read(appsOffset(setup), pack.length))).toEqual(new Set([0]))
})

it.each([
  ['the disk', 'muster.qcow2', 'format=qcow2'],
  ['the ISO as a CD', 'real.iso', 'media=cdrom'],
  ['the ISO as a stick', 'real.iso', 'format=raw'],
])('a BIOS that starts %s shows that it needs UEFI', async (_, name, options) => {
  writeFileSync(at('esp.img'), Buffer.alloc(2 ** 20))
  await makeIso([at('site.yaml')], at('esp.img'), at('real.iso'), {
    epochSeconds: 1,
    volume: 'MUSTER',
    mode: 0o600,
  })
  const qemu = spawn('qemu-system-x86_64', [
    '-nographic',
    '-nic',
    'none',
    '-drive',
    `file=${at(name)},${options}`,
  ])
  onTestFinished(() => void qemu.kill('SIGKILL'))
  let screen = ''
  qemu.stdout.on('data', (chunk) => (screen += chunk))
  await expect.poll(() => screen, { timeout: 30_000 * timeFactor }).toContain('muster needs UEFI')
})
