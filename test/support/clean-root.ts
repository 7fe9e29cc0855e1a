// Debian systems of their own, for tests of what somebody gets who installs muster on a new machine.
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  renameSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { type Finished, run } from '../../src/lab/run.ts'
import { debianSources } from '../../src/os/image/apt-sources.ts'
import { removeTree } from '../../src/os/image/remove-tree.ts'
import { timeFactor } from './time-factor.ts'

/** Its `nodejs` is Node 20. */
const release = 'trixie'

/** `git` is for npm, etcd and `iputils-ping` for labs. All else is what muster depends on. */
const packages = [
  'ca-certificates',
  'dbus',
  'etcd-client',
  'etcd-server',
  'git',
  'iproute2',
  'iputils-ping',
  'kmod',
  'nftables',
  'nodejs',
  'systemd-sysv',
]

const cache = fileURLToPath(new URL('../../.cache/clean-root/', import.meta.url))

/** The registry's certificate may be one that only this machine knows. */
const certificates = ['NODE_EXTRA_CA_CERTS', 'SSL_CERT_FILE']

/** Makes the Debian system that all clean roots begin with, once per checkout. Returns its directory. */
export async function provideCleanRoot(): Promise<string> {
  const key = createHash('sha256')
    .update([release, ...packages].join(' '))
    .digest('hex')
    .slice(0, 12)
  const directory = join(cache, key)
  if (existsSync(directory)) return directory
  const mirror = debianSources(release).find((line) => line.includes(` ${release} `))
  if (mirror === undefined) throw new Error(`apt has no mirror of Debian ${release}`)
  const part = `${directory}.part`
  removeTree(part)
  mkdirSync(cache, { recursive: true })
  const made = await run(
    [
      ...['mmdebstrap', '--quiet', '--variant=apt', '--mode=root', '--format=directory'],
      ...['--aptopt=Apt::Install-Recommends "false"', '--dpkgopt=force-unsafe-io'],
      ...['--dpkgopt=path-exclude=/usr/share/doc/*', '--dpkgopt=path-exclude=/usr/share/locale/*'],
      ...[`--include=${packages.join(',')}`, release, part, mirror],
    ],
    { timeoutMs: 900_000 * timeFactor },
  )
  if (made.code !== 0) throw new Error(`the clean root could not be made: ${made.stderr.slice(-2_000)}`)
  renameSync(part, directory)
  return directory
}

/** One copy of the clean root, which keeps what its commands change. */
export class CleanRoot {
  readonly #base: string
  readonly #directory: string

