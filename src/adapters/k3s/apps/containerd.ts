import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createReadStream } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
import type { ImageStore } from '../../../apps/ports.ts'
import { type AppBlob, distinct, type PlatformImage } from '../../../apps/release.ts'
import { exists } from '../../../system/files.ts'
import { headOf, paddingOf, tarBytes, tarEnd } from '../../../system/tar.ts'

/** The kubelet's garbage collection spares an image with the first. The second tells muster's pins from those of k3s. */
const [criPin, ownPin, k3sPin] = ['io.cri-containerd.pinned=', 'io.muster.pinned=', 'io.cattle.k3s.pinned=']

const commandMsMax = 60_000
const importMsMax = 3 * 3_600_000

export interface ContainerdInit {
  /** `k3s ctr` */
  readonly ctr: readonly string[]
  readonly socket: string
  /** containerd's root directory. */
  readonly directory: string
}

export class Containerd implements ImageStore {
  readonly #init: ContainerdInit

  constructor(init: ContainerdInit) {
    this.#init = init
  }

  async pinned(): Promise<ReadonlyMap<string, string>> {
    if (!(await exists(this.#init.socket))) throw new Error('containerd is not running')
    const rows = (await this.#images(['list']))
      .split('\n')
      .filter((row) => row.includes(ownPin) && row.includes(criPin))
    return new Map(rows.map((row) => row.split(/\s+/)).map(([name = '', , digest = '']) => [name, digest]))
  }

  async import(
    images: ReadonlyMap<string, PlatformImage>,
    pathOf: (blob: AppBlob) => string,
    signal: AbortSignal,
  ): Promise<void> {
    await this.#images(
      ['import', '-'],
      AbortSignal.any([signal, AbortSignal.timeout(importMsMax)]),
      ociArchive(images, pathOf),
    )
    // Last, so that a pin also proves that the image is unpacked.
    for (const name of images.keys())
      await this.#images(['label', name, `${criPin}pinned`, `${ownPin}pinned`])
  }

  async unpin(name: string): Promise<void> {
    const isOfK3s = (await this.#images(['list', `name=="${name}"`])).includes(k3sPin)
    await this.#images(['label', name, ownPin, ...(isOfK3s ? [] : [criPin])])
  }

  pathOf({ sha256 }: AppBlob): string {
    return join(this.#init.directory, 'io.containerd.content.v1.content/blobs/sha256', sha256)
  }

  async #images(
    words: readonly string[],
    signal = AbortSignal.timeout(commandMsMax),
    input: AsyncIterable<Uint8Array> | readonly Uint8Array[] = [],
  ): Promise<string> {
    const [program = '', ...args] = [...this.#init.ctr, 'images', ...words]
    const child = spawn(program, args, {
      signal,
      env: { ...process.env, CONTAINERD_ADDRESS: this.#init.socket, CONTAINERD_NAMESPACE: 'k8s.io' },
    })
    // If the input breaks off, ctr fails and says so.
    const written = pipeline(input, child.stdin).catch(() => undefined)
    const [stdout, stderr, [code]] = await Promise.all([
      text(child.stdout),
      text(child.stderr),
      once(child, 'close'),
      written,
    ])
    if (code !== 0) throw new Error(`\`ctr images ${words[0]}\` failed: ${stderr.trim().split('\n').at(-1)}`)
    return stdout
  }
}

/** Each name points at this architecture's manifest: containerd would want the other platforms of an index too. */
async function* ociArchive(
  images: ReadonlyMap<string, PlatformImage>,
  pathOf: (blob: AppBlob) => string,
): AsyncGenerator<Uint8Array> {
  const file = { kind: 'file', mode: 0o444 } as const
  const json = (path: string, value: object): Buffer =>
    tarBytes({ ...file, path, content: Buffer.from(JSON.stringify(value)) }, 0)
  yield json('oci-layout', { imageLayoutVersion: '1.0.0' })
  for (const blob of distinct([...images.values()].flatMap(({ manifest, blobs }) => [manifest, ...blobs]))) {
    yield headOf({ ...file, path: `blobs/sha256/${blob.sha256}` }, blob.bytes, 0)
    yield* createReadStream(pathOf(blob), { highWaterMark: 2 ** 20 })
    yield Buffer.alloc(paddingOf(blob.bytes))
  }
  const manifests = [...images].map(([name, { mediaType, manifest }]) => ({
    mediaType,
    digest: `sha256:${manifest.sha256}`,
    size: manifest.bytes,
    annotations: { 'io.containerd.image.name': name },
  }))
  yield json('index.json', { schemaVersion: 2, manifests })
  yield tarEnd
}
