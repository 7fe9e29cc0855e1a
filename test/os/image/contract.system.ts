// Proves that real programs of this machine run in a root that has none of their libraries.
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterAll, expect, it } from 'vitest'
import {
  addTools,
  busyboxOf,
  missingTools,
  namesOf,
  tools,
} from '../../../src/os/image/distributions/debian-tools.ts'
import { linkageOf, withoutSymbols } from '../../../src/os/image/elf.ts'
import type { NewEntry } from '../../../src/system/tar.ts'
import { file, rootOf, tinyRoot } from '../../support/tiny-root.ts'
import { findProgram } from '../../support/tools.ts'

const shell = readFileSync('/bin/sh')
const directory = mkdtempSync(join(tmpdir(), 'muster-elf-'))
afterAll(() => rmSync(directory, { recursive: true, force: true }))

function withLibraries(name: string): NewEntry[] {
  const path = findProgram(name)!
  const libraries = execFileSync('ldd', [path], { encoding: 'utf8' }).match(/\/\S+/g)!
  return [
    file(`usr/bin/${name}`, readFileSync(path), 0o755),
    ...libraries.map((each) => file(each.slice(1), readFileSync(each))),
  ]
}

it('neither a dynamic busybox nor a dmsetup without its libraries counts', () => {
  const root = rootOf([
    ...tinyRoot,
    file('usr/bin/busybox', shell, 0o755),
    file('usr/bin/dmsetup', shell, 0o755),
  ])
  expect(namesOf(missingTools(root, 'x86_64'))).toMatch(/^busybox, dmsetup, /)
  expect([busyboxOf(root), linkageOf(shell.subarray(0, 100))]).toEqual([undefined, undefined])
})

it('programs that muster brings format and fill a file system, with nothing but a shell around them', () => {
  const converter = 'usr/lib/x86_64-linux-gnu/gconv/IBM850.so'
  const wanted = tools.filter((tool) => ['dosfstools', 'mtools', 'e2fsprogs'].includes(tool.package))
  const programs = namesOf(wanted).split(', ').flatMap(withLibraries)
  const root = rootOf([file('bin/sh', readFileSync(findProgram('busybox')!), 0o755)])
  addTools(
    root,
    rootOf([...tinyRoot, ...programs, file(converter, readFileSync(`/${converter}`))]),
    wanted,
    'x86_64',
  )
  for (const [path, { kind, mode }] of root.walk()) {
    mkdirSync(dirname(join(directory, 'root', path)), { recursive: true })
    if (kind === 'file') writeFileSync(join(directory, 'root', path), root.read(path)!, { mode })
  }
  const script =
    '/sbin/mkfs.vfat -C fat 1024; echo text | mcopy -i fat - ::/a; /sbin/mke2fs -q -t ext4 ext 8M; e2fsck -p ext; mcopy -i fat ::/a -'
  const words = [join(directory, 'root'), '/bin/sh', '-ec', script.replaceAll('/sbin', '/usr/sbin')]
  expect(execFileSync('chroot', words, { encoding: 'utf8', stdio: 'pipe' })).toMatch(/text\n$/)
})

it('a program still runs without its symbols', () => {
  const smaller = withoutSymbols(shell)
  expect(smaller.length).toBeLessThan(shell.length)
  writeFileSync(join(directory, 'sh'), smaller, { mode: 0o755 })
  expect(execFileSync(join(directory, 'sh'), ['-c', 'echo runs'], { encoding: 'utf8' })).toBe('runs\n')
})
