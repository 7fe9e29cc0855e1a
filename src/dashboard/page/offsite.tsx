import type { VNode } from 'preact'
import type { SiteView } from '../../site-view/view.ts'
import { Figures, Problems } from './overview.tsx'
import { Card, Mark } from './parts.tsx'

/** A site of which only its off-site status is known. */
export function OffsiteStatus({ view }: { readonly view: SiteView }): VNode {
  return (
    <div class="offsite">
      <div class="verdict">
        <Mark tone={view.tone} />
        <div>
          <h1 aria-live="polite">{view.headline}</h1>
          {view.offsite?.written && (
            <p>{`Cluster ${view.cluster} · reported by ${view.viewpoint} ${view.offsite.written}`}</p>
          )}
        </div>
      </div>
      {view.figures.length > 0 && <Figures view={view} />}
      {view.problems.length > 0 && (
        <Card title="Problems">
          <Problems problems={view.problems} view={view} />
        </Card>
      )}
      {view.nodes.length > 0 && (
        <Card title="Nodes">
          <ul class="rows problems">
            {view.nodes.map(({ id, tone, name, role, state, facts }) => (
              <li key={id}>
                <Mark tone={tone} />
                <div>
                  <b>{name}</b>
                  <p>{[state, role, ...facts.map((fact) => fact.join(' '))].join(' · ')}</p>
                </div>
              </li>
            ))}
          </ul>
        </Card>
      )}
    </div>
  )
}
