// Proves that every form of `--from` gives the root that its layers describe, and that bad input gets one error and
// writes nothing outside the build.
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import {
  linkSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { constants, gzipSync, zstdCompressSync } from 'node:zlib'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { readContent, wholeFile } from '../../../src/os/image/root/content.ts'
import { applyLayer } from '../../../src/os/image/root/layer.ts'
import { openRoot } from '../../../src/os/image/root/open-root.ts'
import { Root } from '../../../src/os/image/root/root.ts'
import { Spool } from '../../../src/os/image/root/spool.ts'
import {
  archive,
  digestOf,
  elfHeader,
  file,
  folder,
  hardLink,
  imageConfig,
  symlink,
  writeLayout,
} from '../../support/tiny-root.ts'

let directory = ''
const at = (name: string): string => join(directory, name)
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'muster-root-'))
  mkdirSync(at('outside'))
  writeFileSync(at('outside/file'), 'untouched')
  mkdirSync(at('work'))
})
afterEach(() => rmSync(directory, { recursive: true, force: true }))

const open = (from: string): Promise<Root> => openRoot(from, mkdtempSync(at('work/')), () => undefined)
const layered = (...layers: readonly Buffer[]): Promise<Root> => {
  writeLayout(at('layout'), { latest: layers })
  return open(`oci:${at('layout')}`)
}
const listing = (root: Root): readonly string[] =>
  [...root.walk()].map(([path, inode]) => {
    if (inode.kind === 'directory') return `${path}/`
    return inode.kind === 'file'
      ? `${path}=${readContent(inode.content).toString()}`
      : `${path}>${inode.target}`
  })

/** As pzstd and Podman's `zstd:chunked` write it: frames with checksums, between frames that are to be skipped. */
function inFrames(bytes: Buffer): Buffer {
  const skipped = Buffer.from('502a4d1803000000aabbcc', 'hex')
  const params = { [constants.ZSTD_c_checksumFlag]: 1 }
  const frames = [bytes.subarray(0, 700), bytes.subarray(700)].map((part) =>
    zstdCompressSync(part, { params }),
  )
  return Buffer.concat([skipped, ...frames, skipped])
}

describe('layers', () => {
  it('replace, add and remove files, and keep the content of a directory whose mode changes', async () => {
    const root = await layered(
      archive(
        file('a/old', '1'),
        file('a/kept', '1'),
        file('a/gone', '1'),
        file('b/deep/gone'),
        file('c/gone'),
      ),
      archive(
        folder('a', 0o700),
        file('./a/old', '2'),
        file('/a/new', '2'),
        file('a/.wh.gone'),
        file('.wh.b'),
        file('c', '2'),
      ),
    )
    expect(listing(root)).toEqual(['a/', 'a/kept=1', 'a/new=2', 'a/old=2', 'c=2'])
    expect(root.find('a')?.mode).toBe(0o700)
  })

  it('hide only what lower layers have, wherever the whiteout is', async () => {
    const root = await layered(
      archive(file('a/lower'), file('b', '1')),
      archive(file('a/upper', '2'), file('a/.wh..wh..opq'), file('b', '2'), file('.wh.b')),
    )
    expect(listing(root)).toEqual(['a/', 'a/upper=2', 'b=2'])
  })

  it('do not empty the target of a link that they replace with a directory', async () => {
    const root = await layered(
      archive(file('real/kept'), symlink('a', 'real')),
      archive(folder('a'), file('a/.wh..wh..opq')),
    )
    expect(listing(root)).toEqual(['a/', 'real/', 'real/kept='])
  })

  it('keep the content of a hard link whose first name is removed or replaced', async () => {
    const root = await layered(
      archive(file('a', '1'), hardLink('b', 'a'), file('c', '1'), hardLink('d', './c')),
      archive(file('.wh.a'), file('c', '2'), hardLink('e', 'b')),
    )
    expect(listing(root)).toEqual(['b=1', 'c=2', 'd=1', 'e=1'])
    expect(root.find('e')).toBe(root.find('b'))
  })

  it('keep owners, setuid and capabilities, but no labels of the machine that built them', async () => {
    const capability = Buffer.from([1, 0, 0, 2, 0, 0x20, 0x0a, 0xff])
    const xattrs = new Map([
      ['security.capability', capability],
      ['security.selinux', Buffer.from('label')],
      ['trusted.overlay.opaque', Buffer.from('y')],
    ])
    const found = (
      await layered(archive({ ...file('ping', '', 0o4755), uid: 3_000_000, gid: 5, xattrs }))
    ).find('ping')
    expect(found).toMatchObject({ mode: 0o4755, uid: 3_000_000, gid: 5 })
    expect([...(found?.xattrs ?? [])]).toEqual([['security.capability', capability]])
  })

  it('are written through relative links, and absolute links lead into the root, not to this machine', async () => {
    const root = await layered(
      archive(
        symlink('lib', 'usr/lib'),
        symlink('in', '/lib/a'),
        symlink('out', at('outside/file')),
        symlink('loop', 'loop'),
      ),
      archive(file('lib/a', 'inside')),
    )
    expect(['usr/lib/a', 'in', '../../in', 'out', 'loop'].map((path) => root.read(path)?.toString())).toEqual(
      ['inside', 'inside', 'inside', undefined, undefined],
    )
  })
})

