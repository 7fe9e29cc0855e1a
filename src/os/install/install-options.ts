import { fieldsOf } from '../../core/model/json.ts'
import type { ExtraPartition, RequestedPartitions } from '../model/partitions.ts'
import { type Rule, type RuleViolation, unsupportedKairosKey } from '../../config/index.ts'
import { isObject, textOf } from '../../core/model/json.ts'
import type { DataDiskRule } from '../model/data-disks.ts'
import { dataDiskRules, ruleFaults } from '../model/data-disks.ts'
import type { DiskSelector } from '../model/disk-selector.ts'
import { sizeBytes } from '../model/disk-selector.ts'
import { partitionNames } from '../model/layout.ts'
import { isInRegistry, withScheme } from '../model/source-name.ts'
import { planMounts } from '../model/wanted-mounts.ts'
import type { ReinstallPolicy, WipePolicy } from '../model/disk-choice.ts'
import { commandLineOptions, wantedArguments } from '../model/grub-options.ts'
import { kernelWordsFault } from '../model/kernel-words.ts'
import { extraDirectoryProblems } from '../model/extra-directories.ts'

// `install:` of a cloud-config, as Kairos documents it. What this installer cannot do is an error, and never ignored.

/** Settings of an installation. */
export interface InstallOptions {
  /** Install without being asked. */
  readonly auto: boolean
  readonly device: string
  readonly selector: DiskSelector | undefined
  readonly dataDisks: readonly DataDiskRule[]
  /** Image to install instead of the one on the install media. */
  readonly source: string | undefined
  readonly wipe: WipePolicy
  readonly reinstall: ReinstallPolicy
  /** `tpm`: configuration, identity and data are encrypted. */
  readonly encrypt: 'tpm' | 'none'
  readonly partitions: RequestedPartitions
  /** Of the persistent partition and the data disks. Left out: XFS where that is possible. */
  readonly fileSystem?: 'ext4'
  /** The image must have them. */
  readonly kernelArguments?: readonly string[]
  /** What the machine does after the installation. */
  readonly afterwards: 'reboot' | 'poweroff' | 'nothing'
}

const mebibyte = 1_024 * 1_024

/** Keys that other parts read (`bind_mounts`, …), or that ask for what is always the case. */
const elsewhere = new Set([
  'bind_mounts',
  'ephemeral_mounts',
  'extra-dirs-rootfs',
  'allow-insecure-registries',
  'registry-auth',
  'bundles',
  'grub-entry-name',
  'nousers',
])

/** Keys that are read here. */
const known = new Set([
  'auto',
  'device',
  'disk',
  'data_disks',
  'reboot',
  'poweroff',
  'source',
  'image',
  'firmware',
  'part-table',
  'partitions',
  'extra-partitions',
  'no-format',
  'force',
  'grub_options',
  'wipe',
  'reinstall',
  'encrypt',
  'encrypted_partitions',
  'system',
  'recovery-system',
])

/** Kairos' names of the partitions, each with our setting for its size. */
const sizes: readonly (readonly [name: string, wish: keyof Omit<RequestedPartitions, 'extra'>])[] = [
  ['efi', 'espBytes'],
  ['state', 'slotBytes'],
  ['recovery', 'recoveryBytes'],
  ['oem', 'configBytes'],
  ['persistent', 'persistentBytes'],
]

