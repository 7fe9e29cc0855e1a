import { stringify } from 'yaml'

/** An alerting rule of Prometheus. */
export interface Alert {
  readonly alert: string
  readonly expr: string
  readonly for: string
  readonly severity: 'critical' | 'warning' | 'info'
  /** May contain `{instance}`. */
  readonly summary: string
  readonly action: string
}

const isFalse = (type: string): string => `muster_condition{type="${type}",status="false"} == 1`

const specific: readonly Alert[] = [
  {
    alert: 'MusterAgentDown',
    expr: 'up{job="muster"} == 0',
    for: '5m',
    severity: 'warning',
    summary: 'The agent on {instance} does not respond.',
    action: 'Check power and network, then `systemctl status muster`.',
  },
  {
    alert: 'MusterSiteDown',
    expr: 'absent(muster_build_info)',
    for: '5m',
    severity: 'critical',
    summary: 'No agent responds.',
    action: 'Check power and network of the site, and the targets of Prometheus.',
  },
  {
    alert: 'MusterNodeNotReady',
    expr: 'muster_ready == 0',
    for: '15m',
    severity: 'warning',
    summary: 'k3s is not ready on {instance}.',
    action: 'Run `muster why` there.',
  },
  {
    alert: 'MusterNodeUnreachable',
    expr: 'max by (job) (sum by (job, instance) (muster_members{liveness=~"dead|unknown"})) > 0',
    for: '10m',
    severity: 'warning',
    summary: 'A node cannot reach another one.',
    action: 'Run `muster status --all`.',
  },
  {
    alert: 'MusterNoQuorum',
    expr: 'muster_voters_alive < muster_voters_needed',
    for: '5m',
    severity: 'critical',
    summary: '{instance} reaches no majority of the voters.',
    action: 'Bring the missing nodes back, or see `muster recover --help`.',
  },
  {
    alert: 'MusterEtcdNoQuorum',
    expr: isFalse('EtcdQuorum'),
    for: '5m',
    severity: 'critical',
    summary: 'etcd has no quorum, as {instance} sees it.',
    action: 'Bring the missing servers back, or see `muster recover --help`.',
  },
  {
    alert: 'MusterStateNotWritable',
    expr: isFalse('StateWritable'),
    for: '1m',
    severity: 'critical',
    summary: '{instance} cannot write its state.',
    action: 'Free up disk space, or repair the disk.',
  },
  {
    alert: 'MusterDiskFull',
    expr: isFalse('K3sDiskSpace'),
    for: '5m',
    severity: 'warning',
    summary: 'The disk of k3s on {instance} is almost full.',
    action: 'Free up space under /var/lib/rancher.',
  },
  {
    alert: 'MusterBackupTooOld',
    expr: 'time() - max by (job) (muster_backup_last_success_timestamp_seconds) > 3 * 3600',
    for: '15m',
    severity: 'warning',
    summary: 'The newest backup is more than three hours old.',
    action: 'See `BackedUp` in `muster get conditions`.',
  },
  {
    alert: 'MusterBackupFailing',
    expr: `max by (job) (${isFalse('BackedUp')})`,
    for: '15m',
    severity: 'warning',
    summary: 'Backups are missing, fail, or have too few copies.',
    action: 'See `BackedUp` in `muster get conditions`.',
  },
  {
    alert: 'MusterVolumesUnprotected',
    expr: `max by (job) (${isFalse('VolumesProtected')})`,
    for: '15m',
    severity: 'warning',
    summary: 'A volume has no recent backup outside its node, or its disk is filling up.',
    action: 'Run `muster volume list`.',
  },
  {
    alert: 'MusterVolumesUnavailable',
    expr: `max by (job) (${isFalse('VolumesAvailable')})`,
    for: '5m',
    severity: 'critical',
    summary: 'A volume has lost its node, its data or its claim.',
    action: 'See `VolumesAvailable` in `muster get conditions`.',
  },
  {
    alert: 'MusterCertificateExpiring',
    expr: 'muster_certificate_expiry_timestamp_seconds - time() < 14 * 86400',
    for: '1h',
    severity: 'warning',
    summary: 'A certificate of k3s on {instance} expires within 14 days.',
    action: 'See `CertificatesValid` in `muster get conditions`.',
  },
  {
    alert: 'MusterClockWrong',
    expr: 'abs(muster_clock_offset_seconds) > 60',
    for: '15m',
    severity: 'warning',
    summary: 'The clock of {instance} differs from the agreed time.',
    action: 'See `ClockAgreed` in `muster get conditions`.',
  },
  {
    alert: 'MusterRolloutHalted',
    expr: 'max by (job) (muster_rollout_state{state="halted"}) == 1',
    for: '5m',
    severity: 'warning',
    summary: 'A rollout is halted.',
    action: 'Run `muster rollout status`.',
  },
  {
    alert: 'MusterMachinePending',
    expr: 'max by (job) (muster_pending_nodes) > 0',
    for: '15m',
    severity: 'info',
    summary: 'A machine is waiting to be admitted.',
    action: 'Run `muster access`, and compare the fingerprint.',
  },
]

const named = specific.flatMap(({ expr }) => /type="(\w+)"/.exec(expr)?.[1] ?? [])

/** The last covers every condition without a rule of its own. test/agent/metrics/alerts.system.ts has a fault for each. */
export const alerts: readonly Alert[] = [
  ...specific,
  {
    alert: 'MusterConditionFalse',
    expr: `max by (job, type) (muster_condition{${named.map((type) => `type!="${type}",`).join('')}status="false"} == 1)`,
    for: '1h',
    severity: 'warning',
    summary: 'The condition in the label `type` has been false for an hour.',
    action: 'Run `muster status --all`, and `muster why` on the node that it names.',
  },
]

/** docs/monitoring/alerts.yaml. */
export function alertRules(): string {
  const rules = alerts.map(({ severity, summary, action, ...rule }) => ({
    ...rule,
    labels: { severity },
    annotations: { summary: summary.replace('{instance}', '{{ $labels.instance }}'), description: action },
  }))
  const head =
    '# Alerting rules for Prometheus. They expect one site, in a scrape job named `muster`.\n# Generated from scripts/docs/alerts.ts by `npm run docs`.\n'
  return head + stringify({ groups: [{ name: 'muster', rules }] }, { lineWidth: 0 })
}
