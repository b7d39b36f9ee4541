# `promtool test rules alerts_test.yaml` tests the alerts. Time starts at 0 in these tests.
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'belay_run{instance="back", run="r1", from="v1", to="v2", state="restored"}', values: 1x90}
      - {series: 'belay_run{instance="good", run="r1", from="v1", to="v2", state="committed"}', values: 1x90}
      - {series: 'belay_run{instance="ill", run="r1", from="v1", to="v2", state="needs-human"}', values: 1x90}
      - {series: 'belay_run{instance="still", run="r1", from="v1", to="v2", state="running"}', values: 1x90}
      - {series: 'belay_last_event_timestamp_seconds{instance="back"}', values: 60x90}
      - {series: 'belay_last_event_timestamp_seconds{instance="good"}', values: 60x90}
      - {series: 'belay_last_event_timestamp_seconds{instance="ill"}', values: 60x90}
      - {series: 'belay_last_event_timestamp_seconds{instance="still"}', values: 60x90}
      - {series: 'belay_policy{instance="back", state="blocked", release="v2"}', values: 1x90}
      - {series: 'belay_policy{instance="good", state="waiting", release="v2"}', values: 0x90}
      - {series: 'belay_worse{instance="good"}', values: 0x29 2x60}
      - {series: 'belay_k3s_restarts{instance="good"}', values: 0x29 1x60}
    alert_rule_test:
      - eval_time: 20m
        alertname: K3sUpgradeWentBack
        exp_alerts:
          - exp_labels: {instance: back, run: r1, from: v1, to: v2, state: restored, severity: warning}
            exp_annotations: {summary: "The run to v2 was rolled back on back, which runs v1 again", description: "See why: belay report r1"}
      - eval_time: 20m
        alertname: K3sUpgradeNeedsHuman
        exp_alerts:
          - exp_labels: {instance: ill, run: r1, from: v1, to: v2, state: needs-human, severity: critical}
            exp_annotations: {summary: "The upgrade of ill to v2 needs manual intervention", description: "See what to do: belay report r1"}
      - {eval_time: 20m, alertname: K3sUpgradeStandsStill, exp_alerts: []}
      - eval_time: 40m
        alertname: K3sUpgradeStandsStill
        exp_alerts:
          - exp_labels: {instance: still, run: r1, from: v1, to: v2, state: running, severity: warning}
            exp_annotations:
              summary: The upgrade of still has made no progress for 30 minutes
              description: "Resume it: belay resume r1"
      - {eval_time: 20m, alertname: K3sWorseSinceUpgrade, exp_alerts: []}
      - eval_time: 40m
        alertname: K3sWorseSinceUpgrade
        exp_alerts:
          - exp_labels: {instance: good, severity: warning}
            exp_annotations:
              summary: "Regressions on good since the last upgrade: 2"
              description: "List them: belay check --since"
      - {eval_time: 20m, alertname: K3sRestarted, exp_alerts: []}
      - eval_time: 40m
        alertname: K3sRestarted
        exp_alerts:
          - exp_labels: {instance: good, severity: warning}
            exp_annotations:
              summary: K3s on good exited unexpectedly
              description: "Check its last errors: journalctl -u k3s -p err"
      - {eval_time: 20m, alertname: K3sUpgradePolicyStalled, exp_alerts: []}
      - eval_time: 40m
        alertname: K3sUpgradePolicyStalled
        exp_alerts:
          - exp_labels: {instance: back, state: blocked, release: v2, severity: warning}
            exp_annotations:
              summary: "The upgrade policy of back is stalled: blocked"
              description: "See why: belay auto status"
  - interval: 5m
    input_series:
      - {series: 'belay_cluster_release{instance="office"}', values: 36002x287 36003x4400}
      - {series: 'belay_cluster_release{instance="shop-1"}', values: 36002x1439 36003x3248}
      - {series: 'belay_cluster_release{instance="shop-2"}', values: 36002x4688}
    alert_rule_test:
      - {eval_time: 14d12h, alertname: K3sClusterFallsBehind, exp_alerts: []}
      - eval_time: 15d12h
        alertname: K3sClusterFallsBehind
        exp_alerts:
          - exp_labels: {instance: shop-2, severity: warning}
            exp_annotations:
              summary: shop-2 runs an older K3s version than another cluster ran 14 days ago
              description: "See why: belay auto status"
  - interval: 1m
    input_series:
      - {series: 'belay_backup_failed{instance="farm"}', values: 0x10 1x30}
      - {series: 'belay_backup_failed{instance="shop"}', values: 0x40}
      - {series: 'belay_backup_overdue_timestamp_seconds{instance="shop"}', values: 1200x40}
    alert_rule_test:
      - {eval_time: 5m, alertname: K3sBackupMissing, exp_alerts: []}
      - eval_time: 30m
        alertname: K3sBackupMissing
        exp_alerts:
          - exp_labels: {instance: farm, severity: warning}
            exp_annotations:
              summary: The scheduled backup of farm has failed or is overdue
              description: "See why: belay status"
          - exp_labels: {instance: shop, severity: warning}
            exp_annotations:
              summary: The scheduled backup of shop has failed or is overdue
              description: "See why: belay status"
