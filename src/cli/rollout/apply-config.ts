import type { ConfigImpact } from '../../agent/api/config-order.ts'
import {
  apiVersion,
  type RolloutItem,
  type RolloutResource,
  type SiteConfigResource,
  type SpecResource,
} from '../../api/resources.ts'
import { type SiteChange, withoutSecrets } from '../../config/index.ts'
import { rolloutOf } from '../../core/model/rollout.ts'
import { type ExitCode, MusterError } from '../../errors/index.ts'
import { formatTable, type TableView } from '../../terminal/table.ts'
import { ask, socketOf } from '../agent-access.ts'
import { durationMs, usage } from '../arguments.ts'
import { checkedConfig } from '../checked-config.ts'
import type { Invocation } from '../command.ts'
import { warnOfEndedToken } from '../ended-token.ts'
import { requireOperatorKey } from '../operator-key.ts'
import { formatOf, printResource } from '../render.ts'
import { type SpecChange, specChanges } from '../spec-changes.ts'
import { followRollout } from './follow.ts'
import { askRollout, leftOut, requireCluster } from './order.ts'
import { orderRelease } from './order-release.ts'
import { paceOf } from './pace.ts'

/**
 * Orders a configuration for all machines of a site, and waits until they have it. Nothing is sent or signed before
 * everything that can be known is checked.
 */
export async function applyConfig(invocation: Invocation): Promise<ExitCode> {
  const { flags, terminal, signal } = invocation
  if (flags.isSet('timeout')) durationMs('timeout', flags.text('timeout') ?? '')
  const path = flags.text('site')
  if (path === undefined) throw usage('name the file that all machines share: --site FILE')
  const pace = paceOf(flags, rolloutOf({}).pace)
  const text = await checkedConfig(path, terminal)
  const key = flags.isSet('dry-run') ? undefined : await requireOperatorKey(invocation)
  const present = await askRollout(invocation)
  requireCluster(present)
  await key?.open(present.operators)
  if (present.level === 1) throw new MusterError('ERR_CONFIG_LEVEL', { names: olderOnes(present) })
  const without = leftOut(invocation, present)
  const { configRelease, judgeSiteConfig } = await import('../../agent/api/config-order.ts')
  const { release, pieces } = configRelease(text, versionAt(new Date()))
  const spec = await ask<SpecResource>(invocation, '/v1/spec')
  const { text: before } = await ask<SiteConfigResource>(invocation, '/v1/site-config')
  const outlook = judgeSiteConfig(text, { text: before, spec, level: present.level })
  await warnOfEndedToken(invocation, text)
  const preview = previewOf(outlook, spec, present, without)
  if (key === undefined) {
    await printResource(terminal, formatOf(invocation), preview, (view) => previewText(preview, view))
    return 0
  }
  terminal.stderr.write(settingsText(preview.settings))
  const { bringReleases } = await import('../../agent/api/bring-releases.ts')
  const given = await orderRelease(invocation, key, {
    kind: 'config',
    release,
    change: { pace, without, isPaused: false },
    bring: () =>
      bringReleases(
        socketOf(invocation),
        { image: null, config: release },
        { signal, onProgress: () => undefined, read: async (piece) => pieces.get(piece)! },
      ),
  })
  if (given === undefined) return 1
  return followRollout(invocation, given)
}

/** A configuration has no version of its own: people tell them apart by when they were ordered. */
function versionAt(date: Date): string {
  return date.toISOString().slice(0, 19).replace('T', ' ')
}

function olderOnes({ items }: RolloutResource): string {
  const names = items.filter(({ level }) => level === 1).map(({ name }) => name)
  return names.join(', ') || 'one that is off'
}

/** What an order would do with a machine. */
type Consequence = 'restarts' | 'agent-restarts' | 'nothing' | 'left-out'

/** What `--dry-run` shows. */
interface ConfigPreview {
  readonly apiVersion: typeof apiVersion
  readonly kind: 'ConfigPreview'
  /** What differs in the file, without secrets. */
  readonly changes: readonly SiteChange[]
  /** Settings that come from the plan, and stay as they are. */
  readonly settings: readonly SpecChange[]
  readonly items: readonly (Pick<RolloutItem, 'nodeId' | 'name' | 'role'> & {
    readonly consequence: Consequence
  })[]
}

function previewOf(
  { changes, asked, restartsMachines, restartsAgents }: ConfigImpact,
  { spec }: Pick<SpecResource, 'spec'>,
  { items }: RolloutResource,
  without: readonly string[],
): ConfigPreview {
  const lacking = new Set(specChanges(spec, asked.after).map(({ key }) => key))
  return {
    apiVersion,
    kind: 'ConfigPreview',
    changes,
    settings: specChanges(asked.before, asked.after)
      .filter(({ key }) => lacking.has(key))
      .map(({ key, from, to }) => {
        const name = key.split('.').at(-1)
        return { key, from: withoutSecrets(from, name), to: withoutSecrets(to, name) }
      }),
    items: items.map(({ nodeId, name, role, system }) => {
      const effect = system === null ? restartsAgents && 'agent-restarts' : restartsMachines && 'restarts'
      return { nodeId, name, role, consequence: without.includes(nodeId) ? 'left-out' : effect || 'nothing' }
    }),
  }
}

const consequences: Readonly<Record<Consequence, string>> = {
  restarts: 'it restarts',
  'agent-restarts': 'its agent restarts, and k3s runs on',
  nothing: 'nothing changes for it',
  'left-out': 'it is left out',
}

function previewText({ changes, settings, items }: ConfigPreview, view: TableView): string {
  const changed = formatTable(
    [
      { title: 'KEY', of: ({ key }: SiteChange) => key },
      { title: 'IS', of: ({ from }) => valueText(from) },
      { title: 'WILL BE', of: ({ to }) => valueText(to) },
    ],
    changes,
    view,
  )
  const machines = formatTable(
    [
      { title: 'MACHINE', of: ({ name }: ConfigPreview['items'][number]) => name },
      { title: 'ROLE', of: ({ role }) => role },
      { title: 'CONSEQUENCE', of: ({ consequence }) => consequences[consequence] },
    ],
    items,
    view,
  )
  return [changes.length === 0 ? 'The file says what the machines have.\n' : changed, '\n', machines]
    .concat(settings.length === 0 ? [] : ['\n', settingsText(settings)])
    .join('')
}

function valueText(value: unknown): string {
  return typeof value === 'string' ? value : (JSON.stringify(value) ?? '')
}

/** How to change what a file cannot change any more; empty: nothing. */
function settingsText(settings: readonly SpecChange[]): string {
  if (settings.length === 0) return ''
  const words = settings.flatMap(({ key, to }) => (to === undefined ? [] : quoted(`${key}=${valueText(to)}`)))
  const gone = settings.flatMap(({ key, to }) => (to === undefined ? [key] : []))
  return [
    'The cluster keeps these settings, since no file changes them after the founding. To change them as well:',
    ...(words.length === 0 ? [] : [`  muster spec set ${words.join(' ')} --key FILE`]),
    ...(gone.length === 0 ? [] : [`  muster spec apply FILE --key FILE    (without ${gone.join(', ')})`]),
    '',
  ].join('\n')
}

/** As one word of a shell. */
function quoted(text: string): string {
  return /^[\w.=:/+-]+$/.test(text) ? text : `'${text.replaceAll("'", String.raw`'\''`)}'`
}
