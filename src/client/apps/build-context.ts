import { basename } from 'node:path'
import { helmError, type HelmProgram } from '../../apps/helm.ts'
import type { AppBlob } from '../../apps/release.ts'
import type { AppStore } from '../../apps/store.ts'
import { runProgram } from '../../components/app-tools.ts'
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

/** The Helm of this computer. */
export interface BuildTools {
  readonly program: string
  readonly renderer: HelmProgram
}

/** Runs a program with the user's own settings and logins. Throws ERR_APP_BUILD. */
export async function output(argv: readonly string[], { signal }: Build): Promise<string> {
  const { exitCode, stdout, stderr } = await runProgram(argv, {
    signal,
    timeoutMs: 600_000,
    outputBytesMax: 64 * 2 ** 20,
  })
  if (exitCode !== 0)
    throw cannotBuild(`\`${basename(argv[0]!)} ${argv.slice(1, 3).join(' ')}\` failed: ${helmError(stderr)}`)
  return stdout
}

export function addBytes({ store }: Build, bytes: Uint8Array): Promise<AppBlob> {
  return store.addBlob(ReadableStream.from([bytes]))
}

export function cannotBuild(detail: string): MusterError {
  return new MusterError('ERR_APP_BUILD', { detail })
}
