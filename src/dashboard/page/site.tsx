import type { ComponentChildren, VNode } from 'preact'
import type { SiteView } from '../../site-view/view.ts'
import type { LabHostView } from '../messages.ts'
import { Backups, Events, Plans, Volumes } from './history.tsx'
import { Nodes } from './nodes.tsx'
import { OffsiteStatus } from './offsite.tsx'
import { Overview } from './overview.tsx'
import { Ago, Mark } from './parts.tsx'

const tabs = ['Overview', 'Nodes', 'Events', 'Plans', 'Backups'] as const

export function Site(props: {
  readonly view: SiteView
  readonly tab: string
  readonly linkTo: (tab: string) => string
  readonly lab: readonly LabHostView[] | null
  readonly children: ComponentChildren
}): VNode {
  const { view, linkTo } = props
  if (view.offsite) return <OffsiteStatus view={view} />
  const tab = tabs.find((name) => name.toLowerCase() === props.tab) ?? 'Overview'
  return (
    <>
      <div class="verdict">
        <Mark tone={view.tone} />
        <div>
          <h1 aria-live="polite">{view.headline}</h1>
          <p>
            {view.cluster === '' ? 'No cluster yet' : `Cluster ${view.cluster}`} · seen from {view.viewpoint}
            {view.applications && ` · ${view.applications}`}
            {view.isOutdated && (
              <>
                {' '}
                · last update <Ago ms={0} />
              </>
            )}
          </p>
        </div>
      </div>
      {props.children}
      <nav class="tabs" aria-label="Site">
        {tabs.map((name) => (
          <a key={name} href={linkTo(name.toLowerCase())} aria-current={name === tab ? 'page' : undefined}>
            {name}
          </a>
        ))}
      </nav>
      {tab === 'Overview' && <Overview view={view} lab={props.lab} eventsLink={linkTo('events')} />}
      {tab === 'Nodes' && <Nodes view={view} />}
      {tab === 'Events' && <Events view={view} />}
      {tab === 'Plans' && <Plans view={view} />}
      {tab === 'Backups' && view.volumes.length > 0 && <Volumes view={view} />}
      {tab === 'Backups' && <Backups view={view} />}
    </>
  )
}
