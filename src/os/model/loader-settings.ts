import { orElse } from '../../core/model/or-else.ts'
import type { EntryFacts } from './slots.ts'
import { startOrder } from './slots.ts'

// What people can set in systemd-boot 252: in its menu, with `bootctl`, or in its file. Each setting counts before the
// order of the entries, which upgrades, fallbacks and the recovery rely on.

/** The loader's own file on an installed disk: no menu, no editor. */
export const loaderConfig = 'timeout 0\neditor no\n'

/** The loader's variables in the firmware, as far as they matter here. */
export const loaderVariables = [
  'LoaderEntryOneShot',
  'LoaderEntryDefault',
  'LoaderEntryLastBooted',
  'LoaderConfigTimeoutOneShot',
  'LoaderConfigTimeout',
  // Both are of this start alone.
  'LoaderTimeMenuUSec',
  'LoaderTimeExecUSec',
] as const
export type LoaderVariable = (typeof loaderVariables)[number]

/** Everything that is set. */
export interface LoaderSettings {
  readonly variables: Readonly<Partial<Record<LoaderVariable, string>>>
  /** Text of the loader's file; undefined: there is none. */
  readonly file: string | undefined
}

/** A setting that counts before the order of the entries. */
export interface LoaderChoice {
  readonly setting: LoaderVariable | 'loader.conf'
  /** What it makes of the next start; follows the words "the boot loader". */
  readonly effect: string
}

/** What the loader starts next. Undefined: something that is no entry of an image, such as the firmware's setup. */
export function nextStart(entries: readonly EntryFacts[], settings: LoaderSettings): EntryFacts | undefined {
  const order = startOrder(entries)
  for (const { pattern } of pinned(settings)) {
    const found = order.find(({ name }) => matches(pattern, name))
    if (found !== undefined) return found
    if (isBuiltIn(pattern)) return undefined
  }
  return order[0]
}

/** The operator's overrides in the boot loader. `names`: all entries; `once`: include one-shot overrides. */
export function loaderChoices(
  names: readonly string[],
  settings: LoaderSettings,
  once: boolean,
): readonly LoaderChoice[] {
  const { variables, file } = settings
  const isOnce = (name: string): boolean => name.endsWith('OneShot')
  const starts = pinned(settings)
    // Another system that uses the same loader has entries of its own.
    .filter(({ pattern }) => isBuiltIn(pattern) || names.some((name) => couldMatch(pattern, name)))
    .map(({ setting, pattern }): LoaderChoice => ({
      setting,
      effect: isOnce(setting) ? `boots ${pattern} once` : `always boots ${pattern}`,
    }))
  const menus = [
    ['LoaderConfigTimeoutOneShot', variables.LoaderConfigTimeoutOneShot],
    ['LoaderConfigTimeout', variables.LoaderConfigTimeout],
    ['loader.conf', lineOf(file, 'timeout')],
  ] as const
  const shown = menus.flatMap(([setting, timeout]): LoaderChoice[] => {
    if (timeout === undefined || timeout === '' || timeout === '0' || timeout === 'menu-hidden') return []
    const when = isOnce(setting) ? 'at the next boot' : 'at every boot'
    const effect = /^\d+$/.test(timeout)
      ? `shows its menu for ${timeout} s ${when}`
      : `waits for a menu selection ${when}`
    return [{ setting, effect }]
  })
  return [...starts, ...shown].filter(({ setting }) => once || !isOnce(setting))
}

/** Seconds for which the loader's menu was open before this start; undefined: it was not. */
export function menuSeconds({ variables }: LoaderSettings): number | undefined {
  const opened = Number(variables.LoaderTimeMenuUSec)
  const left = Number(variables.LoaderTimeExecUSec)
  return left >= opened ? Math.round((left - opened) / 1e6) : undefined
}

/** Patterns for the entry to start, in the order in which the loader tries them. */
function pinned({
  variables,
  file,
}: LoaderSettings): readonly { setting: LoaderChoice['setting']; pattern: string }[] {
  return (
    [
      ['LoaderEntryOneShot', variables.LoaderEntryOneShot],
      ['LoaderEntryDefault', variables.LoaderEntryDefault],
      ['loader.conf', lineOf(file, 'default')],
    ] as const
  ).flatMap(([setting, said]) => {
    const pattern = said === '@saved' ? variables.LoaderEntryLastBooted : said
    return pattern === undefined || pattern === '' ? [] : [{ setting, pattern }]
  })
}

/** The last value of a key in the loader's file. */
function lineOf(file: string | undefined, key: string): string | undefined {
  return file
    ?.split('\n')
    .findLast((line) => line.trim().startsWith(`${key} `))
    ?.trim()
    .slice(key.length)
    .trim()
}

/** Items of the menu that are no entries: the setup of the firmware, a shell, another system. */
function isBuiltIn(pattern: string): boolean {
  return pattern.toLowerCase().startsWith('auto-')
}

/** Compares as the loader does: a pattern of the shell with a whole name, in small letters. */
function matches(pattern: string, name: string): boolean {
  const source = pattern
    .toLowerCase()
    .replaceAll(/[\\^$+.()|{}]/g, String.raw`\$&`)
    .replaceAll('*', '.*')
    .replaceAll('?', '.')
  // For example a bracket without an end.
  return orElse(() => new RegExp(`^${source}$`, 's').test(name.toLowerCase()), false)
}

/** Whether a pattern names this entry, with the counters that it has, had or will have. */
function couldMatch(pattern: string, name: string): boolean {
  const plain = (text: string): string => text.replace(/\+\d+(-\d+)?\.efi$/i, '.efi')
  return matches(pattern, name) || matches(plain(pattern), plain(name))
}