/** Reads the block. `faults` names every key that is not supported, with the reason. */
export function readInstallOptions(block: Readonly<Record<string, unknown>> | undefined): {
  readonly options: InstallOptions
  readonly faults: readonly RuleViolation[]
} {
  const install = block ?? {}
  const faults: RuleViolation[] = []
  const no: Refuse = (key, why) => void faults.push({ path: `install.${key}`, message: why })
  for (const [key, value] of Object.entries(install)) {
    if (known.has(key) || elsewhere.has(key) || isEmpty(value)) continue
    const suggestion = unsupportedKairosKey(`install.${key}`)?.remedy
    faults.push({ path: `install.${key}`, message: 'is not supported', ...(suggestion && { suggestion }) })
  }
  if (install['no-format'] === true)
    no(
      'no-format',
      'is not supported: every partition is recreated, which would erase those that you want to keep',
    )
  if (![undefined, 'efi'].includes(textOf(install['firmware']))) no('firmware', 'must be `efi`')
  if (![undefined, 'gpt'].includes(textOf(install['part-table']))) no('part-table', 'must be `gpt`')
  if (textOf(install['device'])?.startsWith('script://')) no('device', 'cannot be a script')
  if (install['reboot'] === true && install['poweroff'] === true) no('reboot', 'contradicts install.poweroff')
  const system = readImage('system', install['system'], no)
  const recovery = readImage('recovery-system', install['recovery-system'], no)
  const encrypt = readEncryption(install, no)
  const wishes = readSizes(install['partitions'], no)
  const stated = (['source', 'image'] as const).find((key) => textOf(install[key]) !== undefined)
  const source = stated === undefined ? system.source : sourceOf(install[stated])
  if (source !== undefined && !/^(dir|file):/.test(source) && !isInRegistry(source))
    no(stated ?? 'system', 'must name an image that begins with `dir:`, `file:` or `oci:`')
  if (recovery.source !== undefined && recovery.source !== source)
    no('recovery-system.source', 'is not supported: the recovery slot gets the same image')
  const disks = readDisks(install, no)
  return {
    faults,
    options: {
      auto: install['auto'] === true,
      ...disks,
      source,
      wipe: install['wipe'] === 'foreign' ? 'foreign' : 'none',
      reinstall: install['reinstall'] === 'wipe' || install['force'] === true ? 'wipe' : 'never',
      encrypt,
      partitions: {
        ...wishes,
        slotBytes: wishes.slotBytes ?? system.bytes,
        recoveryBytes: wishes.recoveryBytes ?? recovery.bytes,
        extra: readExtra(install['extra-partitions'], encrypt, no),
      },
      ...(fieldsOf(fieldsOf(install['partitions'])['persistent'])['fs'] === 'ext4' && { fileSystem: 'ext4' }),
      ...readKernelArguments(install, no),
      afterwards: afterwardsOf(install),
    },
  }
}

/** Checks a configuration before there is a machine: reports what the installer or each boot would refuse. */
export const installRule: Rule = ({ machine: { install } }) => [
  ...readInstallOptions(install).faults,
  ...smallSlots(readInstallOptions(install).options.partitions),
  ...withoutFileSystem(install?.['extra-partitions']),
  ...grubWarnings(install?.['grub_options']),
  ...(isEmpty(install?.['grub-entry-name'])
    ? []
    : [{ path: 'install.grub-entry-name', message: `is ignored: ${noMenu}`, severity: 'warning' } as const]),
  ...[...planMounts(install).problems, ...extraDirectoryProblems(install)].map(
    ({ key, index, message, severity }): RuleViolation => ({
      path: `install.${key}.${index}`,
      message,
      ...(severity === 'warning' ? { severity } : {}),
    }),
  ),
]

/** A kernel, Node and k3s do not fit into less. */
const usualImageBytesMin = 128 * mebibyte

function smallSlots({
  slotBytes = Infinity,
  recoveryBytes = Infinity,
}: RequestedPartitions): readonly RuleViolation[] {
  const bytes = Math.min(slotBytes, recoveryBytes)
  if (bytes >= usualImageBytesMin) return []
  const message = `a slot of ${bytes / mebibyte} MiB is too small for a usual image`
  return [{ path: 'install.partitions', message, suggestion: 'Sizes are in MiB.', severity: 'warning' }]
}

/** Partitions that Kairos would give a file system. Here they stay empty, for programs that take a whole one. */
function withoutFileSystem(partitions: unknown): readonly RuleViolation[] {
  return (Array.isArray(partitions) ? partitions : []).flatMap(
    (partition: unknown, index): RuleViolation[] => {
      if (!isObject(partition) || textOf(partition['fs']) !== undefined) return []
      if (textOf(partition['label']) !== undefined) return []
      return [
        {
          path: `install.extra-partitions.${index}`,
          message: 'gets no file system because it has neither `fs` nor `label`',
          suggestion: 'Set `fs: ext4`, or `fs: none` if a program such as Rook uses the raw partition.',
          severity: 'warning',
        },
      ]
    },
  )
}

function afterwardsOf(install: Readonly<Record<string, unknown>>): InstallOptions['afterwards'] {
  if (install['poweroff'] === true) return 'poweroff'
  return install['reboot'] === false ? 'nothing' : 'reboot'
}

