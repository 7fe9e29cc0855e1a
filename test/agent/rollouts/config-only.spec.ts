// Proves that an agent without an image of muster takes a configuration by an order, starts again with it alone, and goes
// back by itself if the machine is not as healthy with it as before.
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { newNetwork } from '../../../src/client/operator.ts'
import type { OwnConfig } from '../../../src/agent/own-config.ts'
import { openOwnConfig } from '../../../src/agent/own-config.ts'
import type { ConfigHealth } from '../../../src/agent/features/rollouts/config-only.ts'
import { configOnlyInstallations, configTrial } from '../../../src/agent/features/rollouts/config-only.ts'
import { configRelease } from '../../../src/os/site-config/config-release.ts'
import type { PrepareWork } from '../../../src/core/ports.ts'
import { onePass } from '../../support/controllers.ts'

const { token } = newNetwork({ name: 'test' })
const textOf = (level: string): string => `muster: {token: ${token}, log_level: ${level}}\n`
const { release, chunks } = configRelease(textOf('debug'), 'today')
const releases = { image: null, config: release }
const work: PrepareWork = {
  fetch: async (chunk) => chunks.get(chunk)!,
  onProgress: () => undefined,
  signal: new AbortController().signal,
}
const well: ConfigHealth = { peers: ['a', 'b'], k3sReady: true }

let root = ''
let file = ''
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'muster-config-alone-'))
  mkdirSync(join(root, 'etc/muster'), { recursive: true })
  file = join(root, 'etc/muster/site.yaml')
  writeFileSync(file, textOf('info'), { mode: 0o600 })
})
afterEach(() => rmSync(root, { recursive: true, force: true }))

const start = (): Promise<OwnConfig> => openOwnConfig({ configFiles: [], root })
const usedBy = ({ sources }: OwnConfig): string => sources.map(({ text }) => text).join('')

/** Brings the configuration to a healthy machine. Returns how often its agent was to start again. */
async function order({ site }: OwnConfig): Promise<number> {
  let starts = 0
  const installations = configOnlyInstallations({
    site,
    checkHealth: () => well,
    restartAgent: () => void starts++,
  })
  await installations.prepare(releases, work)
  expect(await installations.look(releases)).toMatchObject({ state: 'ready' })
  expect(starts).toBe(0)
  await installations.restart(releases)
  for (const config of [release, null])
    expect(await installations.look({ image: null, config })).toMatchObject({ state: 'trial' })
  return starts
}

/** Judges in a time that passes as fast as the disk is. */
async function judge({ site }: OwnConfig, checkHealth: () => ConfigHealth): Promise<string> {
  let now = 0
  let outcome = 'stays'
  const restartAgent = (): void => void (outcome = 'restarts')
  const trial = configTrial({ site, checkHealth, restartAgent }, () => now)
  while ((await trial.reconcile(onePass)) !== 'done') now += trial.everyMs!
  return `${outcome} after ${now / 1_000} s`
}

it('starts again with it, and keeps it when the machine is as well as before', async () => {
  expect(await order(await start())).toBe(1)
  const second = await start()
  expect(usedBy(second)).toBe(textOf('debug'))
  expect(await judge(second, () => ({ peers: ['b'], k3sReady: true }))).toBe('stays after 10 s')
  expect(readFileSync(file, 'utf8')).toBe(textOf('debug'))
  expect(await second.site.look(release)).toMatchObject({ state: 'done' })
  expect(await judge(await start(), () => well)).toBe('stays after 0 s')
})

it.each<readonly [string, ConfigHealth, string]>([
  ['nobody of before is connected', { peers: ['c'], k3sReady: true }, 'none of the 2 known peers'],
  ['k3s does not work', { peers: ['a'], k3sReady: false }, 'k3s is no longer ready'],
])('goes back if %s', async (_, look, reason) => {
  await order(await start())
  const second = await start()
  expect(await judge(second, () => look)).toBe('restarts after 300 s')
  const third = await start()
  expect(usedBy(third)).toBe(textOf('info'))
  const { state, detail } = await third.site.look(release)
  expect(state).toBe('refused')
  expect(detail).toContain(reason)
})

it('goes back if the agent never came up with it', async () => {
  await order(await start())
  expect(usedBy(await start())).toBe(textOf('debug'))
  expect(usedBy(await start())).toBe(textOf('info'))
})

it('leaves images to others, and says so when it has the configuration', async () => {
  const { site } = await start()
  const { look } = configOnlyInstallations({ site, checkHealth: () => well, restartAgent: () => undefined })
  expect(await look({ image: release, config: null })).toMatchObject({ state: 'foreign' })
  expect(await look({ image: release, config: release })).toMatchObject({ state: 'getting' })
  const present = configRelease(textOf('info'), '').release
  expect(await look({ image: release, config: present })).toMatchObject({ state: 'foreign' })
  expect(await look({ image: null, config: present })).toMatchObject({ state: 'done' })
})

it('refuses one that would give the agent another identity', async () => {
  const { site } = await start()
  const other = configRelease(textOf('info, state_directory: /other'), 'today')
  await expect(site.prepare(other.release, other.chunks.get(other.release.id)!)).rejects.toMatchObject({
    details: { detail: expect.stringContaining('lose the identity') as string },
  })
})
