import { orElse } from '../../core/model/or-else.ts'
import { openMedia } from '../../os/image/media.ts'
import { processorLevelIn, ukiHeadBytes } from '../../os/model/uki.ts'
import { constants, copyFileSync, existsSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { newNetwork } from '../../client/operator.ts'
import { readIsoFiles } from '../../os/model/iso9660.ts'
import { imageFiles, k3sMark } from '../../os/model/layout.ts'
import { sectionContent } from '../../os/model/pe.ts'
import { MusterError, usage } from '../../errors/index.ts'
import { readAt } from '../../system/read-at.ts'
import { shortListening } from '../cloud-config.ts'
import { isAlive } from '../processes.ts'
import { thisProgram } from '../../system/this-program.ts'
import { findAccelerator } from './accelerator.ts'
import { machinesMax, type VmNetworkMode } from './addresses.ts'
import { clearVms } from './down.ts'
import { makeMachine, switchOn } from './machines.ts'
import { machinePaths, type StartOptions } from './qemu.ts'
import {
  type Accelerator,
  type MachineSettings,
  runningVmState,
  updateVmState,
  vmHome,
  type VmState,
} from './state.ts'
import { openPort, startSwitchProcess } from './switch-service.ts'
import { provideFirmware } from './tools.ts'
import { type Architecture, architectureNamed } from '../../system/architectures.ts'
import { openFile, scratchDirectory } from '../../system/disposable.ts'
import { isoArchitecture } from './iso-architecture.ts'

/** Options of a new lab of machines. */
export interface VmOptions extends Pick<MachineSettings, 'dataDiskBytes' | 'sshPort' | 'hasUsb'> {
  readonly name?: string
  readonly nodes?: number
  /** Number of machines that found the cluster; default: all of them. */
  readonly expect?: number
  /** ISO that all machines boot. Empty: none, so that nothing is installed. */
  readonly iso: string
  /** Default: that of the ISO. */
  readonly architecture?: Architecture | undefined
  /** Text of the cloud-config on the ISO; default: one with a new token that installs automatically. */
  readonly config?: string
  /** More cloud-config behind that default, for example what a test needs on each machine. */
  readonly more?: string
  /** More lines for its `install:` block. */
  readonly install?: string
  /** Whether the machines run k3s by that default; without it they start sooner. Default yes. */
  readonly k3s?: boolean
  /** Gives the machines Secure Boot in setup mode and a TPM. By that default, they then encrypt their disks. */
  readonly secureBoot?: boolean
  /** Puts a cloud-config into an ISO file, in place. */
  readonly inject: (iso: string, config: string) => Promise<void>
  readonly diskBytes?: number
  /** Default: what the k3s on the ISO needs. */
  readonly memoryMiB?: number
  readonly network?: VmNetworkMode
  /** Whether to switch the machines on; default yes. */
  readonly start?: boolean
  /** Command that starts muster; default: this source tree or bundle. */
  readonly program?: readonly string[]
  /** Receives progress messages, one line at a time. */
  readonly say?: (line: string) => void
}

export const vmDefaults: {
  readonly name: string
  readonly nodes: number
  readonly diskMiB: number
  /** For a machine without k3s, or with its double. */
  readonly memoryMiB: number
  /** For a machine with a real k3s: what a server needs. */
  readonly k3sMemoryMiB: number
} = { name: 'default', nodes: 3, diskMiB: 8_192, memoryMiB: 768, k3sMemoryMiB: 2_048 }

/**
 * Creates the machines and switches them on; does not wait for a cluster. If it fails, it removes everything. Throws
 * ERR_VM_EXISTS, ERR_LAB_TOOLS, ERR_VM_IMAGE, ERR_VM_START, ERR_VM_SWITCH, ERR_USAGE.
 */
export async function startVms(options: VmOptions): Promise<VmState> {
  const name = options.name ?? vmDefaults.name
  const nodes = options.nodes ?? vmDefaults.nodes
  if (nodes < 1 || nodes > machinesMax) {
    throw usage(`a lab has 1 to ${machinesMax} machines, not ${nodes}`)
  }
  const directory = vmHome.directoryOf(name)
  refusePresent(name)
  checkSocketPath(directory)
  const architecture = architectureOf(options)
  const isSecure = options.secureBoot === true
  const firmware = await provideFirmware(architecture, isSecure, options.say)
  if (!vmHome.create(name)) {
    refusePresent(name)
    // After a reboot of this machine, the directory of a previous lab may still exist.
    await clearVms(name)
    if (!vmHome.create(name)) throw new MusterError('ERR_VM_EXISTS', { name, count: 0 })
  }
  try {
    const network = options.network ?? 'dhcp'
    const accelerator = await probeAccelerator(options.iso, directory, architecture)
    const settings: MachineSettings = {
      iso: await provideIso(options, directory, name, accelerator),
      diskBytes: options.diskBytes ?? vmDefaults.diskMiB * 2 ** 20,
      dataDiskBytes: options.dataDiskBytes,
      sshPort: options.sshPort,
      hasUsb: options.hasUsb,
      memoryMiB: options.memoryMiB ?? memoryNeeded(options.iso),
      architecture,
      processorLevel: processorLevelOf(options.iso),
      accelerator,
      firmware,
      isSecure,
    }
    const state: VmState = {
      version: 1,
      name,
      directory,
      network,
      settings,
      switch: await startSwitchProcess(options.program ?? thisProgram(), directory, network),
      machines: [],
      faults: [],
      startedAt: new Date().toISOString(),
    }
    vmHome.save(state)
    for (let index = 1; index <= nodes; index++) await addMachine(name, options.start ?? true)
    vmHome.created(name)
    return runningVmState(name)
  } catch (error) {
    await clearVms(name)
    throw error
  }
}

/** Throws ERR_VM_EXISTS if a lab with this name runs or is being created. */
function refusePresent(name: string): void {
  const existing = vmHome.load(name)
  if ((existing !== undefined && isAlive(existing.switch)) || vmHome.isBeingMade(name))
    throw new MusterError('ERR_VM_EXISTS', { name, count: existing?.machines.length ?? 0 })
}

/** Throws ERR_VM_IMAGE, ERR_IMAGE_ARCHITECTURE. */
function architectureOf({ iso, architecture }: OtherIso): Architecture {
  if (iso === '') return architecture ?? 'x86_64'
  if (!existsSync(iso)) throw new MusterError('ERR_VM_IMAGE', { path: iso, detail: 'there is no such file' })
  return isoArchitecture(iso, readFromIso(iso, imageFiles.manifest), architecture)
}

function processorLevelOf(iso: string): number {
  return orElse(() => processorLevelIn(openMedia(iso).read(imageFiles.installed, ukiHeadBytes)), 1)
}

/** How the machines of an ISO would run. Installs QEMU if it is missing. Throws as `startVms` does. */
export async function acceleratorFor(
  media: OtherIso,
  work: string,
  say: (line: string) => void,
): Promise<Accelerator> {
  const architecture = architectureOf(media)
  await provideFirmware(architecture, false, say)
  return probeAccelerator(media.iso, work, architecture)
}

/** The ISO of a machine that differs from the rest of its lab, for example in its architecture. */
export type OtherIso = Pick<VmOptions, 'iso' | 'architecture' | 'inject' | 'say'>

/** Settings for a machine that boots a copy of this ISO with the configuration of the lab. */
async function settingsFor(other: OtherIso, { directory, settings }: VmState): Promise<MachineSettings> {
  const architecture = architectureOf(other)
  const firmware = await provideFirmware(architecture, settings.isSecure === true, other.say)
  const iso = join(mkdtempSync(join(directory, 'iso-')), 'muster.iso')
  copyFileSync(other.iso, iso, constants.COPYFILE_FICLONE)
  if (settings.iso !== '') await other.inject(iso, readFileSync(join(directory, 'config.yaml'), 'utf8'))
  const accelerator = await probeAccelerator(iso, directory, architecture)
  const memoryMiB = Math.max(settings.memoryMiB, memoryNeeded(iso))
  return {
    ...settings,
    iso,
    architecture,
    processorLevel: processorLevelOf(iso),
    firmware,
    accelerator,
    memoryMiB,
  }
}

/** Adds a machine to a running lab and, unless `start` is false, switches it on. Returns its name. */
export async function addMachine(name: string, start = true, other?: OtherIso): Promise<string> {
  const state = runningVmState(name)
  const settings = other && (await settingsFor(other, state))
  const next = Math.max(0, ...state.machines.map((machine) => machine.index)) + 1
  const index = vmHome.addDirectory(state, 'm', next, machinesMax)
  if (index === undefined) throw usage(`a lab has at most ${machinesMax} machines`)
  const machine = {
    ...makeMachine(state.directory, index, settings ?? state.settings),
    ...(settings && { settings }),
  }
  updateVmState(name, (latest) => ({ ...latest, machines: [...latest.machines, machine] }))
  if (start) await startMachine(name, machine.name)
  return machine.name
}

/** Opens the switch port of a machine and switches the machine on. */
export async function startMachine(
  name: string,
  machineName: string,
  options: StartOptions = {},
): Promise<void> {
  const state = runningVmState(name)
  const machine = state.machines.find((each) => each.name === machineName)
  if (machine === undefined) return
  await openPort(state.directory, machine.name, machine.index, machinePaths(machine.directory).port)
  const started = await switchOn(machine, machine.settings ?? state.settings, options)
  updateVmState(name, (latest) => ({
    ...latest,
    machines: latest.machines.map((each) => (each.name === machineName ? started : each)),
  }))
}

/** Path of the ISO for all machines: a copy that contains the cloud-config. */
async function provideIso(
  options: VmOptions,
  directory: string,
  name: string,
  accelerator: Accelerator,
): Promise<string> {
  if (options.iso === '') return ''
  const iso = join(directory, 'muster.iso')
  copyFileSync(options.iso, iso, constants.COPYFILE_FICLONE)
  const config = options.config ?? newConfig(directory, name, options, accelerator)
  writeFileSync(join(directory, 'config.yaml'), config, { mode: 0o600 })
  await options.inject(iso, config)
  return iso
}

/** A cloud-config with which a machine installs itself, reboots, and bootstraps a cluster with the others. */
function newConfig(
  directory: string,
  name: string,
  {
    nodes = vmDefaults.nodes,
    expect = nodes,
    k3s = true,
    more = '',
    install = '',
    secureBoot,
    dataDiskBytes = [],
  }: VmOptions,
  accelerator: Accelerator,
): string {
  const isSlow = accelerator === 'tcg'
  // An emulated machine may need minutes for its network card, and would bootstrap a second cluster meanwhile.
  const listening = isSlow ? '' : shortListening(expect)
  const tokenName = `vm-${name}`.slice(0, 32).replace(/-+$/, '')
  const { token, operatorKey } = newNetwork({ name: tokenName })
  writeFileSync(join(directory, 'operator.key'), `${operatorKey.privateKeyText}\n`, { mode: 0o600 })
  return `#cloud-config
# The same bytes on every machine of this lab.
install:
  auto: true
  device: ${dataDiskBytes.length === 0 ? 'auto' : '/dev/vda'}
  reboot: true
${secureBoot === true ? '  encrypt: tpm\n' : ''}${install}muster:
  token: ${token}
  admission: open
  bootstrap:
    expect: ${expect}
${listening}${k3s ? (isSlow ? etcdPatience : '') : noK3s}${isSlow ? patience : ''}${more}`
}

const noK3s = `  k3s:
    enabled: false
`

/** etcd, whose messages all pass through the overlay, must not take a busy leader for dead. */
export const etcdPatience = `  k3s:
    server_args:
      - --etcd-arg=heartbeat-interval=2000
      - --etcd-arg=election-timeout=20000
`

/**
 * Slower timers for emulated machines, which run JavaScript much more slowly. They should spend little time on probing
 * each other.
 */
export const patience = `  timers:
    probe_interval: 10s
    probe_timeout: 5s
    gossip_interval: 1s
    leader_timeout: 20s
    accept_timeout: 15s
    init_timeout: 30m
`

/** Memory in MiB for a machine that boots this ISO. */
export function memoryNeeded(iso: string): number {
  const release = iso === '' ? '' : Buffer.from(readEntry(iso, '.osrel')).toString()
  return release.split('\n').includes(k3sMark) ? vmDefaults.k3sMemoryMiB : vmDefaults.memoryMiB
}

/** A section of the boot entry on an ISO. */
function readEntry(iso: string, section: string): Uint8Array {
  const content = sectionContent(readFromIso(iso, imageFiles.installed), section)
  if (content !== undefined) return content
  throw new MusterError('ERR_VM_IMAGE', { path: iso, detail: `its boot entry has no ${section}` })
}

/** Tests the accelerator with the kernel on the ISO. */
async function probeAccelerator(
  iso: string,
  directory: string,
  architecture: Architecture,
): Promise<Accelerator> {
  if (architectureNamed(process.arch) !== architecture) return 'tcg'
  // The test boots a PC. On an arm64 host, only MUSTER_VM_ACCELERATOR selects KVM.
  if (iso === '' || architecture !== 'x86_64') return findAccelerator(undefined)
  const content = readEntry(iso, '.linux')
  using scratch = scratchDirectory(join(directory, 'probe-'))
  const kernel = join(scratch.path, 'kernel')
  writeFileSync(kernel, content)
  return await findAccelerator(kernel)
}

function readFromIso(iso: string, name: string): Uint8Array {
  using file = openFile(iso, 'r')
  const read = (offset: number, bytes: number): Buffer | undefined => readAt(file.fd, offset, bytes)
  const found = readIsoFiles(read)?.find(({ path }) => path === `${imageFiles.directory}/${name}`)
  const content = found && read(found.offset, found.bytes)
  if (content === undefined) throw new MusterError('ERR_VM_IMAGE', { path: iso, detail: `it has no ${name}` })
  return content
}

/** Maximum length of a Unix socket's path on Linux, without the terminating zero byte. */
const socketPathMax = 107

function checkSocketPath(directory: string): void {
  const longest = machinePaths(join(directory, `m${machinesMax}`)).consoleSocket
  if (longest.length <= socketPathMax) return
  throw usage(`${directory} is too long for a socket path: use a shorter directory`)
}
