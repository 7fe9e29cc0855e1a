import { meshNodesMax, type NodeView } from '../../site-view/view.ts'

// Places follow from zone and name alone, so that a node stays where the eye has learnt to find it.

export interface Point {
  readonly x: number
  readonly y: number
}

export interface Layout {
  readonly shape: 'ring' | 'grid'
  readonly height: number
  /** Room for a node's name. */
  readonly labelWidth: number
  readonly places: ReadonlyMap<string, Point>
  /** In a ring, paths bend towards it, and names point away from it. */
  readonly centre: Point
  readonly zones: readonly (Point & { readonly name: string })[]
}

export function layoutOf(nodes: readonly NodeView[], width: number): Layout {
  const fitsRing = nodes.length <= (width < 560 ? 6 : width < 740 ? 12 : meshNodesMax)
  return fitsRing ? ring(nodes, width) : grid(nodes, width)
}

function ring(nodes: readonly NodeView[], width: number): Layout {
  const count = nodes.length
  const height = count <= 2 ? 260 : count <= 6 ? (width < 560 ? 370 : 430) : count <= 8 ? 470 : 520
  const labelWidth = width < 560 ? 104 : 112
  const radiusY = height / 2 - 84
  // Beside a large ring, names stand to the left and to the right.
  const radiusX = Math.min(width / 2 - (count > 6 ? labelWidth + 40 : 60), count <= 2 ? 160 : radiusY * 1.45)
  // A polygon with an odd number of corners has one at the top and a side at the bottom.
  const lift = count % 2 === 1 && count > 1 ? (radiusY * (1 - Math.cos(Math.PI / count))) / 2 : 0
  const centre = { x: width / 2, y: height / 2 + lift }
  const start = count === 2 ? Math.PI : -Math.PI / 2
  const places = nodes.map(({ id }, index) => {
    const angle = start + (2 * Math.PI * index) / count
    const place = { x: centre.x + radiusX * Math.cos(angle), y: centre.y + radiusY * Math.sin(angle) }
    return [id, count === 1 ? centre : place] as const
  })
  return { shape: 'ring', height, labelWidth, places: new Map(places), centre, zones: [] }
}

function grid(nodes: readonly NodeView[], width: number): Layout {
  const margin = 12
  const rowHeight = 58
  const longest = Math.max(...nodes.map(({ name }) => name.length))
  const columns = Math.max(
    1,
    Math.floor((width - 2 * margin) / Math.min(Math.max(longest * 6.4 + 10, 56), 112)),
  )
  const cell = (width - 2 * margin) / columns
  const places = new Map<string, Point>()
  const zones: Layout['zones'][number][] = []
  const groups = Map.groupBy(nodes, ({ zone }) => zone)
  let top = 16
  for (const [name, members] of groups) {
    if (groups.size > 1) {
      zones.push({ name: name || 'No zone', x: 20, y: top })
      top += 26
    }
    for (const [index, { id }] of members.entries())
      places.set(id, {
        x: margin + cell * ((index % columns) + 0.5),
        y: top + 18 + rowHeight * Math.floor(index / columns),
      })
    top += rowHeight * Math.ceil(members.length / columns) + 8
  }
  return {
    shape: 'grid',
    height: top,
    labelWidth: cell - 4,
    places,
    centre: { x: width / 2, y: top / 2 },
    zones,
  }
}

/** The SVG path between two places. */
export function curve(from: Point, to: Point, { shape, centre }: Layout): string {
  const middle = { x: (from.x + to.x) / 2, y: (from.y + to.y) / 2 }
  const bend =
    shape === 'ring'
      ? { x: middle.x + (centre.x - middle.x) * 0.22, y: middle.y + (centre.y - middle.y) * 0.22 }
      : { x: middle.x + (to.y - from.y) * 0.15, y: middle.y - Math.min(Math.abs(to.x - from.x) * 0.3, 56) }
  const spell = ({ x, y }: Point): string => `${x.toFixed(1)} ${y.toFixed(1)}`
  return `M${spell(from)}Q${spell(bend)} ${spell(to)}`
}

/** On which side of a node its name stands. */
export function labelSide({ x, y }: Point, { shape, centre, places }: Layout): string {
  if (shape === 'grid' || places.size <= 2) return 'below'
  if (places.size > 6 && Math.abs(x - centre.x) > 70) return x < centre.x ? 'left' : 'right'
  return y < centre.y - 1 ? 'above' : 'below'
}
