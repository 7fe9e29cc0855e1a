import { orElse } from '../../core/model/or-else.ts'
import { configPaths, systemPaths } from '../model/layout.ts'
import { errorText } from '../../errors/index.ts'
import { savedText } from '../../system/saved-text.ts'
import { sha256 } from '../../system/sha256.ts'
import type { Machine } from './machine.ts'
import type { UserKeys } from './plan-keys.ts'
import { isKey, remoteKeys } from './plan-keys.ts'
import { exists, jsonAt, readIfThere, writeWhole } from './rooted-files.ts'
import type { StageProblem } from './stage-report.ts'

const fetchTimeoutMs = 20_000
/** Longest answer that is used, in characters. Nobody has that many keys. */
const keysCharactersMax = 256 * 1_024

/** Keys of a remote form (`github:NAME`) as they were last fetched; undefined if they never were. */
export function cachedKeys(root: string, form: string): string | undefined {
  // A damaged disk must not lock out users who have other keys.
  return orElse(() => readIfThere(root, pathOf(root, form)), undefined)
}

/**
 * Fetches keys that are not in the configuration itself, and keeps a copy on the disk, so that the next boot has them
 * before it has a network.
 */
export async function fetchKeys(
  machine: Machine,
  wanted: readonly UserKeys[],
): Promise<readonly StageProblem[]> {
  const problems: StageProblem[] = []
  const forms = new Map(remoteKeys(wanted).map((remote) => [remote.form, remote.url]))
  for (const [form, url] of forms) {
    try {
      const { text } = savedText(await machine.fetch(url, fetchTimeoutMs))
      const keys = text.slice(0, keysCharactersMax).split('\n').filter(isKey)
      // A page without a key is that of a proxy or a portal. An empty answer means that the user has removed all keys.
      if (keys.length === 0 && text.trim() !== '') throw new Error('the response contains no key')
      if (keys.length === 0) problems.push({ where: form, message: 'has no keys', severity: 'warning' })
      const content = keys.map((key) => `${key}\n`).join('')
      if (cachedKeys(machine.root, form) !== content) {
        writeWhole(machine.root, pathOf(machine.root, form), content, { mode: 0o644, durable: true })
      }
    } catch (error) {
      const kept = cachedKeys(machine.root, form) === undefined ? '' : '; using the keys fetched earlier'
      problems.push({
        where: form,
        message: `cannot fetch keys: ${errorText(error)}${kept}`,
        severity: 'warning',
      })
    }
  }
  return problems
}

/** Keys that steps of this boot have given to users: in a file, since a later stage is another process. */
const rememberedPath = '/run/muster/keys.json'

/** Keys that this boot has given to users, without duplicates. */
export function rememberedKeys(root: string): readonly UserKeys[] {
  return jsonAt(root, rememberedPath) ?? []
}

/** Adds keys to those of this boot, and returns all of them. */
export function rememberKeys(
  root: string,
  wanted: readonly UserKeys[],
  earlier: readonly UserKeys[] = rememberedKeys(root),
): readonly UserKeys[] {
  const byUser = new Map<string, Set<string>>()
  for (const { user, keys } of [...earlier, ...wanted]) {
    byUser.set(user, new Set([...(byUser.get(user) ?? []), ...keys]))
  }
  const all = [...byUser].map(([user, keys]) => ({ user, keys: [...keys] }))
  writeWhole(root, rememberedPath, JSON.stringify(all), { mode: 0o600 })
  return all
}

function pathOf(root: string, form: string): string {
  const base = exists(root, systemPaths.config)
    ? `${systemPaths.config}/${configPaths.sshKeys}`
    : '/run/muster'
  // An address may be longer than a file name can be.
  return `${base}/authorized/${sha256(form)}`
}
