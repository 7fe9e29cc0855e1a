import { createHash } from 'node:crypto'
import { MusterError } from '../../errors/index.ts'
import { readBody } from '../../system/http.ts'
import { type Cursor, type Leg, resumed } from '../../system/resume.ts'
import type { DiskRegion } from '../ports.ts'
import { collect } from '../releases/offer.ts'
import type { Endpoint } from './access.ts'
import { endpointOf } from './access.ts'
import type { RegistryOptions } from './connection.ts'
import { Connection } from './connection.ts'
import type { Descriptor, OciArchitecture, OciIndex, OciManifest } from './manifest.ts'
import { digestOf, mediaTypes, parseOciManifest } from './manifest.ts'
import type { RegistryReference } from './reference.ts'
import { canonicalHost, referenceText } from './reference.ts'

/** The limit that the distribution specification recommends. */
const manifestBytesMax = 4 * 1_024 * 1_024

const accept = Object.values(mediaTypes).join(', ')

/** A manifest, and the digest that its tag had. */
export interface ResolvedImage {
  readonly digest: string
  readonly manifest: OciManifest
  /** The manifest as the registry has it. */
  readonly bytes: Uint8Array
}

/** Pulls from a repository, through its mirrors. Everything throws ERR_REGISTRY_*. */
export class Repository {
  readonly #reference: RegistryReference
  /** The one that answered last comes first. */
  #connections: readonly Connection[]

