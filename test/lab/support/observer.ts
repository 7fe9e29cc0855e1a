import { type ChildProcess, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { address4Of } from '../../../src/lab/addresses.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { enterCommand } from '../../../src/lab/namespaces.ts'
import { type Said } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'
import type { Seen } from '../fixtures/api-observer.ts'
import { hostsOf } from './kubernetes.ts'

const program = fileURLToPath(new URL('../fixtures/api-observer.ts', import.meta.url))

/** etcd elects within a few seconds, and clients find the next server. More than that is an outage. */
const silenceSecondsMax = 10

/** What each server did at one moment, by its address. */
export interface Look {
  readonly at: number
  readonly seen: Readonly<Record<string, Seen>>
}

/**
 * Somebody who uses the API of a site all the time, at whichever server answers. Sees as well when two servers are down at
 * once: no order may do that.
 */
export class Observer {
  readonly #looks: Look[] = []
  readonly #process: ChildProcess

  constructor(lab: Lab, said: Said) {
    const { state } = lab
    const servers = lab.hosts.filter(({ name }) => hostsOf(said, 'control-plane').includes(name))
    const certificates = `${servers[0]!.root}/var/lib/rancher/k3s/server/tls`
    const addresses = servers.map(({ index }) => address4Of(index))
    const command = [process.execPath, program, certificates, ...addresses]
    const [first = '', ...rest] = enterCommand({ ...state, groups: [] }, command)
    this.#process = spawn(first, rest, { stdio: ['ignore', 'pipe', 'inherit'] })
    createInterface({ input: this.#process.stdout! }).on('line', (line) => {
      this.#looks.push(JSON.parse(line) as Look)
    })
  }

  /** Forgets what was seen: the test itself has switched servers off. */
  startAgain(): void {
    this.#looks.length = 0
  }

  findings(): Findings {
    return judgeLooks(this.#looks)
  }

  stop(): void {
    this.#process.kill()
  }
}

/** What an observer has seen. */
export interface Findings {
  /** What no roll-out may do, in words. */
  readonly faults: readonly string[]
  /** The longest time without any answer. */
  readonly silenceSeconds: number
}

export function judgeLooks(seen: readonly Look[]): Findings {
  const looks = seen.toSorted((a, b) => a.at - b.at)
  const [first] = looks
  if (first === undefined) return { faults: ['the observer saw nothing'], silenceSeconds: 0 }
  const down = looks.flatMap(({ at, seen: servers }) => {
    const gone = Object.keys(servers).filter((address) => servers[address] === 'gone')
    return gone.length > 1 ? [`${gone.join(' and ')} were down at ${new Date(at).toISOString()}`] : []
  })
  const answered = looks
    .filter(({ seen: servers }) => Object.values(servers).includes('answers'))
    .map(({ at }) => at)
  const moments = [first.at, ...answered, looks.at(-1)!.at]
  const silenceSeconds = Math.max(...moments.slice(1).map((at, index) => at - moments[index]!)) / 1_000
  const isLong = silenceSeconds > silenceSecondsMax * timeFactor
  const silence = isLong ? [`the API was silent for ${silenceSeconds.toFixed(0)} s`] : []
  return { faults: [...down, ...silence], silenceSeconds }
}
