// Proves that an encrypted installation writes no secret in the clear, survives a power cut at every write, and is refused where
// it could not be safe. A real swtpm seals the key, and real cryptsetup reads what was written.
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import { tokenPrimitives } from '../../../src/adapters/crypto.ts'
import { tokenOf } from '../../../src/components/keys.ts'
import { formatToken } from '../../../src/core/token/text.ts'
import type { SecureBootKeys } from '../../../src/os/image/secure-boot-keys.ts'
import { type InstallRequest, runInstall } from '../../../src/os/install/commands.ts'
import { findInstallation } from '../../../src/os/install/inspect.ts'
import { installOnPath } from '../../../src/os/install/install-machine.ts'
import { readInstallOptions } from '../../../src/os/install/install-options.ts'
import { repairTable } from '../../../src/os/install/partition-table.ts'
import type { DiskEncryption } from '../../../src/os/install/prepare-encryption.ts'
import { encryptionOwner, prepareEncryption } from '../../../src/os/install/prepare-encryption.ts'
import { keyPaths, luksHeaderBytes, partitionNames } from '../../../src/os/model/layout.ts'
import { eventTypes, variableEvent } from '../../../src/os/secure/event-log.ts'
import { keyVendors } from '../../../src/os/secure/firmware-keys.ts'
import { withTokens } from '../../../src/os/secure/luks-header.ts'
import { encryptedImage } from '../../../src/os/secure/volume.ts'
import { createInstaller } from '../../../src/os/wiring/installer.ts'
import { fileSystemMark } from '../../support/ports/memory-disk.ts'
import type { Insertion } from '../install/support/media.ts'
import { insertMedia } from '../install/support/media.ts'
import type { Judge } from '../install/support/world.ts'
import { blankMachine, cutEverywhere, MemoryMachine } from '../install/support/world.ts'
import { Board } from './support/board.ts'
import {
  configFiles,
  headerOf,
  installOn,
  prepareOn,
  regionNamed,
  site,
} from './support/encrypted-machine.ts'
import type { SignedImage } from './support/signed-image.ts'
import { asMedia, isSkipped, newKeys, note, signedImage } from './support/signed-image.ts'
import { validateConfig } from '../../../src/client/validate-config.ts'

const gatheredDirectory = '/etc/muster'

