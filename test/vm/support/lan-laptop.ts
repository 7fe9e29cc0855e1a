import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { chownSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { leaseOf } from '../../../src/lab/vm/addresses.ts'
import { openPort } from '../../../src/lab/vm/switch-service.ts'
import type { VmLab } from '../../../src/lab/vm/vm-lab.ts'
import { repository } from '../../../src/os/image/kit.ts'
import { version } from '../../../src/version.ts'
import type { NetHost } from '../../support/netns.ts'

const user = 65_534
/** Its place on the switch, behind those of all machines. */
const index = 100

/** Arguments for a QEMU without a machine, which is the cable between a tap device and the machines' switch. */
export async function cableTo({ state: { directory } }: VmLab, tap: string): Promise<string[]> {
  const socket = join(directory, 'laptop.sock')
  await openPort(directory, 'laptop', index, socket)
  const ends = [
    `tap,id=laptop,ifname=${tap},script=no,downscript=no,vnet_hdr=off`,
    `stream,id=switch,server=off,addr.type=unix,addr.path=${socket}`,
    ...['laptop', 'switch'].map((end) => `hubport,hubid=0,id=to-${end},netdev=${end}`),
  ].flatMap((end) => ['-netdev', end])
  return ['-machine', 'none', '-nodefaults', '-display', 'none', ...ends]
}

/** Connects a host to the machines' switch, and to nothing else. */
export async function plugIn(host: NetHost, lab: VmLab): Promise<void> {
  const setup = [
    'link del eth0',
    'tuntap add eth0 mode tap',
    `addr add ${leaseOf(index)}/24 dev eth0`,
    'link set eth0 up',
  ]
  for (const line of setup) host.ip(...line.split(' '))
  host.spawn('qemu-system-x86_64', await cableTo(lab, 'eth0'))
}

/** An ordinary user's computer, which reaches nothing but the emulated machines. */
export class LanLaptop {
  readonly #host: NetHost
  readonly #home: string

  /** Packs this checkout, and installs the tarball with npm. */
  constructor(host: NetHost, home: string) {
    this.#host = host
    this.#home = home
    execFileSync('npm', ['pack', '--pack-destination', home], { cwd: repository, stdio: 'pipe' })
    const install = ['install', '--global', '--prefix', home, '--prefer-offline', `./muster-${version}.tgz`]
    execFileSync('npm', install, { cwd: home, stdio: 'pipe' })
    chownSync(home, user, user)
  }

  plugInto(lab: VmLab): Promise<void> {
    return plugIn(this.#host, lab)
  }

  /** Runs a shell command that must succeed, and returns its standard output. */
  async run(script: string): Promise<string> {
    const become = [`--reuid=${user}`, `--regid=${user}`, '--clear-groups']
    const path = `PATH=${this.#home}/bin:${dirname(process.execPath)}:/usr/bin:/bin`
    const shell = ['env', '-i', path, `HOME=${this.#home}`, 'sh', '-ec', `cd; ${script}`]
    const { child } = this.#host.spawn('setpriv', [...become, ...shell])
    let stdout = ''
    child.stdin.end()
    child.stdout.on('data', (text) => (stdout += String(text)))
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (text: Buffer) => process.stdout.write(text))
    await once(child, 'close')
    if (child.exitCode !== 0) throw new Error(`${script}: exit ${child.exitCode}`)
    return stdout
  }
}