  constructor(reference: RegistryReference, options: RegistryOptions) {
    const mirrors = options.access.mirrorsOf(reference)
    const own = endpointOf(reference)
    const placeOf = ({ url }: Endpoint): string => `${new URL(url).host}${new URL(url).pathname}`
    const isSkipped = mirrors.some(
      (mirror) => options.access.usesOnlyMirrors === true || placeOf(mirror) === placeOf(own),
    )
    this.#reference = reference
    this.#connections = [...mirrors, ...(isSkipped ? [] : [own])].map(
      (endpoint) => new Connection(endpoint, 'pull', options),
    )
  }

  /**
   * Reads the tag once. From then on only digests are used, so a tag that moves cannot mix two images.
   * @param takesAny whether another architecture will do if the image lacks this one
   */
  async resolve(architecture: OciArchitecture, takesAny = false): Promise<ResolvedImage> {
    const { digest, content, bytes } = await this.#manifest(this.#name)
    if ('layers' in content) return { digest, manifest: content, bytes }
    const linux = content.manifests.filter(({ platform }) => platform?.os === 'linux')
    const entry =
      linux.find(({ platform }) => platform?.architecture === architecture) ??
      (takesAny ? linux[0] : undefined)
    if (entry === undefined) throw this.otherPlatform(architecture, content.manifests)
    const { content: manifest, bytes: own } = await this.#manifest(entry.digest)
    if ('layers' in manifest) return { digest, manifest, bytes: own }
    const detail = 'the index of the image names another index'
    throw new MusterError('ERR_REGISTRY_RESPONSE', { registry: this.#reference.registry, detail })
  }

  /** The digest that the tag has now, if the registry tells. Registries do not count this as a pull. */
  currentDigest(): Promise<string | undefined> {
    return this.#fromAny((connection) =>
      connection.retrying(async () => {
        const request = { method: 'HEAD', headers: { accept } } as const
        const { status, message } = await connection.request(`manifests/${this.#name}`, request)
        message.resume()
        if (status === 404) throw this.#missing(this.#name, connection)
        return message.headers['docker-content-digest']?.toString()
      }),
    )
  }

  /** Streams a blob, and resumes after interruptions. Throws ERR_REGISTRY_DAMAGED at its end if its digest differs. */
  async *blob(blob: Descriptor): AsyncGenerator<Uint8Array> {
    const hash = createHash('sha256')
    for await (const bytes of this.range(blob, { offset: 0, bytes: blob.size })) {
      hash.update(bytes)
      yield bytes
    }
    if (`sha256:${hash.digest('hex')}` !== blob.digest) throw this.damaged(blob.digest)
  }

  /** Reads a small blob, whose size the caller has checked. */
  read(blob: Descriptor): Promise<Uint8Array> {
    return collect(this.blob(blob))
  }

  /** Streams a part of a blob. The caller must verify it. */
  async *range(blob: Descriptor, { offset, bytes }: DiskRegion): AsyncGenerator<Uint8Array> {
    const cursor = { at: offset, end: Math.min(blob.size, offset + bytes) }
    const errors: unknown[] = []
    for (const connection of this.#connections) {
      try {
        return yield* this.#download(connection, blob, cursor)
      } catch (error) {
        errors.push(error)
      }
    }
    throw mostTelling(errors)
  }

  /** ERR_REGISTRY_DAMAGED. */
  damaged(digest: string): MusterError {
    return new MusterError('ERR_REGISTRY_DAMAGED', { reference: referenceText(this.#reference), digest })
  }

  /** ERR_REGISTRY_PLATFORM. */
  otherPlatform(wanted: OciArchitecture, found: readonly Pick<Descriptor, 'platform'>[]): MusterError {
    const names = found.flatMap(({ platform }) =>
      platform === undefined || platform.os === 'unknown' ? [] : [`${platform.os}/${platform.architecture}`],
    )
    return new MusterError('ERR_REGISTRY_PLATFORM', {
      reference: referenceText(this.#reference),
      wanted: `linux/${wanted}`,
      found: [...new Set(names)].join(', ').replaceAll(/[^ -~]/g, '') || 'no platform',
    })
  }

  async close(): Promise<void> {
    await Promise.all(this.#connections.map((connection) => connection.close()))
  }

  get #name(): string {
    return this.#reference.digest ?? this.#reference.tag ?? 'latest'
  }

  #manifest(name: string): Promise<FetchedManifest> {
    return this.#fromAny(async (connection) => {
      const found = await fetchManifest(connection, name)
      if (found === undefined) throw this.#missing(name, connection)
      if (name.startsWith('sha256:') && found.digest !== name) throw this.damaged(name)
      return found
    })
  }

  async #fromAny<T>(ask: (connection: Connection) => Promise<T>): Promise<T> {
    const errors: unknown[] = []
    for (const connection of this.#connections) {
      try {
        const answer = await ask(connection)
        this.#connections = [connection, ...this.#connections.filter((other) => other !== connection)]
        return answer
      } catch (error) {
        errors.push(error)
      }
    }
    throw mostTelling(errors)
  }

  #download(
    connection: Connection,
    { digest, size }: Descriptor,
    cursor: Cursor,
  ): AsyncGenerator<Uint8Array> {
    const from = cursor.at
    const open = async (): Promise<Leg> => {
      const isWhole = cursor.at === 0 && cursor.end === size
      const headers = isWhole ? {} : { range: `bytes=${cursor.at}-${cursor.end - 1}` }
      const { status, message } = await connection.request(`blobs/${digest}`, { headers })
      if (status === 404) throw this.#missing(digest, connection)
      return { range: message.headers['content-range'], body: message }
    }
    return resumed(cursor, open, (error, failures) =>
      connection.pauseAfter(error, failures, cursor.at > from),
    )
  }

  #missing(name: string, { host }: Connection): MusterError {
    const what = name === this.#name ? 'there is no such repository or tag' : `its part ${name} is missing`
    const detail = canonicalHost(host) === this.#reference.registry ? what : `${what} on the mirror ${host}`
    return new MusterError('ERR_REGISTRY_NOT_FOUND', { reference: referenceText(this.#reference), detail })
  }
}

export interface FetchedManifest {
  readonly digest: string
  readonly bytes: Uint8Array
  readonly content: OciManifest | OciIndex
}

/** Reads a manifest or an index by its tag or digest; undefined if there is none. */
export function fetchManifest(connection: Connection, name: string): Promise<FetchedManifest | undefined> {
  return connection.retrying(async () => {
    const { status, message } = await connection.request(`manifests/${name}`, { headers: { accept } })
    if (status === 404) return undefined
    const bytes = await readBody(message, manifestBytesMax)
    const content = bytes && parseOciManifest(bytes)
    if (bytes !== undefined && content !== undefined) return { digest: digestOf(bytes), content, bytes }
    const detail = `what it sent for ${name} is not an OCI or Docker manifest`
    throw new MusterError('ERR_REGISTRY_RESPONSE', { registry: connection.host, detail })
  })
}

/** An answer says more than a server that could not be reached: a site with a mirror often has no internet. */
function mostTelling(errors: readonly unknown[]): unknown {
  const isAnswer = (error: unknown): boolean => (error as MusterError).code !== 'ERR_REGISTRY_UNREACHABLE'
  return errors.findLast(isAnswer) ?? errors[0]
}
