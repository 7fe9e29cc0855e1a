import { basename, join } from 'node:path'
import { machineMac } from './addresses.ts'
import type { VirtualMachine, MachineSettings } from './state.ts'
import type { Architecture } from '../../system/architectures.ts'

/** Paths of one machine's files and sockets. */
export interface MachinePaths {
  readonly disk: string
  readonly variables: string
  /** Everything that the machine has written to its serial console since its first start. */
  readonly console: string
  readonly consoleSocket: string
  readonly monitor: string
  readonly guestAgent: string
  /** Socket of the machine's switch port. */
  readonly port: string
  /** Directory with the state of its TPM, and the socket of that. */
  readonly tpm: string
  readonly tpmSocket: string
  /** Output of QEMU itself. */
  readonly log: string
}

export function machinePaths(directory: string): MachinePaths {
  const at = (name: string): string => join(directory, name)
  return {
    disk: at('disk.raw'),
    variables: at('variables.fd'),
    console: at('console.log'),
    consoleSocket: at('console.sock'),
    monitor: at('monitor.sock'),
    guestAgent: at('guest.sock'),
    port: at('port.sock'),
    tpm: at('tpm'),
    tpmSocket: at('tpm.sock'),
    log: at('qemu.log'),
  }
}

/** Sizes of a machine's data disks, by their files. */
export function dataDisksOf(
  directory: string,
  { dataDiskBytes = [] }: MachineSettings,
): ReadonlyMap<string, number> {
  return new Map(dataDiskBytes.map((bytes, index) => [join(directory, `data${index + 1}`), bytes]))
}

/** Differences of one start of a machine from the lab's settings. */
export interface StartOptions {
  /** Disk as `nbd+unix:///?socket=PATH` or a `.qcow2` file; default: the machine's own file. */
  readonly disk?: string
  /** A NoCloud volume or a config drive, in a CD drive of the chipset: SATA, or IDE on `pc`. */
  readonly seed?: string
  /** `pc` is the i440fx, Proxmox's default. */
  readonly chipset?: 'q35' | 'pc'
  /** File of an additional disk, which the kernel finds before the machine's own. */
  readonly otherDisk?: string
  /** Files of more disks, which the kernel finds in this order. Each has its file name as its serial number. */
  readonly dataDisks?: readonly string[]
  /** The firmware tries the network first, and the machine has no ISO. */
  readonly netboot?: 'PXE' | 'HTTP'
  /** QEMU exits instead of rebooting. */
  readonly exitsAtReboot?: boolean
  /** A second network card on the same switch port, for a bond. */
  readonly hasTwoCards?: boolean
  /** Time of the hardware clock at power-on, for example `1970-01-01`; default: the current time. */
  readonly clock?: string
  /** The system's serial number in the firmware. */
  readonly serial?: string
  /** A string in the firmware's SMBIOS tables (type 11). */
  readonly oemString?: string
  /** A second network card, which connects only these ports of the host's loopback. Needs socat. */
  readonly hostPorts?: HostPorts
}

interface HostPorts {
  /** The machine reaches it at `forwardedAddress`. */
  readonly forwarded: number
  /** Leads to the machine's sshd. */
  readonly ssh: number
}

export const forwardedAddress = '10.0.2.100'

/** Name of the guest agent's port in QEMU's monitor. */
export const guestAgentPort = 'guest'

/** Name of the SCSI bus for ISOs. */
const mediaBus = 'media'
const usbBus = 'usb'

/** Monitor commands that give a running machine an ISO in an additional drive, or a USB stick. */
export function insertOrders(
  name: string,
  image: string,
  kind: 'cd' | 'stick',
): { execute: string; arguments: object }[] {
  const file = { driver: 'file', filename: image, 'read-only': true }
  const [driver, bus] = kind === 'cd' ? ['scsi-cd', mediaBus] : ['usb-storage', usbBus]
  return [
    { execute: 'blockdev-add', arguments: { driver: 'raw', 'node-name': name, 'read-only': true, file } },
    { execute: 'device_add', arguments: { driver, bus: `${bus}.0`, drive: name, id: name } },
  ]
}

/**
 * QEMU's command line for a machine with UEFI. The disk comes before the ISO in the boot order, so that a machine
 * installs once and then boots from its disk with the same command line.
 */
