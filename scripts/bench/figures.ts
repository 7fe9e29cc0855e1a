import { formatTable } from '../../src/terminal/table.ts'

/** A measured quantity: its values and its goal. */
export interface Figure {
  readonly what: string
  readonly unit: string
  /** Upper limit of the median or the maximum, or lower limit of the median; undefined if there is no goal. */
  readonly goal?:
    | { readonly of: 'p50' | 'max'; readonly most: number }
    | { readonly of: 'p50'; readonly least: number }
  /** One value for each run, or for each host. */
  readonly values: readonly number[]
}

/** The median; of an even number of values, the larger of the two in the middle. Throws if nothing was measured. */
export function median(values: readonly number[]): number {
  const middle = values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)]
  if (middle === undefined || values.some((value) => !Number.isFinite(value)))
    throw new Error(`not measured: [${values.join(', ')}]`)
  return middle
}

/** The figures as a table. Throws if one has no values, because a figure that could not be measured is an error. */
export function formatFigures(figures: readonly Figure[]): string {
  for (const { what, values } of figures) {
    if (values.length === 0) throw new Error(`${what}: not measured`)
  }
  return formatTable<Figure>(
    [
      { title: 'FIGURE', of: ({ what }) => what },
      { title: 'UNIT', of: ({ unit }) => unit },
      { title: 'GOAL', of: ({ goal }) => (goal === undefined ? '' : describeGoal(goal)) },
      { title: 'MET', of: (figure) => (figure.goal === undefined ? '' : isMet(figure) ? 'yes' : 'no') },
      { title: 'P50', of: ({ values }) => rounded(median(values)) },
      { title: 'MIN', of: ({ values }) => rounded(Math.min(...values)) },
      { title: 'MAX', of: ({ values }) => rounded(Math.max(...values)) },
      { title: 'N', of: ({ values }) => String(values.length) },
    ],
    figures,
  )
}

function describeGoal(goal: NonNullable<Figure['goal']>): string {
  return 'least' in goal ? `${goal.of} ≥ ${goal.least}` : `${goal.of} ≤ ${goal.most}`
}

function isMet({ goal, values }: Figure): boolean {
  if (goal === undefined) return true
  if ('least' in goal) return median(values) >= goal.least
  return (goal.of === 'p50' ? median(values) : Math.max(...values)) <= goal.most
}

/** Rounds to about three digits. */
function rounded(value: number): string {
  if (value >= 100) return value.toFixed(0)
  return value >= 10 ? value.toFixed(1) : value.toFixed(2)
}

/** A figure, its peer's, and the ratio of their medians, which has the goal. */
export function compared(own: Figure, peer: string, values: readonly number[], most: number): Figure[] {
  if (own.values.length === 0 || values.length === 0) return [own]
  const ratio = median(own.values) / median(values)
  return [
    own,
    { what: `  ${peer}`, unit: own.unit, values },
    { what: '  ratio', unit: '×', goal: { of: 'p50', most }, values: [ratio] },
  ]
}

export async function secondsOf(work: () => Promise<unknown>): Promise<number> {
  const startedAt = performance.now()
  await work()
  return (performance.now() - startedAt) / 1_000
}

/** The results of several runs, one after another. */
export async function repeated<T>(runs: number, measure: () => Promise<T>): Promise<T[]> {
  const results: T[] = []
  while (results.length < runs) results.push(await measure())
  return results
}

/** Repeats a measurement that has one value for each figure. */
export async function overRuns(runs: number, measure: () => Promise<readonly Figure[]>): Promise<Figure[]> {
  const all = await repeated(runs, measure)
  return all[0]!.map((figure, at) => ({ ...figure, values: all.flatMap((run) => run[at]!.values) }))
}
