import { fileURLToPath } from 'node:url'
import { expect } from 'vitest'
import { callAgent } from '../../../src/api/call.ts'
import type { NetcheckResource, PeerList } from '../../../src/api/resources.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { type Said, until } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { eventually } from './kubernetes.ts'

const echoes = [process.execPath, fileURLToPath(new URL('../fixtures/tcp-echoes.ts', import.meta.url))]

/** Waits until every host has its overlay address, and the same plan. */
export function inOverlay(lab: Lab): Promise<Said> {
  return until(lab, 'every host is in the overlay', 120, (said) => {
    const all = [...said.values()]
    const isUp = ({ conditions }: (typeof all)[number]): boolean =>
      conditions.some(({ type, status }) => type === 'OverlayReady' && status === 'true')
    return (
      all.length === lab.hosts.length &&
      all.every(isUp) &&
      new Set(all.map(({ plan }) => plan?.hash)).size === 1
    )
  })
}

export function addressOf(said: Said, host: string): string {
  return said.get(host)?.assignment?.address4 ?? ''
}

/** Waits until each host has pinged each other one, with small packets and with the largest that the overlay takes. */
export async function everyPairPings(lab: Lab, said: Said): Promise<void> {
  const script = `mtu=$(ip -o link show muster0 | sed 's/.* mtu \\([0-9]*\\).*/\\1/')
for to; do for size in 56 $((mtu - 28)); do
  ping -M do -s $size -c 1 -i 0.3 -w ${Math.ceil(30 * timeFactor)} $to >/dev/null || echo "$(hostname) to $to, $size bytes"
done; done`
  const results = [...said.keys()].map((host) => {
    const others = [...said.keys()].filter((other) => other !== host).map((other) => addressOf(said, other))
    return lab.exec(host, ['sh', '-c', script, 'sh', ...others], '', { timeoutMs: 400_000 * timeFactor })
  })
  const lost = (await Promise.all(results)).map(({ stdout, stderr }) => stdout + stderr).join('')
  const legend = [...said].map(
    ([host, { assignment }]) => `${host} (${assignment?.role}) is ${assignment?.address4}`,
  )
  expect(lost, legend.join(', ')).toBe('')
}

/** For example `relayed by h1 (tcp)`. */
export async function pathOf(lab: Lab, from: string, to: string): Promise<string> {
  const { items } = await callAgent<PeerList>(lab.socket(from), 'GET', '/v1/peers')
  const path = items.find(({ hostname }) => hostname === to)?.overlayPath
  if (path === undefined) return 'none'
  return `${path.kind}${path.relay === undefined ? '' : ` by ${path.relay}`} (${path.transport})`
}

/** Sends packets until the path from one of these hosts is this one, and returns that host. */
export function pathBecomes(
  lab: Lab,
  said: Said,
  from: string | readonly string[],
  to: string,
  path: RegExp,
): Promise<string> {
  let found = ''
  return eventually(
    lab,
    () => `the path from ${from} to ${to} is ${found}, not ${path}`,
    200,
    async () => {
      for (const host of [from].flat()) {
        await lab.exec(host, ['ping', '-c', '1', '-W', '1', addressOf(said, to)])
        found = await pathOf(lab, host, to)
        if (path.test(found)) return host
      }
      return undefined
    },
  )
}

export function netcheck(lab: Lab, host: string): Promise<NetcheckResource> {
  return callAgent<NetcheckResource>(lab.socket(host), 'GET', '/v1/netcheck')
}

/** One TCP connection over the overlay that carries data all the time, and is never opened again. */
export interface Conversation {
  /** Waits until more data has gone there and back. Fails if the connection has ended. */
  goesOn(): Promise<void>
}

export async function converse(lab: Lab, said: Said, from: string, to: string): Promise<Conversation> {
  const port = String(7_000 + Number(from.slice(1)))
  await (await lab.spawn(to, [...echoes, port])).printed('listening')
  const client = await lab.spawn(from, [...echoes, port, addressOf(said, to)])
  const goesOn = async (): Promise<void> => {
    const rounds = client.output().split('\n').length
    await client.printed(`round ${rounds + 2}\n`, 120_000 * timeFactor)
  }
  await goesOn()
  return { goesOn }
}
