import type { Fault } from '../plan/plan.ts'
import type { TraceEvent } from './trace.ts'

/** One event as a sentence. `node` is -1 where it concerns the whole site. */
export interface Told {
  readonly node: number
  readonly text: string
}

/** Says what happened, for the text of a replay. */
export function tell(event: TraceEvent): Told {
  switch (event.kind) {
    case 'boot':
      return { node: event.node, text: 'starts' }
    case 'crash':
      return { node: event.node, text: `stops: ${event.why}` }
    case 'adoption':
      return {
        node: event.node,
        text: `takes plan ${event.generation} ${event.phase} (${event.hash.slice(0, 6)})`,
      }
    case 'phase':
      return { node: event.node, text: `is ${event.phase}` }
    case 'log':
      return { node: event.node, text: event.text }
    case 'k3s':
      return {
        node: event.node,
        text: `etcd or k3s: ${event.what}${event.detail === '' ? '' : `: ${event.detail}`}`,
      }
    case 'fault':
      return { node: 'node' in event.fault ? event.fault.node : -1, text: `fault: ${faultText(event.fault)}` }
    case 'healed':
      return { node: -1, text: `the faults end; whole again: ${ranges(event.core)}` }
  }
}

/** Fields that the words before them say already. */
const said: ReadonlySet<string> = new Set(['kind', 'at', 'node', 'forMs', 'from', 'to', 'oneWay'])

/** `cut 0-2 | 3, 4 for 12.0 s`, `slow-disk for 3.0 s, syncMs 400`. */
export function faultText(fault: Fault): string {
  const isTwoWay = fault.kind === 'cut' && !fault.oneWay
  const links = 'from' in fault ? ` ${ranges(fault.from)} ${isTwoWay ? '|' : '→'} ${ranges(fault.to)}` : ''
  const time = 'forMs' in fault ? ` for ${seconds(fault.forMs)}` : ''
  const rest = Object.entries(fault).filter(([name]) => !said.has(name))
  const words = rest.map(
    ([name, value]) => `${name} ${Array.isArray(value) ? value.map(plainly).join() : value}`,
  )
  return [`${fault.kind}${links}${time}`, ...words].join(', ')
}

function plainly(value: unknown): string {
  return typeof value === 'object' && value !== null ? Object.values(value).join(' ') : String(value)
}

/** Virtual time as text. */
export function seconds(ms: number | undefined): string {
  return ms === undefined ? 'never' : `${(ms / 1_000).toFixed(1)} s`
}

/** Numbers of machines as ranges: `0-3, 7`. */
export function ranges(nodes: readonly number[]): string {
  const sorted = nodes.toSorted((a, b) => a - b)
  const starts = sorted.filter((node, index) => sorted[index - 1] !== node - 1)
  const ends = sorted.filter((node, index) => sorted[index + 1] !== node + 1)
  return starts
    .map((start, index) => (start === ends[index] ? `${start}` : `${start}-${ends[index]}`))
    .join(', ')
}
