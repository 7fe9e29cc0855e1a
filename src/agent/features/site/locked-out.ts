import type { Uses } from '../../runtime/feature.ts'

/** Whether the others refuse this node. It still has its old plan, and must not speak for the site. */
export function isLockedOut(node: Uses<'connected' | 'status'>): boolean {
  return (
    node.connected().length === 0 &&
    node.status().conditions.some(({ type, status }) => type === 'AccessGranted' && status === 'false')
  )
}