function readKernelArguments(
  install: Readonly<Record<string, unknown>>,
  no: Refuse,
): Pick<InstallOptions, 'kernelArguments'> {
  for (const key of commandLineOptions) {
    const fault = kernelWordsFault(textOf(fieldsOf(install['grub_options'])[key]) ?? '')
    if (fault !== undefined) no(`grub_options.${key}`, fault)
  }
  const kernelArguments = wantedArguments(install)
  return kernelArguments.length === 0 ? {} : { kernelArguments }
}

function grubWarnings(options: unknown): readonly RuleViolation[] {
  return Object.entries(fieldsOf(options))
    .filter(([key, value]) => key !== 'extra_cmdline' && !isEmpty(value))
    .map(([key]) => ({
      path: ['install', 'grub_options', key],
      message: commandLineOptions.includes(key)
        ? 'also applies to the installer and the recovery system'
        : `is ignored: ${key.endsWith('_cmdline') ? 'all boot entries get `extra_cmdline`' : noMenu}`,
      severity: 'warning',
    }))
}

const noMenu = 'muster does not use GRUB'

type Refuse = (key: string, why: string) => void

function readDisks(
  install: Readonly<Record<string, unknown>>,
  no: Refuse,
): Pick<InstallOptions, 'device' | 'selector' | 'dataDisks'> {
  const device = textOf(install['device']) ?? 'auto'
  const selector = isEmpty(install['disk']) ? undefined : (install['disk'] as DiskSelector)
  const dataDisks = dataDiskRules(install)
  const check = (key: string, { min_size, max_size, path = [] }: DiskSelector): void => {
    if (min_size && max_size && sizeBytes(min_size) > sizeBytes(max_size))
      no(`${key}.min_size`, 'is above max_size')
    if (![path].flat().every((each) => /^(\*|\/dev\/disk\/by-)/.test(each)))
      no(
        `${key}.path`,
        'must be under /dev/disk/by-path or /dev/disk/by-id: a name such as /dev/sdb can change at each boot',
      )
  }
  if (selector && device !== 'auto') no('disk', 'contradicts install.device: use one of them')
  check('disk', selector ?? {})
  for (const [index, { disk }] of dataDisks.entries()) check(`data_disks.${index}.disk`, disk)
  for (const { key, message } of ruleFaults(install)) no(key, message)
  return { device, selector, dataDisks }
}

/** Labels of the two partitions that are encrypted, in Kairos and here. */
const encryptedLabels: ReadonlySet<unknown> = new Set([
  'COS_OEM',
  'COS_PERSISTENT',
  partitionNames.config,
  partitionNames.persistent,
])

/** Kairos lists partitions. Here, naming either of the two encrypts both. */
function readEncryption(install: Readonly<Record<string, unknown>>, no: Refuse): InstallOptions['encrypt'] {
  const labels = [install['encrypted_partitions'] ?? []].flat()
  const other = labels.find((label) => !encryptedLabels.has(label))
  if (other !== undefined)
    no('encrypted_partitions', `can name only COS_OEM and COS_PERSISTENT, not ${JSON.stringify(other)}`)
  if (labels.length > 0 && install['encrypt'] === 'none')
    no('encrypt', 'contradicts install.encrypted_partitions')
  return labels.length > 0 || install['encrypt'] === 'tpm' ? 'tpm' : 'none'
}

function readImage(
  name: string,
  value: unknown,
  no: Refuse,
): { readonly source: string | undefined; readonly bytes: number | undefined } {
  if (!isObject(value)) return { source: undefined, bytes: undefined }
  for (const key of Object.keys(value)) {
    if (!['size', 'source', 'uri'].includes(key)) no(`${name}.${key}`, 'is not supported')
  }
  return { source: sourceOf(value['source']) ?? sourceOf(value['uri']), bytes: bytesOf(value['size']) }
}

function sourceOf(value: unknown): string | undefined {
  const text = textOf(value)
  return text && withScheme(text)
}

function readSizes(value: unknown, no: Refuse): Omit<RequestedPartitions, 'extra'> {
  if (!isObject(value)) return {}
  const wishes: Partial<Record<keyof Omit<RequestedPartitions, 'extra'>, number | undefined>> = {}
  for (const [name, partition] of Object.entries(value)) {
    if (!isObject(partition)) continue
    const wish = sizes.find(([known]) => known === name)?.[1]
    if (wish === undefined) {
      no(`partitions.${name}`, 'is not supported')
      continue
    }
    for (const key of Object.keys(partition)) {
      const isSo = key === 'fs' && partition[key] === (name === 'efi' ? 'vfat' : 'ext4')
      if (key !== 'size' && !isSo)
        no(
          `partitions.${name}.${key}`,
          name === 'persistent' && key === 'fs'
            ? 'is not supported: set `ext4`, or omit it for XFS'
            : 'is not supported: only its size can be set',
        )
    }
    wishes[wish] = bytesOf(partition['size'])
  }
  return wishes
}

