import type { FleetItem, FleetStatus, SiteStatus } from '../../api/fleet-resources.ts'
import { readFleet } from '../../client/fleet/status.ts'
import { counted, formatAge, listed } from '../../core/status/phrases.ts'
import type { ExitCode } from '../../errors/index.ts'
import { believedOf, runningIn, versionsText } from '../../site-view/fleet.ts'
import { ageText } from '../../site-view/view.ts'
import { type Column, formatTable, type TableView } from '../../terminal/table.ts'
import type { Invocation } from '../command.ts'
import { formatOf, printResource } from '../render.ts'
import { fleetAccessOf } from './access.ts'

export async function showStatus(invocation: Invocation): Promise<ExitCode> {
  const fleet = await readFleet(fleetAccessOf(invocation))
  await printResource(invocation.terminal, formatOf(invocation), fleet, (view) => fleetText(fleet, view))
  return fleet.items.every(({ state }) => state === 'healthy' || state === 'updating') ? 0 : 3
}

function fleetText({ items, timeMs }: FleetStatus, view: TableView): string {
  if (items.length === 0) return 'The fleet has no sites.\n'
  const counts = [...Map.groupBy(items, ({ state }) => state)].map(
    ([state, same]) => `${same.length} ${state}`,
  )
  const hints = [...Map.groupBy(items, ({ hint }) => hint)].map(
    ([hint, same]) => hint && `${listed(same.map(({ name }) => name))}: ${hint}\n`,
  )
  return `${formatTable(columnsAt(timeMs), items, view)}\n${counted(items.length, 'site')}: ${counts.join(', ')}.\n${hints.join('')}`
}

function columnsAt(nowMs: number): readonly Column<FleetItem>[] {
  return [
    { title: 'SITE', of: ({ name }) => name },
    { title: 'STATE', of: ({ state }) => state },
    { title: 'CHANNEL', of: ({ channels }) => channels.join(',') },
    {
      title: 'READY',
      of: ofStatus(({ nodes }) => `${nodes.filter(({ isReady }) => isReady).length}/${nodes.length}`),
    },
    { title: 'VERSIONS', of: ofStatus(versionsText) },
    {
      title: 'HEALTHY FOR',
      wide: true,
      of: ofStatus((status) =>
        runningIn(status)
          .map(({ healthyMs }) => formatAge(healthyMs))
          .join(', '),
      ),
    },
    { title: 'MUSTER', wide: true, of: ofNodes('version') },
    { title: 'K3S', wide: true, of: ofNodes('k3sVersion') },
    {
      title: 'BACKUP',
      of: ofStatus(({ backupMs }) => (backupMs === null ? 'none' : ageText(nowMs - backupMs))),
    },
    { title: 'SEEN', of: ofStatus(({ timeMs }) => ageText(nowMs - timeMs)) },
    { title: 'MESSAGE', of: ({ message }) => message },
  ]
}

function ofStatus(text: (status: SiteStatus) => string): Column<FleetItem>['of'] {
  return (item) => {
    const status = believedOf(item)
    return status === null ? '' : text(status)
  }
}

function ofNodes(key: 'version' | 'k3sVersion'): Column<FleetItem>['of'] {
  return ofStatus(({ nodes }) => [...new Set(nodes.flatMap((node) => node[key] || []))].join('/'))
}
