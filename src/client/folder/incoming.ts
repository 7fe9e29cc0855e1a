import { lstatSync, readdirSync, realpathSync } from 'node:fs'
import { join, posix } from 'node:path'
import { diff } from 'node:util'
import { orElse } from '../../core/model/or-else.ts'
import { MusterError } from '../../errors/index.ts'
import { printable } from '../review.ts'
import { type GitIndex, readIndex, textInGit } from './git.ts'
import type { LocalState } from './settings.ts'
import { layout, refuseConflict, type SiteFolder } from './site-folder.ts'
import { digestOf } from './vault.ts'

// A commit must not decide what the owner's keys sign. So every change that Git has brought is shown, and one
// that could give somebody root on the nodes waits until the owner accepts it. Edits in this copy are the owner's own.

/** What Git has changed since the last command. */
export interface Incoming {
  readonly isInGit: boolean
  /** Empty if there is nothing. */
  readonly text: string
  readonly needsConsent: boolean
  /** Saving this accepts it. */
  readonly accepted: Pick<LocalState, 'tracked' | 'accepted' | 'acceptedAt'>
}

/** Files whose lines are shown. The first kind needs consent. */
const deciding =
  /^(muster-site\.json|site\.shared\.yaml|\.gitignore|rollout\.json|apps\/[^/]+\/release\.pub)$/i
const valuesFile = /^apps\/[^/]+\/[^/]+\.ya?ml$/i

/** Git silently replaces an ignored file with a committed one, also if only the case of its name differs. */
const privateFile = /^(secrets|out|site\.yaml|nodes\.json)(\/|$)/i

const contextLines = 2

/** Throws ERR_SITE_CONFLICT, ERR_SITE_GIT. */
export function readIncoming(site: SiteFolder): Incoming {
  const local = site.local()
  const index = readIndex(site.directory)
  const tracked = (index?.isUnknown ? local.tracked : index?.entries) ?? {}
  const links = Object.keys(tracked).filter((path) => /^1[26]0000/.test(tracked[path]!))
  const isLinked = (path: string): boolean => links.some((link) => `${path}/`.startsWith(`${link}/`))
  refuseTracked(Object.keys(tracked))
  const texts = textsOf(site, isLinked)
  const accepted = { tracked, accepted: texts, ...(index && { acceptedAt: Date.now() }) }
  // A new clone is shown whole.
  if (local.accepted === undefined && index === undefined)
    return { isInGit: false, text: '', needsConsent: false, accepted }
  const paths = Object.keys({ ...local.tracked, ...tracked, ...local.accepted, ...texts }).toSorted()
  const inputs = inputsOf(site)
  const shown: string[] = []
  const named: string[] = []
  let needsConsent = false
  for (const path of paths.filter(
    (each) =>
      index !== undefined && (index.isUnknown || isLinked(each) || !isOwnEdit(site, each, index, local)),
  )) {
    const [before, after] = [local.accepted?.[path], texts[path]]
    if (before !== after) shown.push(`${printable(path)}:\n${diffText(before, after)}`)
    else if (after !== undefined || !isTouched(site, path, tracked, local)) continue
    else named.push(printable(path))
    const lower = `${path.toLowerCase()}/`
    const isInput = inputs.some((input) => lower.startsWith(input) || input.startsWith(lower))
    needsConsent ||=
      deciding.test(path) ||
      privateFile.test(path) ||
      isInput ||
      (links.includes(path) && tracked[path] !== local.tracked?.[path])
  }
  const others = named.length > 0 ? `Changed in Git: ${named.join(', ')}\n` : ''
  return {
    isInGit: index !== undefined,
    text: shown.map((each) => `Changed in Git: ${each}`).join('') + others,
    needsConsent,
    accepted,
  }
}

function isOwnEdit(
  site: SiteFolder,
  path: string,
  { entries, modified }: GitIndex,
  { tracked, accepted }: LocalState,
): boolean {
  if (entries[path] === tracked?.[path]) return entries[path] === undefined || modified.has(path)
  // The owner has committed what was accepted, and has edited it again.
  return (
    modified.has(path) && accepted?.[path] !== undefined && textInGit(site.directory, path) === accepted[path]
  )
}

/** Committing a file does not touch it, but a checkout does. */
function isTouched(site: SiteFolder, path: string, tracked: GitIndex['entries'], local: LocalState): boolean {
  if (tracked[path] === local.tracked?.[path] || [layout.vault, 'README.md'].includes(path)) return false
  const changedAt = orElse(() => lstatSync(join(site.directory, path)).ctimeMs, Number.POSITIVE_INFINITY)
  // The kernel stamps files with a clock that lags by a tick.
  return changedAt + 20 > (local.acceptedAt ?? 0)
}

function refuseTracked(paths: readonly string[]): void {
  const found = paths.filter((path) => privateFile.test(path))
  if (found.length === 0) return
  throw new MusterError('ERR_SITE_GIT', {
    detail: `Git tracks ${printable(found.join(', '))}, which must stay on this computer`,
    remedy:
      'Take it out with `git rm --cached`. If you have committed it, replace the secrets in it. If anyone else has, delete it, since it has overwritten your file. Your operator key is safe in ~/.config/muster/keys.',
  })
}

/** A committed link may lead to a key, so its target is only named. */
function textsOf(site: SiteFolder, isLinked: (path: string) => boolean): Readonly<Record<string, string>> {
  const namesIn = (path: string): readonly string[] =>
    orElse(() => readdirSync(join(site.directory, path)), []).map((name) => `${path}/${name}`)
  const ofApps = namesIn(layout.apps).flatMap(namesIn)
  const texts = [layout.settings, layout.sharedConfig, layout.ignored, layout.rollout, ...ofApps].flatMap(
    (path) => {
      const isShown = deciding.test(path) || valuesFile.test(path)
      const text = isShown || path.endsWith('.age') ? site.text(path) : undefined
      refuseConflict(join(site.directory, path), text)
      if (text === undefined || !isShown) return []
      const target = (): string => site.stored(realpathSync(join(site.directory, path)))
      return [
        [
          path,
          isLinked(path) ? `a link to ${target()}, whose digest is ${digestOf(text).slice(0, 12)}` : text,
        ] as const,
      ]
    },
  )
  return Object.fromEntries(texts)
}

/** Every value of the settings that could be a file or a directory of a build, with a slash at its end. */
function inputsOf(site: SiteFolder): readonly string[] {
  const { name: _, image = {}, ...rest } = site.settings()
  const values = [rest, image.flags, image.second, image.apps].flatMap((each) => Object.values(each ?? {}))
  return values.flat().map((value) => {
    const path = posix.normalize(`${String(value).replace(/^[\w-]+[:=]/, '')}/`)
    return path === './' ? '' : path.toLowerCase()
  })
}

function diffText(before = '', after = ''): string {
  const linesOf = (text: string): string[] => (text === '' ? [] : text.replace(/\n$/, '').split('\n'))
  const lines = diff(linesOf(after), linesOf(before))
  const isNear = (at: number): boolean =>
    lines.slice(Math.max(0, at - contextLines), at + contextLines + 1).some(([sign]) => sign !== 0)
  return lines
    .map(([sign, line], at) => {
      if (isNear(at)) return `  ${'- +'[sign + 1]} ${printable(line)}\n`
      return at > 0 && isNear(at - 1) ? '    …\n' : ''
    })
    .join('')
}
