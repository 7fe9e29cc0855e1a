// Proves in virtual time when nodes set their clocks, and how long k3s waits for that.
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { clockAgreed } from '../../../src/agent/features/clock/conditions.ts'
import { ClockController } from '../../../src/agent/features/clock/controller.ts'
import type { RememberedTime } from '../../../src/agent/features/clock/own-clock.ts'
import type { ClockReport } from '../../../src/core/model/time-choice.ts'
import { realTime } from '../../../src/system/time.ts'
import { runControllers, silent } from '../../support/controllers.ts'

const dayMs = 24 * 3_600_000
const rightMs = Date.UTC(2027, 0, 1)
const builtAtMs = Date.UTC(2026, 0, 1)

/** A machine whose clock is `offsetMs` ahead of the right time. */
interface Machine {
  offsetMs: number
  isSynchronised?: boolean
  readonly hasBattery?: boolean
  readonly maySet?: boolean
  readonly setFails?: boolean
  remembered?: RememberedTime
}

let reports: Map<string, (() => ClockReport) | 'unsupported'>
let voters: readonly string[]

beforeEach(() => {
  vi.useFakeTimers({ now: rightMs })
  reports = new Map()
  voters = ['a', 'b', 'c']
})
afterEach(() => void vi.useRealTimers())

function boot(self: string, machine: Machine, stop = new AbortController()): ClockController {
  const controller = new ClockController({
    wall: {
      builtAtMs,
      nowMs: () => Date.now() + machine.offsetMs,
      isSynchronised: () => machine.isSynchronised === true,
      isBatteryBacked: () => machine.hasBattery ?? true,
      set: async (timeMs) => {
        if (machine.setFails === true) throw new Error('Operation not permitted')
        machine.offsetMs = timeMs - Date.now()
      },
    },
    time: realTime,
    signal: stop.signal,
    clocks: {
      serve: (report) => reports.set(self, report),
      read: async (peer) => {
        const report = reports.get(peer)
        return typeof report === 'function' ? report() : report
      },
    },
    remembered: machine.remembered,
    remember: (time) => void (machine.remembered = time),
    maySet: machine.maySet ?? true,
    peers: () => ({ self, voters, nodes: [...new Set([...voters, ...reports.keys()])] }),
    now: () => Date.now() - rightMs,
    logger: silent,
  })
  runControllers([controller], realTime, stop)
  return controller
}

/** The seconds until k3s may start. */
async function waited(controller: ClockController): Promise<number> {
  const from = Date.now()
  const opened = controller.beforeK3s().then(() => Date.now())
  await vi.advanceTimersByTimeAsync(70_000)
  return ((await opened) - from) / 1_000
}

const reasonOf = ({ state }: ClockController): string => clockAgreed(state).reason
const yesterday: RememberedTime = { timeMs: rightMs - dayMs, quality: 'kept' }

it('k3s does not wait on a machine with a good clock, even if all others are off', async () => {
  expect(await waited(boot('a', { offsetMs: 0, remembered: yesterday }))).toBe(0)
  expect(await waited(boot('x', { offsetMs: 0 }))).toBe(0)
})

it('a machine in 1970 that is alone waits a minute, and continues from the time that it remembers', async () => {
  const machine: Machine = { offsetMs: -rightMs, remembered: yesterday }
  const controller = boot('a', machine)
  let heldSince: number | undefined
  setTimeout(() => (heldSince = controller.holdsK3sSince), 30_000)
  expect(await waited(controller)).toBeCloseTo(60, 0)
  expect([heldSince, controller.holdsK3sSince]).toEqual([0, undefined])
  expect(machine.offsetMs).toBe(-dayMs)
  expect(reasonOf(controller)).toBe('Estimated')
})

it('a single node in 1970 does not wait', async () => {
  voters = ['a']
  const machine: Machine = { offsetMs: -rightMs }
  expect(await waited(boot('a', machine))).toBe(0)
  expect(machine.offsetMs).toBe(builtAtMs - rightMs)
})

