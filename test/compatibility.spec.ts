// Proves that every name that the manual of 0.5.0 teaches still exists: commands and flags, configuration keys, routes, error
// codes, exports and their fields, metrics with their labels, events and conditions. The list is `surfaceOf` that release,
// without the commands, spellings and types that its reference lacks, with the names of one subject on one line.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { surfaceOf } from './support/surface.ts'

/** What was removed on purpose. The changelog must say so. */
const removals: readonly RegExp[] = [
  // `muster upgrade --site` was the earlier spelling of `muster rollout start`, and had its flags.
  /^command upgrade: --(image|operator-key|passphrase-file|follow|poll-interval|dry-run|no-wait|timeout)\b/,
  /^command upgrade: --(max-unavailable|window|check|without|include)=/,
  // These upgraded nodes of 0.1.0.
  /^command (upgrade|rollout start): --ssh-key=/,
  /^type (ClientEvent: .*legacy-upgrade|ImageRolloutOptions: \.ssh(Key|User))|: ERR_OLDER_/,
  // Every site below level 5 gets ERR_SITE_LEVEL instead.
  /: ERR_((CHANNEL|CONFIG|ROLLOUT|WINDOW)_LEVEL|BACKUP_UNSUPPORTED|SITE_MIXED)$/,
]

const taught = readFileSync(join(import.meta.dirname, 'fixtures/taught-by-0.5.0.txt'), 'utf8')
  .trimEnd()
  .split('\n')
  .flatMap((line) => {
    const [subject, names = ''] = line.split(': ')
    return names.split(' ').map((name) => `${subject}: ${name}`)
  })
const today = new Set(await surfaceOf(join(import.meta.dirname, '..')))
const missing = taught.filter((name) => !today.has(name))

it('keeps what the manual of 0.5.0 teaches', () => {
  expect(taught.length).toBeGreaterThan(4_000)
  expect(missing.filter((name) => !removals.some((removal) => removal.test(name)))).toEqual([])
})

it('lists no removal that has not happened', () => {
  expect(removals.filter((removal) => !missing.some((name) => removal.test(name)))).toEqual([])
})
