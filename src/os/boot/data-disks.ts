import { randomBytes, randomUUID } from 'node:crypto'
import { rmSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import type { MachineConfig } from '../../config/index.ts'
import { errorText, MusterError } from '../../errors/index.ts'
import type { DataDiskFault, DataDiskState } from '../../system/data-disk-state.ts'
import { readDataDiskState } from '../../system/data-disk-state.ts'
import { readDataDiskRecords, saveDataDiskRecord } from '../install/data-disk-store.ts'
import { installedFileSystem } from '../install/data-file-system.ts'
import { openEncryptedDisk } from '../install/encrypted-disk.ts'
import { formatDataDisk } from '../install/format-data-disk.ts'
import { surveyDisks, withDisk } from '../install/survey-disks.ts'
import type { DataDiskChoice, DataDiskRecord, DataDiskRule } from '../model/data-disks.ts'
import { chooseDataDisks, dataDiskRules, fault, ruleFaults } from '../model/data-disks.ts'
import { diskText } from '../model/disk-selector.ts'
import { systemPaths } from '../model/layout.ts'
import type { InstallerComponents } from '../ports.ts'
import { createInstaller } from '../wiring/installer.ts'
import { coverMountPoint, hasErrors, hiddenData, mountDataDisk, openDataDisk } from './data-mounts.ts'
import type { Machine } from './machine.ts'
import { readBoot } from './machine.ts'
import { exists, under, writeWhole } from './rooted-files.ts'

/** The data disks of an installed machine: finds, formats and mounts them, and tells the agent whether k3s may run. */
export class DataDisks {
  readonly #machine: Machine
  readonly #installer: InstallerComponents

  constructor(machine: Machine, installer: InstallerComponents = createInstaller()) {
    this.#machine = machine
    this.#installer = installer
  }

  /**
   * Mounts those that are not mounted yet.
   * @param isEarly the boot waits for this, so a disk that needs a full check is left to muster-data-disks.service
   */
  async mount(install: MachineConfig['install'], isEarly = false): Promise<DataDiskState> {
    const { root } = this.#machine
    const rules = dataDiskRules(install)
    const hint = 'See `journalctl -u muster-early -u muster-data-disks`.'
    // If this process dies, k3s must not start.
    writeWhole(root, systemPaths.dataDisksAwaited, '', { mode: 0o644 })
    if (!exists(root, systemPaths.dataDisks))
      this.#report({ mounted: [], faults: [{ message: 'the data disks are not mounted yet', hint }] })
    return this.#locked(async () => {
      const invalid = ruleFaults(install).map(({ key, message }) => ({
        message: `install.${key} ${message}`,
        hint: 'Correct the configuration.',
      }))
      const faults =
        invalid.length > 0
          ? invalid
          : await this.#mountAll(rules, isEarly).catch((error: unknown) => [
              {
                message: `the data disks cannot be mounted: ${causeOf(error)}`,
                hint: error instanceof MusterError ? error.hint : hint,
              },
            ])
      const state = { ...(await readDataDiskState(root)), faults }
      this.#report(state)
      if (state.mounted.length === rules.length)
        rmSync(under(root, systemPaths.dataDisksAwaited), { force: true })
      return state
    })
  }

  /** The record of a disk that may be forgotten. Throws ERR_USAGE for one that is unknown or in use. */
  async unused(name: string): Promise<DataDiskRecord> {
    const { root } = this.#machine
    const refusal = (detail: string): MusterError => new MusterError('ERR_USAGE', { detail })
    const record = (await readDataDiskRecords(root)).find((each) => each.name === name)
    if (record === undefined)
      throw refusal(`this machine has no data disk "${name}": see \`muster machine disks\``)
    if ((await readDataDiskState(root)).mounted.some((each) => each.name === name))
      throw refusal(`the data disk "${name}" is mounted: boot the machine without it first`)
    return record
  }

  /** Lets another disk take this name. Throws as `unused`. */
  forget(name: string): Promise<DataDiskRecord> {
    return this.#locked(async () => {
      const record = await this.unused(name)
      await saveDataDiskRecord(this.#machine.root, name, undefined)
      return record
    })
  }

  async #mountAll(rules: readonly DataDiskRule[], isEarly: boolean): Promise<readonly DataDiskFault[]> {
    const { root, run } = this.#machine
    const settled = await run(['udevadm', 'settle', '--timeout=20']).catch(() => undefined)
    const choices = chooseDataDisks(rules, {
      disks: (await surveyDisks(this.#installer)).filter(({ path }) => path !== readBoot(root)?.disk),
      records: await readDataDiskRecords(root),
      isEncrypted: exists(root, systemPaths.unlocked),
      isUdevBusy: settled?.exitCode !== 0,
    })
    const { mounted } = await readDataDiskState(root)
    const faults: DataDiskFault[] = []
    for (const choice of choices.filter(({ rule }) => !mounted.some(({ name }) => name === rule.name))) {
      const failure = await this.#mountOne(choice, isEarly).catch((error: unknown) =>
        fault(
          choice.rule,
          `cannot be mounted: ${causeOf(error)}`,
          'Repair or replace the disk: see docs/guides/disks.md.',
        ),
      )
      if (failure !== undefined) faults.push({ message: failure.message, hint: failure.hint })
    }
    return faults
  }

  async #mountOne(choice: DataDiskChoice, isEarly: boolean): Promise<DataDiskFault | undefined> {
    const { root, say } = this.#machine
    const { rule } = choice
    const hidden = hiddenData(root, rule.mount)
    await coverMountPoint(this.#machine, rule.mount)
    if (hidden !== undefined && choice.kind === 'absent')
      return fault(
        rule,
        `is absent, but ${hidden} has files`,
        'Give an optional disk a path that nodes without it do not use.',
      )
    if (hidden !== undefined)
      return fault(
        rule,
        `would hide the files in ${hidden}`,
        'Move them away, as docs/guides/disks.md describes.',
      )
    if (choice.kind === 'absent') {
      if (isEarly) say(`data disk "${rule.name}": this machine has none, so ${rule.mount} is read-only`)
      return undefined
    }
    if (choice.kind === 'fault') return choice
    const { path } = choice.disk
    const record = await this.#remember(choice)
    if (!record.isFormatted) await this.#format(path, record)
    const { partition, device } = await openDataDisk(this.#machine, path, record)
    if (isEarly && (await hasErrors(this.#machine, device)))
      return fault(
        rule,
        `has errors, and ${device} is being checked`,
        'Wait: that can take an hour on a large disk.',
      )
    await mountDataDisk(this.#machine, device, rule.mount)
    const state = await readDataDiskState(root)
    this.#report({
      ...state,
      mounted: [...state.mounted, { name: rule.name, mount: rule.mount, partition, disk: path }],
    })
    say(`data disk "${rule.name}": ${path} is mounted at ${rule.mount}`)
    await (await openEncryptedDisk(this.#installer, root))?.shareRecoveryCodes().catch((error: unknown) => {
      say(`data disk "${rule.name}": its recovery code cannot be written: ${causeOf(error)}`)
    })
    return undefined
  }

  async #remember(choice: Extract<DataDiskChoice, { disk: unknown }>): Promise<DataDiskRecord> {
    const { root } = this.#machine
    const { name, mount } = choice.rule
    if (choice.kind === 'known' && choice.record.mount === mount) return choice.record
    const record: DataDiskRecord =
      choice.kind === 'known'
        ? { ...choice.record, mount }
        : {
            name,
            mount,
            uuid: choice.kind === 'adopt' ? choice.uuid : randomUUID(),
            description: diskText(choice.disk),
            isFormatted: choice.kind === 'adopt',
            ...(exists(root, systemPaths.unlocked) && { key: randomBytes(64).toString('hex') }),
          }
    await saveDataDiskRecord(root, name, record)
    return record
  }

  async #format(path: string, record: DataDiskRecord): Promise<void> {
    const { root, say } = this.#machine
    const installer = this.#installer
    say(`data disk "${record.name}": formatting ${path} (${record.description})`)
    const key = Buffer.from(record.key ?? '', 'hex')
    // The header lets any Linux open the disk with this machine's recovery key.
    const passphrase = await (await openEncryptedDisk(installer, root))?.recoveryKey()
    const volume =
      passphrase === undefined
        ? undefined
        : {
            key,
            header: await installer.openPlatform(root).makeHeader({ key, passphrase, label: record.name }),
          }
    await withDisk(installer, path, 'claim', (disk) =>
      formatDataDisk(disk, record, volume, installedFileSystem(root)),
    )
    await saveDataDiskRecord(root, record.name, { ...record, isFormatted: true })
  }

  #report(state: DataDiskState): void {
    const { root } = this.#machine
    writeWhole(root, systemPaths.dataDisks, JSON.stringify(state), { mode: 0o644 })
  }

  async #locked<T>(work: () => Promise<T>): Promise<T> {
    for (let tries = 0; ; tries++) {
      const lock = await this.#installer.lock(under(this.#machine.root, systemPaths.dataDisksLock))
      if ('release' in lock) {
        try {
          return await work()
        } finally {
          await lock.release()
        }
      }
      if (tries === 0) this.#machine.say(`waiting for process ${lock.heldBy}, which is mounting data disks`)
      await sleep(500)
    }
  }
}

function causeOf(error: unknown): string {
  return (error instanceof Error ? error.message : errorText(error)).replace(/\.$/, '')
}
