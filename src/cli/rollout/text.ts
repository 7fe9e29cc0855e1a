import type { RolloutItem, RolloutResource } from '../../api/resources.ts'
import type { RolloutPreview } from '../../client/types.ts'
import type { Channel } from '../../core/model/rollout.ts'
import { hasTarget } from '../../core/model/rollout.ts'
import { rolloutStatusText, targetText } from '../../core/status/rollout-machine.ts'
import { type Column, folded, formatTable, type TableView } from '../../terminal/table.ts'
import { strategyText } from './strategy.ts'

const nodeColumns: readonly Column<RolloutItem>[] = [
  { title: 'NODE', of: ({ name, self }) => `${name}${self ? '*' : ''}` },
  { title: 'ROLE', of: ({ role }) => role },
  { title: 'IMAGE', of: ({ system }) => system?.version ?? '' },
  { title: 'K3S', of: ({ k3sVersion }) => k3sVersion, wide: true },
  { title: 'MUSTER', of: ({ version }) => version, wide: true },
  { title: 'ID', of: ({ system }) => system?.imageId ?? '', wide: true },
  { title: 'CONFIGURATION', of: ({ system }) => system?.configId ?? '', wide: true },
]

/** What a rollout is doing or waiting for, in one line. */
export function headline(rollout: RolloutResource): string {
  if (rollout.serial <= rollout.applied) return rollout.message
  if (!hasTarget(rollout) && rollout.channel) return 'Waiting for the voters to apply the request.'
  if (!hasTarget(rollout)) return 'Abort requested: waiting for the voters to apply it.'
  return `Waiting for the voters to apply the request for ${targetText(rollout)}.`
}

/** `rollout status` for people: the headline, the strategy, and the status of every node. */
export function rolloutText(rollout: RolloutResource, view: TableView): string {
  const { items, hint, state, pace, serial, applied, channel, poller } = rollout
  const line = (text: string): string => `${folded(text, view.width, 0)}\n`
  const columns = hasTarget(rollout)
    ? [...nodeColumns, { title: 'STATUS', of: rolloutStatusText }]
    : nodeColumns
  const summary = [headline(rollout), ...(hint === '' || serial > applied ? [] : [hint])]
  if (rollout.isPaused && state !== 'paused')
    summary.push('The rollout is paused until `muster rollout resume --operator-key FILE`.')
  if (rollout.ignoresHoldsIn === serial && state !== 'done') summary.push('Holds in Kubernetes are ignored.')
  const strategy = [
    `Strategy: one server at a time, then ${strategyText(pace)}.`,
    ...(pace.check === '' ? [] : [`Check before each reboot: ${pace.check}`]),
  ]
  return [
    summary.map(line).join(''),
    ...(channel === undefined ? [] : [channelLines(channel, poller).map(line).join('')]),
    ...(channel !== undefined || (hasTarget(rollout) && state !== 'done')
      ? [strategy.map(line).join('')]
      : []),
    ...(items.length === 0 ? [] : [formatTable(columns, items, view)]),
  ].join('\n')
}

function channelLines(
  { reference, intervalSeconds, isDelegated }: Channel,
  poller: RolloutResource['poller'],
): readonly string[] {
  const interval = intervalSeconds % 60 === 0 ? `${intervalSeconds / 60} min` : `${intervalSeconds} s`
  const polls = poller === undefined ? 'No node can poll it' : `${poller.name} polls it every ${interval}`
  const source = isDelegated
    ? `The Rollout object chooses among the images of ${reference}: see \`kubectl get osrollout\`.`
    : `Following ${reference}. ${polls}.`
  return [source, ...(poller?.message ? [poller.message] : [])]
}

/** What `rollout start --image --dry-run` prints. */
export function previewText({ image, pace, items }: RolloutPreview, view: TableView): string {
  const k3s = image.k3sVersion === '' ? 'no k3s' : `k3s ${image.k3sVersion}`
  const about = `These nodes can run image ${image.version} (${Math.ceil(image.bytes / 1_000_000)} MB, ${k3s}). Servers would reboot first, then ${strategyText(pace)}.`
  const rank = ({ role }: RolloutItem): number => (role === 'control-plane' ? 0 : 1)
  const serversFirst = items.toSorted((a, b) => rank(a) - rank(b))
  return `${folded(about, view.width, 0)}\n\n${formatTable(nodeColumns, serversFirst, view)}`
}
