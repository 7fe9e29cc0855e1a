import type { StatusResource } from '../api/resources.ts'
import { Redraw, type Screen } from '../terminal/redraw.ts'
import type { Column } from '../terminal/table.ts'
import { type HostObservation, situationOf } from './observe.ts'
import type { Location } from './places.ts'

export const planColumns: readonly Column<Observed>[] = [
  { title: 'ROLE', of: (host) => host.status?.assignment?.role ?? '' },
  { title: 'ADDRESS', of: (host) => host.status?.assignment?.address4 ?? '' },
  { title: 'PLAN', of: (host) => planText(host.status) },
  { title: 'NODE', of: (host) => host.status?.nodeId ?? '', wide: true },
  { title: 'ADDRESS6', of: (host) => host.status?.assignment?.address6 ?? '', wide: true },
]

/** Columns of `muster lab status`. */
export const hostColumns: readonly Column<HostObservation>[] = [
  { title: 'HOST', of: (host) => host.name },
  { title: 'AGENT', of: (host) => host.agent },
  { title: 'PHASE', of: (host) => host.status?.phase ?? '' },
  ...planColumns,
  { title: 'STATUS', of: situationOf },
]

/** Columns of the table that `lab up` and `lab status` add for a lab with places. */
export const placeColumns: readonly Column<Location & { readonly name: string }>[] = [
  { title: 'MACHINE', of: ({ name }) => name },
  { title: 'PLACE', of: ({ place }) => place },
  { title: 'NETWORK', of: ({ kind }) => kind },
  { title: 'LOCAL ADDRESS', of: ({ address }) => address },
  { title: 'PUBLIC ADDRESS', of: ({ publicAddress }) => publicAddress },
]

/** A lab host or an emulated machine. */
interface Observed {
  readonly name: string
  readonly status: StatusResource | undefined
}

/** How the hosts of one kind of lab are displayed. */
export interface Presentation<Observation> {
  /** Title of the first column. */
  readonly title: string
  /** The STATUS cell: what the host is waiting for or doing. */
  readonly statusOf: (host: Observation) => string
  /** The log line for output that is not a terminal. */
  readonly lineOf: (host: Observation) => string
}

// Columns are as wide as their longest possible value from the start, so that nothing moves as the table fills in.
const roleWidth = 'control-plane'.length
const addressWidth = '10.144.255.255'.length

/** Displays the progress of hosts: one table that fills in on a terminal, and a log of changes elsewhere. */
export class ProgressView<Observation extends Observed> {
  readonly #out: Screen
  readonly #presentation: Presentation<Observation>
  readonly #screen: Redraw
  #table: readonly string[] = []
  #logged: ReadonlyMap<string, string> = new Map()

  constructor(out: Screen, presentation: Presentation<Observation>) {
    this.#out = out
    this.#presentation = presentation
    this.#screen = new Redraw(out)
  }

  /** `elapsedMs`: time since the command began to wait. */
  show(hosts: readonly Observation[], elapsedMs: number): void {
    if (this.#out.isTTY !== true) return this.#logChanges(hosts, elapsedMs)
    this.#table = this.#tableOf(hosts)
    this.#draw([...this.#table, '', `${Math.floor(elapsedMs / 1_000)} s elapsed`])
  }

  /** Removes the clock and leaves the table on the screen. Call it before writing anything else. */
  end(): void {
    if (this.#table.length > 0) this.#draw(this.#table)
  }

  #tableOf(hosts: readonly Observation[]): readonly string[] {
    const { title, statusOf } = this.#presentation
    const nameWidth = Math.max(title.length, ...hosts.map(({ name }) => name.length))
    const row = (name: string, role: string, address: string, status: string): string =>
      [name.padEnd(nameWidth), role.padEnd(roleWidth), address.padEnd(addressWidth), status].join('  ')
    return [
      '',
      row(title, 'ROLE', 'ADDRESS', 'STATUS'),
      ...hosts.map((host) => {
        const { role = '-', address4 = '-' } = host.status?.assignment ?? {}
        return row(host.name, role, address4, statusOf(host).replaceAll('\n', ' '))
      }),
    ]
  }

  #draw(lines: readonly string[]): void {
    // Some terminals wrap as soon as the last column is written.
    const width = this.#screen.columns - 1
    this.#screen.draw(
      lines.map((line) => (line.length > width ? `${line.slice(0, width - 1)}…` : line)).join('\n'),
    )
  }

  #logChanges(hosts: readonly Observation[], elapsedMs: number): void {
    const lines = new Map(hosts.map((host) => [host.name, this.#presentation.lineOf(host)]))
    const time = `${(elapsedMs / 1_000).toFixed(1).padStart(6)} s`
    for (const [name, line] of lines) {
      if (this.#logged.get(name) !== line) this.#out.write(`${time}  ${line}\n`)
    }
    this.#logged = lines
  }
}

/** One host in one line. */
export function lineOf(host: HostObservation): string {
  const { status } = host
  return progressLine(host, status?.phase ?? `agent ${host.agent}`, status ? situationOf(host) : '')
}

export function progressLine({ name, status }: Observed, phase: string, situation: string): string {
  const plan = planText(status)
  const role = status?.assignment ? `${status.assignment.role} ${status.assignment.address4}` : ''
  return [name, phase, plan && `plan ${plan}`, role, situation].filter((part) => part !== '').join('  ')
}

/** How the hosts of a lab of namespaces are displayed. */
export const hostPresentation: Presentation<HostObservation> = {
  title: 'HOST',
  statusOf: (host) => situationOf(host) || (host.status?.phase ?? ''),
  lineOf,
}

/** Generation and phase of the plan that an agent holds; empty if it has none. */
export function planText(status: StatusResource | undefined): string {
  const plan = status?.plan
  return plan === null || plan === undefined
    ? ''
    : `${plan.generation} ${plan.phase === 'active' ? 'active' : 'bootstrapping'}`
}
