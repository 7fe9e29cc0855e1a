import { findLibrary } from './elf.ts'
import type { Root } from './root/root.ts'

/** GNU_PROPERTY_X86_ISA_1_NEEDED and its length. A bit for each level follows. */
const neededProperty = Buffer.from('028000c004000000', 'hex')
/** A program's notes follow its headers. */
const notesBytes = 4_096

/** The x86-64 level, 1 to 4, below which the glibc of a root aborts. */
export function processorLevelOf(root: Root): number {
  const libraries = ['ld-linux-x86-64.so.2', 'libc.so.6'].flatMap(
    (name) => root.read(findLibrary(root, name, 'x86_64') ?? '') ?? [],
  )
  return Math.max(1, ...libraries.map(levelNeededBy))
}

export function levelNeededBy(program: Buffer): number {
  const at = program.subarray(0, notesBytes).indexOf(neededProperty)
  const noted = at === -1 ? 1 : 32 - Math.clz32(program.readUInt32LE(at + neededProperty.length))
  // The loader of RHEL's relatives has a check of its own.
  const checked = program.toString('latin1').matchAll(/CPU does not support x86-64-v(\d)/g)
  return Math.max(noted, ...checked.map(([, level]) => Number(level)))
}

export function levelWarning(level: number): string {
  const unable =
    level > 2
      ? 'Processors without AVX2, such as most Atoms, Celerons and Pentiums,'
      : 'Processors without SSE4.2'
  return `this root needs x86-64-v${level}. ${unable} cannot start it`
}
