# docs/how-to/alerts.md has a runbook for each alert. The rule tests are in tests/packaging/monitoring/alerts.yaml.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: kubesup
spec:
  groups:
    - name: kubesup
      rules:
        - alert: KubesupConfigurationRejected
          expr: kubesup_configuration_rejected == 1
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.namespace }}/{{ $labels.pod }} has a rejected or failed revision, or an unusable bind"
            description: A running program continues. If a bind is the cause, new Pods cannot start. See /v1/status.
            runbook_url: docs/how-to/alerts.md#kubesupconfigurationrejected
        - alert: KubesupConfigurationNotApplied
          expr: kubesup_configuration_unapplied == 1 and on (namespace, pod, container) kubesup_main_process_up == 1
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.namespace }}/{{ $labels.pod }} has not applied the configuration on its disk"
            description: kubesup wrote the new files, but the reload or restart has not succeeded.
            runbook_url: docs/how-to/alerts.md#kubesupconfigurationnotapplied
        - alert: KubesupRevisionMismatch
          expr: |-
            count by (namespace, service_group, peers) (
              count by (namespace, service_group, peers, revision) (
                kubesup_revision_info{state=~"applied|signaled"}
                * on (namespace, pod, container) group_left (service_group, peers) kubesup_service_info
              )
            ) > 1
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: "Members of {{ $labels.service_group }} in {{ $labels.namespace }} have {{ $value }} different revisions"
            description: At least one member has rejected or not received the latest revision.
            runbook_url: docs/how-to/alerts.md#kubesuprevisionmismatch
        - alert: KubesupRolloutNotComplete
          expr: |-
            count by (namespace, service_group, peers) (
              (kubesup_rollout_phase{phase="Progressing"} == 1 or kubesup_readiness_check{check="rollout"} == 0)
              * on (namespace, pod, container) group_left (service_group, peers) kubesup_service_info
            ) > 0
          for: 30m
          labels: {severity: warning}
          annotations:
            summary: "The rollout of {{ $labels.service_group }} in {{ $labels.namespace }} has failed or is blocked"
            description: Some members do not apply the latest edit. Run kubesup rollout status for the reason.
            runbook_url: docs/how-to/alerts.md#kubesuprolloutnotcomplete
        - alert: KubesupProgramRestarts
          expr: sum by (namespace, pod, container) (increase(kubesup_restarts_total{reason=~"(init|run)_hook_failed"}[15m])) > 3
          labels: {severity: warning}
          annotations:
            summary: "The program in {{ $labels.namespace }}/{{ $labels.pod }} is failing repeatedly"
            description: kubesup restarted the program in place, so the Pod's restart count does not show the failures.
            runbook_url: docs/how-to/alerts.md#kubesupprogramrestarts
        - alert: KubesupHookFailing
          expr: sum by (namespace, pod, container, hook) (increase(kubesup_hook_exits_total{result="failed", hook!~"health-check|check"}[15m])) > 3
          labels: {severity: warning}
          annotations:
            summary: "Hook {{ $labels.hook }} in {{ $labels.namespace }}/{{ $labels.pod }} is failing repeatedly"
            description: The hook or command failed more than three times in 15 minutes. Run kubesup history to see its output.
            runbook_url: docs/how-to/alerts.md#kubesuphookfailing
        - alert: KubesupWatchStale
          expr: max by (namespace, pod, container) (kubesup_watch_age_seconds) > 600
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.namespace }}/{{ $labels.pod }} has a watch without API server contact for {{ $value | humanizeDuration }}"
            description: The program keeps running, but may miss configuration and membership changes.
            runbook_url: docs/how-to/alerts.md#kubesupwatchstale
        - alert: KubesupNoLeader
          # The average ignores a leader that fails soon after each promotion.
          expr: |-
            avg_over_time(
              max by (namespace, service_group, peers) (
                (kubesup_leader * kubesup_ready and ignoring (check) kubesup_readiness_check{check="leader"})
                * on (namespace, pod, container) group_left (service_group, peers) kubesup_service_info
              )[2m:10s]
            ) < 0.5
          for: 2m
          labels: {severity: critical}
          annotations:
            summary: "No leader for {{ $labels.service_group }} in {{ $labels.namespace }}"
            description: No member has stayed promoted and ready for two minutes. Check /readyz?verbose on each Pod.
            runbook_url: docs/how-to/alerts.md#kubesupnoleader
        - alert: KubesupMultipleLeaders
          expr: |-
            sum by (namespace, service_group, peers) (
              kubesup_leader
              * on (namespace, pod, container) group_left (service_group, peers) kubesup_service_info
            ) > 1
          for: 2m
          labels: {severity: critical}
          annotations:
            summary: "{{ $value }} members report leadership of {{ $labels.service_group }} in {{ $labels.namespace }}"
            description: The overlap has lasted two minutes, which is too long to result from scrape timing.
            runbook_url: docs/how-to/alerts.md#kubesupmultipleleaders
        - alert: KubesupOutOfMemory
          expr: increase(kubesup_oom_kills_total[15m]) > 0
          labels: {severity: warning}
          annotations:
            summary: "The kernel OOM-killed a process in {{ $labels.namespace }}/{{ $labels.pod }}"
            description: The container kept running, so Kubernetes does not report OOMKilled.
            runbook_url: docs/how-to/alerts.md#kubesupoutofmemory
