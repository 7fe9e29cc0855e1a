import type { AccessResource } from '../../api/resources.ts'
import type { AccessSettings } from '../../core/model/access.ts'
import { sameData } from '../../core/model/same-data.ts'
import { whyOutside } from '../../core/status/admission.ts'
import { formatAge } from '../../core/status/phrases.ts'
import { formatTable, type TableView } from '../../terminal/table.ts'

const admissions: Readonly<Record<AccessResource['admission'], string>> = {
  open: 'every machine that has the token',
  approve: 'machines that the operator lets in',
  voucher: 'machines that the operator lets in, or that have a voucher',
}

/** What `muster access` prints. */
export function accessText(access: AccessResource, view: TableView): string {
  const { guests, vouchers, banned, now, level, clusterId, self, inForce } = access
  const { admission, operators } = inForce ?? access
  // What it would say of a cluster that it does not belong to is a guess.
  if (!self.isLetIn)
    return `This machine is not let in. \`muster admit ${self.fingerprint} --key FILE\` lets it in, here or on a machine of the cluster.\n`
  const parts = [
    `Who may join: ${admissions[admission]} (${admission}).`,
    `Keys that may sign orders: ${keysText(operators)}.`,
  ]
  if (banned.length > 0) parts.push(`Banned: ${banned.map(({ name, nodeId }) => name || nodeId).join(', ')}.`)
  const blocked = banned.filter(({ addresses = [] }) => addresses.length > 0)
  if (blocked.length > 0) {
    const texts = blocked.map(
      ({ name, nodeId, addresses = [] }) => `${addresses.join(', ')} (${name || nodeId})`,
    )
    parts.push(`Blocked addresses: ${texts.join('; ')}. \`muster unblock NODE --key FILE\` frees them.`)
  }
  if (inForce !== undefined) parts.push(`Pending until the next plan: ${pendingText(access, inForce)}.`)
  for (const { machines, used, until } of vouchers)
    parts.push(`A voucher for ${machines} machines, until ${until.slice(0, 10)}: ${used} came in.`)
  if (clusterId !== '' && level === 1)
    parts.push('A machine of the cluster has an older muster: none of this can change before it is upgraded.')
  const text = `${parts.join('\n')}\n`
  if (guests.length === 0) return text
  const table = formatTable(
    [
      { title: 'WAITS OUTSIDE', of: (one: AccessResource['guests'][number]) => one.hostname, sorts: true },
      { title: 'FINGERPRINT', of: ({ fingerprint }) => fingerprint },
      { title: 'SINCE', of: ({ since }) => formatAge(now - since) },
      { title: 'WHY', of: ({ fault }) => whyOutside[fault] },
      { title: 'ID', of: ({ nodeId }) => nodeId },
    ],
    guests,
    view,
  )
  return `${text}\n${table}\nDoes the console of the machine show the same fingerprint? \`muster admit FINGERPRINT --key FILE\` lets it in.\n`
}

function keysText(operators: readonly string[]): string {
  return operators.length === 0 ? 'none' : operators.map((key) => `${key.slice(0, 12)}…`).join(', ')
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
