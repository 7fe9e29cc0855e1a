import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { type EventView, type SiteView, volumeTitles } from '../../site-view/view.ts'
import { Ago, Card, Empty, matches, Search } from './parts.tsx'

export function EventList(props: {
  readonly events: readonly EventView[]
  readonly isBrief?: boolean
  readonly isFiltered?: boolean
}): VNode {
  if (props.events.length === 0)
    return <Empty>{props.isFiltered === true ? 'No event matches.' : 'No events yet.'}</Empty>
  return (
    <ol class={`events ${props.isBrief === true ? 'brief' : ''}`}>
      {props.events.map(({ id, tone, code, message, node, ageMs }) => (
        <li key={id} class={tone}>
          <p>{message}</p>
          {props.isBrief !== true && (
            <small>
              <code>{code}</code> {node}
            </small>
          )}
          <Ago ms={ageMs} />
        </li>
      ))}
    </ol>
  )
}

export function Events({ view }: { readonly view: SiteView }): VNode {
  const [search, setSearch] = useState('')
  return (
    <Card title="Events" aside={<Search label="Filter events" value={search} onChange={setSearch} />}>
      <EventList
        isFiltered={view.events.length > 0}
        events={view.events.filter(({ code, message, node }) => matches(search, code, message, node))}
      />
      {view.gaps.length > 0 && <footer>{view.gaps.join(' ')}</footer>}
    </Card>
  )
}

const changeTones = { '+': 'good', '-': 'bad', '~': 'busy' } as const

export function Plans({ view }: { readonly view: SiteView }): VNode {
  return (
    <Card title="Plans" aside={<span class="faint">Each is certified by a majority of the voters</span>}>
      {view.plans.length === 0 && <Empty>The nodes have not agreed on a plan yet.</Empty>}
      <ol class="rows plans">
        {view.plans.map(({ id, generation, summary, signer, ageMs, changes }) => (
          <li key={id}>
            <span class="generation">{generation}</span>
            <div>
              <h3>
                {summary} <Ago ms={ageMs} />
              </h3>
              {signer !== '' && (
                <small>
                  Requested by key <code>{signer}</code>
                </small>
              )}
              {changes.length > 0 && (
                <ul class="changes">
                  {changes.map(({ sign, text }) => (
                    <li key={text} class={changeTones[sign]}>
                      <b>{sign}</b>
                      <span>{text}</span>
                    </li>
                  ))}
                </ul>
              )}
            </div>
          </li>
        ))}
      </ol>
    </Card>
  )
}

export function Backups({ view }: { readonly view: SiteView }): VNode {
  return (
    <Card title="Backups">
      {view.backups.length === 0 ? (
        <Empty>No reachable node has a backup.</Empty>
      ) : (
        <table>
          <thead>
            <tr>
              <th>Backup</th>
              <th>Taken</th>
              <th class="optional">Size</th>
              <th class="optional">etcd revision</th>
              <th>Copies</th>
            </tr>
          </thead>
          <tbody>
            {view.backups.map(({ id, ageMs, size, revision, holders }) => (
              <tr key={id}>
                <td>
                  <code>{id}</code>
                </td>
                <td>
                  <Ago ms={ageMs} />
                </td>
                <td class="optional">{size}</td>
                <td class="optional">{revision}</td>
                <td>{holders.join(', ')}</td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </Card>
  )
}

export function Volumes({ view }: { readonly view: SiteView }): VNode {
  return (
    <Card title="Volumes">
      <table>
        <thead>
          <tr>
            {volumeTitles.map((title) => (
              <th key={title}>{title}</th>
            ))}
          </tr>
        </thead>
        <tbody>
          {view.volumes.map((cells, row) => (
            <tr key={row}>
              {cells.map((cell, column) => (
                <td key={column}>{cell}</td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </Card>
  )
}
