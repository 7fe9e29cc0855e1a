import type { DataDiskFault } from '../../system/data-disk-state.ts'
import type { DiskFacts } from './disk-facts.ts'
import type { DiskSelector } from './disk-selector.ts'
import { diskText, selectorText, selects } from './disk-selector.ts'
import { isBelow, mountRefusal, planMounts } from './wanted-mounts.ts'

// Which disk serves each entry of `install.data_disks`. A selector is used once: from then on, the machine knows the
// disk by its UUID, and never takes another in its place.

export interface DataDiskRule {
  readonly name: string
  readonly mount: string
  readonly disk: DiskSelector
  readonly optional: boolean
}

/** What a machine remembers of a data disk. It is durable before the disk is written. */
export interface DataDiskRecord {
  readonly name: string
  /** Of the disk's only partition. */
  readonly uuid: string
  /** Where it was last mounted. */
  readonly mount: string
  /** Size, model and serial number. */
  readonly description: string
  /** False until its file system is complete, and again after a reset. */
  readonly isFormatted: boolean
  /** In hex, if it is encrypted. So is the partition that holds this record. */
  readonly key?: string
}

/** Followed by the disk's name, the GPT name of its partition. */
export const dataPartitionPrefix = 'muster-data-'

export type DataDiskChoice = { readonly rule: DataDiskRule } & (
  | { readonly kind: 'known'; readonly disk: DiskFacts; readonly record: DataDiskRecord }
  /** An earlier installation formatted it under the same name. */
  | { readonly kind: 'adopt'; readonly disk: DiskFacts; readonly uuid: string }
  | { readonly kind: 'empty'; readonly disk: DiskFacts }
  /** It is optional, and this machine has none. */
  | { readonly kind: 'absent' }
  | ({ readonly kind: 'fault' } & DataDiskFault)
)

export interface DataDiskSituation {
  /** All but the system disk. */
  readonly disks: readonly DiskFacts[]
  readonly records: readonly DataDiskRecord[]
  /** Whether the system disk is encrypted. */
  readonly isEncrypted: boolean
  /** Serial numbers and paths come from udev. Until it is done, a disk may seem to belong to another rule. */
  readonly isUdevBusy?: boolean
}

type InstallBlock = Readonly<Record<string, unknown>> | undefined

/** The rules of a block that has passed its schema. */
export function dataDiskRules(install: InstallBlock): readonly DataDiskRule[] {
  const written = (install?.['data_disks'] ?? []) as readonly Partial<DataDiskRule>[]
  return written.map(({ name = '', mount = '', disk = {}, optional = false }) => ({
    name,
    mount: mount.replaceAll(/\/+/g, '/').replace(/(?<=.)\/$/, ''),
    disk,
    optional,
  }))
}

const volumesPath = '/var/lib/rancher/k3s/storage'

/** Resets, restores and the journal expect these on the system disk. */
const systemData = ['/var/lib/rancher', '/var/lib/kubelet', '/var/lib/cni', '/var/lib/systemd', '/var/log']

/** What is wrong with the rules on any machine. Each message follows its key in a sentence. */
export function ruleFaults(
  install: InstallBlock,
): readonly { readonly key: string; readonly message: string }[] {
  const rules = dataDiskRules(install)
  const otherMounts = planMounts(install).mounts.map(({ path }) => path)
  return rules.flatMap(({ name, mount }, index) => {
    const earlier = rules.slice(0, index)
    if (earlier.some((each) => each.name === name))
      return [{ key: `data_disks.${index}.name`, message: 'is already the name of another data disk' }]
    const overlapping = [...earlier.map((each) => each.mount), ...otherMounts].find(
      (path) => isBelow(path, mount) || isBelow(mount, path),
    )
    const isSystem = mount !== volumesPath && systemData.some((path) => isBelow(mount, path))
    const message =
      mountRefusal(mount) ??
      (isSystem ? `must stay on the system disk: for the volumes of k3s, use ${volumesPath}` : undefined) ??
      (overlapping && `overlaps with the mount at ${overlapping}`)
    return message === undefined ? [] : [{ key: `data_disks.${index}.mount`, message }]
  })
}

