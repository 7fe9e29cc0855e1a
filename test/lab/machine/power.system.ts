// Proves, with a stand-in for the agent, that a host with images restarts as a machine: everything on it ends, each start
// counts, and it goes back from an image that does not become healthy.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { endLab } from '../../../src/lab/down.ts'
import { createLab, type Lab } from '../../../src/lab/lab.ts'
import { type LabFault, writeLabImage } from '../../../src/lab/machine/lab-image.ts'
import { labHome } from '../../../src/lab/state.ts'
import { runUpgrade } from '../../../src/os/install/commands.ts'
import { reapAfterThisProcess } from '../../support/reaper.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { isSkipped, skipNote } from '../support/obstacle.ts'

const dummy = fileURLToPath(new URL('../fixtures/dummy-machine.ts', import.meta.url))
const soon = { timeout: 60_000 * timeFactor, interval: 100 }

let directory: string
let dismiss: () => void

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'muster-power-'))
  dismiss = reapAfterThisProcess(directory)
  process.env['MUSTER_LAB_DIRECTORY'] = join(directory, 'labs')
})

afterEach(async () => {
  for (const name of labHome.names()) await endLab(name)
  dismiss()
  delete process.env['MUSTER_LAB_DIRECTORY']
  rmSync(directory, { recursive: true, force: true })
})

function image(version: string, fault?: LabFault): string {
  const path = join(directory, version)
  writeLabImage(path, { version, faults: fault === undefined ? {} : { 0: fault } }, 4_096)
  return path
}

/** What a host has started, in order. */
function startsOf(lab: Lab, host: string): readonly string[] {
  return [...lab.log(host).matchAll(/starting version (\S+)/g)].map(([, version = '']) => version)
}

/** Puts an image beside the running one, and restarts the host into it. */
async function restartInto(lab: Lab, host: string, path: string): Promise<void> {
  const { root } = lab.hosts.find(({ name }) => name === host)!
  const quiet = (): undefined => undefined
  const request = { root, source: `dir:${path}`, force: false, keys: [], recovery: false }
  await runUpgrade({ ...request, look: async () => ({}), onProgress: quiet, say: quiet })
  // The restart may end the command before it has ended by itself.
  await lab.exec(host, [join(root, 'usr/bin/systemctl'), 'reboot'])
}

const isRunning = async (lab: Lab): Promise<void> =>
  expect((await lab.status()).map(({ agent }) => agent)).toEqual(['running', 'running'])

it.skipIf(isSkipped)(`restarts, and counts its tries${skipNote}`, async () => {
  const program = [process.execPath, dummy]
  const options = { name: 'power', nodes: 2, k3s: '', image: image('1'), healthSeconds: 1, program }
  const lab = await createLab(options)
  const [h1, h2] = lab.hosts
  const bootId = async (): Promise<string> =>
    (await lab.exec('h1', ['cat', '/proc/sys/kernel/random/boot_id'])).stdout
  const reaches = async (): Promise<boolean> =>
    (await lab.exec('h1', ['ping', '-c1', '-W1', '10.77.0.2'])).code === 0
  await vi.waitFor(() => isRunning(lab), soon)
  expect(await reaches()).toBe(true)
  const before = await bootId()

  await Promise.all([
    restartInto(lab, 'h1', image('2', 'panic')),
    restartInto(lab, 'h2', image('3', 'no-network')),
  ])
  await vi.waitFor(() => expect(startsOf(lab, 'h2')).toContain('3'), soon)
  await vi.waitFor(async () => expect(await reaches()).toBe(false), soon)
  await vi.waitFor(() => {
    expect(startsOf(lab, 'h1')).toEqual(['1', '2', '2', '2', '1'])
    expect(startsOf(lab, 'h2')).toEqual(['1', '3', '3', '3', '1'])
  }, soon)
  await vi.waitFor(() => isRunning(lab), soon)
  expect(await reaches()).toBe(true)
  expect(await bootId()).not.toBe(before)
  // What the agent of each start has begun is gone, but for the last one.
  await vi.waitFor(async () => {
    expect((await lab.exec('h2', ['pgrep', '-fc', '^sleep 4242'])).stdout.trim()).toBe('1')
  }, soon)

  // After a power cut, the host starts from its disk again.
  await lab.cutPower('h2')
  await lab.start('h2')
  await vi.waitFor(() => isRunning(lab), soon)
  expect(startsOf(lab, 'h2').at(-1)).toBe('1')
  const [one, two] = [h1!, h2!].map(({ root }) => readFileSync(join(root, 'config/images.json'), 'utf8'))
  expect([one, two]).toEqual([expect.stringContaining('"2"'), expect.stringContaining('"3"')])
})
