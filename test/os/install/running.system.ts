// Proves what a boot of an installed machine does, with a directory as the machine: records, blessing, fallback, and a
// reset during which the power may fail after every change.
import { execFile } from 'node:child_process'
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import type { InstallerComponents } from '../../../src/os/ports.ts'
import { createInstaller } from '../../../src/os/wiring/installer.ts'
import {
  encodeRecords,
  noRecords,
  parseRecords,
  withBlessing,
  withRejection,
  withTrial,
} from '../../../src/os/model/records.ts'
import { MusterError } from '../../../src/errors/index.ts'
import { validateConfig } from '../../../src/client/validate-config.ts'
import { checkReset, isMember, runReset } from '../../../src/os/install/commands.ts'
import { architectureOfMachine, openInstalled } from '../../../src/os/install/machine-facts.ts'
import { cancelReset, performReset, requestReset } from '../../../src/os/install/reset.ts'
import {
  beginBoot,
  blessRunning,
  recordUnhealthy,
  recordUnjudged,
  runningRecords,
} from '../../../src/os/install/running.ts'
import { MemoryDiskTarget } from '../../support/ports/memory-disk.ts'
import { mountinfo } from '../../support/mountinfo.ts'
import { fakeImage } from './support/fake-image.ts'
import { probedFacts } from './support/media.ts'
import { diskBytes } from './support/world.ts'

const one = fakeImage({ version: '1' })
const two = fakeImage({ version: '2' })
const own = fakeImage({ version: '3', architecture: architectureOfMachine() })
const foreign = fakeImage({
  version: '3',
  architecture: architectureOfMachine() === 'x86_64' ? 'aarch64' : 'x86_64',
})
const manifestOf = ({ manifestBytes }: typeof own): string => Buffer.from(manifestBytes).toString()
const auto = '#cloud-config\ninstall:\n  auto: true\n'
const etcd = 'persist/var/lib/rancher/k3s/server/db/etcd/member/snap/db'

