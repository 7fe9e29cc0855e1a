import { fileURLToPath } from 'node:url'
import { createNetLab } from '../../test/support/netns.ts'
import type { Figure } from './figures.ts'
import { median } from './figures.ts'
import { inside, musterOf, until } from './tunnels.ts'

const program = fileURLToPath(new URL('chunks-host.ts', import.meta.url))
const pings = 1_000

/** Members of etcd send each other a sign of life this often. */
const heartbeatMs = 100

/** Round trips through the overlay to one host, in milliseconds. */
interface RoundTrips {
  readonly middle: number
  /** Only one of a hundred takes longer. */
  readonly late: number
}

/**
 * Measures what other machines notice while a release passes through one: packets of the overlay, which etcd uses, take their
 * turn in the same process.
 */
export async function measureChunks(runs: number): Promise<readonly Figure[]> {
  const rest: RoundTrips[] = []
  const busy: RoundTrips[] = []
  const speeds: number[] = []
  for (let run = 1; run <= runs; run++) {
    process.stdout.write(`chunks ${run} of ${runs}\n`)
    await using lab = await createNetLab(
      'bench',
      [1, 2, 3].map((host) => ({ ipv4: `192.0.2.${host}/24` })),
    )
    const [near, far] = [lab.host(0), lab.host(1)]
    const last = lab.host(2).node(program, 'node-2', '7947')
    const tunnel = await musterOf(program).start([near, far])
    const ping = (): RoundTrips => {
      const output = inside(near, 'ping', '-i', '0.005', '-c', String(pings), tunnel.address)
      const times = [...output.matchAll(/time=([\d.]+) ms/g)].map(([, time]) => Number(time))
      return {
        middle: median(times),
        late: times.toSorted((a, b) => a - b)[Math.floor(0.99 * times.length)]!,
      }
    }
    await until(() => inside(near, 'ping', '-c', '1', '-W', '1', tunnel.address))
    ping()
    rest.push(ping())
    const middle = tunnel.processes[1]!
    // The middle one gets everything from the first, and hands it on to the last.
    for (const { child } of [middle, last]) child.kill('SIGUSR2')
    const speed = (line: unknown): number | undefined =>
      (line as { readonly megabytesPerSecond?: number }).megabytesPerSecond || undefined
    await last.until('chunks at the last host', speed, 30_000)
    const from = middle.lines.length
    busy.push(ping())
    speeds.push(await middle.until('its speed', speed, 15_000, from))
    await tunnel.stop()
  }
  const figure = (what: string, values: readonly number[], unit = 'ms'): Figure => ({ what, unit, values })
  return [
    figure(
      'overlay: round trip at rest',
      rest.map(({ middle }) => middle),
    ),
    figure(
      'the same while a release passes through',
      busy.map(({ middle }) => middle),
    ),
    figure(
      'the latest of 100 packets, at rest',
      rest.map(({ late }) => late),
    ),
    {
      ...figure(
        'the same while a release passes through',
        busy.map(({ late }) => late),
      ),
      goal: { of: 'p50', most: heartbeatMs },
    },
    figure('speed of that release', speeds, 'MB/s'),
  ]
}
