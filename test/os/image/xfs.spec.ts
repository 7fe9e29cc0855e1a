// Proves that an image claims XFS only if its root can create, mount and repair it.
import { expect, it } from 'vitest'
import { unusedPathsOf } from '../../../src/os/image/packages.ts'
import { missingForXfsIn } from '../../../src/os/image/root/contract.ts'
import { initrdModules } from '../../../src/os/image/stages/modules.ts'
import { file, rootOf, tinyModules, tinyRoot } from '../../support/tiny-root.ts'

const programs = ['mkfs.xfs', 'xfs_repair'].map((name) => file(`usr/sbin/${name}`, '', 0o755))
const modulesDep = 'kernel/xfs.ko.xz:\n'
const driver = [file(`${tinyModules}/kernel/xfs.ko.xz`), file(`${tinyModules}/modules.dep`, modulesDep)]

it.each([
  ['6.12.0', [...programs, ...driver], []],
  ['5.15.0-1-generic', [...programs, ...driver], []],
  ['5.10.0', [...programs, ...driver], ['Linux 5.15 or later']],
  ['6.12.0', programs, ['the kernel module xfs']],
  ['6.12.0', driver, ['mkfs.xfs', 'xfs_repair']],
])('names what a root lacks for XFS: %s, case %$', (release, more, missing) => {
  const entries = [...tinyRoot, ...more].map((one) => ({ ...one, path: one.path.replace('6.12.0', release) }))
  expect(missingForXfsIn(rootOf(entries))).toEqual(missing)
})

it('puts the driver into the initrd', () => {
  expect(initrdModules(modulesDep)).toEqual(['kernel/xfs.ko.xz'])
})

it('leaves out the Python that xfsprogs brings, unless there are additional packages', () => {
  const isLeftOut = (packages: readonly string[]): boolean =>
    unusedPathsOf(packages).some((pattern) => pattern.test('usr/bin/python3'))
  expect([isLeftOut([]), isLeftOut(['python3'])]).toEqual([true, false])
})
