import { existsSync } from 'node:fs'
import { readdir, readFile, readlink, realpath } from 'node:fs/promises'
import { basename, dirname, join, resolve } from 'node:path'
import { systemPaths } from '../model/layout.ts'
import type { RunProgram } from '../../core/ports.ts'
import { MusterError } from '../../errors/index.ts'
import type { DiskFacts } from '../model/disk-facts.ts'

/** The fields of a device that are used here, as `lsblk --json` prints them. */
interface LsblkDevice {
  readonly path: string
  readonly type: string
  readonly size: number | null
  readonly 'log-sec': number | null
  readonly model: string | null
  readonly serial: string | null
  readonly tran: string | null
  readonly subsystems: string | null
  readonly rm: boolean
  readonly hotplug: boolean
  readonly ro: boolean
  readonly rota?: boolean
  readonly fstype: string | null
  readonly pttype: string | null
  readonly partlabel: string | null
  readonly parttype?: string | null
  readonly partuuid?: string | null
  readonly label?: string | null
  readonly mountpoints?: readonly (string | null)[]
  readonly children?: readonly LsblkDevice[]
}

/** Signatures found on the device itself; undefined if it could not be probed. */
export type ProbedSignatures = readonly string[] | undefined

/** Kinds of partition tables among the signatures. */
const tableKinds = new Set(['gpt', 'dos', 'PMBR', 'mac', 'bsd', 'sun', 'sgi', 'atari'])

/**
 * Reads the facts of every whole block device, except `hasInstallation` and `receipt`, which depend on the disk's
 * content. Throws ERR_PROGRAM, ERR_DISK_NONE.
 */
export async function readDiskFacts(run: RunProgram): Promise<readonly DiskFacts[]> {
  const { exitCode, stdout, stderr } = await run(['lsblk', '--json', '--bytes', '--output-all'])
  if (exitCode !== 0) throw new MusterError('ERR_DISK_NONE', { detail: `lsblk failed: ${stderr.trim()}` })
  const devices = devicesOf(stdout)
  const aliases = await readAliases('/dev/disk')
  const initrdModules = await readFile(systemPaths.initrdModules, 'utf8').catch(() => undefined)
  const facts: DiskFacts[] = []
  for (const device of devices) {
    const probed = device.type === 'disk' && (device.size ?? 0) > 0 ? await probe(run, device.path) : []
    const found = factsOf(device, probed, aliases.get(device.path) ?? [])
    facts.push({
      ...found,
      hotplug: (await isCard('/sys', device.path)) ?? found.hotplug,
      lateDriver: await lateDriverOf('/sys', device.path, initrdModules?.split('\n')),
    })
  }
  return facts
}

/**
 * Whether a device on an MMC bus is a card, and not a soldered eMMC; undefined for other devices. lsblk calls both hot-pluggable
 * up to util-linux 2.38, and neither since.
 */
export async function isCard(sysfs: string, path: string): Promise<boolean | undefined> {
  if (!basename(path).startsWith('mmcblk')) return undefined
  const type = join(sysfs, 'class/block', basename(path), 'device/type')
  return (await readFile(type, 'utf8').catch(() => '')).trim() !== 'MMC'
}

/** A driver that a disk needs and that is neither built in nor in `early`. Empty if there is none, or no `early`. */
export async function lateDriverOf(
  sysfs: string,
  path: string,
  early: readonly string[] | undefined,
): Promise<string> {
  if (early === undefined) return ''
  const top = await realpath(sysfs)
  let device = await realpath(join(sysfs, 'class/block', basename(path))).catch(() => top)
  for (; device.startsWith(`${top}/`); device = dirname(device)) {
    const module = basename(await readlink(join(device, 'driver/module')).catch(() => ''))
    // A built-in driver may have a folder there too, but no `initstate`.
    const isLoaded = module !== '' && existsSync(join(sysfs, 'module', module, 'initstate'))
    if (isLoaded && !early.includes(module)) return module
  }
  return ''
}

/** The devices that lsblk printed. */
export function devicesOf(json: string): readonly LsblkDevice[] {
  return (JSON.parse(json) as { readonly blockdevices: readonly LsblkDevice[] }).blockdevices
}

/** Facts of one whole device. A device that could not be probed counts as holding data. */
export function factsOf(
  device: LsblkDevice,
  probed: ProbedSignatures,
  aliases: readonly string[],
): DiskFacts {
  const children = device.children ?? []
  const partitions = children.filter(({ type }) => type === 'part')
  const below = [device, ...descendants(device)]
  const mounts = below.flatMap(({ mountpoints }) => mountpoints ?? []).filter((mount) => mount !== null)
  const kinds = probed ?? ['something unreadable']
  const table = device.pttype ?? kinds.find((kind) => tableKinds.has(kind)) ?? ''
  const signatures = new Set([
    ...kinds.filter((kind) => !tableKinds.has(kind)),
    ...(device.fstype === null ? [] : [device.fstype]),
  ])
  return {
    path: device.path,
    aliases,
    sizeBytes: device.size ?? 0,
    sectorBytes: device['log-sec'] ?? 512,
    model: device.model?.trim() ?? '',
    serial: device.serial?.trim() ?? '',
    transport: device.tran ?? transportOf(device.subsystems ?? ''),
    type: device.type,
    removable: device.rm,
    hotplug: device.hotplug,
    readOnly: device.ro,
    isRotational: device.rota === true,
    lateDriver: '',
    holders: descendants(device)
      .filter(({ type }) => type !== 'part')
      .map(({ path }) => path),
    mounts,
    isBootMedium: mounts.includes(systemPaths.medium),
    signatures: [...signatures],
    table,
    partitions: partitions.map(({ partlabel }) => partlabel ?? ''),
    volumes: partitions.map(({ parttype, fstype, label, partuuid }) => ({
      type: parttype ?? '',
      fileSystem: fstype ?? '',
      label: label ?? '',
      uuid: partuuid ?? '',
    })),
    hasInstallation: false,
    receipt: undefined,
  }
}

function descendants({ children }: LsblkDevice): readonly LsblkDevice[] {
  return (children ?? []).flatMap((child) => [child, ...descendants(child)])
}

function transportOf(subsystems: string): string {
  const names = subsystems.split(':')
  return ['usb', 'nvme', 'virtio', 'mmc', 'scsi'].find((name) => names.includes(name)) ?? ''
}

/** Reads the signatures from the device itself, since udev's database may be out of date. */
async function probe(run: RunProgram, path: string): Promise<ProbedSignatures> {
  // A disk that dies may not answer in time, which must not hide the others.
  const probed = await run(['wipefs', '--json', path]).catch(() => undefined)
  if (probed?.exitCode !== 0) return undefined
  const { stdout } = probed
  if (stdout.trim() === '') return []
  const { signatures } = JSON.parse(stdout) as { readonly signatures: readonly { readonly type: string }[] }
  return signatures.map(({ type }) => type)
}

/** Names below /dev/disk/by-*, by the device they lead to. */
async function readAliases(top: string): Promise<ReadonlyMap<string, readonly string[]>> {
  const aliases = new Map<string, string[]>()
  for (const kind of await namesIn(top)) {
    for (const name of await namesIn(join(top, kind))) {
      const path = join(top, kind, name)
      const target = resolve(join(top, kind), await readlink(path).catch(() => ''))
      aliases.set(target, [...(aliases.get(target) ?? []), path].toSorted())
    }
  }
  return aliases
}

async function namesIn(directory: string): Promise<readonly string[]> {
  return readdir(directory).catch(() => [])
}
