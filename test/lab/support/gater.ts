import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { callAgent } from '../../../src/api/call.ts'
import type { MemberList, PeerList, PlanResource } from '../../../src/api/resources.ts'
import { address4Of, address6Of } from '../../../src/lab/addresses.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { operatorKeyOf } from '../../../src/lab/operator.ts'
import type { Said } from '../../support/site.ts'
import { readEtcd } from './etcd.ts'
import { hostsOf } from './kubernetes.ts'

// What tests ask and do about who belongs to a cluster.

const apiPort = 6_443

/** Prints `open` if something accepts a TCP connection there. */
const probe = `const [, address, port] = process.argv
const socket = require('node:net').connect({ host: address, port: Number(port), timeout: 2000 })
socket.on('connect', () => { process.stdout.write('open'); socket.destroy() })
socket.on('timeout', () => socket.destroy()).on('error', () => undefined)`

/** Whether a host reaches a TCP port. */
async function reaches(lab: Lab, from: string, address: string, port: number): Promise<boolean> {
  const { stdout } = await lab.exec(from, [process.execPath, '-e', probe, address, String(port)])
  return stdout === 'open'
}

/** Gives an order as the operator would, with the lab's key or with another one. Returns what it printed. */
export async function order(
  lab: Lab,
  host: string,
  words: readonly string[],
  key: string = operatorKeyOf(lab.state),
): Promise<string> {
  const { code, stdout, stderr } = await lab.exec(host, ['muster', ...words, '--operator-key', key])
  expect(code, `muster ${words.join(' ')}: ${stdout}${stderr}`).toBe(0)
  return stdout
}

/** Writes the cloud-config that a host reads at the next start of its agent. */
export function configure(lab: Lab, host: string, cloudConfig: string): void {
  const { root } = lab.hosts.find(({ name }) => name === host)!
  writeFileSync(join(root, 'etc/muster/config.yaml'), cloudConfig)
}

/** The fingerprint that a machine shows to whoever looks at its status; undefined: it does not wait to be let in. */
export async function shownFingerprint(lab: Lab, host: string): Promise<string | undefined> {
  const { stdout } = await lab.exec(host, ['muster', 'status'])
  return /muster node admit ([0-9a-f]{4}(?:-[0-9a-f]{4}){3}) --operator-key/.exec(stdout)?.[1]
}

/** The host whose ballot decided the newest plan: it leads. */
export async function leaderOf(lab: Lab, said: Said, asked: string): Promise<string> {
  const { certificate } = await callAgent<PlanResource>(lab.socket(asked), 'GET', '/v1/plan')
  return [...said].find(([, { nodeId }]) => nodeId === certificate.proposer)?.[0] ?? ''
}

/** Everything in a cluster that a stranger must not change, as a text to compare. */
export async function pictureOf(lab: Lab, asked: string): Promise<string> {
  const plan = await callAgent<PlanResource>(lab.socket(asked), 'GET', '/v1/plan')
  const spec = await callAgent<object>(lab.socket(asked), 'GET', '/v1/spec')
  const { items } = await callAgent<MemberList>(lab.socket(asked), 'GET', '/v1/members')
  const members = items.map(({ nodeId, role, address4 }) => `${nodeId} ${role} ${address4}`)
  const etcd = await readEtcd(lab, asked)
  return JSON.stringify({ plan, spec: { ...spec, now: 0 }, members, etcd }, undefined, 1)
}

/**
 * What still joins these machines to the others: links, the overlay, the API (over the overlay and their own network) and
 * etcd. Empty: they are out.
 */
export async function tiesOf(lab: Lab, said: Said, out: readonly string[]): Promise<readonly string[]> {
  const members = [...said.keys()].filter((host) => !out.includes(host))
  const [server = ''] = hostsOf(said, 'control-plane').filter((host) => !out.includes(host))
  const { index } = lab.hosts.find(({ name }) => name === server)!
  const { address4, address6 } = said.get(server)!.assignment!
  const ids = out.map((host) => said.get(host)!.nodeId)
  const ties: string[] = []
  for (const host of members) {
    const { items } = await callAgent<PeerList>(lab.socket(host), 'GET', '/v1/peers')
    for (const { nodeId, connected } of items)
      if (connected && ids.includes(nodeId)) ties.push(`${host} has a link to ${nodeId}`)
  }
  const { members: etcd = ['nobody answers'] } = (await readEtcd(lab, server)) ?? {}
  for (const host of out) {
    const own = said.get(host)!.assignment!.address4
    if (etcd.some((member) => member.split(/[ ,]/).includes(own) || member === 'nobody answers'))
      ties.push(`${host} (${own}) is in etcd: ${etcd.join()}`)
    const ping = ['ping', '-c', '1', '-W', '1', address4]
    if ((await lab.exec(host, ping)).code === 0) ties.push(`${host} reaches ${server} over the overlay`)
    for (const address of [address4, address6, address4Of(index), address6Of(index)])
      if (await reaches(lab, host, address, apiPort)) ties.push(`${host} reaches the API at ${address}`)
  }
  return ties
}

/** Seconds within which a banned machine is out: what muster promises. */
export const outWithinSeconds = 60
