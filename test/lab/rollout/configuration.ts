// One rollout changes the configuration of three nodes, by the commands of the manual. A configuration that breaks a
// machine stops there, and the machine rolls back.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import type { RolloutResource } from '../../../src/api/resources.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { operatorKeyOf } from '../../../src/lab/operator.ts'
import type { Finished } from '../../../src/lab/run.ts'
import { commandsOfPage } from '../../support/page-commands.ts'
import { type Said, until } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { isReady } from '../support/kubernetes.ts'
import { rolloutUntil } from '../support/rollout.ts'
import type { Scenario } from '../support/scenarios.ts'

const [print = [], preview = [], apply = []] = commandsOfPage(
  'docs/guides/without-a-folder.md',
  'Apply a file from outside the folder',
)
const nodes = ['h1', 'h2', 'h3']
const isWell = (said: Said): boolean => said.size === nodes.length && [...said.values()].every(isReady)

const isOnTrial = ({ progress }: RolloutResource['items'][number]): boolean => progress === 'trial'

/** The file that the operator changes. */
const fileOf = (lab: Lab): string => join(lab.state.directory, 'site.yaml')
const wantedIn = (lab: Lab): string => readFileSync(fileOf(lab), 'utf8')

/** Adds a line below `muster:` to what all machines have, and keeps that in the operator's file. */
async function change(lab: Lab, line: string, more = ''): Promise<void> {
  const { stdout } = await follow(lab, print)
  const text = stdout.replace('muster:\n', `muster:\n  ${line}\n`)
  expect(text).not.toBe(stdout)
  writeFileSync(fileOf(lab), `${text}${more}`, { mode: 0o600 })
}

/** Runs a command of the page as somebody does who follows it, on a host in place of his computer. */
function follow(lab: Lab, words: readonly string[], host = 'h1'): Promise<Finished> {
  const places: Readonly<Record<string, string>> = {
    'site.yaml': fileOf(lab),
    'muster-operator.key': operatorKeyOf(lab.state),
  }
  const command = ['muster', ...words.map((word) => places[word] ?? word)]
  return lab.exec(host, command, '', { timeoutMs: 600_000 * timeFactor })
}

/** Orders what the operator's file says, and waits until all machines have it. */
async function applied(lab: Lab, host = 'h1'): Promise<void> {
  const { code, stdout, stderr } = await follow(lab, apply, host)
  expect(code, `${stdout}${stderr}`).toBe(0)
}

/** Orders what the operator's file says, and expects that the first machine goes back from it. Returns why. */
async function refused(lab: Lab): Promise<string> {
  const { code, stderr } = await follow(lab, [...apply, '--no-wait'])
  expect(code, stderr).toBe(0)
  const { items } = await rolloutUntil(lab, 'it is halted', 400, ({ state }) => state === 'halted')
  expect(items.map(({ progress }) => progress).toSorted()).toEqual(['ready', 'ready', 'refused'])
  await until(lab, 'all are well', 180, isWell)
  return items.find(({ progress }) => progress === 'refused')!.detail
}

export function changeConfiguration(scenario: Scenario): void {
  const textsOf = ({ hosts }: Lab): readonly string[] =>
    hosts.map(({ root }) => readFileSync(join(root, 'config/cloud-config/20_medium.yaml'), 'utf8'))

  scenario('restarts into another configuration by turns, also if the power fails', async (lab) => {
    await until(lab, 'a cluster', 240, isWell)
    await change(lab, 'log_level: debug', 'runcmd: [date]\n')
    expect((await follow(lab, preview)).stdout.match(/ Reboot$/gm)).toHaveLength(3)
    const given = await follow(lab, [...apply, '--no-wait'])
    expect(given.code, given.stderr).toBe(0)
    const { items } = await rolloutUntil(lab, 'a machine tries it', 240, (now) => now.items.some(isOnTrial))
    const tried = items.find(isOnTrial)!.name
    await lab.cutPower(tried)
    await lab.start(tried)
    await until(lab, 'it answers again', 60, (said) => said.has(tried))
    // Each of the others will restart while the command waits.
    await applied(lab, tried)
    expect(textsOf(lab)).toEqual(nodes.map(() => wantedIn(lab)))
  })

  scenario('goes back on the first machine from one that breaks the network', async (lab) => {
    const before = textsOf(lab)
    // Drops packets until the next start: hosts of a lab have no network of their own that a file could break.
    const rule =
      'table inet no_driver { chain a { type filter hook input priority -300; iifname eth0 drop; }; }'
    await change(lab, 'discovery: {dht: false}', `bootcmd: [[nft, '${rule}']]\n`)
    expect(await refused(lab)).toContain('none of the 2 known peers')
    expect(textsOf(lab)).toEqual(before)
  })
}
