// Proves that each stage of a build makes what the next one and the firmware need, and the same bytes a second time, on
// trees small enough for every test run. `npm run bench -- --only image` compares whole images.
import { execFileSync } from 'node:child_process'
import {
  existsSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { skipNote } from '../../support/skip-note.ts'
import { loaderPaths, imageFiles } from '../../../src/os/model/layout.ts'
import { readSections, sectionContent } from '../../../src/os/model/pe.ts'
import { efiFiles } from '../../../src/os/image/root/boot-parts.ts'
import { wholeFile } from '../../../src/os/image/root/content.ts'
import { applyLayer } from '../../../src/os/image/root/layer.ts'
import { Root } from '../../../src/os/image/root/root.ts'
import { isOwnParameter } from '../../../src/os/model/kernel-words.ts'
import { makeEsp, makeIso } from '../../../src/os/image/stages/iso.ts'
import { makeSquashfs } from '../../../src/os/image/stages/root.ts'
import { checkCommandLine, commandLineOf, entryRelease, makeUki } from '../../../src/os/image/stages/uki.ts'
import { k3sVersionOf, readUki, ukiHeadBytes } from '../../../src/os/model/uki.ts'
import { addVerity, asUuid } from '../../../src/os/image/stages/verity.ts'
import { type NewEntry, tarBytes, tarEnd } from '../../../src/system/tar.ts'
import { memoryNeeded } from '../../../src/lab/vm/up.ts'
import { imageToolsLacking } from '../../support/image-tools.ts'

const epochSeconds = 1_700_000_000
const verity = { imageId: 'a'.repeat(64), blocks: 25, salt: 'b'.repeat(64) }
if (imageToolsLacking !== '') process.stderr.write(`skipped: stages of an image: ${imageToolsLacking}\n`)

let directory = ''
const at = (name: string): string => join(directory, name)
beforeEach(() => (directory = mkdtempSync(join(tmpdir(), 'muster-stages-'))))
afterEach(() => rmSync(directory, { recursive: true, force: true }))

/** Any stub will do: this is the one of the machine that runs the test. */
const stubPath = `/${efiFiles('x86_64').stub}`
const stubLacking = existsSync(stubPath) ? '' : 'systemd-boot-efi is not installed'

describe.skipIf(imageToolsLacking !== '')(`the root${skipNote(imageToolsLacking)}`, () => {
  const base = (time: number): Buffer =>
    Buffer.concat([
      tarBytes({ path: 'etc', kind: 'directory', mode: 0o755 }, time),
      tarBytes({ path: 'etc/kept', kind: 'file', mode: 0o644, content: Buffer.from('kept') }, time),
      tarBytes({ path: 'etc/replaced', kind: 'file', mode: 0o644, content: Buffer.from('old') }, time),
      tarBytes({ path: 'etc/linked', kind: 'link', mode: 0o644, target: 'etc/kept' }, time),
      tarBytes(
        {
          path: 'etc/ping',
          kind: 'file',
          mode: 0o4755,
          uid: 3_000_000,
          gid: 5,
          xattrs: new Map([['user.mark', Buffer.from('x')]]),
        },
        time,
      ),
      tarBytes({ path: 'lib', kind: 'symlink', mode: 0o777, target: 'usr/lib' }, time),
      tarBytes({ path: 'usr', kind: 'directory', mode: 0o755 }, time),
      tarBytes({ path: 'usr/lib', kind: 'directory', mode: 0o755 }, time),
      tarEnd,
    ])
  const files: readonly NewEntry[] = [
    { path: 'etc/replaced', kind: 'file', mode: 0o600, content: Buffer.from('new') },
    { path: 'new/place/file', kind: 'file', mode: 0o755, content: Buffer.alloc(200_000, 'x') },
    { path: 'lib/through-a-link', kind: 'file', mode: 0o644, content: Buffer.from('there') },
  ]
  const make = (name: string, time: number, order: readonly NewEntry[]): Promise<void> => {
    const root = new Root()
    writeFileSync(at('base.tar'), base(time))
    applyLayer(root, wholeFile(at('base.tar')))
    for (const entry of order) root.add(entry)
    return makeSquashfs(root, at(name), { epochSeconds, compression: 3 })
  }

  it('keeps hard links, owners, extended attributes, and large files that are read from disk', async () => {
    const large = Buffer.alloc(2_500_001, 'large ')
    writeFileSync(at('large'), large)
    await make('root.img', 1, [{ path: 'large', kind: 'file', mode: 0o644, from: at('large') }])
    const read = (...args: readonly string[]): Buffer =>
      execFileSync('unsquashfs', args, { maxBuffer: 2 ** 23 })
    expect(read('-cat', at('root.img'), 'large').equals(large)).toBe(true)
    expect(read('-lln', at('root.img')).toString()).toMatch(/^-rwsr-xr-x 3000000\/5 .*etc\/ping$/m)
    expect(read('-s', at('root.img')).toString()).toContain('Number of xattr ids 1')
    read('-d', at('out'), at('root.img'), 'etc/kept', 'etc/linked')
    expect(statSync(at('out/etc/linked')).ino).toBe(statSync(at('out/etc/kept')).ino)
  })

  it('has our files on top of the base, and directories for them', async () => {
    await make('root.img', 1, files)
    const listing = execFileSync('unsquashfs', ['-ll', '-no-progress', at('root.img')], { encoding: 'utf8' })
    // A root that everybody may write to lets everybody rename /etc.
    expect(listing).toMatch(/^drwxr-xr-x root\/root .* squashfs-root$/m)
    const line = (path: string): string =>
      listing.split('\n').find((each) => each.endsWith(` squashfs-root/${path}`)) ?? ''
    expect(line('etc/kept')).toMatch(/^-rw-r--r--/)
    expect(line('etc/replaced')).toMatch(/^-rw------- root\/root +3 /)
    expect(line('new/place')).toMatch(/^drwxr-xr-x/)
    expect(line('usr/lib/through-a-link')).toMatch(/^-rw/)
    expect(listing.match(/etc\/replaced/g)).toHaveLength(1)
  })

  it('is the same a second time, with another order and other times, and so is its hash tree', async () => {
    await make('one', 1, files)
    await make('two', 2, files.toReversed())
    const [first, second] = [await addVerity(at('one')), await addVerity(at('two'))]
    expect(second).toEqual(first)
    expect(readFileSync(at('two')).equals(readFileSync(at('one')))).toBe(true)
  })

  it('verifies against its root hash, and not with one bit turned', async () => {
    await make('root.img', 1, files)
    const { imageId, blocks, salt } = await addVerity(at('root.img'))
    const bytes = readFileSync(at('root.img'))
    expect(bytes.toString('latin1', blocks * 4_096, blocks * 4_096 + 6)).toBe('verity')
    expect(bytes.subarray(blocks * 4_096 + 88, blocks * 4_096 + 120).toString('hex')).toBe(salt)
    const verify = (): string =>
      execFileSync(
        'veritysetup',
        ['verify', at('root.img'), at('root.img'), imageId, `--hash-offset=${blocks * 4_096}`],
        {
          encoding: 'utf8',
          stdio: 'pipe',
        },
      )
    expect(verify).not.toThrow()
    bytes[100] = (bytes[100] ?? 0) ^ 1
    writeFileSync(at('root.img'), bytes)
    expect(verify).toThrow()
  })

  it('refuses a tail that is no whole block', async () => {
    await make('root.img', 1, files)
    truncateSync(at('root.img'), statSync(at('root.img')).size - 1)
    await expect(addVerity(at('root.img'))).rejects.toMatchObject({ code: 'ERR_IMAGE_CONTENT' })
  })
})

describe.skipIf(stubLacking !== '')(`a unified kernel image${skipNote(stubLacking)}`, () => {
  const kernel = Buffer.alloc(3_000_001, 'kernel ')
  const initrd = Buffer.alloc(1_234_567, 'initrd ')
  const textOf = (bytes: Buffer, section: string): string =>
    new TextDecoder().decode(sectionContent(bytes, section))
  const osRelease = entryRelease('installed', '1.2.3')
  const commandLine = commandLineOf('installed', verity, ['console=ttyS1,115200'])
  const make = (stub = readFileSync(stubPath)): Buffer =>
    makeUki({ stub, kernel, initrd, osRelease, commandLine })

  it('holds what it was made of, in sections none of which lies over another', () => {
    const bytes = make()
    expect(kernel.equals(sectionContent(bytes, '.linux')!)).toBe(true)
    expect(initrd.equals(sectionContent(bytes, '.initrd')!)).toBe(true)
    expect(textOf(bytes, '.cmdline')).toContain(`muster.root=${verity.imageId} muster.blocks=25`)
    expect(textOf(bytes, '.cmdline')).toMatch(/ console=ttyS1,115200$/)
    expect(textOf(bytes, '.osrel')).toContain('IMAGE_VERSION=1.2.3\n')
    expect(readUki(bytes)?.level).toBe(6)
    const sections = readSections(bytes) ?? []
    const sorted = sections.toSorted((a, b) => a.virtualAddress - b.virtualAddress)
    expect(sorted.length).toBeGreaterThan(4)
    for (const [index, section] of sorted.entries()) {
      const next = sorted[index + 1]?.virtualAddress ?? Number.MAX_SAFE_INTEGER
      expect(section.virtualAddress + section.virtualSize).toBeLessThanOrEqual(next)
    }
  })

  it('is read by binutils, with a size in memory that covers its last section', () => {
    writeFileSync(at('one.efi'), make())
    const headers = execFileSync('objdump', ['-hp', at('one.efi')], { encoding: 'utf8' })
    const hex = (pattern: RegExp): number => Number.parseInt(pattern.exec(headers)?.[1] ?? '', 16)
    expect(hex(/\.initrd +(\w+)/)).toBe(initrd.length)
    const end = hex(/\.initrd +\w+ +(\w+)/) - hex(/^ImageBase\s+(\w+)/m) + initrd.length
    expect(hex(/^SizeOfImage\s+(\w+)/m)).toBeGreaterThanOrEqual(end)
  })

  it('keeps the names of network cards, and tells installed machines its image in its first mebibyte', () => {
    expect(commandLine).toContain(' net.naming_scheme=v252 ')
    expect(readUki(make().subarray(0, ukiHeadBytes))).toMatchObject({ ...verity, version: '1.2.3' })
  })

  it('is refused if the stub is cut', () => {
    expect(() => make(readFileSync(stubPath).subarray(0, 5_000))).toThrow('UEFI stub')
  })

  it('has a recovery entry that the loader sorts behind every other one', () => {
    const key = (text: string): string => /^IMAGE_ID=(.*)$/m.exec(text)?.[1] ?? ''
    expect(key(entryRelease('recovery', '9.9.9')) > key(entryRelease('installed', '0.0.1'))).toBe(true)
  })
})

it.each([
  ['muster.root=00', true],
  ['init=/bin/sh', true],
  ['muster.config=bXVzdGVyOiB7fQo=', false],
  ['console=ttyS1', false],
])('a kernel argument may not replace one of the image: %s', (word, isOwn) => {
  expect(isOwnParameter(word)).toBe(isOwn)
})

it('refuses words that the kernel would cut, with the numbers', () => {
  const configOf = (length: number): string => `muster.config=${'a'.repeat(length)}`
  const room = 2_047 - Buffer.byteLength(`${commandLineOf('installed', largest)} quiet muster.config=`)
  expect(() => checkCommandLine(['quiet', configOf(room)])).not.toThrow()
  expect(() => checkCommandLine(['quiet', configOf(room + 1)])).toThrow(
    `--kernel-arguments is ${room + 21} bytes long, but the kernel would read only ${room + 20} of them; ` +
      `\`muster.config=\` alone has ${room + 15}`,
  )
})

/** An image with as long words as any. */
const largest = { imageId: 'f'.repeat(64), blocks: 123_456_789, salt: 'e'.repeat(64) }

describe.skipIf(imageToolsLacking !== '')(`the medium${skipNote(imageToolsLacking)}`, () => {
  it('has a partition that the firmware finds its loader and the live entry in, the same a second time', async () => {
    writeFileSync(at('loader.efi'), 'the loader')
    writeFileSync(at('live.efi'), Buffer.alloc(2_000_000, 'live'))
    const files = { loader: at('loader.efi'), live: at('live.efi') }
    const make = (name: string): Promise<void> =>
      makeEsp(files, at(name), { epochSeconds, volumeId: 'cafe0001' })
    await make('one.img')
    await sleep(2_100)
    utimesSync(at('live.efi'), 1, 1)
    await make('two.img')
    expect(readFileSync(at('two.img')).equals(readFileSync(at('one.img')))).toBe(true)
    for (const path of loaderPaths('x86_64')) {
      expect(execFileSync('mtype', ['-i', at('one.img'), `::/${path}`], { encoding: 'utf8' })).toBe(
        'the loader',
      )
    }
    const listing = execFileSync('mdir', ['-b', '-i', at('one.img'), '::/EFI/Linux'], { encoding: 'utf8' })
    expect(listing).toContain('muster-live.efi')
  })

  it.skipIf(stubLacking !== '').each([
    ['its double, or none', undefined, 768],
    ['a real one', 'v1.36.3+k3s1', 2_048],
  ])(
    'tells which k3s it has, and the machine lab how much memory that needs: %s',
    async (_, k3s, memoryMiB) => {
      writeFileSync(at('esp.img'), Buffer.alloc(1_048_576, 'esp'))
      const parts = { stub: readFileSync(stubPath), kernel: Buffer.from('part'), initrd: Buffer.from('part') }
      const osRelease = entryRelease('installed', '1.2.3', k3s)
      writeFileSync(at(imageFiles.installed), makeUki({ ...parts, osRelease, commandLine: '' }))
      const options = { epochSeconds, volume: 'MUSTER', mode: 0o600 }
      await makeIso([at(imageFiles.installed)], at('esp.img'), at('one.iso'), options)
      expect(memoryNeeded(at('one.iso'))).toBe(memoryMiB)
      expect(k3sVersionOf(readFileSync(at(imageFiles.installed)))).toBe(k3s ?? '')
    },
  )

  it('is the same a second time', async () => {
    writeFileSync(at('esp.img'), Buffer.alloc(1_048_576, 'esp'))
    writeFileSync(at('root.img'), Buffer.alloc(300_000, 'root'))
    const make = (name: string): Promise<void> =>
      makeIso([at('root.img')], at('esp.img'), at(name), { epochSeconds, volume: 'MUSTER', mode: 0o600 })
    await make('one.iso')
    await sleep(1_100)
    // As a build does: whatever is written beside the files changes the time of their directory.
    writeFileSync(at('beside'), '')
    utimesSync(directory, epochSeconds + 777, epochSeconds + 777)
    await make('two.iso')
    expect(readFileSync(at('two.iso')).equals(readFileSync(at('one.iso')))).toBe(true)
  })
})

it('makes a UUID of every hash', () => {
  expect(asUuid('0'.repeat(64))).toMatch(/^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-8[0-9a-f]{3}-[0-9a-f]{12}$/)
})