/** File systems that the installer makes. */
const fileSystems = ['ext4', 'ext3', 'ext2', 'vfat'] as const

function readExtra(
  value: unknown,
  encrypt: InstallOptions['encrypt'],
  no: Refuse,
): readonly ExtraPartition[] {
  if (value === undefined || value === null) return []
  if (!Array.isArray(value)) {
    no('extra-partitions', 'must be a list')
    return []
  }
  const names: (string | undefined)[] = []
  return value.map((entry: unknown, index): ExtraPartition => {
    const key = `extra-partitions.${index}`
    const given = isObject(entry) ? entry : {}
    const [name, label, fs] = [textOf(given['name']), textOf(given['label']), textOf(given['fs'])]
    const bytes = bytesOf(given['size'])
    for (const other of Object.keys(given)) {
      if (!['name', 'label', 'fs', 'size', 'encrypted'].includes(other))
        no(`${key}.${other}`, 'is not supported')
    }
    if (typeof given['label'] === 'number') no(`${key}.label`, 'must be a string: put it in quotes')
    if (given['encrypted'] !== false && (encrypt === 'tpm' || given['encrypted'] !== undefined))
      no(
        key,
        'cannot be encrypted: accept that with `encrypted: false`, or keep the data in install.bind_mounts',
      )
    if (name === undefined || name.startsWith('muster-') || name.length > 36) {
      no(`${key}.name`, 'is required, must have at most 36 characters, and must not begin with `muster-`')
    }
    // Partitions are found by name when their file systems are made.
    const same = name === undefined ? -1 : names.indexOf(name)
    names.push(name)
    if (same >= 0) no(`${key}.name`, `is already used by extra-partitions.${same}: names must be unique`)
    if (bytes === undefined) no(`${key}.size`, 'is required: the remaining space goes to muster-persistent')
    // A label belongs to a file system. Kairos makes ext2 of every partition without `fs`.
    const wanted = fs ?? (label === undefined ? 'none' : 'ext2')
    const fileSystem = fileSystems.find((each) => each === wanted)
    if (fileSystem === undefined && wanted !== 'none')
      no(`${key}.fs`, 'must be `ext4`, `ext3`, `ext2`, `vfat` or `none`')
    const partition: ExtraPartition = {
      name: name ?? '',
      bytes: bytes ?? 0,
      fileSystem,
      label: label ?? name ?? '',
    }
    checkFileSystem(key, partition, no)
    return partition
  })
}

/** Labels that mkfs.vfat accepts. None may begin with a space. */
const vfatLabel = /^(?! )[A-Za-z0-9 _$%'@~!(){}^#&-]{0,11}$/
/** FAT counts its sectors of 512 bytes in 32 bits. */
const vfatBytesMax = 2 ** 41
const extLabelBytesMax = 16

/** Reports labels and sizes that mkfs would refuse or cut later, when the disk is already erased. */
function checkFileSystem(key: string, { fileSystem, label, bytes }: ExtraPartition, no: Refuse): void {
  const otherwise = '(the label defaults to the name)'
  if (fileSystem === 'vfat' && !vfatLabel.test(label)) {
    no(`${key}.label`, `must be a valid vfat label of at most 11 characters ${otherwise}`)
  }
  if (fileSystem === 'vfat' && bytes >= vfatBytesMax) no(`${key}.size`, 'must be below 2 TiB for vfat')
  if (fileSystem?.startsWith('ext') === true && Buffer.byteLength(label) > extLabelBytesMax) {
    no(`${key}.label`, `must have at most ${extLabelBytesMax} bytes for ${fileSystem} ${otherwise}`)
  }
}

/** Bytes of a size in MiB, the unit of Kairos. Undefined for 0: the installer chooses the size. */
function bytesOf(value: unknown): number | undefined {
  return typeof value === 'number' && value > 0 ? value * mebibyte : undefined
}

function isEmpty(value: unknown): boolean {
  if (value === undefined || value === null || value === false || value === '') return true
  if (Array.isArray(value)) return value.length === 0
  return isObject(value) && Object.values(value).every(isEmpty)
}