describe('a running machine', () => {
  let root = ''
  let counter: number | undefined = 2
  const installer: InstallerComponents = {
    ...createInstaller(),
    firmware: {
      registerLoader: async () => true,
      startNext: async () => true,
      readCounter: async () => counter,
      writeCounter: async (value) => void (counter = value),
      wasInstalled: async () => true,
      noteInstalled: async () => undefined,
    },
    openDisk: async () => new MemoryDiskTarget({ sizeBytes: diskBytes }),
  }
  /** The installer on a machine with discs in its drives, each with the files of its directory `muster`. */
  const withDiscs = (discs: readonly Readonly<Record<string, string>>[]): InstallerComponents => ({
    ...installer,
    readDisks: async () => [
      probedFacts(new MemoryDiskTarget({ sizeBytes: diskBytes }), '/dev/vda'),
      ...discs.map((_, index) => ({
        ...probedFacts(new MemoryDiskTarget({ sizeBytes: diskBytes }), `/dev/sr${index}`),
        type: 'rom',
        signatures: ['iso9660'],
      })),
    ],
    readMedium: (path, name) => {
      const files = discs[Number(path.slice('/dev/sr'.length))]
      const text = { 'manifest.json': files?.['manifest'], 'config.yaml': files?.['config'] }[name]
      return text === undefined ? undefined : Buffer.from(text)
    },
  })
  const write = (path: string, content: string | Uint8Array): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), content)
  }
  const records = (): ReturnType<typeof parseRecords> =>
    parseRecords(readFileSync(join(root, 'config/images.json'), 'utf8'))
  const entries = (): readonly string[] => readdirSync(join(root, 'efi/EFI/Linux')).toSorted()
  const runs = (image: typeof one, mode = 'installed'): void =>
    write(
      'run/muster/boot.json',
      JSON.stringify({ mode, imageId: image.manifest.imageId, disk: '/dev/x', partition: 'muster-a' }),
    )

  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), 'muster-running-'))
    counter = 2
    runs(one)
    write('usr/lib/os-release', 'IMAGE_ID=muster\nIMAGE_VERSION=1\nMUSTER_EPOCH=4\n')
    write('efi/EFI/Linux/muster_1+2-1.efi', one.files['installed.efi'])
    write('efi/EFI/Linux/muster-recovery.efi', one.files['recovery.efi'])
    write(
      'config/images.json',
      encodeRecords(withTrial(noRecords, { imageId: one.manifest.imageId, version: '1', from: '' }, null)),
    )
  })
  afterEach(() => rmSync(root, { recursive: true, force: true }))

  it('is on trial until it is blessed: recorded, then renamed', async () => {
    expect(await beginBoot(root, installer)).toEqual({ restart: false, notes: [] })
    expect(counter).toBe(0)
    expect(await runningRecords(root, installer)).toMatchObject({ onTrial: true })
    expect(await blessRunning(root, installer)).toBe(true)
    expect(entries()).toEqual(['muster-recovery.efi', 'muster_1.efi'])
    expect(records()).toMatchObject({ blessed: [one.manifest.imageId], highestEpoch: 4, trial: null })
    expect(await runningRecords(root, installer)).toMatchObject({ onTrial: false })
  })

  it('takes records that cannot be read for lost ones: the image proves itself again', async () => {
    const [unreadable, saved] = [new Error('EIO'), [] as string[]]
    const openText = (): ReturnType<InstallerComponents['openText']> => ({
      load: () => (saved.length === 0 ? Promise.reject(unreadable) : Promise.resolve(saved.at(-1))),
      save: async (text) => void saved.push(text),
    })
    expect((await beginBoot(root, { ...installer, openText })).notes.join()).toContain('were corrupt')
    expect(saved).toHaveLength(1)
  })

  it('remembers why a new version failed when it is back on the old one', async () => {
    const trial = withTrial(
      withBlessing(noRecords, one.manifest.imageId, 4),
      { imageId: two.manifest.imageId, version: '2', from: one.manifest.imageId },
      { peers: 3 },
    )
    write('config/images.json', encodeRecords(trial))
    write('efi/EFI/Linux/muster_2+0-3.efi', two.files['installed.efi'])
    expect((await runningRecords(root, installer)).baseline).toEqual({ peers: 3 })
    runs(two)
    await recordUnhealthy(root, 'no peer was seen', installer)
    runs(one)
    const { notes } = await beginBoot(root, installer)
    expect(notes.join()).toContain('rolled back from version 2')
    expect(records()?.rejected).toMatchObject([
      { version: '2', reason: 'it never passed the boot health check: no peer was seen' },
    ])
    expect(records()?.highestEpoch).toBe(4)
  })

  it('uses up no try with boots of which nothing can be said', async () => {
    const count = async (name: string): Promise<void> => {
      const [before = ''] = entries().filter((each) => each.startsWith('muster_1'))
      renameSync(join(root, 'efi/EFI/Linux', before), join(root, 'efi/EFI/Linux', name))
      rmSync(join(root, 'run/muster/unjudged'), { force: true })
    }
    for (let boot = 0; boot < 4; boot++) {
      await count('muster_1+0-3.efi')
      // Judged again and again in one boot.
      for (let look = 0; look < 3; look++) await recordUnjudged(root, installer)
      expect(entries()).toEqual(['muster-recovery.efi', 'muster_1+1-2.efi'])
    }
    // The outage is over, and the image is bad after all.
    await recordUnhealthy(root, 'no peer was seen', installer)
    expect(entries()).toEqual(['muster-recovery.efi', 'muster_1+0-3.efi'])
    await recordUnhealthy(root, 'no peer was seen', installer)
    expect(entries()).toEqual(['muster-recovery.efi', 'muster_1+0-3.efi'])
    await recordUnjudged(root, installer)
    expect(await blessRunning(root, installer)).toBe(true)
    expect(entries()).toEqual(['muster-recovery.efi', 'muster_1.efi'])
    expect(existsSync(join(root, 'run/muster/unjudged'))).toBe(false)
  })

  it('gives no try back to an image that was rejected while it ran', async () => {
    const { imageId } = one.manifest
    write(
      'config/images.json',
      encodeRecords(withRejection(noRecords, { imageId, version: '1', reason: '' })),
    )
    await recordUnjudged(root, installer)
    expect(entries()).toEqual(['muster-recovery.efi', 'muster_1+2-1.efi'])
  })

  it('trusts nothing when its records are damaged', async () => {
    write('config/images.json', '{"format":1')
    write('efi/EFI/Linux/muster_2.efi', two.files['installed.efi'])
    expect((await beginBoot(root, installer)).notes.join()).toContain('corrupt')
    expect(entries()).toContain('muster_2+3.efi')
    expect(records()).toEqual({ ...noRecords, highestEpoch: 4 })
  })

  it('forgets no epoch with its records: the running image and the installation name theirs', async () => {
    write('config/install.json', JSON.stringify({ format: 1, epoch: 6 }))
    write('config/images.json', '{"format":1')
    await beginBoot(root, installer)
    expect(records()?.highestEpoch).toBe(6)
    write('usr/lib/os-release', 'IMAGE_ID=muster\nMUSTER_EPOCH=7\n')
    write('config/images.json', '')
    expect((await runningRecords(root, installer)).records.highestEpoch).toBe(7)
    write('config/install.json', '{"epoch":"many"}')
    await blessRunning(root, installer)
    expect(records()).toMatchObject({ highestEpoch: 7, blessed: [one.manifest.imageId] })
  })

  it('concludes nothing about its images where the boot partition is not mounted', async () => {
    const trial = { imageId: two.manifest.imageId, version: '2', from: one.manifest.imageId }
    write('config/images.json', encodeRecords(withTrial(noRecords, trial, null)))
    write('proc/self/mountinfo', mountinfo({ '/config': 'ext4', '/persist': 'ext4' }))
    rmSync(join(root, 'efi'), { recursive: true })
    expect((await beginBoot(root, installer)).notes.join()).toContain('/efi: nothing is mounted there')
    expect(records()?.trial).toMatchObject({ version: '2' })
    expect(counter).toBe(0)
    await expect(blessRunning(root, installer)).rejects.toMatchObject({
      code: 'ERR_NOT_MOUNTED',
      message: '/efi is not mounted: nothing is mounted there.',
    })
    await expect(openInstalled(installer, root, 'write')).rejects.toMatchObject({ code: 'ERR_NOT_MOUNTED' })
    write('proc/self/mountinfo', mountinfo({ '/config': 'ext4', '/efi': 'vfat' }))
    await (await openInstalled(installer, root, 'write')).close()
  })

  it('changes no images where that could not be recorded', async () => {
    write('proc/self/mountinfo', mountinfo({ '/config': 'ext4 ro', '/efi': 'vfat' }))
    await expect(openInstalled(installer, root, 'write')).rejects.toMatchObject({
      code: 'ERR_DISK',
      message: 'The disk /config failed: it is read-only.',
    })
    await (await openInstalled(installer, root, 'read')).close()
  })

  it('lets one command at a time change its images', async () => {
    const first = await openInstalled(installer, root, 'write')
    await expect(openInstalled(installer, root, 'write')).rejects.toMatchObject({
      code: 'ERR_IMAGES_BUSY',
      details: { pid: process.pid },
    })
    // Who only looks is let in.
    await (await openInstalled(installer, root, 'read')).close()
    await first.close()
    await (await openInstalled(installer, root, 'write')).close()
  })

  it.each(['live', 'recovery'])('is left alone as a %s system', async (mode) => {
    runs(one, mode)
    expect(await beginBoot(root, installer)).toMatchObject({ restart: false })
    // A medium gave the machine back to its disk, and the recovery is on it.
    expect(counter).toBe(mode === 'recovery' ? 0 : 2)
    expect(await blessRunning(root, installer)).toBe(false)
    expect(entries()).toEqual(['muster-recovery.efi', 'muster_1+2-1.efi'])
    await expect(runReset({ root, level: 'soft', left: false, force: false })).rejects.toMatchObject({
      code: 'ERR_NOT_INSTALLED',
    })
  })

  describe('a reset', () => {
    beforeEach(() => {
      write(etcd, 'etcd data')
      write('persist/var/lib/rancher/k3s/agent/images/a.tar', 'image')
      write('persist/var/lib/rancher/k3s/agent/containerd/a', 'layer')
      write('persist/var/log/pods/x/0.log', 'words')
      write('persist/var/lib/kubelet/pods/x', 'pod')
      write('persist/other', 'file')
      write('persist/binds/srv/data', 'of nobody but this machine')
      write('config/state/a.state', 'key and votes')
      write('config/machine-id', 'f')
      write('config/ssh/key', 'k')
      write('config/cloud-config/40_a.yaml', 'muster: {}\n')
    })
    const files = (): readonly string[] =>
      readdirSync(root, { recursive: true, withFileTypes: true })
        .filter(
          (entry) =>
            entry.isFile() && /(^|\/)(persist|config)(\/|$)/.test(entry.parentPath.slice(root.length)),
        )
        .map((entry) => join(entry.parentPath, entry.name).slice(root.length + 1))
        .toSorted()

    it('of a member that did not leave is refused, or forced and keeps its data', async () => {
      expect(await isMember(root)).toBe(true)
      for (const level of ['data', 'factory', 'reinstall'] as const) {
        await expect(runReset({ root, level, left: false, force: false })).rejects.toMatchObject({
          code: 'ERR_RESET_MEMBER',
        })
      }
      await runReset({ root, level: 'data', left: false, force: true })
      const { restart, notes } = await beginBoot(root, installer)
      // The initrd links the image's own container images to a directory that is empty now.
      expect(restart).toBe(true)
      // The medium that is left in comes next, and may give the machine back as often as before.
      expect(counter).toBe(0)
      expect(notes.join()).toContain('backup/etcd-1')
      expect(files()).toEqual([
        'config/after-reset',
        'config/cloud-config/40_a.yaml',
        'config/images.json',
        'config/machine-id',
        'config/ssh/key',
        'config/state/a.state',
        'config/state/joins-again',
        'persist/backup/etcd-1/etcd/member/snap/db',
        // What `install.bind_mounts` names is none of k3s' data.
        'persist/binds/srv/data',
      ])
      expect(existsSync(join(root, 'persist/var/lib/rancher'))).toBe(true)
      expect(statSync(join(root, 'persist/backup')).mode & 0o777).toBe(0o700)
      expect((await beginBoot(root, installer)).notes).toEqual([])
    })

    it.skipIf(process.getuid?.() !== 0)(
      'keeps the data of a member also on a full disk (skipped without root: it mounts a small tmpfs)',
      async () => {
        const source = (path: string): string =>
          JSON.stringify(join(import.meta.dirname, '../../../src', path))
        const persist = JSON.stringify(join(root, 'persist'))
        const script = `
          import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
          import { createInstaller } from ${source('os/wiring/installer.ts')}
          import { performReset } from ${source('os/install/reset.ts')}
          cpSync(${persist} + '.full', ${persist}, { recursive: true })
          const layers = ${persist} + '/var/lib/rancher/k3s/agent/containerd'
          mkdirSync(layers, { recursive: true })
          let code
          for (let layer = 0; code === undefined; layer++)
            try { writeFileSync(layers + '/layer-' + layer, '') } catch (error) { code = error.code }
          const { restart } = await performReset(createInstaller(), ${JSON.stringify(root)}, '/dev/x')
          const kept = readFileSync(${persist} + '/backup/etcd-1/etcd/member/snap/db', 'utf8')
          console.log(JSON.stringify([code, restart, kept]))`
        await requestReset(installer, root, { level: 'data', left: false })
        cpSync(join(root, 'persist'), join(root, 'persist.full'), { recursive: true })
        // The mount lives in the child's own mount namespace and ends with it.
        const mount = 'mount -t tmpfs -o nr_inodes=100 none "$1" && exec "$2" --input-type=module -e "$3"'
        const words = ['--mount', 'sh', '-c', mount, 'sh', join(root, 'persist'), process.execPath, script]
        const { stdout } = await promisify(execFile)('unshare', words)
        expect(JSON.parse(stdout)).toEqual(['ENOSPC', true, 'etcd data'])
      },
    )

    it('factory forgets who the machine is, keeps its configuration and epoch, and restarts', async () => {
      await runReset({ root, level: 'factory', left: true, force: false })
      const { imageId } = one.manifest
      const trial = withTrial(noRecords, { imageId, version: '1', from: '' }, { k3sReady: true })
      write('config/images.json', encodeRecords(trial))
      expect(await beginBoot(root, installer)).toMatchObject({ restart: true })
      // The new image is not held to what the machine could do with the data that are gone, and this boot is no try of it.
      expect(records()).toMatchObject({ trial: { imageId }, baseline: null })
      expect(entries()).toEqual(['muster-recovery.efi', 'muster_1+3.efi'])
      expect(files()).toEqual(['config/after-reset', 'config/cloud-config/40_a.yaml', 'config/images.json'])
      expect(existsSync(join(root, 'config/state'))).toBe(true)
    })

    it('that fails is told and stays asked for, and the boot is recorded all the same', async () => {
      await requestReset(installer, root, { level: 'reinstall', left: true })
      const trial = { imageId: two.manifest.imageId, version: '2', from: one.manifest.imageId }
      write('config/images.json', encodeRecords(withTrial(noRecords, trial, null)))
      write('efi/EFI/Linux/muster_2+0-3.efi', two.files['installed.efi'])
      const openDisk = async (): Promise<never> => {
        throw new MusterError('ERR_DISK', { disk: '/dev/x', detail: 'EIO' })
      }
      const { restart, notes } = await beginBoot(root, { ...installer, openDisk })
      expect(restart).toBe(false)
      expect(notes.join()).toMatch(/the reset failed: ERR_DISK.*rolled back from version 2/)
      expect(records()?.rejected).toMatchObject([{ version: '2' }])
      expect(counter).toBe(0)
      expect(existsSync(join(root, 'config/reset.json'))).toBe(true)
    })

    it.each(['data', 'factory'] as const)(
      '%s waits until its data can be seen: it is not done where they are not mounted',
      async (level) => {
        await requestReset(installer, root, { level, left: true })
        const before = files()
        write('proc/self/mountinfo', mountinfo({ '/config': 'ext4', '/efi': 'vfat' }))
        const { restart, notes } = await beginBoot(root, installer)
        expect(restart).toBe(false)
        expect(notes.join()).toContain('ERR_NOT_MOUNTED: /persist is not mounted')
        expect(files()).toEqual(before)
        write('proc/self/mountinfo', mountinfo({ '/config': 'ext4', '/persist': 'ext4', '/efi': 'vfat' }))
        expect((await beginBoot(root, installer)).notes.join()).toContain(`reset ${level}: done`)
        expect(files()).not.toContain('persist/var/lib/kubelet/pods/x')
      },
    )

    it('can be taken back, and soft removes nothing', async () => {
      const before = files()
      await runReset({ root, level: 'factory', left: true, force: false })
      await cancelReset(root)
      await beginBoot(root, installer)
      expect(files()).toEqual(before)
      await runReset({ root, level: 'soft', left: false, force: false })
      await beginBoot(root, installer)
      expect(files()).toEqual(before)
    })

    it.each<readonly [string, Readonly<Record<string, string>>, string]>([
      ['of something else', {}, 'no muster image'],
      ['with a manifest that is none', { manifest: '{}', config: auto }, 'manifest cannot be read'],
      ['for another architecture', { manifest: manifestOf(foreign), config: auto }, 'an image for'],
      ['without a configuration', { manifest: manifestOf(own) }, 'no configuration'],
      ['with an empty configuration', { manifest: manifestOf(own), config: '\n\n\n' }, 'no configuration'],
      ['with a broken configuration', { manifest: manifestOf(own), config: 'install: 3\n' }, 'with errors'],
      [
        'that the installer refuses',
        { manifest: manifestOf(own), config: `${auto}\ntimezone: Mars` },
        'unknown time zone',
      ],
      [
        'that installs nothing by itself',
        { manifest: manifestOf(own), config: 'hostname: here\n' },
        'install.auto: true',
      ],
      [
        'that installs nothing by itself in so many words',
        { manifest: manifestOf(own), config: '#cloud-config\ninstall:\n  auto: false\n' },
        'install.auto: true',
      ],
      [
        'that cannot do what it is to do',
        { manifest: manifestOf(own), config: '#cloud-config\ninstall:\n  auto: true\n  no-format: true\n' },
        'install.no-format',
      ],
    ])('reinstall is refused with a disc %s, and nothing is asked for', async (_, files, why) => {
      const request = {
        root,
        level: 'reinstall',
        left: true,
        force: false,
        validate: validateConfig,
      } as const
      for (const check of [checkReset, runReset]) {
        await expect(check(request, withDiscs([files]))).rejects.toMatchObject({
          code: 'ERR_RESET_NO_MEDIUM',
          details: { detail: expect.stringContaining(why) },
        })
      }
      expect(existsSync(join(root, 'config/reset.json'))).toBe(false)
      await runReset({ ...request, force: true }, withDiscs([files]))
      expect(existsSync(join(root, 'config/reset.json'))).toBe(true)
    })

    it('reinstall is asked for where one of the discs installs this machine', async () => {
      const request = {
        root,
        level: 'reinstall',
        left: true,
        force: false,
        validate: validateConfig,
      } as const
      await expect(runReset(request, withDiscs([]))).rejects.toMatchObject({ code: 'ERR_RESET_NO_MEDIUM' })
      await runReset(request, withDiscs([{}, { manifest: manifestOf(own), config: `${auto}\n\n` }]))
      expect(existsSync(join(root, 'config/reset.json'))).toBe(true)
    })

    it('reinstall is refused on a card, whose firmware no disc has', async () => {
      mkdirSync(join(root, 'efi'), { recursive: true })
      writeFileSync(join(root, 'efi/boot.scr'), '')
      const discs = withDiscs([{ manifest: manifestOf(own), config: auto }])
      await expect(checkReset({ root, level: 'reinstall', force: false }, discs)).rejects.toMatchObject({
        code: 'ERR_RESET_CARD',
      })
    })

    it('reinstall erases both tables', async () => {
      const disk = new MemoryDiskTarget({ sizeBytes: diskBytes })
      await disk.write(512, Buffer.from('EFI PART'))
      await disk.write(diskBytes - 512, Buffer.from('EFI PART'))
      await disk.flush()
      await requestReset(installer, root, { level: 'reinstall', left: true })
      expect(await performReset({ ...installer, openDisk: async () => disk }, root, '/dev/x')).toMatchObject({
        restart: true,
      })
      expect(disk.peek(512, 8).every((byte) => byte === 0)).toBe(true)
      expect(disk.peek(diskBytes - 512, 8).every((byte) => byte === 0)).toBe(true)
    })

    it.each([
      ['data', false],
      ['data', true],
      ['factory', false],
      ['factory', true],
    ] as const)(
      '%s (left: %s) cut at every change comes to the same end, and never loses a member',
      async (level, left) => {
        await requestReset(installer, root, { level, left })
        const start = `${root}-start`
        cpSync(root, start, { recursive: true })
        try {
          await performReset(installer, root, '/dev/x')
          const end = files()
          let changes = 0
          for (let cutAt = 1; ; cutAt++) {
            rmSync(root, { recursive: true })
            cpSync(start, root, { recursive: true })
            let seen = 0
            const cut = (): void => {
              if (++seen === cutAt) throw new Error('the power went')
            }
            const done = await performReset(installer, root, '/dev/x', cut).then(
              () => true,
              () => false,
            )
            if (done) break
            changes++
            const kept = files().some((path) => path.endsWith('etcd/member/snap/db'))
            if (!left) expect(kept).toBe(true)
            await performReset(installer, root, '/dev/x')
            expect(files()).toEqual(end)
          }
          expect(changes).toBeGreaterThan(3)
        } finally {
          rmSync(start, { recursive: true, force: true })
        }
      },
    )
  })
})
