import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { machineMarks } from '../../system/machine-marks.ts'
import type { Architecture } from '../model/manifest.ts'
import type { RegistryAccess } from '../registry/access.ts'
import { defaultPatience, insecure } from '../registry/access.ts'
import { dockerAccess } from '../registry/docker-access.ts'
import type { RegistrySource, RegistrySourceOptions } from '../registry/image-source.ts'
import { openRegistrySource } from '../registry/image-source.ts'
import { nodeAccess } from '../registry/node-access.ts'
import { pullSettingsOf, registryAuthOf } from './k3s-settings.ts'
import { architectureOfMachine } from './machine-facts.ts'
import { withRegistryAuth } from './registry-auth.ts'

/** Who asks a registry. */
export interface RegistryUser extends Omit<RegistrySourceOptions, 'access'> {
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
  const usual = await accessOf(root)
  const login = await registryAuthOf(root, existsSync(join(root, machineMarks.live)))
  const access = login === undefined ? usual : withRegistryAuth(usual, reference, login, root)
  return openRegistrySource(reference, architecture, { ...options, access })
}

/** A machine with muster's image reaches registries as its k3s does, and any other computer as Docker does. */
export async function accessOf(root: string): Promise<RegistryAccess> {
  if (!existsSync(join(root, machineMarks.boot))) return dockerAccess(process.env)
  const { environment, allowsInsecure, ...flags } = await pullSettingsOf(root)
  const isLive = existsSync(join(root, machineMarks.live))
  const strict = await nodeAccess(root, environment, flags)
  const access = allowsInsecure[isLive ? 'install' : 'upgrade'] ? insecure(strict) : strict
  if (!isLive) return access
  return { ...access, patience: { ...defaultPatience, pausesMs: livePausesMs } }
}
