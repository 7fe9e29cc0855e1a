import { type ComponentChildren, render, type VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { outdated, type SiteView, type Tone } from '../../site-view/view.ts'
import type { Action, Outcome } from '../messages.ts'
import { follow, type Known, nothingKnown, perform } from './connection.ts'
import { Fleet } from './fleet.tsx'
import { LabHosts } from './lab-hosts.tsx'
import { NodeDetails } from './nodes.tsx'
import { Around, Badge, Icon, Mark } from './parts.tsx'
import { Slider } from './replay.tsx'
import { Site } from './site.tsx'

const outcomeShownMs = 10_000

function App(): VNode {
  const [known, setKnown] = useState(nothingKnown)
  const [selected, select] = useState('')
  const [outcome, setOutcome] = useState<Outcome>()
  const [frame, setFrame] = useState<SiteView>()
  const [, setTick] = useState(0)
  useEffect(() => {
    void follow(setKnown)
    const tick = (): void => setTick(performance.now())
    addEventListener('popstate', () => select(''))
    addEventListener('hashchange', () => {
      scrollTo(0, 0)
      tick()
    })
    setInterval(tick, 1_000)
  }, [])
  useEffect(() => {
    const timer = outcome?.ok === true ? setTimeout(() => setOutcome(undefined), outcomeShownMs) : undefined
    return () => clearTimeout(timer)
  }, [outcome])

  const { link, board } = known
  const route = new URLSearchParams(location.hash.slice(1))
  const isFleet = known.sites.length > 1
  const sites = known.sites.map((one) =>
    link === 'live' ? one : { ...one, error: 'The page is disconnected.' },
  )
  const site = isFleet ? sites.find(({ name }) => name === route.get('site')) : sites[0]
  const latest = frame ?? site?.view ?? null
  const view = latest !== null && site?.error !== '' ? outdated(latest) : latest
  const lab = link === 'live' ? (board?.lab ?? null) : null
  const node = view?.nodes.find(({ id }) => id === selected)
  const selectNode = (id: string): void => {
    // A dialog is a step in the history, so that Back closes it, as on a phone.
    if (id !== '') history.pushState('dialog', '')
    else if (history.state === 'dialog') history.back()
    select(id)
  }
  const title = [view?.headline, site?.name, 'muster'].filter(Boolean).join(' · ')
  useEffect(() => void (document.title = title), [title])
  const around = {
    site: site?.name ?? '',
    canSign: board?.canSign === true && site?.error === '',
    elapsedMs: site === undefined || board?.replay ? 0 : performance.now() - site.at,
    act: async (action: Action) => setOutcome(await perform(action)),
    select: selectNode,
  }
  const linkTo = (name: string, tab: string): string =>
    `#${new URLSearchParams({ ...(isFleet && { site: name }), tab })}`
  return (
    <Around.Provider value={around}>
      <TopBar known={known} site={site?.name} isOutdated={view?.isOutdated === true} />
      <main>
        {link === 'refused' && (
          <Notice tone="warn" title="This tab needs a new link">
            Each link works once. Open the latest one that <code>muster dashboard</code> printed in its
            terminal.
          </Notice>
        )}
        {link === 'lost' && (
          <Notice tone="warn" title="Connection lost">
            The dashboard command is not responding. If you have started it again, open the new link that it
            printed. Otherwise, this tab reconnects when it is back.
          </Notice>
        )}
        {link === 'live' && site !== undefined && site.error !== '' && (
          <Notice tone="warn" title={`Cannot reach ${site.name}`}>
            {site.error} Retrying…
          </Notice>
        )}
        {isFleet && site === undefined && <Fleet sites={sites} linkTo={(name) => linkTo(name, 'overview')} />}
        {site !== undefined && view !== null && (
          <Site view={view} tab={route.get('tab') ?? ''} linkTo={(tab) => linkTo(site.name, tab)} lab={lab}>
            {board?.replay && <Slider replay={board.replay} onView={setFrame} />}
          </Site>
        )}
        {site?.error === '' && view === null && <p class="empty">Connecting to {site.name}…</p>}
        {view === null && lab !== null && <LabHosts hosts={lab} />}
        {view !== null && node !== undefined && <NodeDetails node={node} view={view} />}
        <div class="toasts" role="status">
          {board?.isAsking === true && link === 'live' && (
            <p>
              <Mark tone="busy" /> Answer the question in the dashboard’s terminal.
            </p>
          )}
          {outcome !== undefined && (
            <p>
              <Mark tone={outcome.ok ? 'good' : 'bad'} /> <span>{outcome.message}</span>
              <button class="button plain" aria-label="Dismiss" onClick={() => setOutcome(undefined)}>
                <Icon name="close" />
              </button>
            </p>
          )}
        </div>
      </main>
    </Around.Provider>
  )
}

const linkLooks = {
  connecting: ['unknown', 'Connecting'],
  live: ['good', 'Live'],
  replay: ['busy', 'Simulation'],
  outdated: ['warn', 'Outdated'],
  lost: ['warn', 'Reconnecting'],
  refused: ['unknown', 'Signed out'],
} as const

function TopBar(props: {
  readonly known: Known
  readonly site: string | undefined
  readonly isOutdated: boolean
}): VNode {
  const { known, site } = props
  const { link, board, sites } = known
  const state = board?.replay ? 'replay' : props.isOutdated ? 'outdated' : 'live'
  const [tone, word] = linkLooks[link === 'live' ? state : link]
  return (
    <header class="top">
      <div>
        <img src="/icon.svg" alt="" width="24" height="24" />
        <b>muster</b>
        {sites.length > 1 && (
          <a class="crumb" href="#">
            Fleet
          </a>
        )}
        {site !== undefined && <span class="crumb">{site}</span>}
        <span class="mode">
          {board?.canSign === true && <Icon name="key" />}
          {board?.replay === null && <span>{board.canSign ? 'Operator' : 'Read-only'}</span>}
        </span>
        <Badge tone={tone}>{word}</Badge>
      </div>
    </header>
  )
}

function Notice(props: {
  readonly tone: Tone
  readonly title: string
  readonly children: ComponentChildren
}): VNode {
  return (
    <div class={`notice ${props.tone}`} role="alert">
      <Mark tone={props.tone} />
      <p>
        <b>{props.title}</b>
        {props.children}
      </p>
    </div>
  )
}

render(<App />, document.body.appendChild(document.createElement('div')))
