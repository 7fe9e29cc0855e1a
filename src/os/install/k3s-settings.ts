import { join } from 'node:path'
import type { AgentConfig } from '../../config/index.ts'
import { isK3sFile, k3sValueIn, readConfig, withEnvironmentFiles } from '../../config/index.ts'
import { configPath } from '../../core/k3s/files.ts'
import { namesIn, readIfPossible } from '../../system/files.ts'
import type { PullSettings } from '../registry/node-access.ts'

const k3sConfig = '/etc/rancher/k3s/config.yaml'

/** How k3s pulls images on this machine, or will once it runs. */
export async function pullSettingsOf(root: string): Promise<PullSettings> {
  const read = (path: string): string => readIfPossible(join(root, path)) ?? ''
  const pathsIn = async (directory: string): Promise<string[]> =>
    (await namesIn(join(root, directory)).catch(() => [])).map((name) => `${directory}/${name}`)
  const paths = (await pathsIn('/etc/muster')).filter((path) => /\.ya?ml$/.test(path))
  const { config } = readConfig(
    paths.toSorted().map((path) => ({ path, text: read(path) })),
    'machine',
  )
  // An installer, a recovery system and a node without a role lack muster's drop-in. They take the flags of both roles.
  const planned = JSON.stringify({ ...config?.spec.k3s.agentArgs, ...config?.spec.k3s.serverArgs })
  const files = [...new Set([k3sConfig, configPath, ...(await pathsIn(`${k3sConfig}.d`))])]
    .filter((path) => isK3sFile(path))
    .toSorted()
    .map((path) => ({ path, text: read(path) || (path === configPath ? planned : '') }))
  return {
    environment: config === undefined ? {} : environmentOf(withEnvironmentFiles(config, read)),
    privateRegistry: k3sValueIn(files, 'private-registry'),
    disablesDefaultEndpoint: /^(1|t|true)$/i.test(k3sValueIn(files, 'disable-default-registry-endpoint')),
  }
}

/** The variables of containerd: those with its prefix take precedence. */
function environmentOf({ k3s }: AgentConfig): PullSettings['environment'] {
  const all = Object.entries({ ...k3s.agentEnvironment, ...k3s.serverEnvironment })
  const own = all.flatMap(([name, value]) =>
    name.startsWith('CONTAINERD_') ? [[name.slice('CONTAINERD_'.length), value] as const] : [],
  )
  return Object.fromEntries([...all, ...own])
}
