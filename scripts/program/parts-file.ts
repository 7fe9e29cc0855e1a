// The file beside `muster.js` that holds the program: the length of the index, the index as JSON, and the parts.

/** Offset from the end of the index, and length. */
type Range = readonly [offset: number, length: number]

interface Index {
  readonly compiledBy: string
  readonly parts: Readonly<Record<string, readonly [source: Range, code: Range]>>
}

export interface Part {
  /** A CommonJS module as a function expression, in ASCII. */
  readonly source: string
  /** V8's bytecode; empty if there is none for this Node. */
  readonly code: Buffer
}

export interface Parts {
  readonly names: readonly string[]
  get(name: string): Part
}

export type ReadBytes = (offset: number, length: number) => Buffer

export const firstPart = 'main.js'

const lengthBytes = 4
const thisNode = `${process.version}-${process.platform}-${process.arch}`

export function partsFileOf(program: string): string {
  return `${program.replace(/\.js$/, '')}.parts`
}

export function encodeParts(parts: ReadonlyMap<string, Part>): Buffer {
  const contents: Buffer[] = []
  let end = 0
  const add = (bytes: Buffer): Range => {
    contents.push(bytes)
    end += bytes.length
    return [end - bytes.length, bytes.length]
  }
  const ranges = [...parts].map(
    ([name, { source, code }]) => [name, [add(Buffer.from(source)), add(code)]] as const,
  )
  const index = Buffer.from(
    JSON.stringify({ compiledBy: thisNode, parts: Object.fromEntries(ranges) } satisfies Index),
  )
  const length = Buffer.alloc(lengthBytes)
  length.writeUInt32LE(index.length)
  return Buffer.concat([length, index, ...contents])
}

export function openParts(read: ReadBytes): Parts {
  const indexBytes = read(0, lengthBytes).readUInt32LE()
  const { compiledBy, parts } = JSON.parse(read(lengthBytes, indexBytes).toString()) as Index
  const bytesOf = ([offset, length]: Range): Buffer => read(lengthBytes + indexBytes + offset, length)
  return {
    names: Object.keys(parts),
    get: (name) => {
      const [source, code] = parts[name]!
      return {
        source: bytesOf(source).toString('latin1'),
        code: compiledBy === thisNode ? bytesOf(code) : Buffer.alloc(0),
      }
    },
  }
}