export function qemuArguments(
  machine: Pick<VirtualMachine, 'name' | 'index' | 'uuid' | 'diskSerial' | 'directory'>,
  settings: MachineSettings,
  special: StartOptions = {},
): string[] {
  const paths = machinePaths(machine.directory)
  const { otherDisk, seed, clock, hostPorts, oemString, serial } = special
  return [
    ...['-name', machine.name, '-uuid', machine.uuid],
    ...['-nodefaults', '-no-user-config', '-display', 'none'],
    ...boardArguments(settings, special),
    ...(settings.isSecure ? secureArguments(paths) : []),
    ...(settings.accelerator === 'tcg' && !settings.isSecure ? oemArguments(fixedAddresses) : []),
    ...(oemString === undefined ? [] : oemArguments(oemString)),
    ...(serial === undefined ? [] : ['-smbios', options({ type: '1', serial })]),
    ...['-smp', '1', '-m', String(settings.memoryMiB)],
    ...drive({ if: 'pflash', unit: '0', format: 'raw', readonly: 'on', file: settings.firmware.code }),
    ...drive({ if: 'pflash', unit: '1', format: 'raw', file: paths.variables }),
    ...(clock === undefined ? [] : ['-rtc', `base=${clock}`]),
    ...(otherDisk === undefined
      ? []
      : [
          ...drive({ ...diskOptions(otherDisk), id: 'other' }),
          ...device({ '': 'virtio-blk-pci', drive: 'other', serial: 'other' }),
        ]),
    ...drive(diskOptions(special.disk ?? paths.disk)),
    ...device({ '': 'virtio-blk-pci', drive: 'disk', serial: machine.diskSerial, bootindex: '1' }),
    ...(seed === undefined
      ? []
      : [
          ...drive({ if: 'none', id: 'seed', format: 'raw', readonly: 'on', file: seed }),
          ...device({ '': 'ide-cd', drive: 'seed' }),
        ]),
    // Media can be inserted while the machine runs, so the bus exists even without an ISO.
    ...device({ '': 'virtio-scsi-pci', id: mediaBus }),
    ...(special.dataDisks ?? [...dataDisksOf(machine.directory, settings).keys()]).flatMap((file, index) => [
      ...drive({ ...diskOptions(file), id: `data${index}` }),
      ...device({
        '': 'scsi-hd',
        bus: `${mediaBus}.0`,
        drive: `data${index}`,
        id: basename(file),
        serial: basename(file),
      }),
    ]),
    ...(settings.iso === '' || special.netboot !== undefined
      ? []
      : [
          ...drive({ if: 'none', id: 'iso', format: 'raw', readonly: 'on', file: settings.iso }),
          ...device({ '': 'scsi-cd', bus: `${mediaBus}.0`, drive: 'iso', bootindex: '2' }),
        ]),
    ...[
      '-netdev',
      options({ '': 'stream', id: 'link', server: 'off', 'addr.type': 'unix', 'addr.path': paths.port }),
    ],
    ...networkCards(machineMac(machine.index), special),
    ...(hostPorts === undefined ? [] : forwardingCard(hostPorts)),
    ...(settings.sshPort === undefined ? [] : sshCard(settings.sshPort, machine.index)),
    ...device({ '': 'virtio-rng-pci' }),
    ...device({ '': 'virtio-serial-pci' }),
    ...chardev({ '': 'socket', id: guestAgentPort, path: paths.guestAgent, server: 'on', wait: 'off' }),
    ...device({ '': 'virtserialport', chardev: guestAgentPort, name: 'org.qemu.guest_agent.0' }),
    ...chardev({
      ...{ '': 'socket', id: 'console', path: paths.consoleSocket, server: 'on', wait: 'off' },
      ...{ logfile: paths.console, logappend: 'on' },
    }),
    ...['-serial', 'chardev:console', '-qmp', `unix:${escaped(paths.monitor)},server=on,wait=off`],
    // Resets a machine that hangs, as a hardware watchdog does.
    ...device({ '': 'i6300esb' }),
    ...['-action', 'watchdog=reset'],
    ...(special.exitsAtReboot ? ['-no-reboot'] : []),
    ...(settings.hasUsb ? device({ '': 'qemu-xhci', id: usbBus }) : []),
  ]
}

function boardArguments(
  { architecture, accelerator, isSecure, processorLevel }: MachineSettings,
  { chipset = 'q35' }: StartOptions,
): string[] {
  const board =
    architecture === 'aarch64'
      ? ['-machine', 'virt,gic-version=max']
      : ['-vga', 'std', '-machine', isSecure ? 'q35,smm=on' : chipset]
  return [...board, ...acceleratorArguments(accelerator, architecture, processorLevel)]
}

/**
 * Turns the randomisation of addresses off, through a credential of systemd. QEMU 7 keeps translated x86 code by its
 * virtual address, so it would translate every program and its libraries again at each start. An image for Secure Boot
 * accepts no credentials.
 */
const fixedAddresses = 'io.systemd.credential:sysctl.extra=kernel.randomize_va_space=0'

function oemArguments(text: string): string[] {
  return ['-smbios', options({ type: '11', value: text })]
}

/** Only the firmware may write its variables. The TPM is a process of its own. */
function secureArguments({ tpmSocket }: MachinePaths): string[] {
  return [
    ...['-global', 'driver=cfi.pflash01,property=secure,value=on'],
    ...chardev({ '': 'socket', id: 'tpm', path: tpmSocket }),
    ...['-tpmdev', 'emulator,id=tpm,chardev=tpm', ...device({ '': 'tpm-crb', tpmdev: 'tpm' })],
  ]
}

