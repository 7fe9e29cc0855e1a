import type { VNode } from 'preact'
import { useContext } from 'preact/hooks'
import type { PendingMachine, Problem, RolloutView, SiteView } from '../../site-view/view.ts'
import { agoText, namesText } from '../../site-view/view.ts'
import type { LabHostView } from '../messages.ts'
import { EventList } from './history.tsx'
import { LabHosts } from './lab-hosts.tsx'
import { ActionButton, Ago, Around, Badge, Card, Mark } from './parts.tsx'
import { SiteMap } from './site-map.tsx'

const problemsShown = 4

export function Overview(props: {
  readonly view: SiteView
  readonly lab: readonly LabHostView[] | null
  readonly eventsLink: string
}): VNode {
  const { view, lab } = props
  const more = view.problems.slice(problemsShown)
  const isCrowded =
    lab !== null ||
    view.problems.length > 2 ||
    view.pending.length > 0 ||
    (view.rollout?.state ?? 'done') !== 'done'
  const events = (
    <Card title="Recent events" aside={<a href={props.eventsLink}>All events</a>}>
      <EventList events={view.events.slice(0, isCrowded ? 6 : 7 - 2 * view.problems.length)} isBrief />
    </Card>
  )
  return (
    <>
      <Figures view={view} />
      <div class="columns">
        <div class="wide">
          <SiteMap view={view} />
          {isCrowded && events}
        </div>
        <div class="narrow">
          {lab !== null && <LabHosts hosts={lab} />}
          {view.pending.length > 0 && <Pending machines={view.pending} />}
          {view.problems.length > 0 && (
            <Card title="Waiting and warnings" aside={<span class="count">{view.problems.length}</span>}>
              <Problems problems={view.problems.slice(0, problemsShown)} view={view} />
              {more.length > 0 && (
                <details>
                  <summary>{more.length} more</summary>
                  <Problems problems={more} view={view} />
                </details>
              )}
            </Card>
          )}
          {view.rollout !== null && view.rollout.state !== 'done' && <Rollout rollout={view.rollout} />}
          {!isCrowded && events}
        </div>
      </div>
    </>
  )
}

export function Figures({ view }: { readonly view: SiteView }): VNode {
  const { elapsedMs } = useContext(Around)
  return (
    <dl class={`figures ${view.isOutdated ? 'outdated' : ''}`}>
      {view.figures.map(({ label, value, detail, tone, ageMs }) => (
        <div key={label} class={tone}>
          <dt>{label}</dt>
          <dd>
            <b>{ageMs === undefined ? value : agoText(ageMs + elapsedMs)}</b>
            <span>{view.isOutdated ? `Known ${agoText(elapsedMs)}` : detail}</span>
          </dd>
        </div>
      ))}
    </dl>
  )
}

export function Problems(props: { readonly problems: readonly Problem[]; readonly view: SiteView }): VNode {
  return (
    <ul class="rows problems">
      {props.problems.map(({ tone, title, message, hint, nodeIds, progress }) => (
        <li key={`${title} ${nodeIds[0]}`}>
          <Mark tone={tone} />
          <div>
            <h3>
              {title}
              {progress !== null && <span class="count">{`${progress.have} of ${progress.need}`}</span>}
            </h3>
            {message !== '' && <p>{withCode(message)}</p>}
            {nodeIds.length > 0 && <small>Reported by {namesText(props.view, nodeIds)}</small>}
            {hint !== '' && (
              <details>
                <summary>What to do</summary>
                <p>{withCode(hint)}</p>
              </details>
            )}
          </div>
        </li>
      ))}
    </ul>
  )
}

/** Messages quote commands in backticks. */
function withCode(text: string): readonly (VNode | string)[] {
  return text.split('`').map((part, index) => (index % 2 === 0 ? part : <code>{part}</code>))
}

function Pending({ machines }: { readonly machines: readonly PendingMachine[] }): VNode {
  const { site, canSign } = useContext(Around)
  return (
    <Card title="Waiting to be admitted" aside={<span class="count">{machines.length}</span>}>
      <ul class="rows pending">
        {machines.map(({ id, hostname, fingerprint, ageMs }) => (
          <li key={id}>
            <div>
              <h3>
                {hostname || 'Unnamed machine'} <Ago ms={ageMs} />
              </h3>
              <code>{fingerprint}</code>
            </div>
            {canSign && (
              <ActionButton
                look="primary"
                label={`Admit ${fingerprint}`}
                action={{ verb: 'admit', site, node: id }}
              >
                Admit
              </ActionButton>
            )}
          </li>
        ))}
      </ul>
      <footer>
        <span>
          Compare the fingerprint with the machine’s screen: a machine can claim any hostname.
          {!canSign && withCode(' To admit it here, restart the dashboard with `--operator-key`.')}
        </span>
      </footer>
    </Card>
  )
}

const rolloutLooks = {
  running: ['busy', 'Running'],
  paused: ['warn', 'Paused'],
  halted: ['bad', 'Halted'],
  done: ['good', 'Done'],
} as const

function Rollout({ rollout }: { readonly rollout: RolloutView }): VNode {
  const { site, canSign } = useContext(Around)
  const { target, state, message, hint, nodes } = rollout
  const [tone, word] = rolloutLooks[state]
  const done = nodes.filter((node) => node.tone === 'good').length
  const active = nodes.filter((node) => node.tone === 'busy' || node.tone === 'bad').slice(0, 5)
  return (
    <Card title="Rollout" aside={<Badge tone={tone}>{word}</Badge>}>
      <div class="rollout">
        <h3>
          {target} <span class="count">{`${done} of ${nodes.length}`}</span>
        </h3>
        <div class="steps" aria-hidden="true">
          {nodes
            .toSorted((a, b) => Number(b.tone === 'good') - Number(a.tone === 'good'))
            .map((node) => (
              <i key={node.name} class={node.tone} title={`${node.name}: ${node.status}`} />
            ))}
        </div>
        <p>{withCode(`${message} ${hint}`)}</p>
        {active.map((node) => (
          <p key={node.name} class="step">
            <b>{node.name}</b> <span>{node.status}</span>
          </p>
        ))}
        {canSign && (
          <div class="buttons">
            <ActionButton action={{ verb: state === 'running' ? 'pause' : 'resume', site }}>
              {state === 'running' ? 'Pause' : 'Resume'}
            </ActionButton>
            <ActionButton look="danger" action={{ verb: 'abort', site }}>
              Abort…
            </ActionButton>
          </div>
        )}
      </div>
    </Card>
  )
}
