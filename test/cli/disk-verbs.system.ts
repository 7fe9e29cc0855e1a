// Proves the commands for disks end to end on a plain file: install, slots, upgrade, rollback and reset, with their
// output, errors and exit codes.
import { spawnSync } from 'node:child_process'
import { generateKeyPairSync, sign } from 'node:crypto'
import {
  closeSync,
  ftruncateSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { readTable, regionOf } from '../../src/os/install/read-table.ts'
import { withDisk } from '../../src/os/install/survey-disks.ts'
import { partitionNames } from '../../src/os/model/layout.ts'
import { createInstaller } from '../../src/os/wiring/installer.ts'
import { skipNote } from '../support/skip-note.ts'
import type { FakeImage } from '../os/install/support/fake-image.ts'
import { fakeImage } from '../os/install/support/fake-image.ts'
import { mountinfo } from '../support/mountinfo.ts'
import { FakeAgent, muster } from './fake-agent.ts'

const missing = ['mkfs.vfat', 'mcopy', 'mke2fs'].filter((tool) => spawnSync('which', [tool]).status !== 0)
if (missing.length > 0) process.stderr.write(`SKIPPED: the verbs over disks need ${missing.join(', ')}\n`)

const { publicKey, privateKey } = generateKeyPairSync('ed25519')
const architecture = process.arch === 'arm64' ? 'aarch64' : 'x86_64'
const one = fakeImage({ version: '1', architecture, level: 2 })
const two = fakeImage({ version: '2', architecture })

describe.skipIf(missing.length > 0)(`verbs over disks${skipNote(missing.join(', '))}`, () => {
  let directory = ''
  let root = ''
  let disk = ''
  const write = (path: string, content: string | Uint8Array): string => {
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, content)
    return path
  }
  const publish = (image: FakeImage): string => {
    const path = join(directory, `image-${image.manifest.version}`)
    write(join(path, 'manifest.json'), image.manifestBytes)
    write(join(path, 'manifest.sig'), sign(null, image.manifestBytes, privateKey))
    for (const [name, bytes] of Object.entries(image.files)) write(join(path, name), bytes)
    return `dir:${path}`
  }
  const key = (): readonly string[] => ['--verify-key', join(directory, 'key.pem')]
  const runs = (image: FakeImage, partition: string): string =>
    write(
      join(root, 'run/muster/boot.json'),
      JSON.stringify({ mode: 'installed', imageId: image.manifest.imageId, disk, partition }),
    )
  const slots = async (): Promise<readonly Record<string, unknown>[]> =>
    JSON.parse((await muster(['machine', 'slots', '--root', root, '-o', 'json'])).stdout).slots

  beforeAll(() => {
    directory = mkdtempSync(join(tmpdir(), 'muster-verbs-'))
    root = join(directory, 'root')
    disk = write(join(directory, 'disk'), '')
    const file = openSync(disk, 'r+')
    ftruncateSync(file, 6 * 2 ** 30)
    closeSync(file)
    write(join(directory, 'key.pem'), String(publicKey.export({ type: 'spki', format: 'pem' })))
    write(join(directory, 'site.yaml'), '#cloud-config\nhostname: here\n')
  })
  afterAll(() => rmSync(directory, { recursive: true, force: true }))

  it('refuse what they cannot do, and say why', async () => {
    const config = write(join(directory, 'bad.yaml'), '#cloud-config\ninstall:\n  no-format: true\n')
    const base = ['install', '--device', disk, '--source', publish(one), '--root', root]
    expect(await muster([...base, ...key(), '--config', config])).toMatchObject({
      code: 4,
      stderr: expect.stringContaining('install.no-format'),
    })
    expect(await muster([...base, '--config', join(directory, 'site.yaml')])).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('No key for verifying images'),
    })
    expect((await muster(['upgrade', '--root', root])).code).toBe(2)
    expect((await muster(['machine', 'reset', '--root', root])).code).toBe(2)
    for (const verb of [
      ['machine', 'slots'],
      ['machine', 'rollback'],
      ['machine', 'reset', '--level', 'soft'],
    ]) {
      expect(await muster([...verb, '--root', root])).toMatchObject({
        code: 1,
        stderr: expect.stringContaining('muster is not installed'),
      })
    }
  })

  it('install on a file, step by step, and only where nobody loses anything', async () => {
    const config = ['--config', join(directory, 'site.yaml'), ...key()]
    const install = (device: string, ...flags: readonly string[]) =>
      muster(['install', '--device', device, '--source', publish(one), '--root', root, ...config, ...flags])
    const precious = write(join(directory, 'precious'), 'data')
    expect(await install(precious)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('contains data'),
    })
    expect((await install(precious, '--wipe', '--dry-run')).code).toBe(0)
    expect(readFileSync(precious, 'utf8')).toBe('data')
    const ran = await install(disk)
    expect(ran).toMatchObject({ code: 0, stdout: '' })
    // It holds the token.
    expect(statSync(disk).mode & 0o777).toBe(0o600)
    expect(ran.stderr).toContain('muster install: [8/8] writing the partition table')
    expect(ran.stderr).toMatch(/done: version 1 on \S+, fingerprint [0-9a-f]{16}/)
    const edit = async (partition: string, ...lines: readonly string[]): Promise<void> => {
      const region = await withDisk(createInstaller(), disk, 'read', async (one) =>
        regionOf((await readTable(one))!, partition, one),
      )
      spawnSync('debugfs', ['-w', '-f', '-', `${disk}?offset=${region?.offset}`], {
        input: `${lines.join('\n')}\n`,
      })
    }
    for (const path of [`var/lib/rancher/k3s/storage/pvc-${'a'.repeat(36)}_shop_db`, 'binds/srv/rows'])
      await edit(partitionNames.persistent, ...path.split('/').map((name) => `mkdir ${name}\ncd ${name}`))
    const hostPaths = write(join(directory, 'host-paths'), '["/srv", "/srv/rows", "/gone"]')
    await edit(partitionNames.config, 'mkdir state', 'cd state', `write ${hostPaths} host-paths.json`)
    expect(await install(disk, '--force')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('--accept-loss /srv,shop/db`'),
    })
    // Without its superblock, it is as unreadable as an encrypted one.
    await edit(partitionNames.persistent, 'zap_block 0')
    expect(await install(disk, '--force', '--accept-loss', '/srv,shop/db')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining(`--accept-loss ${disk}`),
    })
    expect(await install(disk, '--force', '--accept-loss', disk)).toMatchObject({ code: 0 })
  }, 120_000)

  it('upgrade, show and roll back', async () => {
    mkdirSync(join(root, 'efi/EFI'), { recursive: true })
    // What the initrd would have mounted.
    spawnSync('mcopy', ['-s', '-n', '-i', `${disk}@@1M`, '::/EFI/Linux', join(root, 'efi/EFI/')], {
      env: { ...process.env, MTOOLS_SKIP_CHECK: '1' },
    })
    runs(one, 'muster-a')
    write(
      join(root, 'config/images.json'),
      JSON.stringify({
        format: 1,
        highestEpoch: 1,
        blessed: [one.manifest.imageId],
        rejected: [],
        trial: null,
        baseline: null,
      }),
    )
    expect(await slots()).toMatchObject([
      { slot: 'a', version: '1', running: true, triesLeft: 3, next: true },
      { slot: 'b', version: '' },
      { slot: 'recovery', version: '1', running: false },
    ])
    const upgraded = await muster(['upgrade', '--source', publish(two), '--root', root, ...key()])
    expect(upgraded).toMatchObject({ code: 0, stdout: expect.stringContaining('version 2 is in slot b') })
    // Somebody made the former image the default in the menu of the boot loader.
    const variables = join(root, 'sys/firmware/efi/efivars')
    const pinned = join(variables, 'LoaderEntryDefault-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f')
    write(pinned, Buffer.concat([Buffer.alloc(4), Buffer.from('muster_1*\0', 'utf16le')]))
    expect(await slots()).toMatchObject([{ next: true }, { next: false }, {}])
    expect((await muster(['machine', 'slots', '--root', root])).stdout).toContain(
      'the boot loader always boots muster_1* (LoaderEntryDefault)',
    )
    const again = await muster(['upgrade', '--source', publish(two), '--root', root, '-o', 'json', ...key()])
    expect(JSON.parse(again.stdout)).toMatchObject({ kind: 'Upgrade', changed: false })
    expect(again.stderr).toContain('always boots muster_1* (LoaderEntryDefault): override cleared')
    expect(await slots()).toMatchObject([{ next: false }, { next: true }, {}])
    const agent = new FakeAgent()
    await agent.listen()
    const restart = async (status: 'true' | 'false', k3sReady = 'true') => {
      const conditions = [
        { type: 'K3sReady', status: k3sReady, message: '' },
        { type: 'EtcdRedundant', status, message: 'Without n2, etcd cannot tolerate another loss.' },
      ]
      agent.answer({ '/v1/status': { assignment: { role: 'control-plane' }, conditions } })
      return agent.run('upgrade', '--source', publish(two), '--root', root, '--reboot', ...key())
    }
    expect(await restart('true')).toMatchObject({ code: 0 })
    expect(await restart('false')).toMatchObject({ code: 3, stderr: expect.stringContaining('Without n2') })
    expect(await restart('false', 'false')).toMatchObject({ code: 0 })
    runs(two, 'muster-b')
    agent.answer({ '/v1/status': { plan: { level: 3 } } })
    expect(await agent.run('machine', 'rollback', '--root', root)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('ERR_ROLLBACK_LEVEL'),
    })
    const table = (await muster(['machine', 'slots', '--root', root, '-o', 'wide'])).stdout
    expect(table).toMatch(/^b\s+2\s+[0-9a-f]{12}\s+yes\s+-\s+3\s+yes\s+-\s+muster_2\+3\.efi$/m)
    expect(
      await agent.run('machine', 'rollback', '--root', root, '--reason', 'too slow', '--force'),
    ).toMatchObject({
      code: 0,
      stderr: expect.stringContaining('version 1 will start at the next boot'),
    })
    await agent.close()
    expect(await slots()).toMatchObject([
      { next: true },
      { next: false, rejected: 'too slow', triesLeft: 0 },
      {},
    ])
    expect(readdirSync(join(root, 'efi/EFI/Linux')).toSorted()).toContain('muster_2+0-1.efi')
    runs(one, 'muster-a')
    expect(await muster(['upgrade', '--source', publish(two), '--root', root, ...key()])).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('too slow'),
    })
  })

  it('say what is missing where a partition is not mounted, and do nothing in memory', async () => {
    const mounts = write(join(root, 'proc/self/mountinfo'), mountinfo({ '/config': 'ext4' }))
    const before = readdirSync(join(root, 'efi/EFI/Linux')).toSorted()
    for (const verb of [
      ['upgrade', '--force', '--source', publish(two), ...key()],
      ['machine', 'rollback'],
      ['machine', 'slots'],
    ]) {
      expect(await muster([...verb, '--root', root])).toMatchObject({
        code: 1,
        stdout: '',
        stderr: expect.stringContaining('/efi is not mounted'),
      })
    }
    expect(readdirSync(join(root, 'efi/EFI/Linux')).toSorted()).toEqual(before)
    for (const level of ['data', 'factory']) {
      expect(await muster(['machine', 'reset', '--level', level, '--force', '--root', root])).toMatchObject({
        code: 1,
        stderr: expect.stringContaining('/persist is not mounted'),
      })
    }
    expect(() => readFileSync(join(root, 'config/reset.json'))).toThrow('ENOENT')
    const status = await muster(['machine', 'status', '--root', root])
    expect(status.stdout).toMatch(/^disk +\/persist is not mounted: nothing is mounted there$/m)
    rmSync(mounts)
  })

  it('reset at the next boot, and take it back', async () => {
    const flag = join(root, 'config/reset.json')
    expect((await muster(['machine', 'reset', '--level', 'soft', '--root', root])).code).toBe(0)
    expect(JSON.parse(readFileSync(flag, 'utf8'))).toEqual({ format: 1, level: 'soft', left: false })
    expect((await muster(['machine', 'reset', '--cancel', '--root', root])).code).toBe(0)
    expect(() => readFileSync(flag)).toThrow('ENOENT')
    // No agent to leave with, and etcd's data are here.
    write(join(root, 'persist/var/lib/rancher/k3s/server/db/etcd/member'), 'x')
    expect(await muster(['machine', 'reset', '--level', 'factory', '--root', root])).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('holds etcd data'),
    })
    // Before anybody is told that the machine leaves.
    const reinstall = await muster(['machine', 'reset', '--level', 'reinstall', '--root', root])
    expect(reinstall).toMatchObject({ code: 1, stderr: expect.stringContaining('No attached install media') })
    expect(reinstall.stderr).not.toContain('did not leave')
    expect((await muster(['machine', 'reset', '--level', 'factory', '--force', '--root', root])).code).toBe(0)
    expect(JSON.parse(readFileSync(flag, 'utf8'))).toMatchObject({ level: 'factory', left: false })
  })
})
