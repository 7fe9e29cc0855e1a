import { rmSync } from 'node:fs'
import { configPaths, systemPaths } from '../model/layout.ts'
import type { MachineIdentity } from '../install/install-image.ts'
import type { Machine, MachineMode } from './machine.ts'
import { readFacts } from './machine.ts'
import { exists, makeDirectory, readIfThere, under, writeWhole } from './rooted-files.ts'

const keyName = 'ssh_host_ed25519_key'
const keygen = '/usr/bin/ssh-keygen'

/**
 * Puts the SSH host key into /etc/ssh at each boot. It is created once, and kept on the config partition. An image
 * without OpenSSH needs none. Throws if the key cannot be created.
 */
export async function placeHostKeys(machine: Machine, mode: MachineMode): Promise<void> {
  const { root } = machine
  if (!exists(root, keygen)) return
  const kept = `${systemPaths.config}/${configPaths.sshKeys}/${keyName}`
  const isKept = exists(root, systemPaths.config)
  const installed = isKept && mode === 'installed'
  const key =
    (isKept && mode !== 'live' ? keyOnDisk(root, kept, mode) : undefined) ??
    keyAt(root, `/etc/ssh/${keyName}`) ??
    (await makeKey(machine))
  if (installed && keyAt(root, kept) === undefined) {
    // The private half comes last: a pair counts once it exists.
    writeWhole(root, `${kept}.pub`, key.publicHalf, { mode: 0o644, durable: true })
    writeWhole(root, kept, key.privateHalf, { mode: 0o600, durable: true })
  }
  writeWhole(root, `/etc/ssh/${keyName}.pub`, key.publicHalf, { mode: 0o644 })
  writeWhole(root, `/etc/ssh/${keyName}`, key.privateHalf, { mode: 0o600 })
}

/** The machine id and host key of a live system, for the installer to keep. Undefined on any other system. */
export function liveIdentity(root: string): MachineIdentity | undefined {
  const { mode, machineId } = readFacts(root)
  if (mode !== 'live' || !/^[0-9a-f]{32}$/.test(machineId)) return undefined
  const key = keyAt(root, `/etc/ssh/${keyName}`)
  return { machineId, hostKey: key ? { [keyName]: key.privateHalf, [`${keyName}.pub`]: key.publicHalf } : {} }
}

/** The kept key. If it cannot be read from a damaged disk, the recovery continues with a new one. */
function keyOnDisk(root: string, path: string, mode: MachineMode): HostKey | undefined {
  try {
    return keyAt(root, path)
  } catch (error) {
    if (mode === 'installed') throw error
    return undefined
  }
}

interface HostKey {
  readonly privateHalf: string
  readonly publicHalf: string
}

function keyAt(root: string, path: string): HostKey | undefined {
  const privateHalf = readIfThere(root, path)
  const publicHalf = readIfThere(root, `${path}.pub`)
  const whole =
    privateHalf?.includes('-----END OPENSSH PRIVATE KEY-----') === true && publicHalf !== undefined
  return whole ? { privateHalf, publicHalf } : undefined
}

async function makeKey(machine: Machine): Promise<HostKey> {
  const { root, run } = machine
  const directory = '/run/muster/host-key'
  rmSync(under(root, directory), { recursive: true, force: true })
  makeDirectory(root, directory, { mode: 0o700 })
  const path = `${directory}/${keyName}`
  const result = await run(
    [under(root, keygen), '-q', '-t', 'ed25519', '-N', '', '-C', '', '-f', under(root, path)],
    {
      timeoutMs: 60_000,
    },
  )
  const key = keyAt(root, path)
  rmSync(under(root, directory), { recursive: true, force: true })
  if (result.exitCode !== 0 || key === undefined)
    throw new Error(`cannot generate the SSH host key: ${result.stderr.trim()}`)
  return key
}
