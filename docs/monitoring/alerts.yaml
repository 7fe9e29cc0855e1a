# Alerting rules for Prometheus. They expect one site, in a scrape job named `muster`.
# Generated from scripts/docs/alerts.ts by `npm run docs`.
groups:
  - name: muster
    rules:
      - alert: MusterAgentDown
        expr: up{job="muster"} == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The agent on {{ $labels.instance }} does not respond.
          description: Check power and network, then `systemctl status muster`.
      - alert: MusterSiteDown
        expr: absent(muster_build_info)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: No agent responds.
          description: Check power and network of the site, and the targets of Prometheus.
      - alert: MusterNodeNotReady
        expr: muster_ready == 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: k3s is not ready on {{ $labels.instance }}.
          description: Run `muster why` there.
      - alert: MusterNodeUnreachable
        expr: max by (job) (sum by (job, instance) (muster_members{liveness=~"dead|unknown"})) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: A node cannot reach another one.
          description: Run `muster status --all`.
      - alert: MusterNoQuorum
        expr: muster_voters_alive < muster_voters_needed
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} reaches no majority of the voters."
          description: Bring the missing nodes back, or see `muster recover --help`.
      - alert: MusterEtcdNoQuorum
        expr: muster_condition{type="EtcdQuorum",status="false"} == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: etcd has no quorum, as {{ $labels.instance }} sees it.
          description: Bring the missing servers back, or see `muster recover --help`.
      - alert: MusterStateNotWritable
        expr: muster_condition{type="StateWritable",status="false"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} cannot write its state."
          description: Free up disk space, or repair the disk.
      - alert: MusterDiskFull
        expr: muster_condition{type="K3sDiskSpace",status="false"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The disk of k3s on {{ $labels.instance }} is almost full.
          description: Free up space under /var/lib/rancher.
      - alert: MusterBackupTooOld
        expr: time() - max by (job) (muster_backup_last_success_timestamp_seconds) > 3 * 3600
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The newest backup is more than three hours old.
          description: See `BackedUp` in `muster get conditions`.
      - alert: MusterBackupFailing
        expr: max by (job) (muster_condition{type="BackedUp",status="false"} == 1)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Backups are missing, fail, or have too few copies.
          description: See `BackedUp` in `muster get conditions`.
      - alert: MusterVolumesUnprotected
        expr: max by (job) (muster_condition{type="VolumesProtected",status="false"} == 1)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: A volume has no recent backup outside its node, or its disk is filling up.
          description: Run `muster volume list`.
      - alert: MusterVolumesUnavailable
        expr: max by (job) (muster_condition{type="VolumesAvailable",status="false"} == 1)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: A volume has lost its node, its data or its claim.
          description: See `VolumesAvailable` in `muster get conditions`.
      - alert: MusterCertificateExpiring
        expr: muster_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: A certificate of k3s on {{ $labels.instance }} expires within 14 days.
          description: See `CertificatesValid` in `muster get conditions`.
      - alert: MusterClockWrong
        expr: abs(muster_clock_offset_seconds) > 60
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The clock of {{ $labels.instance }} differs from the agreed time.
          description: See `ClockAgreed` in `muster get conditions`.
      - alert: MusterRolloutHalted
        expr: max by (job) (muster_rollout_state{state="halted"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A rollout is halted.
          description: Run `muster rollout status`.
      - alert: MusterMachinePending
        expr: max by (job) (muster_pending_nodes) > 0
        for: 15m
        labels:
          severity: info
        annotations:
          summary: A machine is waiting to be admitted.
          description: Run `muster access`, and compare the fingerprint.
      - alert: MusterConditionFalse
        expr: max by (job, type) (muster_condition{type!="EtcdQuorum",type!="StateWritable",type!="K3sDiskSpace",type!="BackedUp",type!="VolumesProtected",type!="VolumesAvailable",status="false"} == 1)
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: The condition in the label `type` has been false for an hour.
          description: Run `muster status --all`, and `muster why` on the node that it names.
