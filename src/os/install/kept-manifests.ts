import type { TextFile } from '../ports.ts'

// A machine keeps the signed manifests of its images, because the machines that it boots over the network verify them.

/** `manifest.json` and `manifest.sig`. */
export interface SignedManifest {
  readonly bytes: Uint8Array
  readonly signature: Uint8Array
}

export function encodeManifests(byImage: Iterable<readonly [imageId: string, SignedManifest]>): string {
  const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64')
  return `${JSON.stringify([...byImage].map(([id, { bytes, signature }]) => [id, text(bytes), text(signature)]))}\n`
}

/** By image id. A damaged file counts as empty: nothing but network boot needs it. */
export async function readManifests(file: TextFile): Promise<ReadonlyMap<string, SignedManifest>> {
  try {
    const rows = JSON.parse((await file.load()) ?? '[]') as [string, string, string][]
    return new Map(
      rows.map(([id, bytes, signature]) => [
        id,
        { bytes: Buffer.from(bytes, 'base64'), signature: Buffer.from(signature, 'base64') },
      ]),
    )
  } catch {
    return new Map()
  }
}

/** Adds one, and drops those of images that are in no slot. */
export async function keepManifest(
  file: TextFile,
  imageId: string,
  signed: SignedManifest,
  held: readonly string[],
): Promise<void> {
  const others = [...(await readManifests(file))].filter(([id]) => id !== imageId && held.includes(id))
  await file.save(encodeManifests([...others, [imageId, signed]]))
}
