import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { readConfig, withEnvironmentFiles } from '../../config/index.ts'
import { namesIn } from '../../system/files.ts'
import { machineMarks } from '../../system/machine-marks.ts'
import type { Architecture } from '../model/manifest.ts'
import type { RegistryAccess } from '../registry/access.ts'
import { defaultPatience } from '../registry/access.ts'
import type { RegistryOptions } from '../registry/connection.ts'
import { dockerAccess } from '../registry/docker-access.ts'
import type { RegistrySource } from '../registry/image-source.ts'
import { openRegistrySource } from '../registry/image-source.ts'
import { nodeAccess } from '../registry/node-access.ts'
import { architectureOfMachine } from './machine-facts.ts'

/** Who asks a registry. */
export interface RegistryUser extends Omit<RegistryOptions, 'access'> {
  /** Prefix of all paths; empty on a machine. */
  readonly root: string
  /** Default: this machine's. */
  readonly architecture?: Architecture | undefined
}

/** The installer starts before the network is up. */
const livePausesMs = [1_000, 2_000, 5_000, 10_000, 15_000, 30_000]

/** Opens a muster image in a registry. Throws ERR_REGISTRY_*. */
export async function openInRegistry(
  reference: string,
  { root, architecture = architectureOfMachine(), ...options }: RegistryUser,
): Promise<RegistrySource> {
  return openRegistrySource(reference, architecture, { ...options, access: await accessOf(root) })
}

/** A machine with muster's image reaches registries as its k3s does, and any other computer as Docker does. */
export async function accessOf(root: string): Promise<RegistryAccess> {
  if (!existsSync(join(root, machineMarks.boot))) return dockerAccess(process.env)
  const access = await nodeAccess(root, { ...(await k3sEnvironmentOf(root)), ...process.env })
  if (!existsSync(join(root, machineMarks.live))) return access
  return { ...access, patience: { ...defaultPatience, pausesMs: livePausesMs } }
}

/** The variables with which containerd pulls images here. */
async function k3sEnvironmentOf(root: string): Promise<Readonly<Record<string, string>>> {
  const read = (path: string): string => {
    try {
      return readFileSync(join(root, path), 'utf8')
    } catch {
      return ''
    }
  }
  const names = await namesIn(join(root, '/etc/muster')).catch(() => [])
  const paths = names.filter((name) => /\.ya?ml$/.test(name)).map((name) => `/etc/muster/${name}`)
  const { config } = readConfig(
    paths.toSorted().map((path) => ({ path, text: read(path) })),
    'machine',
  )
  if (config === undefined) return {}
  const { agentEnvironment, serverEnvironment } = withEnvironmentFiles(config, read).k3s
  const all = Object.entries({ ...agentEnvironment, ...serverEnvironment })
  const own = all.flatMap(([name, value]) =>
    name.startsWith('CONTAINERD_') ? [[name.slice('CONTAINERD_'.length), value] as const] : [],
  )
  return Object.fromEntries([...all, ...own])
}
