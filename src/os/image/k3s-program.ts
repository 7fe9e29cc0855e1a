import { readFileSync } from 'node:fs'
import { zstdDecompressSync } from 'node:zlib'
import { unsupportedK3s } from '../../config/index.ts'
import { usage } from '../../errors/index.ts'
import { type Architecture, architectures } from '../../system/architectures.ts'
import { architectureOf } from './elf.ts'
import { emulated } from './emulator.ts'
import { runProgram } from './run.ts'

// What a build learns from the file of `--k3s`.

/** Throws ERR_USAGE if the program is for another architecture than the image. */
export function checkK3s(path: string, architecture: Architecture): void {
  const { name } = architectures[architecture]
  const found = architectureOf(readFileSync(path)) ?? name
  if (found !== name) throw usage(`--k3s ${path} is for ${found}, but the image is for ${name}`)
}

/** A k3s and its version, which is `unknown` if it does not run here. Warns unless muster supports that version. */
export async function readK3s(
  path: string,
  architecture: Architecture,
  say: (line: string) => void,
): Promise<{ readonly program: Buffer; readonly version: string }> {
  const output = await runProgram(emulated(architecture, [path, '--version'])).catch(() => '')
  const version = /k3s version (\S+)/.exec(output)?.[1]
  const warning =
    version === undefined
      ? `\`${path} --version\` printed no version of k3s: check that it is k3s, and executable`
      : unsupportedK3s(version)
  if (warning !== undefined) say(`warning: ${warning}`)
  return { program: readFileSync(path), version: version ?? 'unknown' }
}

/**
 * The container images that a k3s names, such as `rancher/mirrored-pause:3.6`. Go does not end its strings, so other text
 * may follow a tag.
 */
export function imagesNamedBy(program: Buffer): readonly string[] {
  // A release unpacks itself: the real program is in an archive inside it.
  const packed = offsetsOf(program, Buffer.from('28b52ffd', 'hex')).flatMap((at) => {
    try {
      return [zstdDecompressSync(program.subarray(at), { maxOutputLength: 2 ** 30, chunkSize: 2 ** 20 })]
    } catch {
      // These four bytes also occur in code.
      return []
    }
  })
  return [program, ...packed].flatMap((bytes) =>
    offsetsOf(bytes, Buffer.from('rancher/')).flatMap((at) => {
      // The second form is that of a Helm chart's values.
      const [, name, tag] =
        /^([a-z/-]+)(?::|"\s+tag: ")([\w.-]+)/.exec(bytes.toString('latin1', at, at + 128)) ?? []
      return name === undefined ? [] : [`${name}:${tag}`]
    }),
  )
}

function offsetsOf(bytes: Buffer, wanted: Buffer): readonly number[] {
  const offsets: number[] = []
  for (let at = bytes.indexOf(wanted); at !== -1; at = bytes.indexOf(wanted, at + 1)) offsets.push(at)
  return offsets
}
