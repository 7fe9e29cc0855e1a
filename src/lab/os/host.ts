import { existsSync, fstatSync, realpathSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { orElse } from '../../core/model/or-else.ts'
import { MusterError } from '../../errors/index.ts'
import { systemPaths } from '../../os/model/layout.ts'
import { openFile } from '../../system/disposable.ts'
import { embeddedText } from '../../system/embedded-text.ts'
import { readIfPossible } from '../../system/files.ts'
import { startInBackground } from '../background.ts'
import { diskPath } from '../machine/disk.ts'
import { type Enclosure, runInside } from '../namespaces.ts'
import { ownCgroups } from '../pod-host.ts'
import { commandLineOf, descendantsOf, isAlive, type ProcessReference, referenceTo } from '../processes.ts'
import type { LabHost } from '../state.ts'
import { stage } from './files.ts'

// A host that boots the muster OS. power.sh runs in the host's namespaces, and the OS in a container within them.

const power = ownCgroups + embeddedText(new URL('power.sh', import.meta.url))

/** EXT4_IOC_SHUTDOWN, and its flag EXT4_GOING_FLAGS_NOLOGFLUSH, of linux/ext4.h. XFS has the same numbers. */
const shutdown = { request: 0x80_04_58_7d, withoutFlush: 2 }

/** Boots the host, or starts its agent if it is up. Returns immediately. */
export async function startOs(enclosure: Enclosure, host: LabHost, log: string): Promise<void> {
  if (!isOn(host)) {
    await startInBackground(
      enclosure,
      ['sh', '-c', power, 'sh', host.root, join(dirname(host.root), 'bin/muster')],
      log,
    )
  } else if (stateWithoutAgent(host) === 'stopped')
    await runInside(withinOs(enclosure, host), ['systemctl', 'start', '--no-block', 'muster'])
}

/** The first process of the running OS. */
export function systemdOf(host: LabHost): ProcessReference | undefined {
  const pid = findProcess(host, ([program]) => program === '/usr/lib/systemd/systemd')
  return pid === undefined ? undefined : referenceTo(pid)
}

export function osAgentPid(host: LabHost): number | undefined {
  return findProcess(host, (words) => words.slice(-2).join(' ') === '/usr/lib/muster/muster.js agent')
}

/** The state of a host whose agent does not run. */
export function stateWithoutAgent(host: LabHost): 'off' | 'starting' | 'stopped' {
  if (!isOn(host)) return 'off'
  const systemd = systemdOf(host)
  // The forwarder has run in this boot only if the agent has.
  return systemd && existsSync(`/proc/${systemd.pid}/root/run/muster/forwarder.pid`) ? 'stopped' : 'starting'
}

/** The namespaces of the running OS. Throws ERR_LAB_HOST_OFF. */
export function withinOs(enclosure: Enclosure, host: LabHost): Enclosure {
  const init = systemdOf(host)
  if (init === undefined) throw new MusterError('ERR_LAB_HOST_OFF', { name: host.name })
  return { ...enclosure, init }
}

/** What root gets at a login. The paths of this computer mean nothing there. */
export function osEnvironment({ TERM = 'dumb' }: Record<string, string>): Record<string, string> {
  return { TERM, HOME: '/root', PATH: '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin' }
}

/** Makes the host's file systems lose what has not reached the disk, as in a power cut. Killing it would flush that. */
export async function dropUnwritten(host: LabHost): Promise<void> {
  const { default: koffi } = await import('koffi')
  const ioctl = koffi.load(null).func('int ioctl(int fd, unsigned long request, void *argument)')
  const container = findProcess(host, ([program]) => program === 'systemd-nspawn')
  for (const path of [systemPaths.config, systemPaths.persistent]) {
    using directory = orElse(() => openFile(`/proc/${container}/root${stage}/top${path}`, 'r'), undefined)
    // On any other file system, this call would stop the computer that runs the lab.
    if (directory !== undefined && isOnDiskOf(host, directory.fd))
      ioctl(directory.fd, shutdown.request, new Uint32Array([shutdown.withoutFlush]))
  }
}

function isOnDiskOf({ root }: LabHost, descriptor: number): boolean {
  const { dev } = fstatSync(descriptor)
  const [major, minor] = [(dev >> 8) & 0xf_ff, (dev & 0xff) | ((dev >> 12) & 0xf_ff_00)]
  const file = readIfPossible(`/sys/dev/block/${major}:${minor}/loop/backing_file`)
  return file?.trim() === realpathSync(join(root, diskPath))
}

function isOn(host: LabHost): boolean {
  return findProcess(host, (words) => words.includes(power)) !== undefined
}

function findProcess(
  { init }: LabHost,
  matches: (commandLine: readonly string[]) => boolean,
): number | undefined {
  return isAlive(init) ? descendantsOf(init.pid).find((pid) => matches(commandLineOf(pid))) : undefined
}
