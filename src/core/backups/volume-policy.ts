import { parseDuration } from '../model/duration.ts'

// When a volume is backed up, and which of its backups are kept.

export const hourSeconds = 3_600
export const daySeconds: number = 24 * hourSeconds
export const weekSeconds: number = 7 * daySeconds
export const monthSeconds: number = 31 * daySeconds

/** For so long, the copy on its owner's computer protects a site that has no other place. */
export const fetchedCountsSeconds: number = weekSeconds

/** What the annotations of a claim ask for. */
export interface VolumePolicy {
  readonly isOn: boolean
  readonly everySeconds: number
  /** 0: its pods are not paused. */
  readonly pauseSeconds: number
  readonly rereads: boolean
  readonly pre: string
  readonly post: string
  /** Of the hooks; empty: one that mounts the volume. */
  readonly container: string
  /** Annotations that are not understood. The default applies instead, so that a typo never stops the backups. */
  readonly mistakes: readonly string[]
}

export function policyOf(annotations: Readonly<Record<string, string>> = {}): VolumePolicy {
  const unread = new Set(Object.keys(annotations))
  const mistakes: string[] = []
  const text = (name: string): string => {
    unread.delete(`muster/${name}`)
    return annotations[`muster/${name}`]?.trim() ?? ''
  }
  const read = <T>(name: string, usual: T, expected: string, parse: (value: string) => T | undefined): T => {
    const value = text(name) === '' ? usual : parse(text(name).toLowerCase())
    if (value === undefined) mistakes.push(`muster/${name} must be ${expected}`)
    return value ?? usual
  }
  const policy = {
    isOn: read('backup', true, '"true" or "false"', truthOf),
    everySeconds: read('backup-interval', hourSeconds, 'from 1m to 7d', (value) =>
      secondsOf(value, 60, weekSeconds),
    ),
    // Default liveness probes tolerate about twice as long.
    pauseSeconds: read('backup-pause', 10, 'from 0s to 10m', (value) => secondsOf(value, 0, 600)),
    rereads: read('backup-reread', false, '"true" or "false"', truthOf),
    pre: text('backup-pre'),
    post: text('backup-post'),
    container: text('backup-container'),
  }
  return { ...policy, mistakes: [...mistakes, ...[...unread].map((key) => `${key} is unknown`)] }
}

function truthOf(text: string): boolean | undefined {
  return /^(true|on|yes|false|off|no)$/.test(text) ? /^(true|on|yes)$/.test(text) : undefined
}

function secondsOf(text: string, least: number, most: number): number | undefined {
  const seconds = (parseDuration(text) ?? Number.NaN) / 1_000
  return Number.isInteger(seconds) && seconds >= least && seconds <= most ? seconds : undefined
}

interface Aged {
  /** The seconds that its node had run. No rule reads a date: a wrong clock must not delete anything. */
  readonly clock: number
  readonly kind: string
}

const lastKept = 3
const requestedKept = 24

/**
 * The last few, those that were requested within a week, and the first of each hour for a day, of each day for a week,
 * and of each week for a month. @param all the oldest first
 */
export function retained<Backup extends Aged>(all: readonly Backup[], clock: number): readonly Backup[] {
  const within = (seconds: number): readonly Backup[] => all.filter((one) => clock - one.clock <= seconds)
  const firstOfEach = (period: number, span: number): readonly Backup[] =>
    [...Map.groupBy(within(span), (one) => Math.floor(one.clock / period)).values()].map(([first]) => first!)
  const kept = new Set([
    ...all.slice(-lastKept),
    ...within(weekSeconds)
      .filter(({ kind }) => kind === 'requested')
      .slice(-requestedKept),
    ...firstOfEach(hourSeconds, daySeconds),
    ...firstOfEach(daySeconds, weekSeconds),
    ...firstOfEach(weekSeconds, monthSeconds),
  ])
  return all.filter((one) => kept.has(one))
}

/** The oldest backup, unless it is needed to go back by a day, or is one of the last few. @param all the oldest first */
export function dispensable<Backup extends Aged>(all: readonly Backup[], clock: number): Backup | undefined {
  const [oldest, next] = all
  return all.length > lastKept && clock - next!.clock >= daySeconds ? oldest : undefined
}

/** These volumes, and all that share a pod with them, also by way of others. @param pods the volumes of each */
export function sharingPods(
  names: readonly string[],
  pods: readonly (readonly string[])[],
): readonly string[] {
  const found = new Set(names)
  for (const name of found)
    for (const other of pods.filter((volumes) => volumes.includes(name)).flat()) found.add(other)
  return [...found]
}