describe('the forms of a root', () => {
  const layers = [
    archive(file('etc/a', '1'), file('etc/gone')),
    archive(file('etc/.wh.gone'), symlink('etc/b', '/etc/a')),
  ]
  const expected = ['etc/', 'etc/a=1', 'etc/b>/etc/a']

  it.each([
    ['gzip', gzipSync],
    ['zstd', zstdCompressSync],
    ['zstd in several frames', inFrames],
    ['no compression', (layer: Buffer): Buffer => layer],
  ])('an OCI layout with %s, as a directory and as an archive', async (_, compress) => {
    writeLayout(at('layout'), { other: [archive(file('other'))], v1: layers }, { compress })
    execFileSync('tar', ['-cf', at('oci.tar'), '-C', at('layout'), '.'])
    for (const from of [
      `oci:${at('layout')}:v1`,
      `oci-archive:${at('oci.tar')}:v1`,
      `docker-archive:${at('oci.tar')}:v1`,
    ])
      expect(listing(await open(from))).toEqual(expected)
    await expect(open(`oci:${at('layout')}`)).rejects.toThrow(
      'several images: add :NAME for one of "other, v1"',
    )
    await expect(open(`oci:${at('layout')}:v2`)).rejects.toThrow('it has no image "v2", only "other, v1"')
    await expect(open(`tar:${at('oci.tar')}`)).rejects.toThrow(
      'it is a container image, not a root file system',
    )
  })

  it('the image for x86-64 of a layout with several platforms', async () => {
    writeLayout(at('layout'), { arm64: [archive(file('other'))], amd64: layers })
    const { manifests } = JSON.parse(readFileSync(at('layout/index.json'), 'utf8')) as { manifests: object[] }
    const all = ['arm64', 'amd64'].map((architecture, index) => ({
      ...manifests[index],
      platform: { os: 'linux', architecture },
    }))
    const inner = Buffer.from(JSON.stringify({ manifests: all }))
    writeFileSync(at(`layout/blobs/sha256/${digestOf(inner).slice(7)}`), inner)
    writeFileSync(at('layout/index.json'), JSON.stringify({ manifests: [{ digest: digestOf(inner) }] }))
    expect(listing(await open(`oci:${at('layout')}`))).toEqual(expected)
  })

  it("Docker's archive, compressed as a whole, whose layers are links", async () => {
    const config = imageConfig(layers)
    const manifest = [
      {
        Config: `${digestOf(config).slice(7)}.json`,
        RepoTags: ['localhost/root:1'],
        Layers: ['0/layer.tar', '1/layer.tar'],
      },
    ]
    const stored = layers.flatMap((layer, index) => [
      file(`${index}.tar`, layer),
      symlink(`${index}/layer.tar`, `../${index}.tar`),
    ])
    const saved = archive(
      ...stored,
      file(manifest[0]?.Config ?? '', config),
      file('manifest.json', JSON.stringify(manifest)),
    )
    writeFileSync(at('saved.tgz'), gzipSync(saved))
    expect(listing(await open(`docker-archive:${at('saved.tgz')}:root:1`))).toEqual(expected)
    saved[saved.indexOf('etc/gone') - 512] = 0x32
    writeFileSync(at('changed.tar'), saved)
    await expect(open(`docker-archive:${at('changed.tar')}`)).rejects.toThrow(
      'layer 1 of 2: the content does not match its digest',
    )
  })

  it.each(['pax', 'gnu', 'ustar'])(
    'a directory, and what GNU tar makes of it in the format %s',
    async (format) => {
      const deep = 'a-long-directory-name/'.repeat(6)
      mkdirSync(at(`root/${deep}`), { recursive: true })
      writeFileSync(at('root/a'), 'content')
      linkSync(at('root/a'), at(`root/${deep}ä`))
      symlinkSync(at('outside'), at('root/link'))
      execFileSync('tar', [
        '--sort=name',
        `--format=${format}`,
        '-czf',
        at('root.tgz'),
        '-C',
        at('root'),
        '.',
      ])
      const roots = [await open(`dir:${at('root')}`), await open(`tar:${at('root.tgz')}`)]
      for (const root of roots) {
        expect(listing(root).filter((line) => !line.endsWith('/'))).toEqual([
          'a=content',
          `${deep}ä=content`,
          `link>${at('outside')}`,
        ])
        expect(root.find(`${deep}ä`)).toBe(root.find('a'))
      }
    },
  )
})

