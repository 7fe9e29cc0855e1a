import type { NodeView, SiteEntry, SiteView, Tone } from './view.ts'
import {
  ageText,
  bySeverity,
  namesText,
  outdated,
  percentText,
  verdictOf,
  volumeTitles,
  worstFirst,
} from './view.ts'

// The dashboard as lines of ASCII. Words and marks say everything; a tone only adds colour.

export type Style = Tone | 'strong' | 'faint' | 'plain'
export type Span = readonly [text: string, style: Style]
export type Line = readonly Span[]

export const pages = ['Overview', 'Nodes', 'Events', 'Plans'] as const

/** What the operator has chosen to see. */
export interface Position {
  /** Undefined: the fleet, if there are several sites. */
  readonly site: string | undefined
  readonly page: (typeof pages)[number]
  /** The first line of a page, or the selected site of a fleet. */
  readonly offset: number
}

export interface Size {
  readonly columns: number
  readonly rows: number
}

export interface Screen {
  /** Exactly `rows` lines of printable ASCII, each shorter than `columns`. */
  readonly lines: readonly Line[]
  readonly offsetMax: number
}

const marks: Readonly<Record<Tone, string>> = { good: '+', busy: '~', warn: '!', bad: 'x', unknown: '?' }

export function screenOf(sites: readonly SiteEntry[], position: Position, size: Size): Screen {
  const width = Math.max(size.columns - 1, 1)
  const room = Math.max(size.rows - 4, 1)
  const site = sites.length === 1 ? sites[0] : sites.find(({ name }) => name === position.site)
  const { head, body, keys } = site
    ? sitePage(site, position, width, room)
    : fleetPage(sites, position, width)
  const offsetMax = site ? Math.max(body.length - room, 0) : sites.length - 1
  const offset = Math.min(position.offset, offsetMax)
  const first = site ? offset : Math.max(offset + 2 - room, 0)
  const shown = body.slice(first, first + room)
  const more = body.length > room ? `${first + shown.length}/${body.length}  ` : ''
  const back = site && sites.length > 1 ? 'Esc fleet  ' : ''
  const rule: Line = [['-'.repeat(width), 'faint']]
  const lines = [
    head,
    rule,
    ...shown,
    ...Array.from({ length: room - shown.length }, () => []),
    rule,
    spread(keys, [[`${more}${back}q quit`, 'faint']], width),
  ]
  return { lines: lines.slice(0, Math.max(size.rows, 1)).map((line) => fitted(line, width)), offsetMax }
}

/** The headline and the overview in at most so many rows, for a screen without a keyboard. */
export function overviewOf(view: SiteView, width: number, rows: number): readonly Line[] {
  const site = { name: view.viewpoint, view, error: '' }
  const { head, body } = sitePage(site, { site: undefined, page: 'Overview', offset: 0 }, width, rows - 2)
  return [head, [], ...body].slice(0, Math.max(rows, 0))
}

interface Page {
  readonly head: Line
  readonly body: readonly Line[]
  readonly keys: Line
}

function sitePage(site: SiteEntry, { page }: Position, width: number, room: number): Page {
  const { tone, headline } = verdictOf(site)
  const view = site.view && site.error !== '' ? outdated(site.view) : site.view
  const lost =
    site.error === ''
      ? []
      : [
          ...paragraph(
            `${site.error} Retrying.${view === null ? '' : ' This is the last known state.'}`,
            width,
            'warn',
          ),
          [],
        ]
  const bodies = {
    Overview: (shown: SiteView) => overview(shown, width, room - lost.length),
    Nodes: (shown: SiteView) => [...nodeTable(shown.nodes, width, Infinity), ...volumeLines(shown, width)],
    Events: (shown: SiteView) => [
      ...shown.gaps.flatMap((gap) => paragraph(gap, width, 'faint')),
      ...eventLines(shown, width),
    ],
    Plans: (shown: SiteView) => planLines(shown, width),
  }
  const where =
    view === null || view.viewpoint === site.name ? site.name : `${site.name}, from ${view.viewpoint}`
  return {
    head: spread(
      [
        [`${marks[tone]} `, tone],
        [headline, 'strong'],
      ],
      [[where, 'faint']],
      width,
    ),
    body: [...lost, ...(view === null ? [] : bodies[page](view))],
    keys: pages.map((name, index) =>
      name === page ? [`[${index + 1} ${name}]`, 'strong'] : [` ${index + 1} ${name} `, 'faint'],
    ),
  }
}