/** Without a ROM or a boot index, the firmware does not try to boot from a card. */
function networkCards(mac: string, { netboot, hasTwoCards }: StartOptions): string[] {
  const card = (netdev: string, more: Readonly<Record<string, string>>): string[] =>
    device({ '': 'virtio-net-pci', netdev, ...more, romfile: '' })
  const hubPort = (fields: string): string[] => ['-netdev', `hubport,hubid=0,${fields}`]
  const without = (name: string): string[] => ['-fw_cfg', `name=opt/org.tianocore/${name}Support,string=no`]
  if (hasTwoCards)
    return [
      ...['id=uplink,netdev=link', 'id=first', 'id=second'].flatMap(hubPort),
      ...card('first', { mac }),
      ...card('second', {}),
    ]
  if (netboot === undefined) return card('link', { mac })
  return [
    ...card('link', { mac, bootindex: '0' }),
    ...without('IPv6PXE'),
    ...(netboot === 'HTTP' ? without('IPv4PXE') : []),
  ]
}

/** Each machine gets another subnet, so that no two announce the same address. */
function sshCard(firstPort: number, index: number): string[] {
  const [net, hostfwd] = [`10.79.${index}.0/24`, `tcp:127.0.0.1:${firstPort + index - 1}-:22`]
  return [
    ...['-netdev', options({ '': 'user', id: 'ssh', restrict: 'on', ipv6: 'off', net, hostfwd })],
    ...device({ '': 'virtio-net-pci', netdev: 'ssh', romfile: '' }),
  ]
}

function forwardingCard({ forwarded: port, ssh }: HostPorts): string[] {
  const guestfwd = `tcp:${forwardedAddress}:${port}-cmd:socat STDIO TCP:127.0.0.1:${port}`
  const hostfwd = `tcp:127.0.0.1:${ssh}-:22`
  return [
    ...['-netdev', options({ '': 'user', id: 'host', restrict: 'on', ipv6: 'off', guestfwd, hostfwd })],
    ...device({ '': 'virtio-net-pci', netdev: 'host', romfile: '' }),
  ]
}

/**
 * Emulated processor: an old AMD model, which is fast to emulate. On Intel models each process has two page tables, and
 * every system call costs QEMU its cached address translations. Without SSSE3, hashes use plain instructions, which
 * QEMU translates, not vector ones, which it computes one by one. For newer models the kernel would load more drivers.
 */
const emulatedProcessor = 'Opteron_G3,-sse4a,-misalignsse'

/** For a root that needs x86-64-v2 or v3. QEMU emulates no more than that. */
const newerProcessor = 'max'

/** On older arm64 models, each process has two page tables too. The extensions that are off are slow to emulate. */
const emulatedArmProcessor = 'max,pauth=off,sve=off,sme=off,lpa2=off'

/** Size of QEMU's cache for translated code, in MiB. Holds one boot with an agent. QEMU empties it when it is full. */
const translatedMiB = 1_024

/** QEMU's options for the accelerator and the processor. */
export function acceleratorArguments(
  accelerator: MachineSettings['accelerator'],
  architecture?: Architecture,
  level = 1,
): string[] {
  const processor =
    architecture === 'aarch64' ? emulatedArmProcessor : level > 1 ? newerProcessor : emulatedProcessor
  return accelerator === 'kvm'
    ? ['-accel', 'kvm', '-cpu', 'host']
    : ['-accel', `tcg,thread=multi,tb-size=${translatedMiB}`, '-cpu', processor]
}

/**
 * Options of a raw, sparse disk file. `unsafe` skips syncs of the host's own disk. Killing QEMU does not need them:
 * everything that was confirmed to the machine is in the host's page cache and outlives QEMU. (qcow2 would keep tables
 * in QEMU's memory.) To lose the data in a disk's own volatile cache as well, use a disk over NBD.
 */
function diskOptions(disk: string): Record<string, string> {
  return disk.startsWith('nbd')
    ? { if: 'none', id: 'disk', format: 'raw', file: disk, cache: 'writeback', discard: 'unmap' }
    : {
        if: 'none',
        id: 'disk',
        format: disk.endsWith('.qcow2') ? 'qcow2' : 'raw',
        file: disk,
        cache: 'unsafe',
        discard: 'unmap',
      }
}

function drive(fields: Readonly<Record<string, string>>): string[] {
  return ['-drive', options(fields)]
}

function device(fields: Readonly<Record<string, string>>): string[] {
  return ['-device', options(fields)]
}

function chardev(fields: Readonly<Record<string, string>>): string[] {
  return ['-chardev', options(fields)]
}

/** `value,name=value,…`: a field with an empty name is written without its name. */
function options(fields: Readonly<Record<string, string>>): string {
  return Object.entries(fields)
    .map(([name, value]) => (name === '' ? value : `${name}=${escaped(value)}`))
    .join(',')
}

/** A comma separates options, so a literal comma is doubled. */
function escaped(value: string): string {
  return value.replaceAll(',', ',,')
}
