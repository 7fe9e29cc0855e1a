import { existsSync, mkdirSync } from 'node:fs'
import { homedir, tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { installDebianPackages } from '../system/debian-packages.ts'
import { MusterError } from '../errors/index.ts'
import { scratchDirectory } from '../system/disposable.ts'
import { isExecutable } from '../system/files.ts'
import { run } from './run.ts'

/** Programs that a Debian machine may lack, and the package that contains each. */
export const packageOf = {
  unshare: 'util-linux',
  ip: 'iproute2',
  nft: 'nftables',
  conntrack: 'conntrack',
  etcd: 'etcd-server',
  etcdctl: 'etcd-client',
  openssl: 'openssl',
  keepalived: 'keepalived',
  containerd: 'containerd',
  runc: 'runc',
  '/usr/lib/cni/bridge': 'containernetworking-plugins',
  busybox: 'busybox-static',
  iptables: 'iptables',
  ping: 'iputils-ping',
  ssh: 'openssh-client',
  'ssh-keygen': 'openssh-client',
  'systemd-nspawn': 'systemd-container',
  mcopy: 'mtools',
  'mkfs.vfat': 'dosfstools',
  mke2fs: 'e2fsprogs',
  'qemu-system-x86_64': 'qemu-system-x86',
} as const

export type ToolName = keyof typeof packageOf

/** Where Debian installs programs. The PATH of an ordinary user often lacks the first two. */
const systemDirectories = ['/usr/sbin', '/sbin', '/usr/bin', '/bin']

/** Which of the programs are not installed. */
export function missingTools(names: readonly ToolName[], toolRoot: string): ToolName[] {
  return names.filter((name) => pathOfTool(name, toolRoot) === undefined)
}

export function pathOfTool(name: ToolName, toolRoot: string): string | undefined {
  const directories = (labEnvironment(toolRoot)['PATH'] ?? '').split(':')
  return directories.map((directory) => resolve(directory, name)).find(isExecutable)
}

/** A directory in the user's cache. */
export function cacheDirectory(name: string): string {
  return join(process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache'), 'muster', name)
}

/** Environment of everything that runs in a lab: a PATH with the tools, and only a few of the user's variables. */
export function labEnvironment(toolRoot: string): Record<string, string> {
  const inherited = Object.entries(process.env).filter(
    (entry): entry is [string, string] =>
      entry[1] !== undefined &&
      /^(PATH|HOME|LANG|LC_.*|TERM|TMPDIR|TZ|XDG_CONFIG_HOME|NO_COLOR|NODE_COMPILE_CACHE|MUSTER_(?!ROOT$|SOCKET$|HOST$).*|K3S_CONTRACT_.*)$/.test(
        entry[0],
      ),
  )
  const environment: Record<string, string> = Object.fromEntries(inherited)
  const directories = (environment['PATH'] ?? '').split(':').filter(Boolean)
  const unpacked = toolRoot === '' ? [] : systemDirectories.map((directory) => join(toolRoot, directory))
  environment['PATH'] = [...new Set([...unpacked, ...directories, ...systemDirectories])].join(':')
  if (toolRoot !== '') {
    const triplet = process.arch === 'arm64' ? 'aarch64-linux-gnu' : 'x86_64-linux-gnu'
    environment['LD_LIBRARY_PATH'] = ['usr/lib', 'lib']
      .map((directory) => join(toolRoot, directory, triplet))
      .join(':')
  }
  return environment
}

/**
 * Gets missing programs: as root by installing Debian packages (without starting services), otherwise by unpacking them
 * into the user's cache. Returns the directory into which they were unpacked; empty if the machine has them installed.
 * Throws ERR_LAB_TOOLS with the names of all missing programs.
 */
export async function provideTools(
  names: readonly ToolName[],
  log: (line: string) => void,
  cache: string = cacheDirectory('tools'),
): Promise<string> {
  const toolRoot = existsSync(cache) ? cache : ''
  const missing = missingTools(names, toolRoot)
  if (missing.length === 0) return missingTools(names, '').length === 0 ? '' : toolRoot
  const packages = [...new Set(missing.map((name) => packageOf[name]))].toSorted()
  log(`fetching Debian packages: ${packages.join(', ')}`)
  const isRoot = process.getuid?.() === 0
  const detail = isRoot ? await installDebianPackages(packages, log) : await unpackPackages(packages, cache)
  const found = isRoot ? '' : cache
  const still = missingTools(names, found)
  if (detail === '' && still.length === 0) return found
  throw new MusterError('ERR_LAB_TOOLS', {
    names: missing.join(', '),
    packages: packages.join(' '),
    detail: detail === '' ? `${still.join(', ')} not found afterwards` : detail,
  })
}

/** Unpacks the packages and their missing dependencies without installing them. Returns the error; empty if none. */
async function unpackPackages(packages: readonly string[], cache: string): Promise<string> {
  const simulated = await run(['apt-get', '--simulate', '--no-install-recommends', 'install', ...packages], {
    timeoutMs: 120_000,
  })
  if (simulated.code !== 0) return lastLine(simulated.stderr)
  const wanted = [...simulated.stdout.matchAll(/^Inst (\S+)/gm)].map((match) => match[1] ?? '')
  using directory = scratchDirectory(join(tmpdir(), 'muster-tools-'))
  const script = 'cd "$1"; shift; exec apt-get download "$@"'
  const download = await run(['sh', '-c', script, 'sh', directory.path, ...wanted], { timeoutMs: 600_000 })
  if (download.code !== 0) return lastLine(download.stderr)
  mkdirSync(cache, { recursive: true, mode: 0o755 })
  const unpack = 'for file in "$1"/*.deb; do dpkg -x "$file" "$2" || exit 1; done'
  const unpacked = await run(['sh', '-c', unpack, 'sh', directory.path, cache], { timeoutMs: 300_000 })
  return unpacked.code === 0 ? '' : lastLine(unpacked.stderr)
}

function lastLine(text: string): string {
  return text.trim().split('\n').at(-1) ?? ''
}
