// Proves with real processes that packets flow without an agent, and that a forwarder that dies or hangs is replaced by
// one with the same keys and counters.
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { version } from '../../../src/version.ts'
import { createNetLab, type NetLab } from '../../support/netns.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { eventually, field, hostFile, OverlayNode } from './overlay-node.ts'

const port = 7_947
const root = mkdtempSync(join(tmpdir(), 'muster-forwarder-'))
const forwarder = (): number => Number(readFileSync(join(root, 'run/muster/forwarder.pid'), 'utf8'))
let lab: NetLab
let a: OverlayNode
let b: OverlayNode

beforeAll(async () => {
  lab = await createNetLab('fwd', [{ ipv4: '192.0.2.1/24' }, { ipv4: '192.0.2.2/24' }])
  a = new OverlayNode(lab.host(0), 1)
  b = new OverlayNode(lab.host(1), 2)
  await Promise.all([a.start(), b.start(port, root)])
  await Promise.all([a.apply([b]), b.apply([a])])
})

afterAll(async () => {
  await lab.close()
  rmSync(root, { recursive: true })
})

const answers = (): Promise<void> => eventually('a ping', () => a.ping(b.address4, '-W', '1'))

it('goes on when the agent is killed, and serves the next one', async () => {
  await answers()
  const before = [forwarder(), b.key]
  await b.process.kill()
  expect(a.ping(b.address4)).toBe(true)
  await b.start(port, root)
  await b.apply([], { awaited: [a.id] })
  expect(a.ping(b.address4)).toBe(true)
  expect([forwarder(), b.key]).toEqual(before)
})

it('comes back without an agent, and uses no nonce twice', async () => {
  await b.process.kill()
  process.kill(forwarder(), 'SIGKILL')
  await answers()
  expect((await a.report()).drops).toMatchObject({ replayed: 0, forged: 0 })
  await b.start(port, root)
  await b.apply([a])
})

it('recreates a device that was deleted', async () => {
  b.run('ip', 'link', 'delete', 'muster0')
  expect(await b.process.until('a new device', (line) => field(line, 'deviceMade'))).toBe(true)
  await answers()
})

it(
  'is replaced if it hangs, and learns of a ban that it missed',
  { timeout: 60_000 * timeFactor },
  async () => {
    process.kill(forwarder(), 'SIGSTOP')
    b.process.tell({ do: 'apply', intent: b.intent([]) })
    await b.process.until(
      'a restart',
      (line) => field(field(line, 'event'), 'reason') === 'ForwarderRestarted',
      40_000,
    )
    expect(a.ping(b.address4, '-W', '1')).toBe(false)
    await b.apply([a])
    await answers()
  },
)

it('is replaced by an agent of another version, with the same keys and peers', async () => {
  const [pid, key] = [forwarder(), b.key]
  await b.process.kill()
  // This test's program, as a later release.
  const later = `${hostFile}.later.js`
  writeFileSync(later, readFileSync(hostFile, 'utf8').replaceAll(`\`${version}\``, '`99.0.0`'))
  await b.start(port, root, '', later)
  expect(forwarder()).not.toBe(pid)
  expect(b.key).toBe(key)
  await answers()
})

it('waits for an agent that is slow to connect', async () => {
  const { child } = a.host.node(hostFile, 'forwarder', join(root, 'slow'))
  await expect
    .poll(() => existsSync(join(root, 'slow/tun.sock')), { timeout: 20_000 * timeFactor })
    .toBe(true)
  await sleep(3_000)
  expect(child.exitCode).toBeNull()
})
