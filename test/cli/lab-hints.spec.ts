// Proves that `lab up` names only commands that work in this lab: kubectl with a real k3s, and an operator key that
// exists.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { labHints } from '../../src/cli/commands/lab-hints.ts'
import type { HostObservation } from '../../src/lab/observe.ts'
import { statusFixture } from '../support/status-fixture.ts'

let directory = ''
beforeEach(() => void (directory = mkdtempSync(join(tmpdir(), 'muster-hints-'))))
afterEach(() => rmSync(directory, { recursive: true }))

const commandsOf = (groups?: readonly string[], hosts: readonly HostObservation[] = []): string =>
  labHints({ name: 'default', directory, ...(groups === undefined ? {} : { groups }) }, hosts)
    .map(([what, command]) => `${what}: ${command}`)
    .join('\n')

it('names the operator key where the lab has one', () => {
  const key = join(directory, 'operator.key')
  expect(commandsOf()).not.toContain(key)
  expect(commandsOf()).toContain('lab exec h1 -- muster spec set timers.dead_after=1m --operator-key FILE')
  writeFileSync(key, '')
  expect(commandsOf()).toContain(`--operator-key ${key}`)
})

it('says how to upgrade hosts that run an image, to one that is newer', () => {
  const machine = { image: '', version: '1.0.0', healthSeconds: 1 }
  const hints = labHints({ name: 'default', directory, machine }, [])
  const { upgrade } = Object.fromEntries(hints.map(([what, command]) => [what.split(' ')[0], command]))
  expect(upgrade).toContain(`lab image ${directory}/1.0.0.1; `)
  expect(upgrade).toContain(`muster rollout start --image ${directory}/1.0.0.1 --operator-key FILE`)
  expect(commandsOf()).not.toContain('rollout start')
})

it('names kubectl where there is a real k3s, once it runs', () => {
  const plan = { clusterId: 'c1', generation: 2, hash: 'ab', phase: 'active', epoch: 0, level: 1 } as const
  const active = [{ name: 'h1', agent: 'running', status: statusFixture({ plan }) }] as const
  expect(commandsOf(undefined, active)).not.toContain('kubectl')
  expect(commandsOf(['/sys/fs/cgroup/lab'])).not.toContain('kubectl')
  expect(commandsOf(['/sys/fs/cgroup/lab'], active)).toContain('lab exec h1 -- kubectl get nodes')
})
