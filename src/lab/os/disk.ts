import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { MusterError } from '../../errors/index.ts'
import {
  configPaths,
  espPaths,
  kernelParameters,
  partitionNames,
  persistentPaths,
  systemPaths,
} from '../../os/model/layout.ts'
import { kernelParameterOf } from '../../os/model/uki.ts'
import { isXfs } from '../../os/model/xfs.ts'
import { takeNextEntry } from '../machine/boot.ts'
import { diskPath, partitionsOf, readDisk, slotsOf } from '../machine/disk.ts'
import { isTopOfTree } from '../machine/small-image.ts'
import { mustRun } from '../run.ts'
import { labEnvironment } from '../tools.ts'
import { rehearsalFiles, stage } from './files.ts'

// The disk of a rehearsal's host is a sparse file that the real installer writes.

const diskBytes = 64 * 2 ** 30
const blockBytes = 4_096
const installMs = 3_600_000

/** Gives a host a new disk, and installs the lab's ISO on it. Throws ERR_LAB_COMMAND. */
export async function installOs(root: string): Promise<void> {
  const [lab, disk, esp] = [dirname(root), join(root, diskPath), join(root, systemPaths.esp)]
  for (const path of [disk, esp]) rmSync(path, { recursive: true, force: true })
  writeFileSync(disk, '', { mode: 0o600 })
  truncateSync(disk, diskBytes)
  const options = { timeoutMs: installMs, environment: { ...labEnvironment(''), MUSTER_SITE: '' } }
  await mustRun(
    [
      ...[join(lab, 'bin/muster'), 'install', '--root', root, '--device', disk, '--no-reboot'],
      ...[
        '--source',
        `file:${join(lab, rehearsalFiles.iso)}`,
        '--verify-key',
        join(lab, rehearsalFiles.imageKey),
      ],
      ...['--config', join(root, 'etc/muster/config.yaml')],
    ],
    options,
  )
  mkdirSync(esp)
  await mustRun(['mcopy', '-s', '-i', `${disk}@@${partitionsOf(root)[0]?.offset}`, '::*', esp], options)
  // Only a kernel of its own could boot the recovery.
  rmSync(join(esp, espPaths.recovery))
}

/**
 * Does what the boot loader and the initrd do: chooses an image, and mounts it with its partitions at `stage`. Runs in
 * the host's namespaces. Throws ERR_LAB_COMMAND.
 */
export async function mountNextImage(root: string): Promise<void> {
  if (partitionsOf(root).length === 0) await installOs(root)
  const entry = takeNextEntry(root)
  const slot =
    entry &&
    slotsOf(root).find(({ offset }) =>
      isTopOfTree(readDisk(root, offset + (entry.uki.blocks + 1) * blockBytes, blockBytes), entry.uki),
    )
  if (entry === undefined || slot === undefined)
    throw new MusterError('ERR_LAB_COMMAND', {
      command: 'boot',
      detail: 'no slot holds the image of a boot entry',
    })
  const top = await mountRoot(root, slot.name)

  const machineId = join(top, systemPaths.config, configPaths.machineId)
  if (!existsSync(machineId))
    writeFileSync(machineId, `${randomBytes(16).toString('hex')}\n`, { flush: true })
  writeFileSync(join(top, 'etc/machine-id'), readFileSync(machineId))
  const key = kernelParameterOf(readFileSync(entry.path), kernelParameters.key)
  const keys = join(top, systemPaths.imageKeys)
  if (key !== '' && !existsSync(keys)) {
    mkdirSync(keys)
    writeFileSync(join(keys, 'owner.pem'), `-----BEGIN PUBLIC KEY-----\n${key}\n-----END PUBLIC KEY-----\n`)
  }
  const boot = { mode: 'installed', imageId: entry.uki.imageId, disk: '/dev/lab-disk', partition: slot.name }
  writeFileSync(join(stage, 'boot.json'), JSON.stringify(boot))
}

/** Returns the directory that becomes `/`. */
async function mountRoot(root: string, slot: string): Promise<string> {
  const top = join(stage, 'top')
  const mount = async (target: string, ...words: readonly string[]): Promise<void> => {
    mkdirSync(target, { recursive: true })
    await mustRun(['mount', ...words, target])
  }
  const mountPartition = (name: string, target: string, type: string, options: string): Promise<void> => {
    const { offset, bytes } = partitionsOf(root).find((each) => each.name === name) ?? {}
    return mount(
      target,
      '-t',
      type,
      '-o',
      `loop,offset=${offset},sizelimit=${bytes},${options}`,
      join(root, diskPath),
    )
  }
  const bind = (from: string, path: string): Promise<void> => {
    mkdirSync(from, { recursive: true })
    return mount(join(top, path), '--bind', from)
  }
  await mountPartition(slot, join(stage, 'image'), 'squashfs', 'ro,nodev')
  for (const name of ['upper', 'work']) mkdirSync(join(stage, name))
  const lower = `${join(dirname(root), rehearsalFiles.layer)}:${stage}/image`
  await mount(
    top,
    '-t',
    'overlay',
    '-o',
    `lowerdir=${lower},upperdir=${stage}/upper,workdir=${stage}/work`,
    'overlay',
  )
  const ext4 = 'noatime,errors=remount-ro,noinit_itable'
  await mountPartition(partitionNames.config, join(top, systemPaths.config), 'ext4', `${ext4},nosuid,nodev`)
  const { offset: start = 0 } =
    partitionsOf(root).find(({ name }) => name === partitionNames.persistent) ?? {}
  // The hosts share a kernel, and one's disk may be a copy of another's.
  const [type, options] = isXfs(readDisk(root, start, blockBytes))
    ? ['xfs', 'noatime,nouuid']
    : ['ext4', ext4]
  await mountPartition(partitionNames.persistent, join(top, systemPaths.persistent), type, options)
  await bind(join(top, systemPaths.config, configPaths.state), '/var/lib/muster')
  for (const path of persistentPaths) await bind(join(top, systemPaths.persistent, path), path)
  await bind(join(root, systemPaths.esp), systemPaths.esp)
  return top
}