it('zstd is read however a download cuts it', async () => {
  const bytes = Buffer.concat([randomBytes(900), Buffer.alloc(300_000)])
  const packed = inFrames(bytes)
  const source = Readable.from([...packed].map((byte) => Buffer.of(byte)))
  expect(readContent(await new Spool(at('work')).take(source, packed.length)).equals(bytes)).toBe(true)
})

describe('bad input', () => {
  const expectRefused = async (opening: Promise<Root>, detail: string): Promise<void> => {
    await expect(opening).rejects.toMatchObject({
      code: 'ERR_IMAGE_ROOT',
      message: expect.stringContaining(detail) as string,
    })
    expect(readdirSync(directory).filter((name) => !['layout', 'input'].includes(name))).toEqual([
      'outside',
      'work',
    ])
    expect(readdirSync(at('outside'))).toEqual(['file'])
    expect(readFileSync(at('outside/file'), 'utf8')).toBe('untouched')
  }
  const plain = (bytes: Buffer): Promise<Root> => {
    writeFileSync(at('input'), bytes)
    return open(`tar:${at('input')}`)
  }
  const good = archive(file('a', Buffer.alloc(5_000, 'content')), file('b'))

  it.each([
    ['a path with ..', () => [file('../../outside/file')], 'the path "../../outside/file" contains ".."'],
    ['a whiteout with ..', () => [file('../../outside/.wh.file')], 'contains ".."'],
    [
      'a file below an absolute link',
      () => [symlink('a', at('outside')), file('a/file')],
      '"a/file" is below an absolute link',
    ],
    [
      'a file below a link upwards',
      () => [symlink('a', '../../outside'), file('a/file')],
      '"a/file" is below a link that leads out',
    ],
    ['a file below a loop', () => [symlink('a', 'a'), file('a/file')], '"a/file" is below a loop of links'],
    ['a file below a file', () => [file('a'), file('a/file')], '"a/file" is below the file "a"'],
    ['an absolute hard link', () => [hardLink('a', at('outside/file'))], 'outside the archive'],
    [
      'a hard link to nothing',
      () => [hardLink('a', 'c')],
      'the hard link "a" points to "c", which is not a file',
    ],
    ['a link that Linux cannot store', () => [symlink('a', 'b'.repeat(4_096))], 'is empty or too long'],
    ['a link to nothing at all', () => [symlink('a', '')], 'is empty or too long'],
    ['a name that Linux cannot store', () => [file('a'.repeat(256))], 'is too long'],
  ])('%s', (_, entries, detail) => expectRefused(layered(good, archive(...entries())), detail))

  it('extended attributes that would fill the memory', () => {
    const xattrs = new Map([['user.a', Buffer.alloc(1_000_000)]])
    writeFileSync(
      at('input'),
      archive(...Array.from({ length: 70 }, (_, index) => ({ ...file(`f${index}`), xattrs }))),
    )
    expect(() => applyLayer(new Root(), wholeFile(at('input')))).toThrow('extended attributes')
  })

  it('a bomb', () =>
    expectRefused(plain(zstdCompressSync(Buffer.alloc(2 ** 27))), 'like a decompression bomb'))

  it.each([
    ['files', good],
    ['directories that no entry names', archive(file('a/b/c'))],
  ])('too many %s', (_, bytes) => {
    writeFileSync(at('input'), bytes)
    expect(() => applyLayer(new Root(), wholeFile(at('input')), { room: 1 })).toThrow(
      'more than 1000000 files',
    )
  })

  it.each([
    ['in a file', good.subarray(0, 3_000), 'the tar archive is truncated'],
    ['between two files', good.subarray(0, 5_632), 'the tar archive is truncated'],
    ['in gzip', gzipSync(good).subarray(0, -20), 'the compressed data is damaged'],
    ['in zstd', zstdCompressSync(good).subarray(0, -20), 'cannot be used'],
    ['to nothing', Buffer.alloc(0), 'the tar archive is truncated'],
  ])('an archive that is truncated %s', (_, bytes, detail) => expectRefused(plain(bytes), detail))

  it('a changed header, another format, or no file', async () => {
    await expectRefused(
      plain(Buffer.from(good).fill('c', 5_632, 5_633)),
      'the tar header at byte 5632 is damaged',
    )
    await expectRefused(plain(Buffer.alloc(2_000, 'text')), 'it is not a tar archive')
    await expectRefused(plain(Buffer.from('fd377a585a000000', 'hex')), 'it is compressed with xz')
    await expectRefused(open(`oci:${at('nowhere')}`), 'nowhere does not exist')
    await expectRefused(open(`dir:${at('input')}`), 'input is not a directory')
    await expect(open('root.tar')).rejects.toMatchObject({ code: 'ERR_USAGE' })
  })

  it.each([
    [
      'has a changed byte',
      (path: string) => writeFileSync(path, readFileSync(path).fill(0xff, 9, 10)),
      'layer 1 of 1: the content does not match its digest',
    ],
    [
      'is truncated',
      (path: string) => truncateSync(path, 50),
      'layer 1 of 1: the content does not match its digest',
    ],
    ['is missing', (path: string) => rmSync(path), 'is missing'],
  ])('a layer that %s', async (_, damage, detail) => {
    for (const path of writeLayout(at('layout'), { latest: [good] })) damage(path)
    await expectRefused(open(`oci:${at('layout')}`), detail)
  })

  it.each([
    ['{"manifests":[', 'is not valid JSON'],
    ['[]', 'it has no image'],
    ['{"manifests":[{"digest":"sha256:../../../outside/file"}]}', 'is not a digest'],
    ['{"manifests":[{"platform":{"os":"linux","architecture":"arm64"}}]}', 'it is for "linux/arm64"'],
  ])('the index %s', async (index, detail) => {
    writeLayout(at('layout'), {})
    writeFileSync(at('layout/index.json'), index)
    await expectRefused(open(`oci:${at('layout')}`), detail)
  })

  it('another architecture, by the configuration or by the programs', async () => {
    writeLayout(at('layout'), { latest: [good] }, { architecture: 'arm64' })
    await expectRefused(open(`oci:${at('layout')}`), 'it is for "linux/arm64"')
    await expectRefused(plain(archive(file('bin/sh', elfHeader(183)))), 'it is for "linux/arm64"')
  })
})
