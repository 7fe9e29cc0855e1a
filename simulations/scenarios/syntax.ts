import type { EventKind, Scenario, ScenarioEvent } from './schema.ts'
import { eventKinds } from './schema.ts'

const unitsMs: Readonly<Record<string, number>> = { h: 3_600_000, m: 60_000, s: 1_000, ms: 1 }

/** Milliseconds of a span such as `30s`; NaN for anything else. A blank before the unit is allowed. */
export function spanMs(text: string): number {
  const [, digits, unit] = /^(\d+)\s?(ms|s|m|h)$/.exec(text.trim()) ?? []
  return Number(digits ?? Number.NaN) * (unitsMs[unit ?? ''] ?? Number.NaN)
}

/** Numbers, from 0, of the machines in `h1, h3` or `all`. */
export function machinesIn(text: string, count: number): readonly number[] {
  if (text.trim() === 'all') return Array.from({ length: count }, (_, index) => index)
  return text.split(',').map((name) => Number(name.trim().slice(1)) - 1)
}

/** The two sides of `h1, h2 / h3` or, in one direction, `h1 > h2`. */
export function sidesIn(text: string): {
  readonly left: readonly number[]
  readonly right: readonly number[]
  readonly oneWay: boolean
} {
  const [left = '', right = ''] = text.split(/[/>]/)
  return { left: machinesIn(left, 0), right: machinesIn(right, 0), oneWay: text.includes('>') }
}

/** Name of a machine by its number. */
export function nameOf(index: number): string {
  return `h${index + 1}`
}

/** The keys of an event that say what happens; exactly one in a valid scenario. */
export function kindsOf(event: ScenarioEvent): readonly EventKind[] {
  return (Object.keys(eventKinds) as EventKind[]).filter((kind) => event[kind] !== undefined)
}

/** Numbers of the machines that an event names; none for a partition or an order of the operator. */
export function machinesOf(event: ScenarioEvent, count: number): readonly number[] {
  const [kind] = kindsOf(event)
  if (kind === undefined || kind === 'partition' || kind === 'control_plane') return []
  return machinesIn(event[kind] ?? '', count)
}

/** Events after which the agent of a machine does not answer. */
const silencing: ReadonlySet<EventKind> = new Set<EventKind>(['power_cut', 'stop', 'wipe', 'pause', 'leave'])

/** When an event is over, whatever the length of the scenario. A disk is replaced within a second. */
export function endOf(event: ScenarioEvent): number {
  if (event.for !== undefined) return spanMs(event.at) + spanMs(event.for)
  return event.wipe === undefined ? Number.POSITIVE_INFINITY : spanMs(event.at) + 1_000
}

/** The machine on which the operator gives an order at this moment: the first one that answers then. */
export function operatorHost({ machines, timeline = [] }: Scenario, atMs: number): number {
  const silent = timeline.flatMap((event) => {
    const [kind] = kindsOf(event)
    if (kind === undefined) return []
    const beginMs = spanMs(event.at)
    const isSilent =
      kind === 'start' ? beginMs > atMs : silencing.has(kind) && beginMs <= atMs && atMs < endOf(event)
    return isSilent ? machinesOf(event, machines) : []
  })
  return Math.max(
    0,
    machinesIn('all', machines).findIndex((machine) => !silent.includes(machine)),
  )
}