describe.skipIf(isSkipped)(`an encrypted installation${note}`, () => {
  const top = mkdtempSync(join(tmpdir(), 'muster-encrypt-'))
  let owner: SecureBootKeys
  let board: Board
  let image: SignedImage
  let encryption: DiskEncryption
  const cloudConfig = [{ name: 'site.yaml', text: `muster: {token: ${site.token}}\n` }]
  const insert = (machine: MemoryMachine, more: Partial<Insertion> = {}): ReturnType<typeof insertMedia> =>
    insertMedia([machine], {
      image: asMedia(image),
      block: { encrypt: 'tpm', reinstall: 'wipe' },
      cloudConfig,
      security: { platform: board.platform, running: owner.trust, encrypted: undefined },
      owner: () => encryptionOwner(site),
      ...more,
    })

  beforeAll(async () => {
    owner = await newKeys(join(top, 'owner'))
    board = new Board(join(top, 'board'), owner)
    image = signedImage('1', owner)
    encryption = await prepareOn(board, image)
  })
  afterEach(async () => {
    board.isSecure = true
    rmSync(join(board.root, 'sys'), { recursive: true })
    await board.boot(image.entries.live)
  })
  afterAll(async () => {
    await board.tpm.stop()
    rmSync(top, { recursive: true, force: true })
  })

  it('puts no token and no key into any write', async () => {
    const machine = new MemoryMachine(blankMachine)
    const written: Uint8Array[] = []
    const write = machine.disk.write.bind(machine.disk)
    machine.disk.write = (offset, bytes) => (written.push(bytes), write(offset, bytes))
    await installOn(machine, image, encryption)
    const all = Buffer.concat(written)
    const texts = [keyPaths.config, keyPaths.persistent, keyPaths.recovery].map((path) =>
      encryption.files[path]!.trim(),
    )
    const secrets = [
      site.token,
      ...texts,
      Buffer.from(encryption.config.key),
      Buffer.from(encryption.persistent.key),
    ]
    expect(all.includes('kernel 1')).toBe(true)
    expect(secrets.filter((secret) => all.includes(secret))).toEqual([])
    const files = configFiles(machine.content, encryption.config.key)!
    expect(Buffer.concat(files.map(({ bytes }) => bytes)).includes(site.token)).toBe(true)
    expect(files.filter(({ path }) => path.startsWith('keys/')).map(({ mode }) => mode)).toEqual(
      Array(4).fill(0o600),
    )
  })

  it('leaves, after a power cut at any write, a disk that installs again or one that is whole with all its keys', async () => {
    const whole = new MemoryMachine(blankMachine)
    await installOn(whole, image, encryption)
    const header = headerOf(whole.content)
    await board.boot(image.entries.installed)
    const { key } = await board.unlock(header)
    const data = regionNamed(partitionNames.persistent).offset
    const seen = new Set<string>()
    const judge: Judge = async (content) => {
      const { disk } = new MemoryMachine(content)
      await repairTable(disk)
      const found = await findInstallation(disk)
      seen.add(found === undefined ? 'empty' : 'installed')
      if (found === undefined) return undefined
      const faults = {
        receipt: found.receipt === undefined,
        header: !headerOf(content).equals(header),
        keys: configFiles(content, key)?.some(({ path }) => path === keyPaths.persistent) !== true,
        'header of the data':
          Buffer.compare(disk.peek(data, luksHeaderBytes), encryption.persistent.header) !== 0,
        data:
          Buffer.compare(
            disk.peek(data + luksHeaderBytes, 4_096),
            fileSystemMark('ext4', 'muster-data', 0),
          ) !== 0,
      }
      return Object.entries(faults).find(([, isFaulty]) => isFaulty)?.[0]
    }
    const run = (machine: MemoryMachine): Promise<void> => installOn(machine, image, encryption)
    expect((await cutEverywhere({ content: blankMachine, run, judge })).failures).toEqual([])
    expect(seen.size).toBe(2)
  })

  it('is decrypted by cryptsetup with the recovery key', async () => {
    const plain = Buffer.alloc(2 ** 20, 'a text that is not as long as a sector. ')
    const plainParts = async function* () {
      for (const offset of [0, 8_192])
        yield { offset, bytes: plain.subarray(offset, offset === 0 ? 8_192 : undefined) }
    }
    const volume = {
      ...encryption.config,
      header: withTokens(encryption.config.header, { 'muster-receipt': ['x'] }),
    }
    const parts: Uint8Array[] = []
    for await (const { bytes } of encryptedImage(volume, {
      parts: plainParts,
      close: async () => {},
    }).parts())
      parts.push(bytes)
    const [header, data] = [join(top, 'header'), join(top, 'data')]
    writeFileSync(data, Buffer.concat(parts))
    const input = encryption.files[keyPaths.recovery]!.trim()
    const cryptsetup = (...words: string[]): string =>
      execFileSync('cryptsetup', words, { input, encoding: 'utf8' })
    expect(cryptsetup('luksDump', data)).toMatch(
      /Tokens:\n +0: muster-tpm2\n +1: muster-recovery\n +2: muster-receipt/,
    )
    cryptsetup(
      'reencrypt',
      '-q',
      '--decrypt',
      '--force-offline-reencrypt',
      '--key-file=-',
      '--header',
      header,
      data,
    )
    expect(readFileSync(data).subarray(0, plain.length).equals(plain)).toBe(true)
  })

  it('is recognised by the media that made it, also when it is locked or its header is damaged', async () => {
    const machine = new MemoryMachine(blankMachine)
    const first = await insert(machine)
    expect([first.outcome.kind, first.said]).toEqual(['installed', expect.not.stringContaining('warning')])
    board.isSecure = false
    await board.boot(image.entries.live)
    const { operations } = machine.power
    expect((await insert(machine)).outcome.kind).toBe('boot-installed')
    expect((await insert(machine, { block: { wipe: 'foreign' } })).outcome.kind).toBe('boot-installed')
    expect(machine.power.operations).toBe(operations)
    // Other media may replace it, but not if it cannot show what it is.
    const other = { cloudConfig: [], block: { reinstall: 'wipe' } }
    expect((await insert(new MemoryMachine(machine.content), other)).outcome.kind).toBe('installed')
    const { offset } = regionNamed(partitionNames.config)
    for (const at of [0, 70_000]) await machine.disk.write(offset + at, new Uint8Array(512))
    expect((await insert(machine)).outcome.kind).toBe('boot-installed')
    expect((await insert(machine, other)).outcome.kind).toBe('boot-installed')
    expect((await insert(machine, { ...other, again: true })).outcome.kind).toBe('installed')
  })

  it('warns that an earlier plain installation stays readable', async () => {
    const machine = new MemoryMachine(blankMachine)
    await insert(machine, { block: {}, cloudConfig: [] })
    expect((await insert(machine)).said).toContain('warning: what /dev/vda held before is not overwritten')
    await board.boot(image.entries.installed)
    const { key } = await board.unlock(headerOf(machine.content))
    expect(configFiles(machine.content, key)?.map(({ path }) => path)).toContain(keyPaths.wasUsed)
  })

  const shim = (): ReturnType<typeof variableEvent> =>
    variableEvent(eventTypes.authority, 'KEK', Buffer.from('vendor'))
  const setupMode = `sys/firmware/efi/efivars/SetupMode-${keyVendors.PK}`
  const withSpiTpm = (): void => {
    board.put('run/muster/initrd-modules', 'tpm_tis\n')
    board.put('sys/module/tpm_tis_spi/initstate', 'live\n')
    board.put('sys/class/tpm/tpm0/device/driver/uevent', '')
    symlinkSync(
      join(board.root, 'sys/module/tpm_tis_spi'),
      join(board.root, 'sys/class/tpm/tpm0/device/driver/module'),
    )
  }
  it.each<[string, () => unknown]>([
    ['has no TPM 2.0', () => rmSync(join(board.root, 'dev/tpmrm0'))],
    ['Secure Boot is off', () => ((board.isSecure = false), board.showKeys())],
    ['is in setup mode', () => board.put(setupMode, Buffer.from([6, 0, 0, 0, 1]))],
    ['not measured this boot with SHA-256', () => rmSync(join(board.root, 'sys/class'), { recursive: true })],
    ['needs the driver tpm_tis_spi', withSpiTpm],
    ['(PCR 12)', () => board.boot(image.entries.live, { appended: 'quiet' })],
    ['started through shim', () => board.boot(image.entries.live, { event: shim() })],
  ])('is refused before any write: %s', async (reason, change) => {
    await change()
    const machine = new MemoryMachine(blankMachine)
    await expect(insert(machine)).rejects.toMatchObject({
      code: 'ERR_ENCRYPTION',
      message: expect.stringContaining(reason),
    })
    expect(machine.power.operations).toBe(0)
  })

  it('is refused for an image that could not unlock it, or that shows the token', async () => {
    const prepare = (other: SignedImage): Promise<unknown> =>
      prepareEncryption({ platform: board.platform, running: owner.trust }, other, encryptionOwner(site))
    await expect(prepare(signedImage('1', undefined))).rejects.toThrow('has no valid Secure Boot signature')
    await expect(prepare(signedImage('1', owner, { canUnlock: false }))).rejects.toThrow(
      'no signed measurement',
    )
    const words = [`muster.config=${Buffer.from(cloudConfig[0]!.text).toString('base64')}`]
    await expect(prepare(signedImage('1', owner, { words }))).rejects.toThrow('on the kernel command line')
  })

  it("is refused if the image's own configuration has the token, or alone asks for it", async () => {
    expect(() => encryptionOwner(site, cloudConfig)).toThrow("in the image's own configuration too")
    board.put(`${gatheredDirectory}/10_image_a.yaml`, '#cloud-config\ninstall: {encrypt: tpm}\n')
    board.put(`${gatheredDirectory}/30_site.yaml`, `#cloud-config\n${cloudConfig[0]!.text}`)
    const request = {
      root: board.root,
      configFiles: [],
      keys: [],
      validate: validateConfig,
      onDiagnostics: () => undefined,
    }
    await expect(runInstall(request as unknown as InstallRequest)).rejects.toThrow(
      '`install.encrypt` must be in',
    )
  })

  it('is refused without a token that names an operator key, and for a disk image', async () => {
    expect(() => encryptionOwner({ token: undefined })).toThrow(
      'must be in the configuration that is installed',
    )
    const token = formatToken({ ...tokenOf(site.token), operatorKey: 'none' }, tokenPrimitives, 'muster1')
    expect(() => encryptionOwner({ token })).toThrow('names no operator key')
    const { options } = readInstallOptions({ encrypt: 'tpm' })
    const init = { options } as Parameters<typeof installOnPath>[2]
    await expect(installOnPath(createInstaller(), join(top, 'disk'), init)).rejects.toThrow(
      'a disk image has no TPM',
    )
  })
})

