import { chmodSync, mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { usage } from '../errors/index.ts'
import { embeddedText } from '../system/embedded-text.ts'
import { writePodImages } from './pod-images.ts'
import { providePodTools } from './pod-tools.ts'
import { contractDouble } from './programs.ts'
import type { LabState } from './state.ts'

// The programs in the lab's `bin`, which is first in the PATH of every host.

const usualDataDirectory = embeddedText(new URL('k3s-data-dir.sh', import.meta.url))
const borrowedAccess = embeddedText(new URL('kubectl-access.sh', import.meta.url))

/** What hosts run as k3s. */
export type LabK3s =
  | { readonly kind: 'none' }
  | { readonly kind: 'real'; readonly path: string }
  | { readonly kind: 'double'; readonly command: readonly string[] }
  | { readonly kind: 'pods'; readonly command: readonly string[]; readonly kubernetes: string }

/** Finds or installs the k3s that these options name. Throws ERR_USAGE, and what `providePodTools` throws. */
export async function provideK3s(
  { k3s, pods }: { readonly k3s?: string; readonly pods?: boolean },
  log: (line: string) => void,
): Promise<LabK3s> {
  // Agents start in another directory.
  if (k3s !== undefined) return k3s === '' ? { kind: 'none' } : { kind: 'real', path: resolve(k3s) }
  const command = contractDouble()
  if (command === undefined) {
    throw usage('this installation does not include the k3s test double: pass a k3s binary with --k3s PATH')
  }
  return pods === true
    ? { kind: 'pods', command, kubernetes: await providePodTools(log) }
    : { kind: 'double', command }
}

/** Gives the hosts `k3s`, and with pods also `kubectl` and container images. */
export async function writeK3s(
  directory: string,
  k3s: LabK3s,
  toolRoot: string,
): Promise<Pick<LabState, 'k3s' | 'containerImages'>> {
  if (k3s.kind === 'none') return { k3s: '' }
  if (k3s.kind === 'double') return { k3s: writeScript(directory, 'k3s', k3s.command) }
  const isReal = k3s.kind === 'real'
  const containerImages = join(isReal ? dirname(k3s.path) : directory, 'images')
  if (!isReal) await writePodImages(containerImages, k3s.kubernetes, toolRoot)
  const kubectl = isReal ? [k3s.path, 'kubectl'] : [join(k3s.kubernetes, 'kubectl')]
  writeProgram(directory, 'kubectl', borrowedAccess + execLine(kubectl))
  const command = isReal ? [k3s.path] : ['env', `K3S_CONTRACT_KUBERNETES=${k3s.kubernetes}`, ...k3s.command]
  return { k3s: writeProgram(directory, 'k3s', usualDataDirectory + execLine(command)), containerImages }
}

/** Writes a program that runs this command. Returns its path. */
export function writeScript(directory: string, name: string, command: readonly string[]): string {
  return writeProgram(directory, name, execLine(command))
}

export function writeProgram(directory: string, name: string, script: string): string {
  const programs = join(directory, 'bin')
  mkdirSync(programs, { recursive: true, mode: 0o700 })
  const path = join(programs, name)
  writeFileSync(path, `#!/bin/sh\n${script}\n`)
  chmodSync(path, 0o700)
  return path
}

function execLine(command: readonly string[]): string {
  return `exec ${command.map((word) => `'${word.replaceAll("'", String.raw`'\''`)}'`).join(' ')} "$@"`
}