it('one server with a battery gives the time to two without', async () => {
  const machines = [0, -90 * dayMs, -90 * dayMs].map((offsetMs) => ({ offsetMs, hasBattery: offsetMs === 0 }))
  const controllers = machines.map((machine, index) => boot(voters[index]!, machine))
  expect(await waited(controllers[1]!)).toBe(0)
  expect(machines.map(({ offsetMs }) => offsetMs)).toEqual([0, 0, 0])
})

it('of two nodes, a server in 1970 takes the time of its worker', async () => {
  voters = ['a']
  const server: Machine = { offsetMs: -rightMs }
  boot('w', { offsetMs: 0 })
  await waited(boot('a', server))
  expect(server.offsetMs).toBe(0)
})

it('a clock that was corrected while the machine was off stays, unless NTP had confirmed the later time', async () => {
  voters = ['a']
  const timeMs = rightMs + 730 * dayMs
  const corrected: Machine = { offsetMs: 0, remembered: { timeMs, quality: 'kept' } }
  await waited(boot('a', corrected))
  expect(corrected.offsetMs).toBe(0)
  expect(corrected.remembered?.timeMs).toBeLessThan(rightMs + dayMs)
  const reset: Machine = { offsetMs: 0, remembered: { timeMs, quality: 'synchronised' } }
  await waited(boot('a', reset))
  expect(reset.offsetMs).toBeGreaterThan(729 * dayMs)
})

it('a time that is set by hand on one server is undone after two minutes, and on two it spreads', async () => {
  const machines: Machine[] = voters.map(() => ({ offsetMs: 0 }))
  const [first] = machines.map((machine, index) => boot(voters[index]!, machine))
  await vi.advanceTimersByTimeAsync(2_000)
  machines[0]!.offsetMs = -dayMs
  await vi.advanceTimersByTimeAsync(100_000)
  expect(reasonOf(first!)).toBe('RecentlySet')
  await vi.advanceTimersByTimeAsync(30_000)
  expect(machines.map(({ offsetMs }) => offsetMs)).toEqual([0, 0, 0])
  for (const machine of machines.slice(0, 2)) {
    machine.offsetMs = -dayMs
    await vi.advanceTimersByTimeAsync(90_000)
  }
  expect(machines.map(({ offsetMs }) => offsetMs)).toEqual([-dayMs, -dayMs, -dayMs])
})

it.each<readonly [string, Partial<Machine>]>([
  ['NtpDiffers', { isSynchronised: true }],
  ['SettingDisabled', { maySet: false }],
  ['CannotSet', { setFails: true }],
])('a worker keeps a clock that differs, and does not delay k3s: %s', async (reason, more) => {
  for (const id of voters) boot(id, { offsetMs: 0 })
  const machine: Machine = { offsetMs: 3 * dayMs, ...more }
  const controller = boot('w', machine)
  expect(await waited(controller)).toBe(0)
  expect(machine.offsetMs).toBe(3 * dayMs)
  expect(clockAgreed(controller.state)).toMatchObject({
    reason,
    message: expect.stringContaining('3 days ahead of'),
  })
})

it('during an upgrade, the first new server does not give its wrong time to a worker', async () => {
  reports.set('b', 'unsupported').set('c', 'unsupported')
  boot('a', { offsetMs: 730 * dayMs })
  const machine: Machine = { offsetMs: 0, remembered: yesterday }
  const controller = boot('w', machine)
  await waited(controller)
  expect(machine.offsetMs).toBe(0)
  expect(reasonOf(controller)).toBe('Unconfirmed')
})

it('an agent that stops does not start k3s', async () => {
  const stop = new AbortController()
  const opened = boot('a', { offsetMs: -rightMs }, stop).beforeK3s()
  stop.abort()
  expect(await opened).toBe(false)
})
