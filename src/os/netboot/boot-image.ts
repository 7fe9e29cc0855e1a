import type { ImageManifest } from '../model/manifest.ts'

/** A file in memory, or a part of an ISO or of a disk. */
export type BootFile = Buffer | { readonly path: string; readonly offset: number; readonly bytes: number }

/** What a boot server hands out. None of it is secret. */
export interface BootImage {
  readonly manifest: ImageManifest
  /** netboot.efi, which the firmware loads. */
  readonly installer: Buffer
  /** What the installer then downloads, by name. */
  readonly files: ReadonlyMap<string, BootFile>
}
