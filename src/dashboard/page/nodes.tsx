import type { VNode } from 'preact'
import { useContext, useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { NodeView, SiteView } from '../../site-view/view.ts'
import { bySeverity } from '../../site-view/view.ts'
import { Problems } from './overview.tsx'
import {
  ActionButton,
  Ago,
  Around,
  Badge,
  Card,
  Empty,
  Icon,
  matches,
  Meter,
  RoleIcon,
  Search,
} from './parts.tsx'

export function Nodes({ view }: { readonly view: SiteView }): VNode {
  const { select } = useContext(Around)
  const [search, setSearch] = useState('')
  const nodes = view.nodes
    .filter(({ name, role, zone, state, address, version }) =>
      matches(search, name, role, zone, state, address, version),
    )
    .toSorted(bySeverity)
  return (
    <Card title="Nodes" aside={<Search label="Filter nodes" value={search} onChange={setSearch} />}>
      <table>
        <thead>
          <tr>
            <th>Node</th>
            <th>Status</th>
            <th class="optional">Address</th>
            <th class="extra">Version</th>
            <th class="extra">Load</th>
            <th class="extra">Memory</th>
            <th class="optional">Disk</th>
            <th class="optional">Last heard</th>
          </tr>
        </thead>
        <tbody>
          {nodes.map((node) => (
            <tr key={node.id}>
              <td>
                <button class="name" onClick={() => select(node.id)}>
                  <Title node={node} />
                </button>
              </td>
              <td>
                <Badge tone={node.tone}>{node.state}</Badge>
              </td>
              <td class="optional number">{node.address}</td>
              <td class="extra number">{node.version}</td>
              <td class="extra">
                <Meter share={node.load} />
              </td>
              <td class="extra">
                <Meter share={node.memory} />
              </td>
              <td class="optional">
                <Meter share={node.disk} />
              </td>
              <td class="optional">
                <Ago ms={node.ageMs} />
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      {nodes.length === 0 && <Empty>No node matches.</Empty>}
    </Card>
  )
}

function Title({ node }: { readonly node: NodeView }): VNode {
  return (
    <>
      <span class={`tile ${node.role}`}>
        <RoleIcon role={node.role} />
      </span>
      <span>
        <b>{node.name}</b>
        <small>{[node.role || 'no role yet', node.zone].filter(Boolean).join(' · ')}</small>
      </span>
    </>
  )
}

const podsOfDeadNode = 'Kubernetes starts them on other nodes, except those that use a volume of this one.'

const pathTones = { direct: 'good', relayed: 'warn', broken: 'bad' } as const

/** Everything about one node, in a dialog at the side. */
export function NodeDetails({ node, view }: { readonly node: NodeView; readonly view: SiteView }): VNode {
  const { site, canSign, select } = useContext(Around)
  const dialog = useRef<HTMLDialogElement>(null)
  useLayoutEffect(() => dialog.current?.showModal(), [])
  const problems = view.problems.filter(({ aboutIds }) => aboutIds.includes(node.id))
  const paths = view.nodes.flatMap(({ id, name }) =>
    view.paths
      .filter(({ from, to }) => (from === id && to === node.id) || (from === node.id && to === id))
      .map((path) => ({ ...path, name })),
  )
  const close = (): void => dialog.current?.close()
  return (
    <dialog
      ref={dialog}
      aria-label={node.name}
      onClose={() => select('')}
      onClick={(event) => event.target === dialog.current && close()}
    >
      <div>
        <header>
          <h2 class="name">
            <Title node={node} />
          </h2>
          <Badge tone={node.tone}>{node.state}</Badge>
          <button class="button plain" aria-label="Close" onClick={close}>
            <Icon name="close" />
          </button>
        </header>
        {problems.length > 0 && <Problems problems={problems} view={view} />}
        <dl class="facts">
          {(
            [
              ['Activity', node.note],
              ['Its pods', node.state === 'Unreachable' && node.role !== 'witness' ? podsOfDeadNode : ''],
              ['Last heard', <Ago ms={node.ageMs} />],
              ['Load', node.load === null ? '' : <Meter share={node.load} />],
              ['Memory', node.memory === null ? '' : <Meter share={node.memory} />],
              ['Disk', node.disk === null ? '' : <Meter share={node.disk} />],
              ...node.facts,
            ] as const
          )
            .filter(([, value]) => value !== '')
            .map(([label, value]) => (
              <div key={label}>
                <dt>{label}</dt>
                <dd>{value}</dd>
              </div>
            ))}
        </dl>
        {paths.length > 0 && (
          <dl class="facts">
            {paths.map(({ from, to, name, kind, detail }) => (
              <div key={from + to}>
                <dt>Path to {name}</dt>
                <dd>
                  <Badge tone={pathTones[kind]}>{kind}</Badge> <span class="faint">{detail}</span>
                </dd>
              </div>
            ))}
          </dl>
        )}
        {canSign && (
          <footer>
            <span class="faint">You confirm these in the terminal.</span>
            <div class="buttons" onClick={close}>
              {!node.isOnline && (
                <ActionButton action={{ verb: 'remove', site, node: node.id }}>Remove…</ActionButton>
              )}
              <ActionButton look="danger" action={{ verb: 'ban', site, node: node.id }}>
                Ban…
              </ActionButton>
            </div>
          </footer>
        )}
      </div>
    </dialog>
  )
}
