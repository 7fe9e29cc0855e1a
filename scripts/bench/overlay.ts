import { readFileSync } from 'node:fs'
import { createNetLab, NetHost } from '../../test/support/netns.ts'
import type { Figure } from './figures.ts'
import { median } from './figures.ts'
import type { Contestant, Pair, Tunnel } from './tunnels.ts'
import { inside, muster, nebula, plain, run, until, wireguard } from './tunnels.ts'

/** Seconds of each stream, after one that does not count. */
const streamSeconds = 3
const pings = 300
/** Clock ticks of `/proc/PID/stat` in a second; Linux shows 100 on every machine. */
const ticksPerSecond = 100

/** What was measured of one contestant in one run. */
interface Result {
  readonly oneStream: number
  readonly fourStreams: number
  readonly secondsPerGigabyte: number
  readonly pods: number
  readonly vxlanPods: number
  readonly smallPackets: number
  readonly roundTrip: number
  readonly memory: number
}

/** The medians of those that goals name. */
interface Medians {
  readonly muster: Result
  /** The last build of wireguard-go. */
  readonly wireguard: Result
  readonly nebula: Result
}

interface Measure {
  readonly what: string
  readonly unit: string
  readonly of: keyof Result
  readonly goal?: (medians: Medians) => NonNullable<Figure['goal']>
}

const least = (value: number): NonNullable<Figure['goal']> => ({ of: 'p50', least: threeDigits(value) })
const most = (value: number): NonNullable<Figure['goal']> => ({ of: 'p50', most: threeDigits(value) })

const measures: readonly Measure[] = [
  {
    ...{ what: 'one TCP stream', unit: 'Mbit/s', of: 'oneStream' },
    goal: ({ wireguard }) => least(1.6 * wireguard.oneStream),
  },
  {
    ...{ what: 'four TCP streams', unit: 'Mbit/s', of: 'fourStreams' },
    goal: ({ wireguard }) => least(2 * wireguard.fourStreams),
  },
  {
    ...{ what: 'processor time of both ends', unit: 's/GB', of: 'secondsPerGigabyte' },
    goal: ({ wireguard }) => most(wireguard.secondsPerGigabyte),
  },
  {
    ...{ what: 'one TCP stream between pods', unit: 'Mbit/s', of: 'pods' },
    goal: ({ muster }) => least(0.8 * muster.oneStream),
  },
  { what: 'the same behind VXLAN', unit: 'Mbit/s', of: 'vxlanPods' },
  {
    ...{ what: 'packets of 64 bytes received', unit: '1000/s', of: 'smallPackets' },
    goal: ({ nebula }) => least(nebula.smallPackets),
  },
  {
    ...{ what: 'round trip', unit: 'ms', of: 'roundTrip' },
    goal: ({ nebula }) => most(1.2 * nebula.roundTrip),
  },
  { what: 'memory above idle', unit: 'MB', of: 'memory', goal: () => most(20) },
]

/**
 * Measures the overlay next to plain veth, nebula and wireguard-go between two network namespaces. In each run, they
 * take turns, so that other work on the machine hits them alike.
 *
 * @param builds paths of wireguard-go; the last one is the newest, which the goals name
 */
export async function measureOverlay(runs: number, builds: readonly string[]): Promise<readonly Figure[]> {
  const rivals = builds.map((path) => wireguard(path))
  const contestants = [plain, muster, ...rivals, nebula]
  const results = new Map<Contestant, Result[]>(contestants.map((one) => [one, []]))
  for (let run = 1; run <= runs; run++) {
    for (const contestant of contestants) {
      process.stdout.write(`overlay ${run} of ${runs}: ${contestant.name}\n`)
      results.get(contestant)!.push(await measureOne(contestant))
    }
  }
  const medianOf = (contestant: Contestant): Result => medians(results.get(contestant)!)
  const goals = { muster: medianOf(muster), wireguard: medianOf(rivals.at(-1)!), nebula: medianOf(nebula) }
  return measures.flatMap(({ what, unit, of, goal }) =>
    contestants.flatMap((contestant): Figure[] => {
      const values = results.get(contestant)!.map((result) => result[of])
      const figure = { what: `${contestant.name}: ${what}`, unit, values }
      if (values.some((value) => Number.isNaN(value))) return []
      return [contestant === muster && goal !== undefined ? { ...figure, goal: goal(goals) } : figure]
    }),
  )
}

