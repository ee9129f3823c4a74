# Written by Deploy/grafana/make-dashboards from Deploy/prometheus/rules; change the rules there.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: strata-alerts
spec:
  groups:
    - name: strata-availability
      rules:
        - alert: StrataNodeDown
          expr: up{job="strata"} == 0
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: "{{ $labels.instance }} does not answer"
            runbook_url: Docs/Alerts.md#stratanodedown
        - alert: StrataNodeNotServing
          expr: strata_node_healthy == 0
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: "{{ $labels.instance }} runs but has no leader, is far behind it, or its storage does not work"
            runbook_url: Docs/Alerts.md#stratanodenotserving
        - alert: StrataPartitionsWithoutLeader
          expr: max by (job) (strata_partitions_leaderless) > 0
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: "{{ $value }} partitions have no leader: nobody can write to them or read from them"
            runbook_url: Docs/Alerts.md#stratapartitionswithoutleader
        - alert: StrataGroupsUnavailable
          expr: strata_groups_unavailable > 0
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: "{{ $value }} groups are out of service on {{ $labels.instance }}"
            runbook_url: Docs/Alerts.md#stratagroupsunavailable
        - alert: StrataRequestsFail
          expr: instance:strata_requests_failed:ratio_rate5m > 0.01
          for: 5m
          labels: {severity: critical}
          annotations:
            summary: "{{ $value | humanizePercentage }} of the requests at {{ $labels.instance }} fail"
            runbook_url: Docs/Alerts.md#stratarequestsfail
        - alert: StrataRestarts
          expr: changes(process_start_time_seconds{job="strata"}[15m]) > 2
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} was started {{ $value }} times within 15 minutes"
            runbook_url: Docs/Alerts.md#stratarestarts

    - name: strata-replication
      rules:
        - alert: StrataReplicasMissing
          expr: sum by (job) (strata_partitions_under_replicated) > 0
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: "{{ $value }} partitions lack a replica"
            runbook_url: Docs/Alerts.md#stratareplicasmissing
        - alert: StrataFollowerBehind
          expr: sum by (peer) (strata_follower_lag_entries) > 100000
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.peer }} is {{ $value | humanize }} entries behind"
            runbook_url: Docs/Alerts.md#stratafollowerbehind
        - alert: StrataElectionsRepeat
          expr: sum by (job) (increase(strata_raft_leaderships_total[15m])) > 3 * max by (job) (strata_groups)
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "Groups changed their leader {{ $value | humanize }} times within 15 minutes"
            runbook_url: Docs/Alerts.md#strataelectionsrepeat
        - alert: StrataSnapshotsFail
          expr: increase(strata_snapshots_failed_total[30m]) > 3
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} had {{ $value | humanize }} snapshots that ended without being installed"
            runbook_url: Docs/Alerts.md#stratasnapshotsfail
        - alert: StrataReplicaDamaged
          expr: increase(strata_diagnostics_total{kind="damaged_replica"}[1h]) > 0
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} has found damaged files, or rebuilds a replica"
            runbook_url: Docs/Alerts.md#stratareplicadamaged
        - alert: StrataClocksDiffer
          expr: strata_clock_skew_seconds > 1
          for: 1m
          labels: {severity: warning}
          annotations:
            summary: "The clock of {{ $labels.instance }} differs from a peer's by {{ $value | humanizeDuration }}"
            runbook_url: Docs/Alerts.md#strataclocksdiffer

    - name: strata-resources
      rules:
        - alert: StrataDiskFull
          expr: strata_disk_free_bytes < clamp_max(strata_disk_size_bytes / 20, 268435456)
          labels: {severity: critical}
          annotations:
            summary: "The disk of {{ $labels.instance }} has only {{ $value | humanize1024 }}B free: records are refused"
            runbook_url: Docs/Alerts.md#stratadiskfull
        - alert: StrataDiskFilling
          expr: instance:strata_disk_free:ratio < 0.15 or predict_linear(strata_disk_free_bytes[1h], 4 * 3600) < 0
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: "The disk of {{ $labels.instance }} is filling up"
            runbook_url: Docs/Alerts.md#stratadiskfilling
        - alert: StrataDiskSlow
          expr: instance:strata_log_write_seconds:p99_5m > 0.2
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "The 99th percentile of log writes is {{ $value | humanizeDuration }} on {{ $labels.instance }}"
            runbook_url: Docs/Alerts.md#stratadiskslow
        - alert: StrataWritesHeldBack
          expr: rate(strata_writes_held_seconds_total[5m]) > 0.2
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} slows writers down because its store is behind"
            runbook_url: Docs/Alerts.md#stratawritesheldback
        - alert: StrataCleaningFails
          expr: increase(strata_compaction_failures_total[5m]) > 0
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} keeps failing to clean a compacted topic"
            runbook_url: Docs/Alerts.md#stratacleaningfails
        - alert: StrataMemoryRunsOut
          expr: strata_memory_resident_bytes / strata_memory_budget_bytes > 0.9
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory budget"
            runbook_url: Docs/Alerts.md#stratamemoryrunsout
        # The budget leaves a quarter for all that it does not count, which includes stacks and freed pages.
        - alert: StrataMemoryUncounted
          expr: strata_memory_used_bytes{use="uncounted"} / ignoring (use) strata_memory_budget_bytes > 0.2
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: "Uncounted memory takes {{ $value | humanizePercentage }} of the budget of {{ $labels.instance }}"
            runbook_url: Docs/Alerts.md#stratamemoryuncounted
        - alert: StrataFilesRunOut
          expr: process_open_fds{job="strata"} / process_max_fds{job="strata"} > 0.8
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its file descriptors open"
            runbook_url: Docs/Alerts.md#stratafilesrunout

    - name: strata-clients
      rules:
        - alert: StrataRequestsSlow
          expr: api:strata_request_seconds:p99_5m{api=~"Put|Get|Delete|Increment|Produce"} > 0.5
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "The 99th percentile of {{ $labels.api }} is {{ $value | humanizeDuration }}"
            runbook_url: Docs/Alerts.md#stratarequestsslow
        - alert: StrataConsumersFallBehind
          expr: >-
            max by (group) (deriv(strata_consumer_group_lag_records[15m])) > 0
            and max by (group) (strata_consumer_group_lag_records) > 10000
          for: 30m
          labels: {severity: warning}
          annotations:
            summary: "The consumer group {{ $labels.group }} falls further behind"
            runbook_url: Docs/Alerts.md#strataconsumersfallbehind
        # The longest timeout that a producer may ask for is 900 s.
        - alert: StrataTransactionStaysOpen
          expr: strata_transaction_oldest_open_seconds > 900
          for: 2m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} has a transaction that is open for {{ $value | humanizeDuration }}"
            runbook_url: Docs/Alerts.md#stratatransactionstaysopen
        - alert: StrataStateEvicted
          expr: increase(strata_evictions_total{kind=~"consumer_group|transactional_id|producer|session"}[10m]) > 0
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} has evicted idle state of the kind {{ $labels.kind }}"
            runbook_url: Docs/Alerts.md#stratastateevicted

    - name: strata-security
      rules:
        - alert: StrataCertificateExpires
          expr: strata_tls_certificate_expiry_seconds - time() < 21 * 86400
          labels: {severity: warning}
          annotations:
            summary: "The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
            runbook_url: Docs/Alerts.md#stratacertificateexpires
        - alert: StrataCertificateUnusable
          expr: strata_tls_reload_failed == 1
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} can't use its new certificate files, and would not start again"
            runbook_url: Docs/Alerts.md#stratacertificateunusable
        - alert: StrataNotSecured
          expr: strata_insecure_listen == 1
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: "Anybody who reaches {{ $labels.instance }} can read and change everything"
            runbook_url: Docs/Alerts.md#stratanotsecured
        - alert: StrataAccessRefused
          expr: sum by (instance, reason) (rate(strata_access_refused_total{reason!="unavailable"}[5m])) > 0.1
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }} refuses {{ $value | humanize }} requests a second as {{ $labels.reason }}"
            runbook_url: Docs/Alerts.md#strataaccessrefused
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: strata-recording
spec:
  groups:
    - name: strata-recording
      rules:
        - record: instance:strata_requests:rate1m
          expr: sum by (instance) (rate(strata_requests_total[1m]))
        - record: instance:strata_writes:rate1m
          expr: sum by (instance) (rate(strata_requests_total{api=~"Put|Delete|Increment|Produce"}[1m]))
        - record: api:strata_request_seconds:p99_5m
          expr: >-
            histogram_quantile(0.99,
            sum by (api, le) (rate(strata_request_seconds_bucket{api!="Status"}[5m])))
        - record: instance:strata_log_write_seconds:p99_5m
          expr: histogram_quantile(0.99, sum by (instance, le) (rate(strata_log_write_seconds_bucket[5m])))
        # The share of requests that failed. Invalid requests and redirects to the leader don't count.
        - record: instance:strata_requests_failed:ratio_rate5m
          expr: >-
            sum by (instance) (rate(strata_requests_total{outcome=~"failed|unavailable",api!="Status"}[5m]))
            / clamp_min(sum by (instance)
            (rate(strata_requests_total{outcome=~"ok|failed|unavailable",api!="Status"}[5m])), 1e-9)
        - record: instance:strata_disk_free:ratio
          expr: strata_disk_free_bytes / strata_disk_size_bytes
