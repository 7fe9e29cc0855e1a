import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { MusterError } from '../errors/index.ts'
import { run } from './run.ts'
import { cacheDirectory, provideTools } from './tools.ts'

/** The double reports this version (simulations/k3s-contract/version.ts). */
const kubernetesVersion = '1.34.3'
const coreDnsVersion = '1.8.4'

/** Debian has none of these. */
const condaPackages = [
  ...['server', 'node', 'client'].map((part) => `kubernetes-${part}=${kubernetesVersion}`),
  `coredns=${coreDnsVersion}`,
]
const installMs = 1_800_000

/**
 * Installs what the double needs to run pods, unless it is there. Returns the directory of Kubernetes' programs. Throws
 * ERR_LAB_KUBERNETES, ERR_LAB_TOOLS.
 */
export async function providePodTools(log: (line: string) => void): Promise<string> {
  const prefix = cacheDirectory(`kubernetes-${kubernetesVersion}-coredns-${coreDnsVersion}`)
  if (!existsSync(join(prefix, 'bin'))) await installKubernetes(prefix, log)
  await provideTools(['containerd', 'runc', '/usr/lib/cni/bridge', 'busybox', 'iptables', 'nft'], log)
  return join(prefix, 'bin')
}

async function installKubernetes(prefix: string, log: (line: string) => void): Promise<void> {
  log(`fetching Kubernetes ${kubernetesVersion} from conda-forge into ${prefix} (650 MB)`)
  mkdirSync(dirname(prefix), { recursive: true })
  const work = mkdtempSync(`${prefix}.`)
  const create = (target: string): string[] => [
    ...['create', '--yes', '--prefix', target, '--override-channels', '--channel', 'conda-forge'],
    ...condaPackages,
  ]
  try {
    // An interrupted installation must not look like a whole one.
    const staged = join(work, 'new')
    const { code, stderr } = await run(['micromamba', ...create(staged)], { timeoutMs: installMs })
    if (code !== 0) {
      const detail = code === 127 ? 'micromamba is not in the PATH' : (stderr.trim().split('\n').at(-1) ?? '')
      throw new MusterError('ERR_LAB_KUBERNETES', { detail, command: ['conda', ...create(prefix)].join(' ') })
    }
    // Another lab may have been faster.
    if (!existsSync(join(prefix, 'bin'))) renameSync(staged, prefix)
  } finally {
    rmSync(work, { recursive: true, force: true })
  }
}
