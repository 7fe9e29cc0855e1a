import type { RolloutItem, RolloutResource } from '../../api/resources.ts'
import type { Release } from '../../core/model/rollout.ts'
import { hasTarget } from '../../core/model/rollout.ts'
import { awaitedBy, targetText } from '../../core/status/rollout-machine.ts'
import { type Column, folded, formatTable, type TableView } from '../../terminal/table.ts'
import { paceText } from './pace.ts'

// How people see a roll-out: what it waits for, and what each machine has and waits for.

const columns: readonly Column<RolloutItem>[] = [
  { title: 'MACHINE', of: ({ name, self }) => `${name}${self ? '*' : ''}` },
  { title: 'ROLE', of: ({ role }) => role },
  { title: 'IMAGE', of: ({ system }) => system?.version ?? '' },
  { title: 'K3S', of: ({ k3sVersion }) => k3sVersion, wide: true },
  { title: 'MUSTER', of: ({ version }) => version, wide: true },
  { title: 'ID', of: ({ system }) => system?.imageId ?? '', wide: true },
  { title: 'CONFIGURATION', of: ({ system }) => system?.configId ?? '', wide: true },
  { title: 'STATUS', of: awaitedBy },
]

/** What a roll-out does or waits for, in one line. */
export function newsLine(rollout: RolloutResource): string {
  return rollout.serial > rollout.applied
    ? `The voters have the order of ${orderText(rollout)}.`
    : rollout.message
}

/** A roll-out as a whole: its news, its pace, and what each machine has and waits for. */
export function rolloutText(rollout: RolloutResource, view: TableView): string {
  const { items, hint, state, pace, serial, applied } = rollout
  const line = (text: string): string => `${folded(text, view.width, 0)}\n`
  const isOrdered = hasTarget(rollout)
  const shown = isOrdered ? columns : columns.slice(0, -1)
  const news = [newsLine(rollout), ...(hint === '' || serial > applied ? [] : [hint])]
  const order = [
    `Pace: ${paceText(pace)}.`,
    ...(pace.check === '' ? [] : [`Before each restart: ${pace.check}`]),
  ]
  const isRunning = isOrdered && state !== 'done'
  return [
    news.map(line).join(''),
    ...(isRunning ? [order.map(line).join('')] : []),
    ...(items.length === 0 ? [] : [formatTable(shown, items, view)]),
  ].join('\n')
}

/** What an order brings, in words. */
export function orderText(rollout: Pick<RolloutResource, 'image' | 'config'>): string {
  return targetText(rollout) || 'nothing more'
}

/** What `--dry-run` shows. */
export function previewText(
  { image, pace, items }: Pick<RolloutResource, 'pace' | 'items'> & { readonly image: Release },
  view: TableView,
): string {
  const k3s = image.k3sVersion === '' ? 'no k3s' : `k3s ${image.k3sVersion}`
  const about = `Image ${image.version} (${Math.ceil(image.bytes / 1_000_000)} MB, ${k3s}) fits these machines. They would restart in this order: ${paceText(pace)}.`
  const isServer = ({ role }: RolloutItem): number => (role === 'control-plane' ? 0 : 1)
  const inOrder = items.toSorted((a, b) => isServer(a) - isServer(b))
  return `${folded(about, view.width, 0)}\n\n${formatTable(columns.slice(0, -1), inOrder, view)}`
}
