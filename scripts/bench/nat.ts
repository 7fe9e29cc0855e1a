import { setTimeout as sleep } from 'node:timers/promises'
import type { Background } from '../../src/lab/background.ts'
import type { Lab } from '../../src/lab/lab.ts'
import type { PlaceLayout } from '../../src/lab/places.ts'
import { withLab } from '../../test/support/site.ts'
import type { Figure } from './figures.ts'
import { median } from './figures.ts'
import type { NatContestant } from './nat-contestants.ts'
import { musterBehindNat, nebulaBehindNat } from './nat-contestants.ts'

// h1 and h2 are reachable and relay. h3 and h4 are behind NATs of their own, and h3 sends to h4.

/** What takes longer is counted as this. */
const giveUpSeconds = 40
const streamSeconds = 3
const idleSeconds = 60

interface Result {
  start: number
  firstPing: number
  direct: number
  relayed: number
  failover: number
  idle: number
}

/** Measures muster's real agents beside nebula, in the same labs. */
export async function measureNat(runs: number, program: string): Promise<readonly Figure[]> {
  const results = new Map<string, Result[]>()
  for (let run = 1; run <= runs; run++) {
    for (const kind of ['strict-nat', 'symmetric-nat'] as const) {
      process.stdout.write(`nat ${run} of ${runs}: ${kind}\n`)
      const places: PlaceLayout[] = [{ kind: 'public', hosts: 2 }, { kind }, { kind }]
      const moreConfig = '  relay:\n    rate: 100Gbit\n'
      const options = { name: 'bench-nat', places, peers: ['h1', 'h2'], controlPlane: 1, k3s: '', moreConfig }
      await withLab({ ...options, program: [process.execPath, program] }, async (lab) => {
        for (const make of [musterBehindNat, nebulaBehindNat]) {
          const contestant = await make(lab)
          const all = results.get(contestant.name) ?? []
          results.set(contestant.name, all)
          const result = (all[run - 1] ??= {
            start: NaN,
            firstPing: NaN,
            direct: NaN,
            relayed: NaN,
            failover: NaN,
            idle: NaN,
          })
          await (kind === 'strict-nat' ? measurePunch : measureRelay)(lab, contestant, result, run === runs)
          await contestant.stopAll()
        }
      })
    }
  }
  const nebula = median(results.get('nebula')!.map(({ relayed }) => relayed))
  const measures = [
    ['start of both, until they are up', 's', 'start', undefined],
    ['first ping behind two NATs, after both are up', 's', 'firstPing', { of: 'p50', most: 2 }],
    ['on the direct path, after both are up', 's', 'direct', { of: 'p50', most: 5 }],
    ['one TCP stream through a relay', 'Mbit/s', 'relayed', { of: 'p50', least: Math.round(2 * nebula) }],
    ["another path, from the relay's death", 's', 'failover', { of: 'max', most: 10 }],
    ['all that an idle node behind NAT sends', 'kbit/s', 'idle', { of: 'max', most: 15 }],
  ] as const
  return measures.flatMap(([what, unit, of, goal]) =>
    [...results].map(([name, all]) => ({
      what: `${name}: ${what}`,
      unit,
      values: all.map((result) => result[of]).filter((value) => !Number.isNaN(value)),
      ...(name === 'muster' && goal && { goal }),
    })),
  )
}

async function measurePunch(lab: Lab, contestant: NatContestant, result: Result): Promise<void> {
  await Promise.all(['p2', 'p3'].map((place) => lab.forgetMappings(place)))
  await countDirect(lab)
  const pings = await pingFrom(lab, 'h3', contestant.address)
  const start = Date.now() / 1_000
  await Promise.all([contestant.start('h3'), contestant.start('h4')])
  const firstPing = await secondsUntil(start, () => repliesOf(pings)[0])
  // Pings are longer than anything that either program sends to punch.
  const direct = await secondsUntil(start, async () =>
    (await counted(lab, 'h3', 'from_h4')) > 0 ? Date.now() / 1_000 : undefined,
  )
  result.start = Math.max(...['h3', 'h4'].map((host) => contestant.upAt?.(host) ?? start)) - start
  result.firstPing = firstPing - result.start
  result.direct = direct - result.start
  await pings.stop()
}

