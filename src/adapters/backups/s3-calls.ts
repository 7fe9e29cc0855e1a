import type { S3Target } from '../../core/ports.ts'
import type { Environment } from '../../system/proxy.ts'
import type { Leg } from '../../system/resume.ts'

/** The requests that muster sends to a bucket: what each takes besides its key, and what it returns. */
export interface S3Calls {
  put: [{ readonly body: Uint8Array }, undefined]
  /** Returns the id of an upload in parts. */
  begin: [object, string]
  /** Returns the part's ETag. */
  putPart: [{ readonly uploadId: string; readonly number: number; readonly body: Uint8Array }, string]
  complete: [{ readonly uploadId: string; readonly tags: readonly string[] }, undefined]
  abort: [{ readonly uploadId: string }, undefined]
  get: [{ readonly range: string | undefined }, Leg & { readonly tag: string | undefined }]
  /** Undefined if there is no such object. */
  size: [object, number | undefined]
  /** Reads every page. */
  folders: [object, readonly string[]]
}

export interface S3Call<Kind extends keyof S3Calls = keyof S3Calls> {
  readonly kind: Kind
  readonly target: S3Target
  /** Has the machine's proxy variables. */
  readonly environment: Environment
  readonly key: string
  readonly input: S3Calls[Kind][0]
}

/** Does not retry after a broken link or a busy server. Errors never contain a credential. */
export interface S3Sender {
  send<Kind extends keyof S3Calls>(call: S3Call<Kind>, signal: AbortSignal): Promise<S3Calls[Kind][1]>
}
