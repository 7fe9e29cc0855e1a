import type { UpstreamFinding } from '../../../core/model/pod-ports.ts'
import { type ConditionDraft, draft } from '../../../core/status/condition-log.ts'

/** Whether pods have a name server for names outside the cluster. */
export function upstreamDnsUsable(finding: UpstreamFinding | undefined): ConditionDraft {
  const type = 'UpstreamDnsUsable'
  if (finding === undefined) return draft(type, 'unknown', 'NotObserved', 'Not checked yet.')
  const { kind, path } = finding
  const servers = finding.servers.join(', ')
  switch (kind) {
    case 'usable':
      return draft(type, 'true', 'Usable', `CoreDNS on this node forwards to ${servers}.`)
    case 'offline':
      return draft(type, 'unknown', 'Offline', 'This machine has neither a gateway nor a name server.')
    case 'loop':
      return draft(
        type,
        'false',
        'Loop',
        `CoreDNS on this node would ask itself, and exit: ${path} names ${servers}.`,
        'Remove `resolv-conf` from the settings of k3s, or list other name servers in that file.',
      )
    case 'unusable':
      return draft(
        type,
        'false',
        'NoNameServer',
        `Pods may not resolve names outside the cluster: ${servers === '' ? `${path} has no name server` : `they cannot use this machine's name servers (${servers})`}.`,
        'Provide a name server with a routable IPv4 address: by DHCP, or with `DNS=` in a network file.',
      )
  }
}