function fleetPage(sites: readonly SiteEntry[], { offset }: Position, width: number): Page {
  const hasApps = sites.some(({ view }) => view?.applications)
  const isOffsite = sites.some(({ view }) => view?.offsite)
  const rows = worstFirst(sites).map((site, index): Line => {
    const { tone, headline } = verdictOf(site)
    const nodes = site.error === '' ? site.view?.nodes : undefined
    const cause = isOffsite ? site.view?.problems[0]?.message : site.error
    return [
      [`${index === offset ? '>' : ' '} ${marks[tone]}`, tone],
      [site.name, index === offset ? 'strong' : 'plain'],
      [nodes?.length ? `${nodes.filter(({ isOnline }) => isOnline).length}/${nodes.length}` : '', 'plain'],
      ...(hasApps ? [[cut(site.view?.applications ?? '', Math.floor(width / 3)), 'plain'] as const] : []),
      ...(isOffsite ? [[site.view?.offsite?.backup ?? '', 'plain'] as const] : []),
      [cause ? `${headline}: ${cause}` : headline, tone === 'good' ? 'plain' : tone],
    ]
  })
  return {
    head: [[`Fleet of ${sites.length} sites, worst first`, 'strong']],
    body: table(
      [
        '',
        'SITE',
        'ONLINE',
        ...(hasApps ? [isOffsite ? 'VERSIONS' : 'APPLICATIONS'] : []),
        ...(isOffsite ? ['BACKUP'] : []),
        'STATUS',
      ],
      rows,
      width,
    ),
    keys: [['Up/Down select  Enter open', 'faint']],
  }
}

/** Fits on the screen: problems take up to a third of it, and events what the nodes leave. */
function overview(view: SiteView, width: number, room: number): readonly Line[] {
  const cell = Math.min(Math.floor(width / view.figures.length), 24)
  const figures = [
    view.figures.map(({ label }): Span => [label.padEnd(cell), 'faint']),
    view.figures.map(({ value, tone }): Span => [value.padEnd(cell), tone === 'good' ? 'strong' : tone]),
  ]
  const attention = shortened(attentionLines(view, width), Math.max(Math.floor(room / 3), 2))
  const apps: readonly Line[] = view.applications
    ? [
        [
          ['Applications  ', 'faint'],
          [view.applications, 'plain'],
        ],
      ]
    : []
  const top = [...figures, ...apps, [], ...attention, ...(attention.length > 0 ? [[]] : [])]
  const left = room - top.length
  const nodes = nodeTable(view.nodes, width, left - (left >= 10 && view.events.length > 0 ? 4 : 0))
  const events = eventLines(view, width, true).slice(0, Math.max(left - nodes.length - 2, 0))
  const recent: readonly Line[] = events.length > 0 ? [[], [['RECENT EVENTS', 'faint']], ...events] : []
  return [...top, ...nodes, ...recent]
}

function volumeLines({ volumes }: SiteView, width: number): readonly Line[] {
  const rows = volumes.map((cells) => [' ', ...cells].map((cell): Span => [cell, 'plain']))
  return rows.length === 0
    ? []
    : [[], ...table(['', ...volumeTitles.map((title) => title.toUpperCase())], rows, width)]
}

function attentionLines(view: SiteView, width: number): readonly Line[] {
  const { pending, rollout, problems } = view
  const item = (tone: Tone, text: string): readonly Line[] =>
    paragraph(text, width - 2, 'plain', 2).map((line, index) => [
      [index === 0 ? `${marks[tone]} ` : '  ', tone],
      ...line,
    ])
  const done = rollout?.nodes.filter(({ tone }) => tone === 'good').length
  return [
    ...pending.flatMap(({ hostname, fingerprint }) =>
      item('busy', `Pending: ${fingerprint} (${hostname}) waits for \`muster node admit\`.`),
    ),
    ...(rollout === null || rollout.state === 'done'
      ? []
      : item('busy', `Rollout ${rollout.state}, ${done}/${rollout.nodes.length} done. ${rollout.message}`)),
    ...problems.flatMap(({ tone, message, nodeIds }) =>
      item(
        tone,
        nodeIds.length === 0 || nodeIds.length > 2 ? message : `${namesText(view, nodeIds)}: ${message}`,
      ),
    ),
  ]
}

/** What the table needs of a node. A column without values is left out. */
export type NodeRow = Pick<NodeView, 'name' | 'role' | 'tone' | 'state' | 'address'> & Partial<NodeView>

/** The nodes in at most so many lines, the worst first. */
export function nodeTable(nodes: readonly NodeRow[], width: number, room: number): readonly Line[] {
  if (room < 2) return []
  const columns: readonly (readonly [title: string, widthMin: number, of: (node: NodeRow) => string])[] = [
    ['', 0, ({ tone }) => marks[tone]],
    ['NODE', 0, ({ name }) => name],
    ['STATUS', 0, ({ state }) => state],
    ['ROLE', 0, ({ role }) => role],
    ['ZONE', 110, ({ zone = '' }) => zone],
    ['ADDRESS', 56, ({ address }) => address],
    ['VERSION', 95, ({ version = '' }) => version],
    ['LOAD', 70, ({ load = null }) => percentText(load)],
    ['MEM', 78, ({ memory = null }) => percentText(memory)],
    ['DISK', 70, ({ disk = null }) => percentText(disk)],
    ['SEEN', 62, ({ ageMs = null }) => ageText(ageMs)],
    ['ACTIVITY', 130, ({ note = '' }) => note],
  ]
  const shown = columns.filter(
    ([, widthMin, of]) => width >= widthMin && nodes.some((node) => of(node) !== ''),
  )
  const sorted = nodes.toSorted(bySeverity)
  const count = nodes.length < room ? nodes.length : room - 2
  const rows = sorted
    .slice(0, count)
    .map((node) =>
      shown.map(([title, , of]): Span => [
        of(node) || '-',
        title === '' || title === 'STATUS' ? node.tone : 'plain',
      ]),
    )
  const rest = [...Map.groupBy(sorted.slice(count), ({ state }) => state.toLowerCase())]
  const summary = rest.map(([state, same]) => `${same.length} ${state}`).join(', ')
  const titles = shown.map(([title]) => title)
  return [
    ...table(titles, rows, width),
    ...(rest.length === 0 ? [] : [[[`   and ${summary}`, 'faint']] as const]),
  ]
}

