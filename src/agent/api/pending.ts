import { hex } from '../../core/model/bytes.ts'
import { encodeCanonical } from '../../core/model/codec.ts'
import type { SettingsRequest } from '../../core/model/settings.ts'
import { isSettingsRequest } from '../../core/model/settings.ts'
import type { NodeView } from '../../core/node.ts'

/** A request that no plan has applied yet. */
export interface PendingRequest<Kind extends SettingsRequest['kind']> {
  readonly statement: Extract<SettingsRequest, { readonly kind: Kind }>
  /** With its signature, in hexadecimal. */
  readonly signed: string
}

/** The newest request of a kind with a serial above the one in force; undefined if this node knows of none. */
export function pendingRequest<Kind extends SettingsRequest['kind']>(
  { statements }: Pick<NodeView, 'statements'>,
  kind: Kind,
  appliedSerial: number,
): PendingRequest<Kind> | undefined {
  const serialOf = ({ statement }: NodeView['statements'][number]): number =>
    isSettingsRequest(statement) && statement.kind === kind ? statement.serial : 0
  const [newest] = statements
    .filter((signed) => serialOf(signed) > appliedSerial)
    .toSorted((a, b) => serialOf(b) - serialOf(a))
  if (newest === undefined) return undefined
  const statement = newest.statement as PendingRequest<Kind>['statement']
  return { statement, signed: hex(encodeCanonical(newest)) }
}
