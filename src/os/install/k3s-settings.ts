import { asApplied } from '../../system/hardware.ts'
import { join } from 'node:path'
import type { AgentConfig, RegistryAuthBlock } from '../../config/index.ts'
import {
  isK3sFile,
  k3sValueIn,
  parseEnvironment,
  readConfig,
  withEnvironmentFiles,
} from '../../config/index.ts'
import { configPath } from '../../core/k3s/files.ts'
import { namesIn, readIfPossible } from '../../system/files.ts'
import type { Environment } from '../../system/proxy.ts'
import type { PullSettings } from '../registry/node-access.ts'

const k3sConfig = '/etc/rancher/k3s/config.yaml'

const readerOf =
  (root: string) =>
  (path: string): string =>
    readIfPossible(join(root, path)) ?? ''

async function pathsIn(root: string, directory: string): Promise<string[]> {
  return (await namesIn(join(root, directory)).catch(() => [])).map((name) => `${directory}/${name}`)
}

async function configOf(root: string): Promise<AgentConfig | undefined> {
  const read = readerOf(root)
  const paths = (await pathsIn(root, '/etc/muster')).filter((path) => /\.ya?ml$/.test(path))
  const { config } = readConfig(
    asApplied(
      paths.toSorted().map((path) => ({ path, text: read(path) })),
      root,
    ),
    'machine',
  )
  return config && withEnvironmentFiles(config, read)
}

/** The agent's variables. Only its own unit gets them from systemd. */
function ownEnvironment(root: string): Environment {
  const variables = parseEnvironment(readerOf(root)('/etc/default/muster'))
  return { ...Object.fromEntries(variables.map(({ name, value }) => [name, value])), ...process.env }
}

/** The proxy variables for downloads on this machine: muster's own, or else those of k3s. */
export async function proxyEnvironmentOf(root: string): Promise<Environment> {
  const k3s = (await configOf(root))?.k3s
  return { ...k3s?.agentEnvironment, ...k3s?.serverEnvironment, ...ownEnvironment(root) }
}

/** The login that the configuration has for the installer's image, or for a new one. */
export async function registryAuthOf(root: string, isLive: boolean): Promise<RegistryAuthBlock | undefined> {
  const machine = (await configOf(root))?.machine
  return isLive
    ? (machine?.install?.['registry-auth'] as RegistryAuthBlock | undefined)
    : machine?.upgradeLogin
}

/** How k3s pulls images on this machine, or will once it runs. muster's own variables take precedence. */
export async function pullSettingsOf(
  root: string,
): Promise<PullSettings & { readonly allowsInsecure: Readonly<Record<'install' | 'upgrade', boolean>> }> {
  const read = readerOf(root)
  const config = await configOf(root)
  // An installer, a recovery system and a node without a role lack muster's drop-in. They take the flags of both roles.
  const planned = JSON.stringify({ ...config?.spec.k3s.agentArgs, ...config?.spec.k3s.serverArgs })
  const files = [...new Set([k3sConfig, configPath, ...(await pathsIn(root, `${k3sConfig}.d`))])]
    .filter((path) => isK3sFile(path))
    .toSorted()
    .map((path) => ({ path, text: read(path) || (path === configPath ? planned : '') }))
  return {
    environment: { ...(config && environmentOf(config)), ...ownEnvironment(root) },
    allowsInsecure: {
      install: config?.machine.install?.['allow-insecure-registries'] === true,
      upgrade: config?.machine.allowsInsecureUpgrades === true,
    },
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
