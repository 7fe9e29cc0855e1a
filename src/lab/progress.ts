import type { StatusResource } from '../api/resources.ts'
import { Redraw, type Screen } from '../terminal/redraw.ts'
import { type Column, formatTable } from '../terminal/table.ts'
import { type HostObservation, situationOf } from './observe.ts'

/** Columns of the table of a lab's hosts. */
export const hostColumns: readonly Column<HostObservation>[] = [
  { title: 'HOST', of: (host) => host.name },
  { title: 'AGENT', of: (host) => host.agent, fromWidth: 130 },
  { title: 'PHASE', of: (host) => host.status?.phase ?? '' },
  { title: 'ROLE', of: (host) => host.status?.assignment?.role ?? '', fromWidth: 100 },
  { title: 'ADDRESS', of: (host) => host.status?.assignment?.address4 ?? '', fromWidth: 120 },
  { title: 'PLAN', of: planOf },
  { title: 'NODE', of: (host) => host.status?.nodeId ?? '', wide: true },
  { title: 'ADDRESS6', of: (host) => host.status?.assignment?.address6 ?? '', wide: true },
  { title: 'NOW', of: situationOf },
]

/** How the hosts of one kind of lab are displayed. */
export interface Presentation<Observation> {
  readonly columns: readonly Column<Observation>[]
  readonly lineOf: (host: Observation) => string
}

/** Displays the progress of hosts: redraws a table on a terminal, and prints only changes elsewhere. */
export class ProgressView<Observation extends { readonly name: string }> {
  readonly #out: Screen
  readonly #presentation: Presentation<Observation>
  readonly #table: Redraw
  #said: ReadonlyMap<string, string> = new Map()

  constructor(out: Screen, presentation: Presentation<Observation>) {
    this.#out = out
    this.#presentation = presentation
    this.#table = new Redraw(out)
  }

  /** `elapsedMs`: time since the command began to wait. */
  show(hosts: readonly Observation[], elapsedMs: number): void {
    if (this.#out.isTTY === true) this.#redraw(hosts, elapsedMs)
    else this.#sayChanges(hosts, elapsedMs)
  }

  #redraw(hosts: readonly Observation[], elapsedMs: number): void {
    const width = this.#out.columns ?? 80
    const shown = this.#presentation.columns.filter(({ fromWidth = 0 }) => fromWidth <= width)
    const lines = [clock(elapsedMs), ...formatTable(shown, hosts).trimEnd().split('\n')]
    this.#table.draw(lines.map((line) => line.slice(0, width - 1)).join('\n'))
  }

  #sayChanges(hosts: readonly Observation[], elapsedMs: number): void {
    const now = new Map(hosts.map((host) => [host.name, this.#presentation.lineOf(host)]))
    for (const [name, line] of now) {
      if (this.#said.get(name) !== line) this.#out.write(`${clock(elapsedMs)}  ${line}\n`)
    }
    this.#said = now
  }
}

/** One host in one line. */
export function lineOf(host: HostObservation): string {
  const { status } = host
  const assignment = status?.assignment
  const parts = [
    host.name,
    status?.phase ?? `agent ${host.agent}`,
    planOf(host) === '' ? '' : `plan ${planOf(host)}`,
    assignment === null || assignment === undefined ? '' : `${assignment.role} ${assignment.address4}`,
    status === undefined ? '' : situationOf(host),
  ]
  return parts.filter((part) => part !== '').join('  ')
}

/** How the hosts of a lab of namespaces are displayed. */
export const hostPresentation: Presentation<HostObservation> = { columns: hostColumns, lineOf }

function planOf(host: HostObservation): string {
  return planText(host.status)
}

/** Generation and phase of the plan that an agent holds; empty if it has none. */
export function planText(status: StatusResource | undefined): string {
  const plan = status?.plan
  return plan === null || plan === undefined ? '' : `${plan.generation} ${plan.phase}`
}

function clock(elapsedMs: number): string {
  return `${(elapsedMs / 1_000).toFixed(1).padStart(6)} s`
}
