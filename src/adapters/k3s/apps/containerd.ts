import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import type { Writable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { namesInContainerd } from '../../../apps/image-names.ts'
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
  /** Undefined if the Kubernetes API does not respond. */
  readonly imagesOfPods: (node: string) => Promise<readonly string[] | undefined>
}

interface Listed {
  readonly name: string
  readonly digest: string
  readonly labels: string
}

function isPinned({ labels }: Listed): boolean {
  return labels.includes(ownPin) && labels.includes(criPin)
}

export class Containerd implements ImageStore {
  readonly #init: ContainerdInit

  constructor(init: ContainerdInit) {
    this.#init = init
  }

  async pinned(): Promise<ReadonlyMap<string, string>> {
    return new Map((await this.#list()).filter(isPinned).map(({ name, digest }) => [name, digest]))
  }

  async import(
    images: ReadonlyMap<string, PlatformImage>,
    pathOf: (blob: AppBlob) => string,
    signal: AbortSignal,
  ): Promise<void> {
    // A tag may be about to move, so only a name with a digest can stand for its image.
    const present = (await this.#list()).filter(
      (each) => isPinned(each) && each.name.includes('@') && !images.has(each.name),
    )
    const missing = new Map<string, PlatformImage>()
    for (const [name, image] of images) {
      const twin = present.find(({ digest }) => digest === `sha256:${image.manifest.sha256}`)
      if (twin === undefined) missing.set(name, image)
      else await this.#images(['tag', '--force', twin.name, name])
    }
    if (missing.size > 0)
      await this.#images(
        ['import', ...(await this.#syncFlags()), '-'],
        AbortSignal.any([signal, AbortSignal.timeout(importMsMax)]),
        ociArchive(missing, pathOf),
      )
    // Last, so that a pin also proves that the image is unpacked.
    for (const name of images.keys())
      await this.#images(['label', name, `${criPin}pinned`, `${ownPin}pinned`])
  }

  /** The kubelet would collect them only when the disk is too full for the next release. */
  async remove(names: readonly string[], node: string): Promise<void> {
    const used = (await this.#init.imagesOfPods(node))?.flatMap(namesInContainerd)
    if (used === undefined) return
    const isUnused = ({ name, labels }: Listed): boolean =>
      names.includes(name) && !used.includes(name) && !labels.includes(k3sPin)
    const doomed = [...Map.groupBy(await this.#list(), ({ digest }) => digest).values()].flatMap((same) => {
      // The CRI plugin adds each image's id as a name, which would keep its layers.
      const isLast =
        same.some(isUnused) && same.every((each) => isUnused(each) || each.name.startsWith('sha256:'))
      return isLast ? same : same.filter(isUnused)
    })
    if (doomed.length > 0) await this.#images(['remove', '--sync', ...doomed.map(({ name }) => name)])
  }

  pathOf({ sha256 }: AppBlob): string {
    return join(this.#init.directory, 'io.containerd.content.v1.content/blobs/sha256', sha256)
  }

  /** Without both, a power cut can leave unpacked files permanently empty. A `ctr` before 2.0 may lack them. */
  async #syncFlags(): Promise<readonly string[]> {
    const known = (await this.#images(['import', '--help'])).split(/\s+/)
    return ['--local', '--sync-fs'].filter((flag) => known.includes(flag))
  }

  async #list(): Promise<readonly Listed[]> {
    if (!(await exists(this.#init.socket))) throw new Error('containerd is not running')
    const [, ...rows] = (await this.#images(['list'])).trim().split('\n')
    return rows.map((row) => {
      const [name = '', , digest = '', ...rest] = row.split(/\s+/)
      return { name, digest, labels: rest.join(' ') }
    })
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
    const written = writeAll(input, child.stdin).catch(() => undefined)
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

/** Takes the next part only when the last has been written, so the parts may share one buffer. */
async function writeAll(
  parts: AsyncIterable<Uint8Array> | readonly Uint8Array[],
  sink: Writable,
): Promise<void> {
  const write = promisify<Uint8Array, void>(sink.on('error', () => undefined).write.bind(sink))
  try {
    for await (const part of parts) await write(part)
  } finally {
    sink.destroy()
  }
}

/**
 * Each name points at this architecture's manifest: containerd would want the other platforms of an index too.
 * A part is valid until the next one is read.
 */
async function* ociArchive(
  images: ReadonlyMap<string, PlatformImage>,
  pathOf: (blob: AppBlob) => string,
): AsyncGenerator<Uint8Array> {
  const buffer = Buffer.allocUnsafe(2 ** 20)
  const file = { kind: 'file', mode: 0o444 } as const
  const json = (path: string, value: object): Buffer =>
    tarBytes({ ...file, path, content: Buffer.from(JSON.stringify(value)) }, 0)
  yield json('oci-layout', { imageLayoutVersion: '1.0.0' })
  for (const blob of distinct([...images.values()].flatMap(({ manifest, blobs }) => [manifest, ...blobs]))) {
    yield headOf({ ...file, path: `blobs/sha256/${blob.sha256}` }, blob.bytes, 0)
    await using content = await open(pathOf(blob))
    for (let bytes; (bytes = (await content.read(buffer)).bytesRead) > 0;) yield buffer.subarray(0, bytes)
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