  constructor(base: string) {
    this.#base = base
    this.#directory = mkdtempSync(join(cache, 'run-'))
    for (const name of ['upper', 'work', 'merged', 'shared']) mkdirSync(join(this.#directory, name))
  }

  /** Copies a file or directory to /shared, where the commands find it. */
  share(from: string, name: string): void {
    cpSync(from, join(this.#directory, 'shared', name), { recursive: true })
  }

  /**
   * Runs a script in the root, in a directory of its own that all scripts share, and returns what it printed. Throws that if
   * the script fails. The network is one card without a cable, and with `registry` that of this machine, with npm and its
   * settings.
   */
  async run(script: string, { registry = false }: { readonly registry?: boolean } = {}): Promise<string> {
    const variables = `HOME=/home/user PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin LANG=C.UTF-8`
    const enter = `${registry ? registryMounts() : ownNetwork}
enter env -i ${variables} ${registry ? registryVariables() : ''} sh -exc "exec 2>&1; cd; $1"`
    const ran = await this.#enter(enter, registry ? [] : ['--net'], script)
    if (ran.code === 0) return ran.stdout
    throw new Error(`exit ${ran.code}: ${script}\n${ran.stderr}${ran.stdout.slice(-6_000)}`)
  }

  /** Starts the system with systemd, runs a script when it is up, and returns what that printed. Throws like `run`. */
  async boot(script: string): Promise<string> {
    const shared = join(this.#directory, 'shared')
    const units = join(this.#directory, 'upper/etc/systemd/system')
    mkdirSync(join(units, 'multi-user.target.wants'), { recursive: true })
    writeFileSync(join(units, 'script.service'), scriptUnit)
    symlinkSync('../script.service', join(units, 'multi-user.target.wants/script.service'))
    writeFileSync(join(shared, 'script'), script)
    const enter = `${ownNetwork}
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs tmpfs run
enter env -i container=test /lib/systemd/systemd --show-status=false --unit=multi-user.target`
    const ran = await this.#enter(enter, ['--net', '--cgroup'], '')
    const read = (name: string): string => {
      const file = join(shared, name)
      return existsSync(file) ? readFileSync(file, 'utf8') : ''
    }
    if (read('status') === '0\n') return read('output')
    throw new Error(`exit ${read('status')}: ${script}\n${ran.stderr}${ran.stdout}${read('output')}`)
  }

  /** Runs commands in namespaces of their own, in the root, whose devices are few. */
  #enter(commands: string, namespaces: readonly string[], script: string): Promise<Finished> {
    const mounts = `set -e
cd '${this.#directory}'
mount -t overlay overlay -o lowerdir='${this.#base}',upperdir=upper,workdir=work merged
cd merged
mkdir -p home/user shared
mount -t tmpfs tmpfs dev
mkdir dev/net dev/pts dev/shm
for device in null zero full random urandom tty net/tun; do
  touch "dev/$device"
  mount --bind "/dev/$device" "dev/$device"
done
ln -s /proc/self/fd dev/fd
mount -t devpts devpts dev/pts -o newinstance,ptmxmode=666
ln -s pts/ptmx dev/ptmx
mount -t proc proc proc
mount -t sysfs sysfs sys
mount --bind ../shared shared
# A lab enters namespaces, which would lead out of a mere chroot.
enter() {
  mkdir -p old
  pivot_root . old
  umount -l old
  # As on a machine. Otherwise a service would not see the credentials that systemd mounts for it.
  mount --make-rshared /
  exec chroot . "$@"
}
`
    const own = ['--mount', '--pid', '--uts', '--ipc', '--fork', '--kill-child', ...namespaces]
    return run(['unshare', ...own, 'sh', '-c', `${mounts}${commands}`, 'sh', script], {
      timeoutMs: 600_000 * timeFactor,
    })
  }

  remove(): void {
    removeTree(this.#directory)
  }
}

const ownNetwork = `ip link set lo up
ip link add eth0 type veth peer name cable
ip addr add 192.0.2.1/24 dev eth0
ip link set eth0 up
ip link set cable up`

/** Runs the script of `boot`, and ends the system. */
const scriptUnit = `[Unit]
After=dbus.service
SuccessAction=poweroff-force
FailureAction=poweroff-force
[Service]
Type=oneshot
Environment=HOME=/home/user
WorkingDirectory=/home/user
TimeoutStartSec=600
ExecStart=/bin/sh -ex /shared/script
ExecStopPost=/bin/sh -c 'echo "$EXIT_STATUS" > /shared/status'
StandardOutput=file:/shared/output
StandardError=inherit
`

/** npm and its cache come from this machine: Debian's npm would be 400 packages. */
function registryMounts(): string {
  const npm = dirname(dirname(realpathSync(execFileSync('which', ['npm'], { encoding: 'utf8' }).trim())))
  const files = ['/etc/resolv.conf', '/etc/hosts', ...certificates.flatMap((name) => process.env[name] ?? [])]
  return `mkdir -p usr/lib/node_modules/npm home/user/.npm
mount --bind -o ro '${npm}' usr/lib/node_modules/npm
ln -sf ../lib/node_modules/npm/bin/npm-cli.js usr/bin/npm
mkdir -p '${npmSetting('cache')}'
mount --bind '${npmSetting('cache')}' home/user/.npm
${files.map((file) => `mkdir -p ".${dirname(file)}"; cp -L '${file}' ".${file}"`).join('\n')}`
}

function registryVariables(): string {
  const set = certificates.flatMap((name) =>
    process.env[name] === undefined ? [] : [`${name}='${process.env[name]}'`],
  )
  return [`npm_config_registry='${npmSetting('registry')}'`, ...set].join(' ')
}

function npmSetting(name: string): string {
  return execFileSync('npm', ['config', 'get', name], { encoding: 'utf8' }).trim()
}
