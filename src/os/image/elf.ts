import type { Root } from './root/root.ts'
import { type Architecture, architectureNamed } from '../../system/architectures.ts'

// Programs for Linux, as far as a build reads them. No program of a root is ever run.

/** Where distributions keep libraries. The dynamic loader of each searches its own without a cache. */
const libraryDirectories = (architecture: Architecture): readonly string[] => [
  `usr/lib/${architecture}-linux-gnu`,
  'usr/lib64',
  'usr/lib',
]

const segmentTypes = { load: 1, dynamic: 2, interpreter: 3 } as const
const dynamicTags = { needed: 1, strings: 5 } as const
const architectures: Readonly<Record<number, string>> = {
  3: 'i386',
  40: 'arm',
  62: 'amd64',
  183: 'arm64',
  243: 'riscv64',
}

interface Segment {
  readonly type: number
  readonly offset: number
  readonly address: number
  readonly size: number
}

/** What a program needs to start. A static one has neither. */
export interface Linkage {
  /** Path of the dynamic loader. */
  readonly interpreter: string | undefined
  readonly libraries: readonly string[]
}

/** Architecture of a program by its first bytes, as container images name it; undefined if it is no ELF file. */
export function architectureOf(bytes: Buffer): string | undefined {
  if (bytes.length < 64 || bytes.toString('latin1', 0, 4) !== '\x7FELF') return undefined
  return architectures[bytes.readUInt16LE(18)] ?? 'an unknown architecture'
}

/** Undefined if this is no intact program for a supported architecture. */
export function linkageOf(bytes: Buffer): Linkage | undefined {
  if (architectureNamed(architectureOf(bytes)) === undefined) return undefined
  const textAt = (at: number): string => bytes.toString('latin1', at, bytes.indexOf(0, at))
  try {
    const segments = segmentsOf(bytes)
    const interpreter = segments.find(({ type }) => type === segmentTypes.interpreter)
    const { offset = 0, size = 0 } = segments.find(({ type }) => type === segmentTypes.dynamic) ?? {}
    const tags: (readonly [tag: number, value: number])[] = []
    for (let at = offset; at < offset + size; at += 16)
      tags.push([numberAt(bytes, at), numberAt(bytes, at + 8)])
    const address = tags.find(([tag]) => tag === dynamicTags.strings)?.[1] ?? 0
    const loaded = segments.findLast((each) => each.type === segmentTypes.load && each.address <= address)
    const strings = address - (loaded?.address ?? 0) + (loaded?.offset ?? 0)
    return {
      interpreter: interpreter && textAt(interpreter.offset),
      libraries: tags
        .filter(([tag]) => tag === dynamicTags.needed)
        .map(([, value]) => textAt(strings + value)),
    }
  } catch (error) {
    if (error instanceof RangeError) return undefined
    throw error
  }
}

/** Path of a shared library in a root. */
export function findLibrary(root: Root, name: string, architecture: Architecture): string | undefined {
  return libraryDirectories(architecture)
    .map((directory) => `${directory}/${name}`)
    .find((path) => root.file(path) !== undefined)
}

/** Paths of the dynamic loader and all libraries that a program of a root needs, and the names of those that it lacks.
 * @param directory the only one that is searched
 */
export function librariesOf(
  root: Root,
  program: string,
  directory?: string,
): { readonly paths: readonly string[]; readonly missing: readonly string[] } {
  const linkage = (path: string): Linkage | undefined => linkageOf(root.read(path) ?? Buffer.alloc(0))
  const architecture = architectureNamed(architectureOf(root.read(program) ?? Buffer.alloc(0))) ?? 'x86_64'
  const found = new Map<string, string | undefined>()
  const loader = linkage(program)
    ?.interpreter?.slice(1)
    .replace(/.*(?=\/)/, (own) => directory ?? own)
  if (loader !== undefined) found.set(loader.replace(/.*\//, ''), root.file(loader) && loader)
  const toRead = [program]
  for (let path = toRead.pop(); path !== undefined; path = toRead.pop()) {
    for (const name of (linkage(path)?.libraries ?? []).filter((each) => !found.has(each))) {
      const library =
        directory === undefined
          ? findLibrary(root, name, architecture)
          : root.file(`${directory}/${name}`) && `${directory}/${name}`
      found.set(name, library)
      if (library !== undefined) toRead.push(library)
    }
  }
  return {
    paths: [...found.values()].filter((path) => path !== undefined),
    missing: [...found.keys()].filter((name) => found.get(name) === undefined),
  }
}

/** A program without what is never loaded: symbols and the section table. Unlike `strip`, the same on every machine. */
export function withoutSymbols(program: Buffer): Buffer {
  const end = Math.max(...segmentsOf(program).map(({ offset, size }) => offset + size))
  // The offset of the section table, the number of its entries, and the index of their names.
  return Buffer.from(program.subarray(0, end)).fill(0, 40, 48).fill(0, 60, 64)
}

function segmentsOf(bytes: Buffer): readonly Segment[] {
  return Array.from({ length: bytes.readUInt16LE(56) }, (_, index) => {
    const at = numberAt(bytes, 32) + index * bytes.readUInt16LE(54)
    const [offset, address, size] = [
      numberAt(bytes, at + 8),
      numberAt(bytes, at + 16),
      numberAt(bytes, at + 32),
    ]
    return { type: bytes.readUInt32LE(at), offset, address, size }
  })
}

function numberAt(bytes: Buffer, at: number): number {
  return Number(bytes.readBigUInt64LE(at))
}
