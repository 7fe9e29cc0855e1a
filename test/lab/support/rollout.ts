import { join } from 'node:path'
import { expect } from 'vitest'
import { callAgent } from '../../../src/api/call.ts'
import type { RolloutResource } from '../../../src/api/resources.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { type LabFault, writeLabImage } from '../../../src/lab/machine/lab-image.ts'
import { operatorKeyOf } from '../../../src/lab/operator.ts'
import type { Finished } from '../../../src/lab/run.ts'
import { whatTheySay, statuses } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'

/** Makes an image in a directory. Returns its path. */
export function imageIn(
  directory: string,
  version: string,
  { faults = {}, bytes }: { readonly faults?: Record<number, LabFault>; readonly bytes?: number } = {},
): string {
  const path = join(directory, version)
  writeLabImage(path, { version, faults }, bytes)
  return path
}

/** Runs `muster rollout` on a host, with the operator's key, and waits until the command ends. */
export function upgrade(lab: Lab, host: string, ...words: readonly string[]): Promise<Finished> {
  const command = ['muster', 'rollout', ...words, '--operator-key', operatorKeyOf(lab.state)]
  return lab.exec(host, command, '', { timeoutMs: 300_000 * timeFactor })
}

/** The same, for an order that must succeed. */
export async function upgraded(lab: Lab, host: string, ...words: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await upgrade(lab, host, ...words)
  expect(code, `muster rollout ${words.join(' ')}: ${stdout}${stderr}`).toBe(0)
  return `${stdout}${stderr}`
}

/** What is rolled out, as the first host says that answers. */
async function rolloutOf(lab: Lab): Promise<RolloutResource | undefined> {
  for (const { name } of lab.hosts) {
    const answer = callAgent<RolloutResource>(lab.socket(name), 'GET', '/v1/rollout', undefined, {
      timeoutMs: 3_000,
    })
    const rollout = await answer.catch(() => undefined)
    if (rollout !== undefined && rollout.generation >= 0) return rollout
  }
  return undefined
}

/** Waits until a roll-out is as wanted. If it never is, throws with all that is known. */
export async function rolloutUntil(
  lab: Lab,
  what: string,
  seconds: number,
  done: (rollout: RolloutResource) => boolean,
): Promise<RolloutResource> {
  const end = performance.now() + seconds * 1_000 * timeFactor
  for (;;) {
    const rollout = await rolloutOf(lab)
    if (rollout !== undefined && rollout.applied === rollout.serial && done(rollout)) return rollout
    if (performance.now() > end) {
      const items = rollout?.items.map(({ name, progress, detail }) => `${name} ${progress} ${detail}`)
      const known = [rollout?.state, rollout?.message, ...(items ?? [])].join('\n')
      throw new Error(`${what}: not after ${seconds} s\n${known}\n${whatTheySay(lab, await statuses(lab))}`)
    }
    await new Promise((resolve) => setTimeout(resolve, 250))
  }
}

/** How often each host has started, by its name. */
export function startsOf(lab: Lab): ReadonlyMap<string, number> {
  return new Map(lab.hosts.map(({ name }) => [name, lab.log(name).split('starting version ').length - 1]))
}

/** The version that a host has started last. */
export function versionOn(lab: Lab, host: string): string {
  return /^.*starting version (\S+)/s.exec(lab.log(host))?.[1] ?? ''
}
