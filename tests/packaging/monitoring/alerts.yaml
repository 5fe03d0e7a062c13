# Tests when each alert in manifests/components/monitoring fires. The monitoring tests write rules.yaml next to a copy
# of this file and run `promtool test rules`.
rule_files: [rules.yaml]
evaluation_interval: 1m
tests:
  - name: rejected edit leaves one member on an older revision
    interval: 1m
    input_series:
      - series: kubesup_configuration_rejected{namespace="shop", pod="db-0", container="db"}
        values: 0x10 1x30
      - series: kubesup_configuration_rejected{namespace="shop", pod="db-1", container="db"}
        values: 0x40
      - series: kubesup_service_info{namespace="shop", pod="db-0", container="db", service_group="db.default", peers="db-peers"}
        values: 1x40
      - series: kubesup_service_info{namespace="shop", pod="db-1", container="db", service_group="db.default", peers="db-peers"}
        values: 1x40
      - series: kubesup_service_info{namespace="shop", pod="web-0", container="web", service_group="web.default", peers="web-peers"}
        values: 1x40
      - series: kubesup_revision_info{namespace="shop", pod="db-0", container="db", state="applied", revision="aaaa"}
        values: 1x40
      - series: kubesup_revision_info{namespace="shop", pod="db-1", container="db", state="applied", revision="aaaa"}
        values: 1x10 _x30
      - series: kubesup_revision_info{namespace="shop", pod="db-1", container="db", state="signaled", revision="bbbb"}
        values: _x11 1x29
      # A different service group can have a different revision.
      - series: kubesup_revision_info{namespace="shop", pod="web-0", container="web", state="applied", revision="cccc"}
        values: 1x40
    alert_rule_test:
      - {eval_time: 14m, alertname: KubesupConfigurationRejected}
      - eval_time: 20m
        alertname: KubesupConfigurationRejected
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, pod: db-0, container: db}
            exp_annotations:
              summary: shop/db-0 has a rejected or failed revision, or an unusable bind
              description: A running program continues. If a bind is the cause, new Pods cannot start. See /v1/status.
              runbook_url: docs/how-to/alerts.md#kubesupconfigurationrejected
      - {eval_time: 20m, alertname: KubesupRevisionMismatch}
      - eval_time: 35m
        alertname: KubesupRevisionMismatch
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, service_group: db.default, peers: db-peers}
            exp_annotations:
              summary: Members of db.default in shop have 2 different revisions
              description: At least one member has rejected or not received the latest revision.
              runbook_url: docs/how-to/alerts.md#kubesuprevisionmismatch
    promql_expr_test:
      - expr: count by (revision) (kubesup_revision_info{state=~"applied|signaled"})
        eval_time: 30m
        exp_samples:
          - {labels: '{revision="aaaa"}', value: 1}
          - {labels: '{revision="bbbb"}', value: 1}
          - {labels: '{revision="cccc"}', value: 1}
  - name: program has not applied the configuration on disk
    interval: 1m
    input_series:
      - series: kubesup_configuration_unapplied{namespace="shop", pod="db-0", container="db"}
        values: 1x20
      - series: kubesup_main_process_up{namespace="shop", pod="db-0", container="db"}
        values: 1x20
      # The program has not started, so this alert must not fire.
      - series: kubesup_configuration_unapplied{namespace="shop", pod="db-1", container="db"}
        values: 1x20
      - series: kubesup_main_process_up{namespace="shop", pod="db-1", container="db"}
        values: 0x20
    alert_rule_test:
      - eval_time: 15m
        alertname: KubesupConfigurationNotApplied
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, pod: db-0, container: db}
            exp_annotations:
              summary: shop/db-0 has not applied the configuration on its disk
              description: kubesup wrote the new files, but the reload or restart has not succeeded.
              runbook_url: docs/how-to/alerts.md#kubesupconfigurationnotapplied
  - name: blocked and failed rollouts alert but a finished rollout does not
    interval: 1m
    input_series:
      - series: kubesup_service_info{namespace="shop", pod="api-0", container="api", service_group="api.default", peers="api"}
        values: 1x40
      - series: kubesup_service_info{namespace="shop", pod="db-0", container="db", service_group="db.default", peers="db"}
        values: 1x40
      - series: kubesup_service_info{namespace="shop", pod="web-0", container="web", service_group="web.default", peers="web"}
        values: 1x40
      - series: kubesup_rollout_phase{namespace="shop", pod="api-0", container="api", phase="Progressing"}
        values: 1x20 0x20
      - series: kubesup_rollout_phase{namespace="shop", pod="db-0", container="db", phase="Progressing"}
        values: 1x40
      - series: kubesup_readiness_check{namespace="shop", pod="web-0", container="web", check="rollout"}
        values: 0x40
    alert_rule_test:
      - {eval_time: 25m, alertname: KubesupRolloutNotComplete}
      - eval_time: 35m
        alertname: KubesupRolloutNotComplete
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, service_group: db.default, peers: db}
            exp_annotations:
              summary: The rollout of db.default in shop has failed or is blocked
              description: Some members do not apply the latest edit. Run kubesup rollout status for the reason.
              runbook_url: docs/how-to/alerts.md#kubesuprolloutnotcomplete
          - exp_labels: {severity: warning, namespace: shop, service_group: web.default, peers: web}
            exp_annotations:
              summary: The rollout of web.default in shop has failed or is blocked
              description: Some members do not apply the latest edit. Run kubesup rollout status for the reason.
              runbook_url: docs/how-to/alerts.md#kubesuprolloutnotcomplete
  - name: repeated failures alert but planned restarts do not
    interval: 1m
    input_series:
      - series: kubesup_restarts_total{namespace="shop", pod="db-0", container="db", reason="run_hook_failed"}
        values: 0+1x20
      - series: kubesup_restarts_total{namespace="shop", pod="db-1", container="db", reason="app_config_updated"}
        values: 0+1x20
      - series: kubesup_hook_exits_total{namespace="shop", pod="db-0", container="db", hook="post-run", result="failed"}
        values: 0+1x20
      - series: kubesup_hook_exits_total{namespace="shop", pod="db-0", container="db", hook="health-check", result="failed"}
        values: 0+1x20
      - series: kubesup_oom_kills_total{namespace="shop", pod="db-0", container="db"}
        values: 0x10 1x10
    alert_rule_test:
      - eval_time: 20m
        alertname: KubesupProgramRestarts
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, pod: db-0, container: db}
            exp_annotations:
              summary: The program in shop/db-0 is failing repeatedly
              description: kubesup restarted the program in place, so the Pod's restart count does not show the failures.
              runbook_url: docs/how-to/alerts.md#kubesupprogramrestarts
      - eval_time: 20m
        alertname: KubesupHookFailing
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, pod: db-0, container: db, hook: post-run}
            exp_annotations:
              summary: Hook post-run in shop/db-0 is failing repeatedly
              description: The hook or command failed more than three times in 15 minutes. Run kubesup history to see its output.
              runbook_url: docs/how-to/alerts.md#kubesuphookfailing
      - {eval_time: 9m, alertname: KubesupOutOfMemory}
      - eval_time: 15m
        alertname: KubesupOutOfMemory
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, pod: db-0, container: db}
            exp_annotations:
              summary: The kernel OOM-killed a process in shop/db-0
              description: The container kept running, so Kubernetes does not report OOMKilled.
              runbook_url: docs/how-to/alerts.md#kubesupoutofmemory
  - name: watch has no contact with the API server
    interval: 1m
    input_series:
      - series: kubesup_watch_age_seconds{namespace="shop", pod="db-0", container="db", watch="this Pod"}
        values: 0+60x30
      - series: kubesup_watch_age_seconds{namespace="shop", pod="db-1", container="db", watch="this Pod"}
        values: 280x30
    alert_rule_test:
      - eval_time: 20m
        alertname: KubesupWatchStale
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, pod: db-0, container: db}
            exp_annotations:
              summary: shop/db-0 has a watch without API server contact for 20m 0s
              description: The program keeps running, but may miss configuration and membership changes.
              runbook_url: docs/how-to/alerts.md#kubesupwatchstale
  - name: group has zero, one and two leaders
    interval: 1m
    input_series:
      - series: kubesup_service_info{namespace="shop", pod="db-0", container="db", service_group="db.default", peers="db-peers"}
        values: 1x20
      - series: kubesup_service_info{namespace="shop", pod="db-1", container="db", service_group="db.default", peers="db-peers"}
        values: 1x20
      # A second instance of the same application, with its own members and leader.
      - series: kubesup_service_info{namespace="shop", pod="other-0", container="db", service_group="db.default", peers="other-peers"}
        values: 1x20
      - series: kubesup_readiness_check{namespace="shop", pod="other-0", container="db", check="leader"}
        values: 1x20
      - series: kubesup_leader{namespace="shop", pod="other-0", container="db"}
        values: 1x20
      - series: kubesup_readiness_check{namespace="shop", pod="db-0", container="db", check="leader"}
        values: 1x4 0x6 1x10
      - series: kubesup_readiness_check{namespace="shop", pod="db-1", container="db", check="leader"}
        values: 1x4 0x6 1x10
      - series: kubesup_leader{namespace="shop", pod="db-0", container="db"}
        values: 1x4 0x6 1x10
      - series: kubesup_leader{namespace="shop", pod="db-1", container="db"}
        values: 0x14 1x6
      - series: kubesup_ready{namespace="shop", pod="db-0", container="db"}
        values: 1x20
      - series: kubesup_ready{namespace="shop", pod="db-1", container="db"}
        values: 1x20
      - series: kubesup_ready{namespace="shop", pod="other-0", container="db"}
        values: 1x20
    alert_rule_test:
      - {eval_time: 4m, alertname: KubesupNoLeader}
      - eval_time: 9m
        alertname: KubesupNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, namespace: shop, service_group: db.default, peers: db-peers}
            exp_annotations:
              summary: No leader for db.default in shop
              description: No member has stayed promoted and ready for two minutes. Check /readyz?verbose on each Pod.
              runbook_url: docs/how-to/alerts.md#kubesupnoleader
      - {eval_time: 13m, alertname: KubesupMultipleLeaders}
      - eval_time: 19m
        alertname: KubesupMultipleLeaders
        exp_alerts:
          - exp_labels: {severity: critical, namespace: shop, service_group: db.default, peers: db-peers}
            exp_annotations:
              summary: 2 members report leadership of db.default in shop
              description: The overlap has lasted two minutes, which is too long to result from scrape timing.
              runbook_url: docs/how-to/alerts.md#kubesupmultipleleaders
  - name: Lease has a holder, but no promotion lasts
    interval: 30s
    input_series:
      - series: kubesup_service_info{namespace="shop", pod="refused", container="db", service_group="db.default", peers="refused"}
        values: 1x20
      - series: kubesup_leader{namespace="shop", pod="refused", container="db"}
        values: 0x20
      - series: kubesup_ready{namespace="shop", pod="refused", container="db"}
        values: 1x20
      - series: kubesup_readiness_check{namespace="shop", pod="refused", container="db", check="leader"}
        values: 1x20
      - series: kubesup_service_info{namespace="shop", pod="brief", container="db", service_group="db.default", peers="brief"}
        values: 1x20
      - series: kubesup_leader{namespace="shop", pod="brief", container="db"}
        values: 0 0 0 1 0 0 0 1 0 0 0 1 0 0 0 1 0
      - series: kubesup_ready{namespace="shop", pod="brief", container="db"}
        values: 1x20
      - series: kubesup_readiness_check{namespace="shop", pod="brief", container="db", check="leader"}
        values: 1x20
      - series: kubesup_service_info{namespace="shop", pod="down", container="db", service_group="db.default", peers="down"}
        values: 1x20
      - series: kubesup_leader{namespace="shop", pod="down", container="db"}
        values: 1x20
      - series: kubesup_ready{namespace="shop", pod="down", container="db"}
        values: 0x20
      - series: kubesup_readiness_check{namespace="shop", pod="down", container="db", check="leader"}
        values: 1x20
      - series: kubesup_service_info{namespace="shop", pod="failover", container="db", service_group="db.default", peers="failover"}
        values: 1x20
      - series: kubesup_leader{namespace="shop", pod="failover", container="db"}
        values: 1x9 0 0 1x9
      - series: kubesup_ready{namespace="shop", pod="failover", container="db"}
        values: 1x20
      - series: kubesup_readiness_check{namespace="shop", pod="failover", container="db", check="leader"}
        values: 1x20
      - series: kubesup_service_info{namespace="shop", pod="standalone", container="db", service_group="db.default", peers="standalone"}
        values: 1x20
      - series: kubesup_leader{namespace="shop", pod="standalone", container="db"}
        values: 0x20
      - series: kubesup_ready{namespace="shop", pod="standalone", container="db"}
        values: 1x20
    alert_rule_test:
      - eval_time: 7m
        alertname: KubesupNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, namespace: shop, service_group: db.default, peers: refused}
            exp_annotations: &no-leader
              summary: No leader for db.default in shop
              description: No member has stayed promoted and ready for two minutes. Check /readyz?verbose on each Pod.
              runbook_url: docs/how-to/alerts.md#kubesupnoleader
          - exp_labels: {severity: critical, namespace: shop, service_group: db.default, peers: brief}
            exp_annotations: *no-leader
          - exp_labels: {severity: critical, namespace: shop, service_group: db.default, peers: down}
            exp_annotations: *no-leader
