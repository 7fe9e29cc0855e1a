import { setTimeout as sleep } from 'node:timers/promises'
import { apiVersion } from '../../api/resources.ts'
import { MusterError } from '../../errors/index.ts'
import type { DataDisks } from '../../os/boot/data-disks.ts'
import { formatTable } from '../../terminal/table.ts'
import { rootOf } from '../agent-access.ts'
import { type Command, type Invocation, outputFlag, rootFlag } from '../command.ts'
import { formatOf, printResource } from '../render.ts'
import { leaveTimeToCancel, noPauseFlag } from '../time-to-cancel.ts'

/** How often a machine looks for a data disk that it is waiting for. */
const retryMs = 15_000
/** An optional disk may only be slow to spin up. */
const optionalTries = 4

export const dataDiskCommands: readonly Command[] = [
  {
    path: ['machine', 'disks'],
    isPerNode: true,
    subject: 'machine',
    summary: "List this machine's disks, with the properties that a selector can match",
    flags: { ...outputFlag, ...rootFlag },
    examples: ['muster machine disks --host edge-3', 'muster machine disks -o wide --host edge-3'],
    run: list,
  },
  {
    path: ['machine', 'forget-disk'],
    isPerNode: true,
    subject: 'machine',
    summary: 'Give up a lost data disk, so that an empty one can replace it',
    description: `The machine then selects a disk for NAME again, formats it if it is empty, and starts k3s. The old disk is not
written. If it was encrypted, only this machine's recovery key opens it afterwards.`,
    positionals: [{ name: 'NAME' }],
    flags: { ...noPauseFlag, ...rootFlag },
    examples: ['muster machine forget-disk volumes --host edge-3'],
    run: async (invocation) => {
      const disks = await dataDisksOf(invocation)
      const { name, description, mount, key } = await disks.unused(invocation.words[0] ?? '')
      const loss = key === undefined ? '' : ', and deletes its key: only the recovery key will open it'
      invocation.terminal.stderr.write(
        `warning: this gives up the data of ${mount} on ${description}${loss}\n`,
      )
      await leaveTimeToCancel(invocation)
      await disks.forget(name)
      invocation.terminal.stderr.write(`Forgot the data disk "${name}" (${description}).\n`)
    },
  },
  {
    path: ['machine', 'erase-disk'],
    isPerNode: true,
    subject: 'machine',
    summary: 'Give up the content of an unused disk, so that it can become a data disk',
    description: `It erases the partition table and the signatures, and does not overwrite the data. A disk that is in use is refused.`,
    positionals: [{ name: 'DISK' }],
    flags: { ...noPauseFlag, ...rootFlag },
    examples: ['muster machine erase-disk /dev/sdb --host edge-3'],
    run: async (invocation) => {
      const { eraseDisk } = await import('../../os/install/erase-disk.ts')
      const [path = ''] = invocation.words
      await eraseDisk(rootOf(invocation), path, (loss) => {
        invocation.terminal.stderr.write(`warning: this erases ${loss}\n`)
        return leaveTimeToCancel(invocation)
      })
      invocation.terminal.stderr.write(`${path} is empty.\n`)
    },
  },
  {
    path: ['machine', 'mount-disks'],
    summary: 'Wait for the data disks, and mount them',
    description: 'Run by systemd if a data disk could not be mounted at boot.',
    flags: rootFlag,
    examples: ['muster machine mount-disks'],
    run: async (invocation) => {
      const { signal } = invocation
      const disks = await dataDisksOf(invocation)
      const { readConfig } = await import('../../config/index.ts')
      const { placedSources } = await import('../../os/boot/gather-config.ts')
      const { config, diagnostics } = readConfig(placedSources(rootOf(invocation)), 'machine')
      if (config === undefined) throw new MusterError('ERR_CONFIG_INVALID', { count: diagnostics.length })
      const { install } = config.machine
      const wanted = (await import('../../os/model/data-disks.ts')).dataDiskRules(install).length
      for (let tries = 1; !signal.aborted; tries++) {
        const { faults, mounted } = await disks.mount(install)
        if (faults.length === 0 && (mounted.length === wanted || tries > optionalTries)) return
        await sleep(retryMs, undefined, { signal }).catch(() => undefined)
      }
    },
  },
]

async function dataDisksOf(invocation: Invocation): Promise<DataDisks> {
  const { DataDisks } = await import('../../os/boot/data-disks.ts')
  const { readFacts } = await import('../../os/boot/machine.ts')
  const { openMachine } = await import('../../os/boot/open.ts')
  const root = rootOf(invocation)
  if (readFacts(root).mode !== 'installed')
    throw new MusterError('ERR_NOT_INSTALLED', { detail: 'only an installed system has data disks' })
  return new DataDisks(openMachine(root, (line) => void invocation.terminal.stderr.write(`${line}\n`)))
}

async function list(invocation: Invocation): Promise<void> {
  const { listDisks } = await import('../../os/install/list-disks.ts')
  const { sizeText } = await import('../../os/model/disk-selector.ts')
  const { dataDiskFaults } = await import('../../system/data-disk-state.ts')
  const root = rootOf(invocation)
  const [items, faults] = [await listDisks(root), await dataDiskFaults(root)]
  const resource = { apiVersion, kind: 'DiskList', items, faults } as const
  await printResource(invocation.terminal, formatOf(invocation), resource, (view) => {
    const table = formatTable(
      [
        { title: 'DISK', of: ({ device }) => device },
        { title: 'KIND', of: ({ kind }) => kind },
        { title: 'SIZE', of: ({ sizeBytes }) => sizeText(sizeBytes) },
        { title: 'MODEL', of: ({ model }) => model || '-' },
        { title: 'SERIAL', of: ({ serial }) => serial || '-' },
        { title: 'CONTENT', of: ({ content }) => content },
        { title: 'PATHS', of: ({ paths }) => paths.join(' ') || '-', wide: true },
      ],
      items,
      view,
    )
    return (
      table + faults.map(({ message, hint }) => `\nk3s is waiting because ${message}.\n${hint}\n`).join('')
    )
  })
}