export function chooseDataDisks(
  rules: readonly DataDiskRule[],
  { disks, records, isEncrypted, isUdevBusy = false }: DataDiskSituation,
): readonly DataDiskChoice[] {
  const recorded = rules.map((rule) => findRecorded(rule, disks, records))
  const free = disks.filter((disk) => !recorded.some((each) => each?.kind === 'known' && each.disk === disk))
  const open = rules.filter((_, index) => recorded[index] === undefined)
  return rules.map((rule, index) => {
    const rivals = open.filter((each) => each !== rule)
    const candidates = free.filter(({ dataLabel }) => !rivals.some(({ name }) => name === dataLabel?.name))
    const choice = recorded[index] ?? select(rule, candidates, rivals, isEncrypted)
    return isUdevBusy && (choice.kind === 'empty' || choice.kind === 'adopt')
      ? fault(
          rule,
          'is not selected yet, because udev is still identifying devices',
          'Wait. If it takes more than a few minutes, see `journalctl -u systemd-udevd`.',
        )
      : choice
  })
}

/** Undefined if this machine has no data under this name. */
function findRecorded(
  rule: DataDiskRule,
  disks: readonly DiskFacts[],
  records: readonly DataDiskRecord[],
): DataDiskChoice | undefined {
  const record = records.find(({ name }) => name === rule.name)
  if (record === undefined) return undefined
  const [disk, copy] = disks.filter(({ dataLabel }) => dataLabel?.uuid === record.uuid)
  if (disk && copy) return fault(rule, `exists twice, as ${disk.path} and ${copy.path}`, 'Remove the copy.')
  if (disk) return { rule, kind: 'known', disk, record }
  if (!record.isFormatted) return undefined
  return fault(
    rule,
    `is missing (${record.description})`,
    `Attach it. If it is lost, attach an empty disk and run \`muster machine forget-disk ${rule.name}\`.`,
  )
}

function select(
  rule: DataDiskRule,
  disks: readonly DiskFacts[],
  rivals: readonly DataDiskRule[],
  isEncrypted: boolean,
): DataDiskChoice {
  const refine = 'Compare `install.data_disks` with the output of `muster machine disks`.'
  const found = disks.filter((disk) => selects(rule.disk, disk))
  const labelled = found.filter(({ dataLabel }) => dataLabel?.name === rule.name)
  const [disk, ...others] = labelled.length > 0 ? labelled : found
  if (disk === undefined)
    return rule.optional
      ? { rule, kind: 'absent' }
      : fault(rule, `matches no disk (${selectorText(rule.disk)})`, refine)
  if (others.length > 0)
    return fault(
      rule,
      `matches several disks: ${[disk, ...others].map(({ path }) => path).join(', ')}`,
      refine,
    )
  const matches = `matches ${disk.path} (${diskText(disk)})`
  const users = [...disk.mounts, ...disk.holders]
  if (users.length > 0) return fault(rule, `${matches}, which is in use by ${users.join(', ')}`, refine)
  const { dataLabel } = disk
  // Anyone can prepare a plain disk, so an encrypted machine never mounts one.
  if (dataLabel?.name === rule.name && !dataLabel.isEncrypted && !isEncrypted)
    return { rule, kind: 'adopt', disk, uuid: dataLabel.uuid }
  const content = contentOf(disk)
  if (content !== '') {
    const hint = `Only an empty disk is formatted. If its data is not needed, run \`muster machine erase-disk ${disk.path}\`.`
    return fault(rule, `${matches}, which contains ${content}`, hint)
  }
  const rival = rivals.find((each) => selects(each.disk, disk))
  return rival
    ? fault(rule, `${matches}, and so does "${rival.name}"`, refine)
    : { rule, kind: 'empty', disk }
}

/** What a disk contains, in words; empty if nothing. */
export function contentOf({ dataLabel, hasInstallation, signatures, table, partitions }: DiskFacts): string {
  if (dataLabel) return `the ${dataLabel.isEncrypted ? 'encrypted ' : ''}data disk "${dataLabel.name}"`
  if (hasInstallation) return 'a muster installation'
  return [...signatures, ...(table !== '' || partitions.length > 0 ? ['a partition table'] : [])].join(', ')
}

export function fault(rule: DataDiskRule, what: string, hint: string): DataDiskChoice & DataDiskFault {
  return { rule, kind: 'fault', message: `the data disk "${rule.name}" for ${rule.mount} ${what}`, hint }
}
