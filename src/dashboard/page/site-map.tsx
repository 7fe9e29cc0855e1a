import type { VNode } from 'preact'
import { useContext, useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { NodeView, PathView, SiteView } from '../../site-view/view.ts'
import { curve, labelSide, type Layout, layoutOf } from './layout.ts'
import { Around, Card, Mark, RoleIcon } from './parts.tsx'

/** More lines than this hide the nodes of a grid. */
const gridPathsMax = 24

/** The nodes, and the paths between them. */
export function SiteMap({ view }: { readonly view: SiteView }): VNode {
  const frame = useRef<HTMLDivElement>(null)
  const [width, setWidth] = useState(0)
  const [focus, setFocus] = useState('')
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([entry]) => setWidth(entry?.contentRect.width ?? 0))
    if (frame.current !== null) observer.observe(frame.current)
    return () => observer.disconnect()
  }, [])
  const layout = layoutOf(view.nodes, width)
  const touches = ({ from, to }: PathView): boolean => from === focus || to === focus
  const unusual = view.paths.filter(({ kind }) => kind !== 'direct')
  const drawn =
    layout.shape === 'ring'
      ? view.paths
      : (focus === '' ? betweenOnline(unusual, view) : unusual.filter(touches)).slice(0, gridPathsMax)
  return (
    <Card title="Network" aside={<Legend />}>
      <div ref={frame} class={`map ${layout.shape}`} style={{ height: `${layout.height}px` }}>
        {width > 0 && (
          <>
            <svg
              width={width}
              height={layout.height}
              aria-hidden="true"
              class={view.nodes.length > 6 ? 'dense' : ''}
            >
              {drawn.map((path) => (
                <Path
                  key={`${path.from} ${path.to}`}
                  path={path}
                  layout={layout}
                  generation={view.generation}
                  emphasis={focus === '' ? '' : touches(path) ? 'near' : 'far'}
                />
              ))}
            </svg>
            {layout.zones.map(({ name, x, y }) => (
              <span key={name} class="zone" style={{ left: `${x}px`, top: `${y}px` }}>
                <span>{name}</span>
              </span>
            ))}
            {view.nodes.map((node) => (
              <MapNode key={node.id} node={node} layout={layout} onFocus={setFocus} />
            ))}
          </>
        )}
      </div>
      <footer>
        <span>
          {layout.shape === 'ring' ? 'Select a node for its details' : 'Direct paths are not drawn'}
        </span>
        <span>{pathsText(layout.shape === 'ring' ? unusual : betweenOnline(unusual, view))}</span>
      </footer>
    </Card>
  )
}

/** Every path to an offline node is broken, which its mark already says. */
function betweenOnline(paths: readonly PathView[], { nodes }: SiteView): readonly PathView[] {
  const online = new Set(nodes.filter(({ isOnline }) => isOnline).map(({ id }) => id))
  return paths.filter(({ from, to }) => online.has(from) && online.has(to))
}

function pathsText(paths: readonly PathView[]): string {
  const counts = (['relayed', 'broken'] as const).flatMap((kind) => {
    const count = paths.filter((path) => path.kind === kind).length
    return count === 0 ? [] : [`${count} ${kind} ${count === 1 ? 'path' : 'paths'}`]
  })
  return counts.join(', ')
}

function Legend(): VNode {
  return (
    <ul class="legend">
      {['direct', 'relayed', 'broken'].map((kind) => (
        <li key={kind}>
          <svg width="20" height="4" aria-hidden="true">
            <path class={`path ${kind}`} d="M1 2h18" />
          </svg>
          {kind}
        </li>
      ))}
    </ul>
  )
}

function Path(props: {
  readonly path: PathView
  readonly layout: Layout
  readonly generation: number
  readonly emphasis: string
}): VNode | null {
  const { path, layout, generation, emphasis } = props
  const [from, to] = [layout.places.get(path.from), layout.places.get(path.to)]
  if (from === undefined || to === undefined) return null
  const d = curve(from, to, layout)
  // A new key restarts the animation: a pulse crosses each working path when it comes up, and with every new plan.
  return (
    <g class={emphasis}>
      <path class={`path ${path.kind}`} d={d} />
      {path.kind !== 'broken' && <path key={generation} class="pulse" d={d} pathLength={100} />}
    </g>
  )
}

function MapNode(props: {
  readonly node: NodeView
  readonly layout: Layout
  readonly onFocus: (nodeId: string) => void
}): VNode {
  const { node, layout, onFocus } = props
  const { select } = useContext(Around)
  const place = layout.places.get(node.id) ?? layout.centre
  const status = `${node.role} ${node.state}`
  const first = useRef(status)
  if (first.current !== status) first.current = ''
  const caption = node.tone === 'good' ? [node.role, node.zone] : [node.state.toLowerCase()]
  return (
    <button
      class={`node ${node.tone} ${node.role} ${labelSide(place, layout)} ${node.isOnline ? '' : 'offline'}`}
      style={{ translate: `${place.x.toFixed(0)}px ${place.y.toFixed(0)}px` }}
      onClick={() => select(node.id)}
      onPointerEnter={() => onFocus(node.id)}
      onPointerLeave={() => onFocus('')}
      onFocus={(event) => event.currentTarget.matches(':focus-visible') && onFocus(node.id)}
      onBlur={() => onFocus('')}
    >
      {first.current === '' && <i key={status} class="ripple" />}
      <RoleIcon role={node.role} />
      {(layout.shape === 'ring' || node.tone !== 'good') && <Mark tone={node.tone} />}
      <span class="label" style={{ maxWidth: `${layout.labelWidth}px` }}>
        <b>{node.name}</b>
        {layout.shape === 'ring' && <small aria-hidden="true">{caption.filter(Boolean).join(' · ')}</small>}
      </span>
      <span class="spoken">{status}</span>
    </button>
  )
}