async function measureRelay(
  lab: Lab,
  contestant: NatContestant,
  result: Result,
  isLast: boolean,
): Promise<void> {
  await countDirect(lab)
  await Promise.all([contestant.start('h3'), contestant.start('h4')])
  const pings = await pingFrom(lab, 'h3', contestant.address)
  await secondsUntil(Date.now() / 1_000, () => repliesOf(pings)[0])
  const server = await lab.spawn('h4', ['iperf3', '--server', '--forceflush'])
  await server.printed('listening')
  const client = ['iperf3', '-c', contestant.address, '-t', String(streamSeconds), '-O', '1', '--json']
  const { end } = JSON.parse((await lab.exec('h3', client)).stdout) as {
    end: { sum_received: { bits_per_second: number } }
  }
  result.relayed = end.sum_received.bits_per_second / 1e6
  await server.stop()

  const isFirst = (await counted(lab, 'h3', 'to_h1')) > (await counted(lab, 'h3', 'to_h2'))
  await contestant.kill(isFirst ? 'h1' : 'h2')
  const death = Date.now() / 1_000
  result.failover = await secondsUntil(death, () => repliesOf(pings).find((at) => at > death + 0.1))
  await pings.stop()
  if (!isLast) return

  await contestant.start(isFirst ? 'h1' : 'h2')
  await sleep(30_000)
  const before = await counted(lab, 'h3', 'total')
  await sleep(idleSeconds * 1_000)
  result.idle = (((await counted(lab, 'h3', 'total')) - before) * 8) / idleSeconds / 1_000
}

/** Counts anew what h3 sends in all and to each relay, and the pings that come from h4's router. */
async function countDirect(lab: Lab): Promise<void> {
  const [first, second, far] = ['h1', 'h2', 'h4'].map((host) => lab.locate(host).publicAddress)
  const rules = `add table inet nat_bench
delete table inet nat_bench
table inet nat_bench {
  counter total {}
  counter to_h1 {}
  counter to_h2 {}
  counter from_h4 {}
  chain out {
    type filter hook output priority 0;
    oifname eth0 counter name total
    ip daddr ${first} counter name to_h1
    ip daddr ${second} counter name to_h2
  }
  chain in {
    type filter hook input priority 0;
    ip saddr ${far} udp length > 600 counter name from_h4
  }
}
`
  const { code, stderr } = await lab.exec('h3', ['nft', '-f', '-'], rules)
  if (code !== 0) throw new Error(`nft: ${stderr}`)
}

async function counted(lab: Lab, host: string, counter: string): Promise<number> {
  const { stdout } = await lab.exec(host, ['nft', '-j', 'list', 'counter', 'inet', 'nat_bench', counter])
  return Number(/"bytes": ?(\d+)/.exec(stdout)?.[1])
}

/** Pings twenty times a second, also while there is no route yet. */
function pingFrom(lab: Lab, host: string, address: string): Promise<Background> {
  const ping = `while :; do ping -D -n -s 600 -c 1 -W 0.05 ${address} 2>/dev/null && sleep 0.05; done`
  return lab.spawn(host, ['sh', '-c', ping])
}

/** When each reply came, in seconds since 1970. */
function repliesOf(pings: Background): readonly number[] {
  return [...pings.output().matchAll(/^\[([\d.]+)\] \d+ bytes from/gm)].map(([, at]) => Number(at))
}

/** Seconds from `start` to the time that `look` finds. */
async function secondsUntil(
  start: number,
  look: () => number | undefined | Promise<number | undefined>,
): Promise<number> {
  while (Date.now() / 1_000 - start < giveUpSeconds) {
    const at = await look()
    if (at !== undefined) return at - start
    await sleep(100)
  }
  return giveUpSeconds
}