describe('the configuration', () => {
  const read = (block: Record<string, unknown>): readonly string[] => {
    const { options, faults } = readInstallOptions(block)
    return [options.encrypt, ...faults.map(({ path }) => String(path))]
  }
  const extra = { name: 'x', size: 1, fs: 'none' }

  it.each<[Record<string, unknown>, readonly string[]]>([
    [{}, ['none']],
    [{ encrypt: 'tpm' }, ['tpm']],
    [{ encrypted_partitions: ['COS_PERSISTENT'] }, ['tpm']],
    [{ encrypted_partitions: [] }, ['none']],
    [{ encrypted_partitions: ['COS_OEM', 'DATA'] }, ['tpm', 'install.encrypted_partitions']],
    [{ encrypted_partitions: ['COS_OEM'], encrypt: 'none' }, ['tpm', 'install.encrypt']],
    [{ encrypt: 'tpm', 'extra-partitions': [extra] }, ['tpm', 'install.extra-partitions.0']],
    [{ encrypt: 'tpm', 'extra-partitions': [{ ...extra, encrypted: false }] }, ['tpm']],
    [{ 'extra-partitions': [{ ...extra, encrypted: true }] }, ['none', 'install.extra-partitions.0']],
  ])('leaves nothing unencrypted in silence: %j', (block, expected) => {
    expect(read(block)).toEqual(expected)
  })
})
