import type { Report } from './diagnostics.ts'
import { contradictedKeys, isException, type MachineRule, narrows } from './machine-rules.ts'
import { locatedAt, positionOf } from './positions.ts'

const below = (parent: string, keys: string): readonly string[] =>
  keys.split(/\s+/).map((key) => `${parent}.${key}`)

/** What all nodes must agree on, need in order to find their state, or get from their one image. */
const siteWideKeys: readonly string[] = [
  ...[
    'machines',
    'k3s.args',
    'k3s.embedded_registry',
    'k3s-agent.args',
    'kubevip.eip',
    'install.grub_options',
  ],
  ...below('p2p', 'network_token network_id minimum_nodes auto'),
  ...below('muster', 'token token_file voucher admission bootstrap control_plane addresses lan timers'),
  ...below('muster', 'address address_vrrp_id state_directory socket'),
  ...below(
    'muster.k3s',
    `version cluster_cidr service_cidr cluster_dns cluster_domain flannel_backend disable tls_san server_args agent_args
    api_address api_vrrp_id`,
  ),
]

/** How the values of a match are written, where a slip would silently match nothing. */
const forms = {
  mac: [/^[\da-f]{2}([:-][\da-f]{2}){5}$|^(?=.*\*)[\da-f:*-]+$/i, 'a MAC address such as 02:00:5e:10:00:01'],
  device: [/^(pci|usb):([\da-f]{4}:([\da-f]{4}|[\da-f]*\*)|[\da-f]*\*)$/i, 'a device such as usb:05e0:1200'],
} as const

/** Reports what is wrong with the rules on any machines. */
export function checkRules(rules: readonly MachineRule[], report: Report): void {
  const hostnames = new Map(rules.map((rule) => [rule, fixedHostnameOf(rule)]))
  for (const [index, rule] of rules.entries()) {
    const { path, settings, at, match = {} } = rule
    const place = (key: string): Parameters<Report['error']>[0] => positionOf(settings, key.split('.'), 'key')
    for (const key of siteWideKeys.filter((each) => locatedAt(settings, each.split('.'))))
      report.error(place(key), `${path}.${key}`, 'must be the same on all nodes', 'Move it out of the rule.')
    if (settings.entries.size === 0) report.warning(at, path, 'sets nothing')
    for (const [key, [form, what]] of Object.entries(forms))
      if ([match[key as keyof typeof forms] ?? []].flat().some((value) => !form.test(value)))
        report.refuse(at, `${path}.match.${key}`, `expected ${what}`, 'See `muster get machines -o wide`.')
    if (Number.parseFloat(match.min_memory ?? '') > Number.parseFloat(match.max_memory ?? ''))
      report.refuse(at, `${path}.match`, 'matches no machine: `min_memory` is above `max_memory`')
    const hostname = hostnames.get(rule)
    if (hostname !== undefined && match.name !== undefined)
      report.refuse(
        place('hostname'),
        `${path}.hostname`,
        'changes the name that the rule matches',
        'Match its `serial` or `mac`.',
      )
    for (const earlier of rules.slice(0, index)) {
      const [key] =
        overlap(earlier, rule) && !isException(earlier, rule)
          ? contradictedKeys(earlier.settings, settings)
          : []
      if (earlier.name === rule.name) report.refuse(at, `${path}.name`, 'is the name of another rule')
      else if (key !== undefined)
        report.refuse(
          place(key),
          `${path}.${key}`,
          `contradicts the rule ${earlier.name} (line ${earlier.at.line}), which matches the same machines`,
          'Set the key in one of them. An exception must come later, and repeat the other match with more keys.',
        )
      else if (hostname !== undefined && hostname === hostnames.get(earlier))
        report.refuse(
          place('hostname'),
          `${path}.hostname`,
          `is also the name that the rule ${earlier.name} gives (line ${earlier.at.line})`,
          'Give each machine its own name. For a replacement, change the match of the old rule.',
        )
    }
  }
}

function fixedHostnameOf({ settings }: MachineRule): string | undefined {
  const value = locatedAt(settings, ['hostname'])
  return value?.kind === 'scalar' && !value.text.includes('{{') ? value.text.toLowerCase() : undefined
}

/** Whether every machine that matches one of them matches the other too. Other overlaps show only on real machines. */
function overlap({ match: one }: MachineRule, { match: other }: MachineRule): boolean {
  return one !== undefined && other !== undefined && (narrows(one, other) || narrows(other, one))
}