function eventLines({ events }: SiteView, width: number, isBrief = false): readonly Line[] {
  if (events.length === 0) return isBrief ? [] : [[['No events yet.', 'faint']]]
  return events.flatMap(({ ageMs, tone, message }) =>
    paragraph(message, width - 7, 'plain', isBrief ? 1 : Infinity).map((line, index): Line => [
      [(index === 0 ? ageText(ageMs) : '').padStart(4), 'faint'],
      [index === 0 && tone !== 'unknown' ? ` ${marks[tone]} ` : '   ', tone],
      ...line,
    ]),
  )
}

function planLines({ plans }: SiteView, width: number): readonly Line[] {
  if (plans.length === 0) return [[['The nodes have not agreed on a plan yet.', 'faint']]]
  return plans.flatMap(({ generation, summary, ageMs, changes }): readonly Line[] => [
    spread(
      [
        [`Plan ${generation}  `, 'strong'],
        [summary, 'faint'],
      ],
      [[ageText(ageMs), 'faint']],
      width,
    ),
    ...changes.flatMap(({ sign, text }) =>
      paragraph(text, width - 4, 'plain').map((line, index): Line => [
        [index === 0 ? `  ${sign} ` : '    ', 'busy'],
        ...line,
      ]),
    ),
  ])
}

/** Columns side by side. The second one has the names, and shrinks if the others would not fit. */
function table(titles: readonly string[], rows: readonly Line[], width: number): readonly Line[] {
  const all = [titles.map((title): Span => [title, 'faint']), ...rows]
  const widths = titles.map((_, index) => Math.max(...all.map((row) => ascii(row[index]?.[0] ?? '').length)))
  const others = widths.reduce((sum, each, index) => sum + (index === 1 ? 0 : Math.min(each, 24) + 2), 0)
  widths[1] = Math.min(widths[1] ?? 0, Math.max(width - others, 12))
  return all.map((row) =>
    row.map(([text, style], index) => {
      const room = widths[index] ?? 0
      return [index === row.length - 1 ? text : cut(ascii(text), room).padEnd(room + 2), style]
    }),
  )
}

function paragraph(text: string, width: number, style: Style, linesMax = Infinity): readonly Line[] {
  const room = Math.max(width, 8)
  const lines = ascii(text).match(new RegExp(String.raw`\S.{0,${room - 1}}(?= |$)|\S{${room}}`, 'g')) ?? []
  const kept =
    lines.length <= linesMax
      ? lines
      : [...lines.slice(0, linesMax - 1), cut(lines.slice(linesMax - 1).join(' '), room)]
  return kept.map((line) => [[line, style]])
}

function shortened(lines: readonly Line[], most: number): readonly Line[] {
  if (lines.length <= most) return lines
  const hidden = lines.slice(most - 1).filter((line) => line[0]?.[0].trim() !== '').length
  return hidden === 0
    ? lines.slice(0, most)
    : [...lines.slice(0, most - 1), [[`  and ${hidden} more`, 'faint']]]
}

function spread(left: Line, right: Line, width: number): Line {
  const length = [...left, ...right].reduce((sum, [text]) => sum + ascii(text).length, 0)
  return [...left, [' '.repeat(Math.max(width - length, 2)), 'plain'], ...right]
}

/** Every line passes here, so no text of a node can move the cursor or wrap. */
function fitted(line: Line, width: number): Line {
  let room = width
  return line.map(([text, style]) => {
    const shown = cut(ascii(text), room)
    room -= shown.length
    return [shown, style]
  })
}

export function plainLine(line: Line, width: number): string {
  return fitted(line, width)
    .map(([text]) => text)
    .join('')
    .trimEnd()
}

function cut(text: string, width: number): string {
  return text.trimEnd().length <= width || width < 4 ? text.slice(0, width) : `${text.slice(0, width - 3)}...`
}

function ascii(text: string): string {
  return text.replaceAll('…', '...').replaceAll(/[^\x20-\x7e]+/g, (part) => (/^\s+$/.test(part) ? ' ' : '?'))
}