/** The median of each value. What a contestant does not have is no number. */
function medians(results: readonly Result[]): Result {
  const names = measures.map(({ of }) => of)
  const values = names.map((name) => {
    const found = results.map((result) => result[name])
    return [name, found.some((value) => Number.isNaN(value)) ? Number.NaN : median(found)]
  })
  return Object.fromEntries(values) as Record<keyof Result, number>
}

function threeDigits(value: number): number {
  return Number(value.toPrecision(3))
}

async function measureOne(contestant: Contestant): Promise<Result> {
  await using lab = await createNetLab('bench', [{ ipv4: '192.0.2.1/24' }, { ipv4: '192.0.2.2/24' }])
  const pair: Pair = [lab.host(0), lab.host(1)]
  const tunnel = await contestant.start(pair)
  try {
    const [near, far] = pair
    await until(() => inside(near, 'ping', '-c', '1', '-W', '1', tunnel.address))
    await listen(far)
    const idle = memoryOf(tunnel)
    const before = processorTime(tunnel)
    const one = stream(pair, tunnel.address)
    const spent = processorTime(tunnel) - before
    const four = stream(pair, tunnel.address, '-P', '4')
    // After the streams: what is compiled while it runs has had its time.
    const roundTrip = pingTime(pair, tunnel.address)
    const smallPackets = flood(pair, tunnel.address)
    const memory = memoryOf(tunnel) - idle
    const isTunnel = tunnel.processes.length > 0
    const vxlanPods = isTunnel ? await podStream(pair, tunnel, true) : Number.NaN
    const pods = contestant === muster ? await podStream(pair, tunnel, false) : Number.NaN
    return {
      oneStream: one.megabits,
      fourStreams: four.megabits,
      secondsPerGigabyte: isTunnel ? spent / one.gigabytes : Number.NaN,
      pods,
      vxlanPods,
      smallPackets,
      roundTrip,
      memory: isTunnel ? memory : Number.NaN,
    }
  } finally {
    await tunnel.stop()
  }
}

/** The end of what `iperf3 --json` prints. */
interface StreamEnd {
  readonly sum_received: { readonly bits_per_second: number }
  readonly sum_sent: { readonly bytes: number; readonly retransmits: number }
  readonly sum: { readonly packets: number; readonly lost_packets: number; readonly seconds: number }
}

function iperf([near]: Pair, address: string, ...options: readonly string[]): StreamEnd {
  const time = ['-t', String(streamSeconds)]
  const output = inside(near, 'iperf3', '-c', address, ...time, '--json', ...options)
  return (JSON.parse(output) as { end: StreamEnd }).end
}

function stream(
  pair: Pair,
  address: string,
  ...options: readonly string[]
): { readonly megabits: number; readonly gigabytes: number } {
  const { sum_received: received, sum_sent: sent } = iperf(pair, address, ...options)
  return { megabits: received.bits_per_second / 1e6, gigabytes: sent.bytes / 1e9 }
}

/** As many small datagrams as one program can send; how many thousands arrive in a second. */
function flood(pair: Pair, address: string): number {
  const { sum } = iperf(pair, address, '-u', '-b', '0', '-l', '64')
  return (sum.packets - sum.lost_packets) / sum.seconds / 1_000
}

/** Median of the round trip in ms. */
function pingTime([near]: Pair, address: string): number {
  const output = inside(near, 'ping', '-i', '0.002', '-c', String(pings), address)
  return median([...output.matchAll(/time=([\d.]+) ms/g)].map(([, time]) => Number(time)))
}

