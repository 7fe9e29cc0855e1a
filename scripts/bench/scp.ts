import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { run } from './tunnels.ts'

/** Commands for a host that serves files with OpenSSH's defaults, and for one that copies a file to its disk. */
export function scpCommands(directory: string): {
  readonly serve: readonly string[]
  copy(from: string, to: string, isSynced?: boolean): readonly string[]
} {
  const key = join(directory, 'ssh-key')
  run('ssh-keygen', '-q', '-t', 'ed25519', '-N', '', '-f', key)
  mkdirSync('/run/sshd', { recursive: true })
  const server = [
    `AuthorizedKeysFile=${key}.pub`,
    'StrictModes=no',
    'PidFile=none',
    'Subsystem=sftp internal-sftp',
  ]
  const client =
    'scp -qB -F none -oStrictHostKeyChecking=no -oUserKnownHostsFile=/dev/null -oConnectionAttempts=5'
  return {
    serve: ['/usr/sbin/sshd', '-D', '-f', '/dev/null', '-h', key, ...server.map((option) => `-o${option}`)],
    copy: (from, to, isSynced = true) => [
      'sh',
      '-c',
      `${client} -i "$0" "$1" "$2"${isSynced ? ' && sync "$2"' : ''}`,
      key,
      from,
      to,
    ],
  }
}

/** The 99th percentile of the round trips that `ping` has printed, in milliseconds. */
export function p99Of(output: string): number {
  const times = [...output.matchAll(/time=([\d.]+) ms/g)].map(([, time]) => Number(time))
  return times.toSorted((a, b) => a - b)[Math.floor(0.99 * times.length)] ?? Number.NaN
}
