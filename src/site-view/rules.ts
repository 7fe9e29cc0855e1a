import type { AlertItem } from '../api/alert-resources.ts'
import type { SiteNode } from '../api/site-resources.ts'
import type { ConditionType, ReasonOf } from '../core/model/condition-catalogue.ts'

/** How serious a false condition is, for every view of a site, and the alert that it raises. */
export interface Rule<Reason extends string = string> {
  readonly name: string
  readonly severity: AlertItem['severity']
  /** `site`: several nodes report the same problem. */
  readonly scope: 'node' | 'site'
  /** Reasons that concern only the reporting node, whatever the scope. */
  readonly local?: readonly Reason[]
  /** Reasons that need nobody, or that another alert covers. */
  readonly except?: readonly Reason[]
  /** Reasons that stop an application or endanger its data until the operator acts. Their alert does not wait for `alerts.after`, and a lost quorum does not hide it. */
  readonly urgent?: readonly Reason[]
  /** It also follows from a lost quorum, or from the reboot of another node. */
  readonly isSymptom?: true
}

export const nodeUnreachable: Rule = { name: 'NodeUnreachable', severity: 'critical', scope: 'node' }
export const quorumLost: Rule<never> = { name: 'QuorumLost', severity: 'critical', scope: 'site' }
export const rolloutStalled: Rule = { name: 'RolloutStalled', severity: 'warning', scope: 'site' }

/** A rollout that waits for one of these is not halted, but does not go on by itself. */
export const stalls: readonly string[] = [
  'ServerCannot',
  'SomeCannot',
  'CheckFails',
  'TagMovedBack',
] satisfies ReasonOf<'RolledOut'>[]

const warning = (name: string, scope: Rule['scope']): Rule<never> => ({ name, severity: 'warning', scope })
const critical = (name: string, scope: Rule['scope']): Rule<never> => ({ name, severity: 'critical', scope })
const podsFailing: Rule<never> = { ...critical('PodsFailing', 'node'), isSymptom: true }

/** A new condition does not compile until it is decided here. Null: no alert. */
export const rules: { readonly [Type in ConditionType]: Rule<ReasonOf<Type>> | null } = {
  VotersQuorum: quorumLost,
  EtcdQuorum: quorumLost,
  EtcdWritable: critical('EtcdNotWritable', 'node'),
  EtcdRedundant: { ...warning('EtcdNotRedundant', 'site'), except: ['NoSpare'], isSymptom: true },
  NoFork: critical('ClusterForked', 'site'),
  K3sReady: { ...critical('K3sNotReady', 'node'), isSymptom: true },
  PodsStart: podsFailing,
  ServicesReachable: podsFailing,
  DnsResolves: podsFailing,
  ApplicationsCurrent: { ...warning('ApplicationFailed', 'site'), local: ['ImagesMissing'] },
  ApplicationsReady: { ...warning('ApplicationUnhealthy', 'site'), isSymptom: true },
  ManifestsCurrent: { ...warning('ManifestsDiffer', 'node'), except: ['ConfigOutdated'] },
  RolledOut: warning('RolloutHalted', 'site'),
  BackedUp: { ...warning('BackupFailed', 'site'), isSymptom: true },
  VolumesProtected: { ...warning('VolumeBackupFailed', 'site'), isSymptom: true },
  VolumesAvailable: {
    ...critical('VolumeUnavailable', 'site'),
    local: ['VolumeDataMissing', 'VolumesOrphaned', 'VolumesReadOnly'],
    urgent: ['VolumesUnreachable', 'VolumesReadOnly'],
    isSymptom: true,
  },
  K3sDiskSpace: critical('DiskFull', 'node'),
  StateWritable: critical('StateNotWritable', 'node'),
  DiskEncrypted: warning('DiskNotProtected', 'node'),
  DiskHealthy: { ...warning('DiskFailing', 'node'), except: ['Worn'], urgent: ['Failing'] },
  DiskFast: warning('DiskSlow', 'node'),
  LanAddress: warning('LanAddressFailed', 'node'),
  RulesApplied: {
    ...warning('RulesWrong', 'site'),
    local: ['Pending', 'Conflict'],
    except: ['Unmatched', 'Pending'],
  },
  ClockAgreed: warning('ClockWrong', 'node'),
  CertificatesValid: warning('CertificateProblem', 'node'),
  OverlayReady: warning('OverlayBroken', 'node'),
  PeersReachable: warning('OverlayBroken', 'node'),
  RelaysConnected: warning('RelayUnreachable', 'site'),
  ServersTogether: warning('ServersRelayed', 'site'),
  ApiAddress: { ...warning('ApiAddressFailed', 'site'), isSymptom: true },
  SiteAddress: warning('SiteAddressFailed', 'site'),
  NamesPublished: { ...warning('NameNotPublished', 'site'), local: ['MdnsFailed'] },
  AddressFree: warning('AddressConflict', 'node'),
  AddressUnique: warning('AddressDuplicate', 'site'),
  PodNetworkFree: warning('PodNetworkFull', 'site'),
  UpstreamDnsUsable: warning('UpstreamDnsFailed', 'site'),
  IdentityTrusted: critical('NodeQuarantined', 'node'),
  PlanTrusted: critical('PlanRefused', 'node'),
  Admission: warning('MachineAwaitsAdmission', 'site'),
  ControllersHealthy: warning('ControllerFailing', 'node'),
  // Any stranger on the LAN can cause the other reasons.
  PeersTrusted: {
    ...warning('PeerMisbehaves', 'site'),
    except: ['ForeignNetwork', 'ProtocolVersion', 'NotAdmitted', 'Banned', 'TokenRotated'],
  },
  // NodeUnreachable or K3sNotReady covers these.
  MembersHeard: null,
  PeersFound: null,
  AccessGranted: null,
  K3sInstalled: null,
  ClusterActive: null,
  // Somebody is at work, or nothing is at stake.
  Chartered: null,
  BootstrapAgreed: null,
  SpecAgreed: null,
  Departed: null,
  UsbStick: null,
  HostnameUnique: null,
  AllUpgraded: null,
  AlertsDelivered: null,
  // The fleet shows such a site as silent, and BackupFailed covers a target that is down.
  StatusPublished: null,
}

/** Null also for a type that only a later release knows. */
export function ruleOf(type: string): Rule | null {
  return Object.hasOwn(rules, type) ? rules[type as ConditionType] : null
}

/** Whether k3s is turned off on a node, which then never becomes ready. */
export function hasNoK3s({ report }: Pick<SiteNode, 'report'>): boolean {
  return (
    report?.problems.some(({ type, reason }) => type === 'K3sInstalled' && reason === 'SwitchedOff') === true
  )
}
