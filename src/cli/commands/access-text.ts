import type { AccessResource } from '../../api/resources.ts'
import type { AccessSettings } from '../../core/model/access.ts'
import { sameData } from '../../core/model/same-data.ts'
import { pendingReasons } from '../../core/status/admission.ts'
import { formatAge } from '../../core/status/phrases.ts'
import { formatTable, type TableView } from '../../terminal/table.ts'

const admissions: Readonly<Record<AccessResource['admission'], string>> = {
  open: 'any machine with the token can join',
  approve: 'new nodes must be admitted by the operator',
  voucher: 'new nodes must be admitted by the operator, or have a voucher',
}

/** What `muster access` prints. */
export function accessText(access: AccessResource, view: TableView, ownKey?: string): string {
  const { guests, vouchers, banned, now, self, inForce } = access
  const { admission, operators } = inForce ?? access
  // A node that is not admitted does not know the cluster's settings.
  if (!self.isLetIn)
    return `This node is not admitted. Run \`muster node admit ${self.fingerprint} --operator-key FILE\`, here or on a node of the cluster.\n`
  const parts = [
    `Admission: ${admission} (${admissions[admission]}).`,
    `Operator keys: ${keysText(operators, ownKey)}.`,
  ]
  if (banned.length > 0) parts.push(`Banned: ${banned.map(({ name, nodeId }) => name || nodeId).join(', ')}.`)
  const blocked = banned.filter(({ addresses = [] }) => addresses.length > 0)
  if (blocked.length > 0) {
    const texts = blocked.map(
      ({ name, nodeId, addresses = [] }) => `${addresses.join(', ')} (${name || nodeId})`,
    )
    parts.push(
      `Blocked addresses: ${texts.join('; ')}. \`muster node unblock NODE --operator-key FILE\` unblocks them.`,
    )
  }
  if (inForce !== undefined) parts.push(`Pending until the next plan: ${pendingText(access, inForce)}.`)
  for (const { machines, used, until } of vouchers)
    parts.push(`Voucher: ${used} of ${machines} used, expires ${until.slice(0, 10)}.`)
  const text = `${parts.join('\n')}\n`
  if (guests.length === 0) return text
  const table = formatTable(
    [
      { title: 'PENDING NODE', of: (one: AccessResource['guests'][number]) => one.hostname, sorts: true },
      { title: 'FINGERPRINT', of: ({ fingerprint }) => fingerprint },
      { title: 'SINCE', of: ({ since }) => formatAge(now - since) },
      { title: 'WHY', of: ({ fault }) => pendingReasons[fault] },
      { title: 'ID', of: ({ nodeId }) => nodeId },
    ],
    guests,
    view,
  )
  return `${text}\n${table}\nCheck that the machine's console shows the same fingerprint, then run \`muster node admit FINGERPRINT --operator-key FILE\`.\n`
}

function keysText(operators: readonly string[], ownKey?: string): string {
  return operators.length === 0
    ? 'none'
    : operators.map((key) => `${key.slice(0, 12)}…${key === ownKey ? ' (yours)' : ''}`).join(', ')
}

function pendingText(wanted: AccessSettings, inForce: AccessSettings): string {
  const differs = (key: keyof AccessSettings): boolean => !sameData(wanted[key], inForce[key])
  const changes = [
    ...(differs('admission') ? [`admission ${wanted.admission}`] : []),
    ...(differs('operators') ? [`operator keys ${keysText(wanted.operators)}`] : []),
    ...(differs('secret') ? ['a new token'] : []),
    ...(differs('unblocked') ? ['unblocked addresses'] : []),
  ]
  return changes.join('; ') || 'a request that changes nothing'
}
