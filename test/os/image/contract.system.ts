// Proves that everything that a root lacks is named with its package, and that the manual has the same contract.
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { linkageOf, withoutSymbols } from '../../../src/os/image/elf.ts'
import {
  checkContract,
  describeViolations,
  requiredFiles,
  requiredLibraries,
  requiredModules,
  requiredPrograms,
} from '../../../src/os/image/root/contract.ts'
import type { NewEntry } from '../../../src/system/tar.ts'
import { elfHeader, file, rootOf, symlink, tinyModules, tinyRoot } from '../../support/tiny-root.ts'

const check = (without: RegExp, ...more: readonly NewEntry[]): readonly string[] =>
  describeViolations(checkContract(rootOf([...tinyRoot.filter(({ path }) => !without.test(path)), ...more])))
const nothing = /^$/

it('a root with everything keeps the contract', () => {
  expect(check(nothing)).toEqual([])
})

it.each([
  ['ID=debian', ['linux-image-amd64', 'iproute2', 'systemd-boot-efi']],
  ['ID=ubuntu\nID_LIKE=debian', ['linux-image-generic', 'iproute2', 'systemd-boot-efi']],
  ['ID="rocky"\nID_LIKE="rhel fedora"', ['kernel', 'iproute', 'systemd-boot-unsigned']],
])('names all that is missing, with the packages of %j', (release, [kernel, ip, stub]) => {
  expect(check(/(vmlinuz|\/ip|mcopy|mmd|stub)$/, file('usr/lib/os-release', release))).toEqual([
    `no kernel in /usr/lib/modules/VERSION/vmlinuz or /boot/vmlinuz-VERSION (package ${kernel})`,
    'no mcopy, mmd (package mtools)',
    `no ip (package ${ip})`,
    `no /usr/lib/systemd/boot/efi/linuxx64.efi.stub (package ${stub})`,
  ])
})

it.each([
  [
    'more than one kernel (6.1.0, 6.12.0)',
    nothing,
    [file('usr/lib/modules/6.1.0/modules.dep'), file('boot/vmlinuz-6.1.0')],
  ],
  ['run `depmod 6.12.0`', /modules\.dep$/, []],
  [
    'the kernel has no module dm_verity, efivarfs',
    /builtin$/,
    [file(`${tinyModules}/modules.dep`, 'kernel/dm-verity.ko.xz:\n')],
  ],
  ['/sbin is not a link to /usr/sbin', /^sbin$/, [file('sbin/init')]],
  ['no nft', nothing, [file('usr/bin/nft', elfHeader(), 0o644)]],
  ['no sh', nothing, [symlink('usr/bin/sh', '/bin/dash')]],
  ['is not an EFI program', nothing, [file('usr/lib/systemd/boot/efi/systemd-bootx64.efi', 'text')]],
  ['busybox was built without awk', nothing, [file('usr/bin/busybox', elfHeader(), 0o755)]],
])('finds: %s', (text, without, more) => {
  expect(check(without, ...more)).toEqual([expect.stringContaining(text)])
})

describe.skipIf(process.arch !== 'x64')('with a program of this machine', () => {
  const program = readFileSync('/bin/sh')
  const directory = mkdtempSync(join(tmpdir(), 'muster-elf-'))
  afterAll(() => rmSync(directory, { recursive: true, force: true }))

  it('takes no library from this machine, and no dynamic busybox', () => {
    expect(
      check(nothing, file('usr/bin/busybox', program, 0o755), file('usr/bin/dmsetup', program, 0o755)),
    ).toEqual([
      'busybox is not a static program (package busybox-static)',
      expect.stringMatching(/^no ld-linux-x86-64\.so\.2.*, which dmsetup needs/),
    ])
    expect(linkageOf(program.subarray(0, 100))).toBeUndefined()
  })

  it('a program still runs without its symbols', () => {
    const smaller = withoutSymbols(program)
    expect(smaller.length).toBeLessThan(program.length)
    writeFileSync(join(directory, 'sh'), smaller, { mode: 0o755 })
    expect(execFileSync(join(directory, 'sh'), ['-c', 'echo runs'], { encoding: 'utf8' })).toBe('runs\n')
  })
})

it('the manual lists every requirement in one row with its packages', () => {
  const page = readFileSync(new URL('../../../docs/reference/root-contract.md', import.meta.url), 'utf8')
  for (const [names, debian, fedora = debian] of [
    ...requiredPrograms,
    ...requiredFiles('x86_64'),
    ...requiredLibraries,
  ]) {
    for (const name of names.replace(/.*\//, '').split(' ')) {
      const row = page
        .split('\n')
        .find((line) => line.endsWith(`| ${debian} | ${fedora} |`) && line.includes(`${name}\``))
      expect(row, name).toBeDefined()
    }
  }
  for (const name of requiredModules) expect(page).toContain(`\`${name}\``)
})
