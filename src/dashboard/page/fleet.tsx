import type { VNode } from 'preact'
import { bySeverity, type SiteEntry, verdictOf, worstFirst } from '../../site-view/view.ts'
import { Mark } from './parts.tsx'

/** One line for each site, the worst first. */
export function Fleet(props: {
  readonly sites: readonly SiteEntry[]
  readonly linkTo: (site: string) => string
}): VNode {
  const sites = worstFirst(props.sites)
  const troubled = sites.filter((site) => !['good', 'busy'].includes(verdictOf(site).tone)).length
  const nodes = sites.reduce((sum, { view }) => sum + (view?.nodes.length ?? 0), 0)
  return (
    <>
      <div class="verdict">
        <Mark tone={sites[0] === undefined ? 'unknown' : verdictOf(sites[0]).tone} />
        <div>
          <h1>
            {troubled === 0
              ? 'No site needs attention'
              : `${troubled} of ${sites.length} sites ${troubled === 1 ? 'needs' : 'need'} attention`}
          </h1>
          <p>{`${sites.length} sites · ${nodes} nodes`}</p>
        </div>
      </div>
      <ul class="card fleet">
        {sites.map((site) => {
          const { tone, headline } = verdictOf(site)
          const { name, view, error } = site
          const shown = error === '' ? (view?.nodes ?? []) : []
          return (
            <li key={name}>
              <a href={props.linkTo(name)}>
                <Mark tone={tone} />
                <b>
                  {name}
                  {view?.offsite && <small>{view.offsite.channels}</small>}
                </b>
                <span>
                  {headline}
                  {view?.applications && ` · ${view.applications}`}
                  <small>{error || view?.problems[0]?.message}</small>
                </span>
                <span class="steps" aria-hidden="true">
                  {[...Map.groupBy(shown.toSorted(bySeverity).toReversed(), (node) => node.tone)].map(
                    ([each, same]) => (
                      <i key={each} class={each} style={{ flex: same.length }} />
                    ),
                  )}
                </span>
                <span class="faint number">
                  {shown.length > 0 &&
                    `${shown.filter(({ isOnline }) => isOnline).length} of ${shown.length} online`}
                  {view?.offsite?.written && (
                    <>
                      <small>{view.offsite.backup ? `Backup ${view.offsite.backup}` : 'No backup'}</small>
                      <small>{`Seen ${view.offsite.written}`}</small>
                    </>
                  )}
                </span>
              </a>
            </li>
          )
        })}
      </ul>
    </>
  )
}
