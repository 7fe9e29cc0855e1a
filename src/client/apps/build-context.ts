import type { AppBlob } from '../../apps/release.ts'
import type { AppStore } from '../../apps/store.ts'
import { MusterError } from '../../errors/index.ts'
import type { OciArchitecture } from '../../os/registry/manifest.ts'
import type { Environment } from '../../system/proxy.ts'

/** What the steps of a build share. */
export interface Build {
  /** The directory of the application's file, to which its paths are relative. */
  readonly directory: string
  readonly scratch: string
  readonly store: AppStore
  readonly architectures: readonly OciArchitecture[]
  readonly environment: Environment
  readonly signal: AbortSignal
  readonly say: (line: string) => void
}

export function addBytes({ store }: Build, bytes: Uint8Array): Promise<AppBlob> {
  return store.addBlob(ReadableStream.from([bytes]))
}

export function cannotBuild(detail: string): MusterError {
  return new MusterError('ERR_APP_BUILD', { detail })
}
