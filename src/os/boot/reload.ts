import { setTimeout as sleep } from 'node:timers/promises'
import { actionFor, type AgentConfig, type ChangeAction, readConfig } from '../../config/index.ts'
import { systemctlOf } from '../install/machine-reboot.ts'
import { forConfig } from '../model/health.ts'
import { siteConfigOfMachine } from '../site-config/site-config.ts'
import { applyLive } from './apply.ts'
import { gatherTrial, type GatheredSource, keepGood, placedSources, placeGathered } from './gather-config.ts'
import { waitForHealth } from './health-wait.ts'
import type { Machine } from './machine.ts'
import { observeHealth } from './observe-health.ts'

export interface ReloadRequest {
  readonly socketPath: string
  readonly timeoutMs: number
  readonly signal: AbortSignal
}

/** How long the machine must stay healthy after each. A program that was restarted may fail a moment later. */
const holdMs = { nothing: 0, live: 0, agent: 3_000, k3s: 10_000 } as const

/** The health check judges a service that takes longer. */
const restartMsMax = 120_000

/**
 * Tries the staged configuration in the running system, and keeps it or goes back. It shares its records with a trial by
 * reboot, so after a power cut at any moment, the next boot goes on with the trial or ends it.
 */
export async function reloadConfig(
  machine: Machine,
  { socketPath, timeoutMs, signal }: ReloadRequest,
): Promise<void> {
  const { root, say } = machine
  const site = siteConfigOfMachine(root)
  const trial = (await site.records()).candidate?.trial
  if (trial?.starts !== 0 || trial.isUp) return say('no configuration is waiting for its trial')
  const sources = placedSources(root)
  const before = readConfig(sources, 'machine').config
  const next = await gatherTrial(machine)
  for (const note of next.notes) say(note)
  if (next.config === undefined)
    return (await site.isOnTrial()) ? site.refuse(next.notes.join('; ')) : undefined
  const action = before && actionFor(before, next.config, 'machine')
  if (before === undefined || action === undefined || action === 'reboot') {
    say('the configuration needs a reboot')
    return site.withdraw()
  }
  await site.cameUp()
  await switchTo(machine, action, before, next.config, next.sources)
  const { end, awaited } = await waitForHealth({
    baseline: trial.baseline && forConfig(trial.baseline),
    look: () => observeHealth(root, socketPath),
    now: () => performance.now(),
    sleep: (ms) => sleep(ms, undefined, { signal }).catch(() => undefined),
    holdMs: holdMs[action],
    say,
    timeoutMs,
    signal,
  })
  if (end === 'good') {
    await site.conclude({ end, awaited })
    return say(keepGood(root, next.sources) ?? 'the configuration is applied')
  }
  if (signal.aborted) return
  say(`reverting to the previous configuration: ${awaited}`)
  await site.conclude({ end: 'bad', awaited })
  await switchTo(machine, action, next.config, before, sources)
  // Last, because the node holds up the rollout until then.
  await site.refuse(awaited)
}

async function switchTo(
  machine: Machine,
  action: ChangeAction,
  before: AgentConfig,
  after: AgentConfig,
  sources: readonly GatheredSource[],
): Promise<void> {
  const { root, run } = machine
  const systemctl = (...words: readonly string[]): Promise<unknown> =>
    run([systemctlOf(root), ...words], { timeoutMs: restartMsMax }).catch(() => undefined)
  placeGathered(root, { sources, leftOut: [] })
  await applyLive(machine, before, after)
  // The name differs between distributions, and a node has only one of the units of k3s.
  if (before.machine.sshPasswords !== after.machine.sshPasswords)
    for (const unit of ['ssh', 'sshd']) await systemctl('try-reload-or-restart', `${unit}.service`)
  if (action === 'k3s')
    for (const unit of ['k3s', 'k3s-agent']) await systemctl('try-restart', '--no-block', `${unit}.service`)
  // k3s is ordered after the agent, so it has stopped when this returns.
  if (action === 'k3s' || action === 'agent') await systemctl('restart', 'muster.service')
}
