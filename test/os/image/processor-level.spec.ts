// Proves that a build finds the x86-64 level of a root, and that an emulated machine then gets such a processor.
import { expect, it } from 'vitest'
import { acceleratorArguments } from '../../../src/lab/vm/qemu.ts'
import { levelNeededBy } from '../../../src/os/image/processor-level.ts'

/** As `ld -z x86-64-vN` writes it. */
const noted = (bits: string): Buffer => Buffer.from(`${'00'.repeat(800)}028000c004000000${bits}000000`, 'hex')

it.each([
  [noted('01'), 1],
  [noted('03'), 2],
  [noted('05'), 3],
  [Buffer.from('x86-64-v4\0x86-64-v3\0x86-64-v2\0'), 1],
  [Buffer.from('Fatal glibc error: CPU does not support x86-64-v3\n'), 3],
])('reads the level of a library (%#)', (bytes, level) => {
  expect(levelNeededBy(bytes)).toBe(level)
  expect(acceleratorArguments('tcg', 'x86_64', level).includes('max')).toBe(level > 1)
})
