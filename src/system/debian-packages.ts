import { execFile } from 'node:child_process'
import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'

/** Debian runs this script before it starts a service of a package. */
const policy = '/usr/sbin/policy-rc.d'
const timeoutMs = 900_000
/** After ^C, which apt-get gets as well, nothing is retried. */
const interrupted = 'it was interrupted'

/** Another apt has a lock, for example the daily update of a machine that has just started. */
const locked = /Could not get lock|Unable to (?:acquire|lock)/
const lockWaitMs = 600_000
const lockIntervalMs = 2_000

/**
 * Installs Debian packages without starting their services. If that fails, updates the package lists and retries.
 * Returns why it failed, in apt-get's message; empty if the packages are installed.
 */
export async function installDebianPackages(
  packages: readonly string[],
  log: (line: string) => void = () => undefined,
): Promise<string> {
  if (process.getuid?.() !== 0) return 'only root can install them'
  if (!existsSync('/usr/bin/apt-get')) return 'apt-get is not available'
  const made = !existsSync(policy)
  // Exit code 101 forbids the start.
  if (made) writeFileSync(policy, '#!/bin/sh\nexit 101\n', { mode: 0o755 })
  try {
    const install = ['install', '--yes', '--no-install-recommends', ...packages]
    const failure = await aptGetWhenUnlocked(install, log)
    if (failure === '' || failure === interrupted) return failure
    const updated = await aptGetWhenUnlocked(['update'], log)
    return updated === '' ? await aptGetWhenUnlocked(install, log) : updated
  } finally {
    if (made) rmSync(policy, { force: true })
  }
}

/** Runs apt-get, waiting while another apt holds the lock. Returns why it failed. */
async function aptGetWhenUnlocked(args: readonly string[], log: (line: string) => void): Promise<string> {
  const giveUpAt = performance.now() + lockWaitMs
  for (let isLogged = false; ; isLogged = true) {
    const stderr = await aptGet(args)
    if (!locked.test(stderr) || performance.now() > giveUpAt) return lastLine(stderr)
    if (!isLogged) log(`waiting for another apt: ${stderr.split('\n').find((line) => locked.test(line))}`)
    await sleep(lockIntervalMs)
  }
}

/** Runs apt-get. Returns its error output; empty on success. */
function aptGet(args: readonly string[]): Promise<string> {
  const env = { ...process.env, DEBIAN_FRONTEND: 'noninteractive', LC_ALL: 'C.UTF-8' }
  return new Promise((resolve) => {
    execFile('apt-get', args, { env, timeout: timeoutMs, maxBuffer: 2 ** 26 }, (error, _stdout, stderr) => {
      if (error?.signal === 'SIGINT') return resolve(interrupted)
      resolve(error === null ? '' : stderr.trim() || error.message)
    })
  })
}

function lastLine(text: string): string {
  return text.split('\n').at(-1) ?? ''
}