/** One stream between pods, as flannel joins them: behind VXLAN, or with a route to each other's node. */
async function podStream(pair: Pair, tunnel: Tunnel, hasVxlan: boolean): Promise<number> {
  const pods = pair.map((host) => new NetHost(`${host.name}-pod`))
  try {
    for (const [index, host] of pair.entries()) {
      const device = tunnel.devices[index]!
      const mtu = Number(/mtu (\d+)/.exec(host.ip('link', 'show', 'dev', device))?.[1])
      makePod(host, pods[index]!, index + 1, hasVxlan ? mtu - 50 : mtu)
      if (hasVxlan) joinByVxlan(host, index + 1, device, mtu - 50)
      else host.ip('route', 'add', `10.42.${2 - index}.0/24`, 'via', `10.145.0.${2 - index}`, 'dev', device)
    }
    const [near, far] = pods as [NetHost, NetHost]
    await until(() => inside(near, 'ping', '-c', '1', '-W', '1', '10.42.2.2'))
    await listen(far)
    return stream([near, far], '10.42.2.2').megabits
  } finally {
    await Promise.all(pods.map((pod) => pod.close()))
    if (hasVxlan) for (const host of pair) host.ip('link', 'del', 'flannel.1')
  }
}

/** Gives a host one pod in 10.42.`own`.0/24. */
function makePod(host: NetHost, pod: NetHost, own: number, mtu: number): void {
  inside(host, 'sysctl', '-qw', 'net.ipv4.ip_forward=1')
  run('ip', 'netns', 'add', pod.name)
  const end = ['peer', 'name', 'eth0', 'mtu', String(mtu), 'netns', pod.name]
  // The name of the bridge that flannel has made: here, one pod needs none.
  host.ip('link', 'add', 'cni0', 'mtu', String(mtu), 'type', 'veth', ...end)
  host.ip('addr', 'add', `10.42.${own}.1/24`, 'dev', 'cni0')
  host.ip('link', 'set', 'cni0', 'up')
  pod.ip('addr', 'add', `10.42.${own}.2/24`, 'dev', 'eth0')
  pod.ip('link', 'set', 'eth0', 'up')
  pod.ip('route', 'add', 'default', 'via', `10.42.${own}.1`)
}

function joinByVxlan(host: NetHost, own: number, device: string, mtu: number): void {
  const other = 3 - own
  const ends = ['local', `10.145.0.${own}`, 'remote', `10.145.0.${other}`]
  const vxlan = ['type', 'vxlan', 'id', '1', 'dstport', '8472', 'dev', device, ...ends]
  host.ip('link', 'add', 'flannel.1', 'mtu', String(mtu), ...vxlan)
  host.ip('addr', 'add', `10.42.${own}.0/32`, 'dev', 'flannel.1')
  host.ip('link', 'set', 'flannel.1', 'up')
  host.ip('route', 'add', `10.42.${other}.0/24`, 'via', `10.42.${other}.0`, 'dev', 'flannel.1', 'onlink')
}

async function listen(host: NetHost): Promise<void> {
  host.spawn('iperf3', ['-s'])
  await until(() => inside(host, 'ss', '-Hltn', 'sport', '=', '5201').includes('5201'))
}

function processorTime({ processes }: Tunnel): number {
  return sum(
    processes.map(({ child }) => {
      const [, rest = ''] = readFileSync(`/proc/${child.pid}/stat`, 'latin1').split(') ')
      const fields = rest.split(' ')
      return (Number(fields[11]) + Number(fields[12])) / ticksPerSecond
    }),
  )
}

/** Resident size of the larger end in MB. */
function memoryOf({ processes }: Tunnel): number {
  const sizes = processes.map(({ child }) =>
    Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${child.pid}/status`, 'latin1'))?.[1]),
  )
  return (Math.max(0, ...sizes) * 1_024) / 1e6
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}
