import { existsSync, readFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { getRawAsset, isSea } from 'node:sea'
import { fileURLToPath } from 'node:url'
import { zstdDecompressSync } from 'node:zlib'
import { MusterError } from '../../errors/index.ts'
import { isForeign } from './emulator.ts'
import type { Architecture } from '../../system/architectures.ts'
import type { Pins } from './native-packages.ts'
import { runProgram } from './run.ts'
import type { Component } from './sbom/components.ts'

/** Files below /usr/lib/muster, in base64 by their paths, and the packages that they come from. */
export interface ProgramFiles {
  readonly files: Readonly<Record<string, string>>
  readonly components: readonly Component[]
}

/** What an image needs of muster's source. Every installed form carries it, and a checkout makes it for each build. */
export interface ImageKit extends ProgramFiles {
  readonly pins: Pins
  /** In the forms that come with Node and without npm: koffi's binary for their own architecture. */
  readonly native?: ProgramFiles
  /** The bundle of `scripts/program/precompile.ts`. */
  readonly precompile: string
  /** Time of the commit. */
  readonly epochSeconds: number
}

/** Its name beside the bundle, and in the single executable. */
export const kitFile = 'image-kit.json.zst'

export const isCheckout: boolean = import.meta.url.endsWith('.ts')

/** The top directory, in a checkout. */
export const repository: string = fileURLToPath(new URL('../../..', import.meta.url)).replace(/\/$/, '')

/** What later builds reuse. */
export const imageCache: string = isCheckout
  ? join(repository, '.cache/image')
  : join(process.env['XDG_CACHE_HOME'] || join(homedir(), '.cache'), 'muster/image')

/** The kit of this installation; undefined in a checkout. Throws ERR_IMAGE_CHECKOUT. */
export function installedKit(): ImageKit | undefined {
  if (isCheckout) return undefined
  if (isSea()) return decode(Buffer.from(getRawAsset(kitFile)))
  const path = fileURLToPath(new URL(kitFile, import.meta.url))
  if (!existsSync(path)) throw new MusterError('ERR_IMAGE_CHECKOUT', { path })
  return decode(readFileSync(path))
}

/** Bundles the checkout, in the directory `work`. */
export async function checkoutKit(work: string): Promise<ImageKit> {
  await runProgram([process.execPath, join(repository, 'scripts/image-kit.ts'), work])
  return decode(readFileSync(join(work, kitFile)))
}

/** Defined if an image for this architecture gets the Node that runs this program. */
export function ownNative(kit: ImageKit | undefined, architecture: Architecture): ProgramFiles | undefined {
  return isForeign(architecture) ? undefined : kit?.native
}

function decode(bytes: Buffer): ImageKit {
  return JSON.parse(zstdDecompressSync(bytes).toString()) as ImageKit
}
