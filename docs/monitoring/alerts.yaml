groups:
  - name: belay
    rules:
      - alert: K3sUpgradeWentBack
        expr: belay_run{state="restored"} == 1 and on (instance) time() - belay_last_event_timestamp_seconds < 86400
        labels: {severity: warning}
        annotations:
          summary: "The run to {{ $labels.to }} was rolled back on {{ $labels.instance }}, which runs {{ $labels.from }} again"
          description: "See why: belay report {{ $labels.run }}"
      - alert: K3sUpgradeNeedsHuman
        expr: belay_run{state="needs-human"} == 1
        labels: {severity: critical}
        annotations:
          summary: "The upgrade of {{ $labels.instance }} to {{ $labels.to }} needs manual intervention"
          description: "See what to do: belay report {{ $labels.run }}"
      - alert: K3sUpgradeStandsStill
        expr: belay_run{state=~"running|going-back"} == 1 and on (instance) time() - belay_last_event_timestamp_seconds > 1800
        labels: {severity: warning}
        annotations:
          summary: "The upgrade of {{ $labels.instance }} has made no progress for 30 minutes"
          description: "Resume it: belay resume {{ $labels.run }}"
      - alert: K3sWorseSinceUpgrade
        expr: belay_worse > 0 and on (instance) time() - belay_last_event_timestamp_seconds < 172800
        labels: {severity: warning}
        annotations:
          summary: "Regressions on {{ $labels.instance }} since the last upgrade: {{ $value }}"
          description: "List them: belay check --since"
      - alert: K3sRestarted
        expr: increase(belay_k3s_restarts[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "K3s on {{ $labels.instance }} exited unexpectedly"
          description: "Check its last errors: journalctl -u k3s -p err"
      - alert: K3sUpgradePolicyStalled
        expr: belay_policy == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The upgrade policy of {{ $labels.instance }} is stalled: {{ $labels.state }}"
          description: "See why: belay auto status"
      - alert: K3sBackupMissing
        expr: belay_backup_failed == 1 or belay_backup_overdue_timestamp_seconds < time()
        labels: {severity: warning}
        annotations:
          summary: "The scheduled backup of {{ $labels.instance }} has failed or is overdue"
          description: "See why: belay status"
      - alert: K3sClusterFallsBehind
        expr: belay_cluster_release < scalar(max(belay_cluster_release offset 14d))
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} runs an older K3s version than another cluster ran 14 days ago"
          description: "See why: belay auto status"
