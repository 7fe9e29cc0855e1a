import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { address4Of } from '../../../src/lab/addresses.ts'
import { startInBackground } from '../../../src/lab/background.ts'
import { switchOf } from '../../../src/lab/hosts.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { statuses } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { eventually, hostsOf, type KubeObject } from '../support/kubernetes.ts'
import { falselyReady, lostOrders, type Sample, steadySamples } from './samples.ts'

// Watches and checks the shop of manifest.ts, in any lab whose hosts run pods. `members` are the hosts that should work.

const client = fileURLToPath(new URL('../fixtures/shop-client.ts', import.meta.url))

function samplesPath({ state }: Lab): string {
  return join(state.directory, 'shop-client.log')
}

/** Starts the client at the LAN's gateway. It ends with the lab. */
export async function startClient(lab: Lab): Promise<void> {
  writeFileSync(samplesPath(lab), '')
  await startInBackground(
    switchOf(lab.state),
    [process.execPath, client, lab.state.directory],
    samplesPath(lab),
  )
}

export function samplesSince(lab: Lab, since: number): readonly Sample[] {
  const lines = readFileSync(samplesPath(lab), 'utf8').split('\n').slice(0, -1)
  assert.equal(lines.filter((line) => !line.startsWith('{')).join('\n'), '')
  return lines.map((line) => JSON.parse(line) as Sample).filter(({ at }) => at >= since)
}

/** Waits until the shop works, and checks that it has lost no order, and that no node has hidden an outage `since`. */
export async function checkShop(lab: Lab, members: readonly string[], since = 0): Promise<void> {
  await shopAnswers(lab, members)
  await isRedundant(lab, members)
  await showsLanAddresses(lab, members)
  const samples = samplesSince(lab, 0)
  for (const volume of new Set(samples.flatMap(({ volumes }) => volumes))) {
    const file = await kubectl(lab, members, `exec ledger-0 -- cat /volumes/${volume}/orders`)
    const lost = lostOrders(samples, volume, file)
    assert.ok(lost.length === 0, `the volume ${volume} has lost ${lost.length} orders, first ${lost[0]}`)
  }
  // Such a claim keeps its data only until its pod ends.
  assert.doesNotMatch(await kubectl(lab, members, 'get pvc'), /Terminating/)
  const hidden = falselyReady(samplesSince(lab, since))
  assert.ok(hidden.length === 0, `ready for a minute without DNS: ${hidden.join(', ')}`)
}

/** Waits until the members are ready, and all requests succeed steadily; orders only if they should reach `volumes`. */
export async function shopAnswers(
  lab: Lab,
  members: readonly string[],
  volumes: readonly string[] = ['orders'],
): Promise<void> {
  const since = Date.now()
  const works = (sample: Sample): boolean =>
    sample.page &&
    sample.dns &&
    volumes.every((volume) => sample.volumes.includes(volume)) &&
    members.every((host) => sample.hosts[host]?.ready === true && sample.hosts[host].dns)
  const latest = (): readonly Sample[] => samplesSince(lab, since).slice(-steadySamples)
  await eventually(
    lab,
    () =>
      `the shop does not work on ${members.join(', ')}: ${JSON.stringify(latest().findLast((one) => !works(one)))}`,
    240,
    async () => (latest().filter(works).length === steadySamples ? true : undefined),
  )
}

/** Waits until CoreDNS and `web` are each ready on two members, if there are two. */
async function isRedundant(lab: Lab, members: readonly string[]): Promise<void> {
  for (const label of ['k8s-app=kube-dns', 'app=web']) {
    let hosts: readonly string[] = []
    await eventually(
      lab,
      () => `pods with ${label} are ready only on [${hosts.join(', ')}]`,
      120,
      async () => {
        hosts = await hostsRunning(lab, members, label)
        return hosts.length >= Math.min(2, members.length) ? true : undefined
      },
    )
  }
}

/** Waits until the load balancer shows the addresses at which the client reaches the members, and no others. */
async function showsLanAddresses(lab: Lab, members: readonly string[]): Promise<void> {
  const wanted = lab.hosts.filter(({ name }) => members.includes(name)).map(({ index }) => address4Of(index))
  let shown = ''
  await eventually(
    lab,
    () => `the Service web shows [${shown}], not [${wanted.join(' ')}]`,
    60,
    async () => {
      shown = await kubectl(lab, members, 'get service web --output jsonpath={.status..ip}')
      return shown.split(' ').toSorted().join() === wanted.toSorted().join() ? true : undefined
    },
  )
}

/** The member whose disk has the shop's volumes. */
export function volumeHost(lab: Lab, members: readonly string[]): Promise<string> {
  const find = async (): Promise<string | undefined> => (await hostsRunning(lab, members, 'app=ledger'))[0]
  return eventually(lab, () => 'the ledger is ready on no node', 60, find)
}

async function hostsRunning(lab: Lab, members: readonly string[], label: string): Promise<readonly string[]> {
  const json = await kubectl(lab, members, `get pods --all-namespaces --selector ${label} --output json`)
  const ready = (JSON.parse(json) as { readonly items: readonly KubeObject[] }).items.filter(
    ({ metadata, status }) =>
      metadata.deletionTimestamp === undefined &&
      status?.conditions?.find(({ type }) => type === 'Ready')?.status === 'True',
  )
  return members.filter((host) => ready.some(({ spec }) => spec?.nodeName === host))
}

/** Retries on the members that are servers until the command succeeds. Returns its output. */
function kubectl(lab: Lab, members: readonly string[], line: string): Promise<string> {
  let failure = 'no member is a server'
  return eventually(
    lab,
    () => `kubectl ${line}: ${failure}`,
    60,
    async () => {
      for (const host of hostsOf(await statuses(lab), 'control-plane')) {
        if (!members.includes(host)) continue
        const command = ['timeout', `${10 * timeFactor}`, 'kubectl', ...line.split(' ')]
        const { code, stdout, stderr } = await lab.exec(host, command)
        if (code === 0) return stdout
        failure = stderr
      }
      return undefined
    },
  )
}
