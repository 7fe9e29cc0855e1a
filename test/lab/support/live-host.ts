// Boots a machine of a lab from an ISO. The programs are the real ones, in the order of their units. This file stands in
// for the hardware and the initrd: the only disk is a file, and there is no firmware.
import { execFileSync } from 'node:child_process'
import {
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import type { Background } from '../../../src/lab/background.ts'
import { machineOf } from '../../../src/lab/hosts.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { installHost } from '../../../src/lab/machine/disk.ts'
import { readMediaFile } from '../../../src/os/disk/media-file.ts'
import { configPaths, partitionNames, systemPaths } from '../../../src/os/model/layout.ts'
import { sha256 } from '../../../src/system/sha256.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { findProgram } from '../../support/tools.ts'

const diskBytes = 4 * 2 ** 30

const windows = `label: gpt
size=100M, type=C12A7328-F81F-11D2-BA4B-00A0C93EC93B, name="EFI system partition"
size=16M, type=E3C9E316-0B5C-4DB8-817D-F92DF00215AE, name="Microsoft reserved partition"
type=EBD0A0A2-B9E5-4433-87C0-68B6B72699C7, name="Basic data partition"`

const liveBoot = `
[ ! -d /sys/firmware/efi ] || mount -t tmpfs none /sys/firmware/efi
# The early boot has a PATH of its own, and must not reach the systemd of this computer.
[ ! -e /usr/bin/systemctl ] || mount --bind "$1/usr/bin/systemctl" /usr/bin/systemctl
export MUSTER_ROOT="$1" PATH="$1/usr/bin:$PATH"
muster machine apply --early
muster machine announce &
muster install --unattended
wait`

const isoFiles = [
  'root.img',
  'installed.efi',
  'recovery.efi',
  'loader.efi',
  'manifest.json',
  'manifest.sig',
  'config.yaml',
]

interface Partition {
  readonly name: string
  readonly type: string
  readonly start: number
}

export class LiveHost {
  /** Root directory of the live system. */
  readonly root: string
  readonly disk: string
  readonly #lab: Lab
  readonly #machine: string
  #system: Background | undefined

  constructor(lab: Lab, machine: string, content: 'empty' | 'windows') {
    this.#lab = lab
    this.#machine = machine
    this.root = mkdtempSync(join(lab.state.directory, `live-${machine}-`))
    this.disk = join(this.root, 'sda')
    write(this.disk, '')
    truncateSync(this.disk, diskBytes)
    if (content === 'windows')
      execFileSync('sfdisk', ['--quiet', '--no-reread', '--no-tell-kernel', this.disk], { input: windows })
    const children = (content === 'empty' ? [] : this.partitions()).map(({ name, type }) => ({
      type: 'part',
      partlabel: name,
      parttype: type.toLowerCase(),
    }))
    const device = {
      path: this.disk,
      type: 'disk',
      size: diskBytes,
      model: 'Lab SSD',
      tran: 'sata',
      fstype: null,
      children,
    }
    const programs = {
      lsblk: `echo '${JSON.stringify({ blockdevices: [device] })}'`,
      efibootmgr: 'exit 1',
      systemctl: '',
      udevadm: '',
    }
    for (const [name, script] of Object.entries(programs))
      write(join(this.root, 'usr/bin', name), `#!/bin/sh\n${script}\n`)
    for (const root of [this.root, machineOf(lab.state, machine).root]) {
      write(join(root, 'etc/passwd'), 'root:x:0:0::/root:/bin/sh\n')
      write(join(root, 'etc/group'), 'root:x:0:\nshadow:x:42:\n')
      write(join(root, 'proc/sys/kernel/hostname'), '')
      mkdirSync(join(root, 'usr/bin'), { recursive: true })
      rmSync(join(root, 'usr/bin/ssh-keygen'), { force: true })
      symlinkSync(findProgram('ssh-keygen')!, join(root, 'usr/bin/ssh-keygen'))
    }
  }

  get hostname(): string {
    return readFileSync(join(this.root, 'etc/hostname'), 'utf8').trim()
  }

  partitions(): readonly Partition[] {
    const json = execFileSync('sfdisk', ['--json', this.disk], { encoding: 'utf8' })
    return (JSON.parse(json) as { partitiontable: { partitions: Partition[] } }).partitiontable.partitions
  }

  async boot(iso: string): Promise<void> {
    for (const name of isoFiles) write(join(this.#image, name), readMediaFile(iso, name, Infinity)!)
    this.#trustOwner(this.root)
    write(join(this.root, 'etc/machine-id'), `${sha256(this.#machine).slice(0, 32)}\n`)
    const boot = { mode: 'live', imageId: '0'.repeat(64), disk: '/cdrom', partition: '' }
    symlinkSync(iso, join(this.root, boot.disk))
    write(join(this.root, systemPaths.boot), JSON.stringify(boot))
    this.#system = await this.#lab.spawn(this.#machine, ['sh', '-ec', liveBoot, 'sh', this.root])
  }

  async printed(text: string): Promise<void> {
    await this.#system!.printed(text, 120_000 * timeFactor)
  }

  async powerOff(): Promise<void> {
    await this.#system?.stop('SIGKILL')
  }

  /** Starts the host with the ISO's image, and with the configuration and identity that the installer has written. */
  async bootFromDisk(): Promise<void> {
    const { root } = machineOf(this.#lab.state, this.#machine)
    const config = join(root, systemPaths.config)
    installHost(root, { image: this.#image, cloudConfig: '' })
    this.#trustOwner(root)
    rmSync(join(config, 'cloud-config'), { recursive: true })
    this.#askConfig(`rdump /cloud-config /machine-id /ssh ${config}`)
    write(join(root, 'etc/machine-id'), readFileSync(join(config, 'machine-id')))
    await this.#lab.start(this.#machine)
  }

  /** What the installer has noted for the agent. */
  get mayBootstrap(): string {
    return this.#askConfig(`cat /${configPaths.state}/${configPaths.mayBootstrap}`)
  }

  #askConfig(request: string): string {
    const { start } = this.partitions().find(({ name }) => name === partitionNames.config)!
    return String(
      execFileSync('debugfs', ['-R', request, `${this.disk}?offset=${start * 512}`], { stdio: 'pipe' }),
    )
  }

  get #image(): string {
    return join(this.root, systemPaths.medium, 'muster')
  }

  #trustOwner(root: string): void {
    const key = /muster\.key=([\w+/]+=)/.exec(readFileSync(join(this.#image, 'installed.efi'), 'latin1'))?.[1]
    rmSync(join(root, systemPaths.imageKeys), { recursive: true, force: true })
    write(
      join(root, systemPaths.imageKeys, 'owner.pem'),
      `-----BEGIN PUBLIC KEY-----\n${key}\n-----END PUBLIC KEY-----\n`,
    )
  }
}

function write(path: string, content: string | Uint8Array): void {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, content, { mode: 0o700 })
}
