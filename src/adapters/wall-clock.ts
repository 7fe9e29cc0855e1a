import { existsSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import koffi from 'koffi'
import { isSameTime } from '../core/model/time-choice.ts'
import type { WallClock } from '../core/model/time-ports.ts'
import type { RunProgram } from '../core/ports.ts'
import { writeDurably } from '../system/files.ts'

/** No version of muster is older. An image has its own, later date. */
const firstBuildMs = Date.UTC(2026, 0, 1)

/** A hardware clock may run in local time. */
const hardwareSkewMs = 24 * 3_600_000

/** In `struct timex` of a 64-bit Linux. With `modes` zero, adjtimex(2) only reads. */
const timex = { bytes: 208, maxErrorAt: 24 }
/** The kernel's error estimate stays at this limit while no NTP client lowers it. timedatectl uses the same test. */
const unsynchronisedMicroseconds = 16_000_000n

/** libfaketime reads its file again only every few seconds. */
const standInPolls = 100
const standInPollMs = 100

/** Where the agent runs. */
export interface WallClockInit {
  /** Prefix of all paths; empty on a machine. */
  readonly root: string
  readonly services: 'systemd' | 'process'
  readonly exec: RunProgram
}

/**
 * The clock of this machine. With a root prefix or process services, the agent shares the kernel's clock with others, as
 * in a lab: it then gets a stand-in, which has no way to set that clock.
 */
export function createWallClock({ root, services, exec }: WallClockInit): WallClock {
  return root === '' && services === 'systemd' ? machineClock(exec) : standInClock(root)
}

function machineClock(exec: RunProgram): WallClock {
  const adjtimex = koffi.load(null).func('int adjtimex(_Inout_ void *state)')
  return {
    builtAtMs: Math.max(
      firstBuildMs,
      statSync('/usr/lib/clock-epoch', { throwIfNoEntry: false })?.mtimeMs ?? 0,
    ),
    nowMs: () => Date.now(),
    isSynchronised: () => {
      const state = Buffer.alloc(timex.bytes)
      return adjtimex(state) >= 0 && state.readBigInt64LE(timex.maxErrorAt) < unsynchronisedMicroseconds
    },
    isBatteryBacked: () => {
      try {
        const seconds = Number(readFileSync('/sys/class/rtc/rtc0/since_epoch', 'utf8'))
        return Math.abs(seconds * 1_000 - Date.now()) < hardwareSkewMs
      } catch {
        // There is none, or it knows that it has lost power.
        return false
      }
    },
    set: async (timeMs) => {
      const { exitCode, stderr } = await exec(['date', '-u', '-s', `@${Math.round(timeMs / 1_000)}`])
      if (exitCode !== 0) throw new Error(stderr.trim() || `date exited with ${exitCode}`)
    },
  }
}

/**
 * A host that runs under libfaketime, with its offset in `etc/faketimerc` below its root, can set that offset. It counts
 * as synchronised while it has the file with which systemd-timesyncd says so.
 */
function standInClock(root: string): WallClock {
  const offsetPath = join(root, '/etc/faketimerc')
  return {
    builtAtMs: firstBuildMs,
    nowMs: () => Date.now(),
    isSynchronised: () => existsSync(join(root, '/run/systemd/timesync/synchronized')),
    isBatteryBacked: () => true,
    set: async (timeMs) => {
      if (root === '' || process.env['FAKETIME_TIMESTAMP_FILE'] !== offsetPath)
        throw new Error('an agent with `--root` or `--services process` shares its clock with other programs')
      const startedAt = performance.now()
      const seconds = Number(readFileSync(offsetPath, 'utf8')) + Math.round((timeMs - Date.now()) / 1_000)
      await writeDurably(offsetPath, `${seconds < 0 ? '' : '+'}${seconds}\n`, 0o644)
      for (let poll = 0; poll < standInPolls; poll++) {
        if (isSameTime(Date.now(), timeMs + performance.now() - startedAt)) return
        await sleep(standInPollMs)
      }
      throw new Error(`libfaketime does not apply ${offsetPath}`)
    },
  }
}
