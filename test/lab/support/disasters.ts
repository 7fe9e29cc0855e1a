import { copyFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import type { Lab } from '../../../src/lab/lab.ts'
import { operatorKeyOf } from '../../../src/lab/operator.ts'
import type { Finished } from '../../../src/lab/run.ts'
import { realK3s, type Said, until } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { eventually, hostsOf, isReady, kube, nodesReady } from './kubernetes.ts'
import { placePod, podsReachEachOther, podsRun, startWeb } from './pods.ts'

const secrets = '/api/v1/namespaces/default/secrets'

export const deadAfterMs: number = 30_000

/** A real k3s needs longer to join. */
const initSeconds = (realK3s === undefined ? 60 : 180) * timeFactor

/** Short enough for a test. */
export const shortTimers: string = `  timers: {init_timeout: ${initSeconds}s, boot_grace: 10s, dead_after: ${deadAfterMs / 1_000}s, promote_after: 5s}\n`

/** Runs muster on a host, in a directory that has the operator key. */
export function muster(lab: Lab, host: string, words: readonly string[]): Promise<Finished> {
  const { directory } = lab.state
  copyFileSync(operatorKeyOf(lab.state), join(directory, 'muster-operator.key'))
  return lab.exec(host, ['env', '-C', directory, 'muster', ...words], '', { timeoutMs: 600_000 * timeFactor })
}

/** Runs a command that has to succeed, and confirms if it asks. Prints how long the API was down for. */
export async function succeeds(lab: Lab, host: string, words: readonly string[] = []): Promise<Finished> {
  const asks = words[0] !== 'backup' && words.includes('--operator-key')
  const startedAt = performance.now()
  const finished = await muster(lab, host, asks ? [...words, '--yes'] : words)
  expect(
    finished.code,
    `muster ${words.join(' ')}\n${finished.stdout}${finished.stderr}${lab.log(host, 20)}`,
  ).toBe(0)
  const seconds = ((performance.now() - startedAt) / 1_000).toFixed(0)
  if (asks) process.stdout.write(`${seconds.padStart(5)} s    muster ${words[0]}\n${finished.stderr}`)
  return finished
}

/** Waits until exactly these hosts hold one plan and run their roles, with so many servers. */
export function settled(lab: Lab, hosts: readonly string[], servers: number): Promise<Said> {
  return until(lab, `${hosts.join(', ')} are ready, with ${servers} servers`, 300, (said) => {
    const own = new Map([...said].filter(([host]) => hosts.includes(host)))
    const all = [...own.values()]
    const isOnePlan = new Set(all.map(({ plan }) => plan?.hash)).size === 1
    return (
      own.size === hosts.length &&
      isOnePlan &&
      all.every(isReady) &&
      hostsOf(own, 'control-plane').length === servers
    )
  })
}

export async function writeSecret(lab: Lab, name: string): Promise<void> {
  const secret = { metadata: { name }, data: { value: btoa(`value of ${name}`) } }
  const write = async (): Promise<true | undefined> =>
    [201, 409].includes((await kube(lab, 'POST', secrets, secret)).status) ? true : undefined
  await eventually(lab, () => `the API does not take the Secret ${name}`, 60, write)
}

/** The values of all Secrets, which the API has to decrypt. */
export async function secretsOf(lab: Lab): Promise<readonly string[]> {
  const items = await eventually(
    lab,
    () => 'the API lists no Secrets',
    60,
    async () => {
      const { body } = await kube(lab, 'GET', secrets)
      return (body as { readonly items?: readonly { readonly data: { readonly value: string } }[] }).items
    },
  )
  return items.map(({ data }) => atob(data.value)).toSorted()
}

export async function expectSecrets(lab: Lab, names: readonly string[]): Promise<void> {
  expect(await secretsOf(lab)).toEqual(names.map((name) => `value of ${name}`).toSorted())
}

/** With a real k3s, a web server on each node. The double gets one pod. */
export async function startPods(lab: Lab, said: Said): Promise<void> {
  await nodesReady(lab, said)
  if (realK3s === undefined) await placePod(lab, 'web', [...said.values()][0]!.assignment!.name)
  else await startWeb(lab)
}

/** Waits until Kubernetes has exactly the nodes of the plan, and the pods run. */
export async function podsWork(lab: Lab, said: Said): Promise<void> {
  await nodesReady(lab, said)
  await (realK3s === undefined ? podsRun(lab, ['web']) : podsReachEachOther(lab, said, 240))
}
