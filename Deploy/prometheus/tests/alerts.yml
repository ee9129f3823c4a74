# promtool test rules Deploy/prometheus/tests/alerts.yml
# A cluster with every problem at once fires every alert. A healthy cluster fires none.
rule_files: [../rules/alerts.yml, ../rules/recording.yml]
evaluation_interval: 1m

tests:
  - name: everything is wrong
    interval: 1m
    input_series:
      - {series: 'up{job="strata",instance="node1"}', values: '0x90'}
      - {series: 'strata_node_healthy{job="strata",instance="node2"}', values: '0x90'}
      - {series: 'strata_partitions_leaderless{job="strata",instance="node2"}', values: '2x90'}
      - {series: 'strata_groups_unavailable{job="strata",instance="node2"}', values: '1x90'}
      - {series: 'strata_partitions_under_replicated{job="strata",instance="node2"}', values: '4x90'}
      - {series: 'strata_follower_lag_entries{job="strata",instance="node2",peer="node1"}', values: '200000+1000x90'}
      - {series: 'strata_groups{job="strata",instance="node2"}', values: '3x90'}
      - {series: 'strata_raft_leaderships_total{job="strata",instance="node2"}', values: '0+2x90'}
      - {series: 'strata_snapshots_failed_total{job="strata",instance="node2"}', values: '0+1x90'}
      - {series: 'strata_compaction_failures_total{job="strata",instance="node2"}', values: '0+6x90'}
      - {series: 'strata_diagnostics_total{job="strata",instance="node2",kind="damaged_replica"}', values: '0x49 1x40'}
      - {series: 'strata_clock_skew_seconds{job="strata",instance="node2"}', values: '3600x90'}
      - {series: 'process_start_time_seconds{job="strata",instance="node2"}', values: '0+60x90'}
      - {series: 'process_open_fds{job="strata",instance="node2"}', values: '900x90'}
      - {series: 'process_max_fds{job="strata",instance="node2"}', values: '1024x90'}
      - {series: 'strata_memory_budget_bytes{job="strata",instance="node2"}', values: '1000x90'}
      - {series: 'strata_memory_resident_bytes{job="strata",instance="node2"}', values: '950x90'}
      - {series: 'strata_memory_used_bytes{job="strata",instance="node2",use="uncounted"}', values: '300x90'}
      - {series: 'strata_memory_used_bytes{job="strata",instance="node2",use="store"}', values: '250x90'}
      - {series: 'strata_disk_size_bytes{job="strata",instance="node2"}', values: '1000000000000x90'}
      - {series: 'strata_disk_free_bytes{job="strata",instance="node2"}', values: '200000000x90'}
      - {series: 'strata_log_write_seconds_bucket{job="strata",instance="node2",le="0.5"}', values: '0x90'}
      - {series: 'strata_log_write_seconds_bucket{job="strata",instance="node2",le="1"}', values: '0+60x90'}
      - {series: 'strata_log_write_seconds_bucket{job="strata",instance="node2",le="+Inf"}', values: '0+60x90'}
      - {series: 'strata_writes_held_seconds_total{job="strata",instance="node2"}', values: '0+30x90'}
      - {series: 'strata_requests_total{job="strata",instance="node2",api="Put",outcome="ok"}', values: '0+90x90'}
      - {series: 'strata_requests_total{job="strata",instance="node2",api="Put",outcome="failed"}', values: '0+10x90'}
      - {series: 'strata_request_seconds_bucket{job="strata",instance="node2",api="Put",le="1"}', values: '0x90'}
      - {series: 'strata_request_seconds_bucket{job="strata",instance="node2",api="Put",le="2"}', values: '0+100x90'}
      - {series: 'strata_request_seconds_bucket{job="strata",instance="node2",api="Put",le="+Inf"}', values: '0+100x90'}
      - {series: 'strata_consumer_group_lag_records{job="strata",instance="node2",group="g"}', values: '20000+100x90'}
      - {series: 'strata_transaction_oldest_open_seconds{job="strata",instance="node2"}', values: '0+60x90'}
      - {series: 'strata_evictions_total{job="strata",instance="node2",kind="consumer_group"}', values: '0+100x90'}
      - {series: 'strata_tls_certificate_expiry_seconds{job="strata",instance="node2"}', values: '866400x90'}
      - {series: 'strata_tls_reload_failed{job="strata",instance="node2"}', values: '1x90'}
      - {series: 'strata_insecure_listen{job="strata",instance="node2"}', values: '1x90'}
      - {series: 'strata_access_refused_total{job="strata",instance="node2",reason="denied"}', values: '0+120x90'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 85m
        exp_samples:
          - {labels: '{alertname="StrataNodeDown"}', value: 1}
          - {labels: '{alertname="StrataNodeNotServing"}', value: 1}
          - {labels: '{alertname="StrataPartitionsWithoutLeader"}', value: 1}
          - {labels: '{alertname="StrataGroupsUnavailable"}', value: 1}
          - {labels: '{alertname="StrataRequestsFail"}', value: 1}
          - {labels: '{alertname="StrataRestarts"}', value: 1}
          - {labels: '{alertname="StrataReplicasMissing"}', value: 1}
          - {labels: '{alertname="StrataFollowerBehind"}', value: 1}
          - {labels: '{alertname="StrataElectionsRepeat"}', value: 1}
          - {labels: '{alertname="StrataSnapshotsFail"}', value: 1}
          - {labels: '{alertname="StrataReplicaDamaged"}', value: 1}
          - {labels: '{alertname="StrataClocksDiffer"}', value: 1}
          - {labels: '{alertname="StrataDiskFull"}', value: 1}
          - {labels: '{alertname="StrataDiskFilling"}', value: 1}
          - {labels: '{alertname="StrataDiskSlow"}', value: 1}
          - {labels: '{alertname="StrataWritesHeldBack"}', value: 1}
          - {labels: '{alertname="StrataCleaningFails"}', value: 1}
          - {labels: '{alertname="StrataMemoryRunsOut"}', value: 1}
          - {labels: '{alertname="StrataMemoryUncounted"}', value: 1}
          - {labels: '{alertname="StrataFilesRunOut"}', value: 1}
          - {labels: '{alertname="StrataRequestsSlow"}', value: 1}
          - {labels: '{alertname="StrataConsumersFallBehind"}', value: 1}
          - {labels: '{alertname="StrataTransactionStaysOpen"}', value: 1}
          - {labels: '{alertname="StrataStateEvicted"}', value: 1}
          - {labels: '{alertname="StrataCertificateExpires"}', value: 1}
          - {labels: '{alertname="StrataCertificateUnusable"}', value: 1}
          - {labels: '{alertname="StrataNotSecured"}', value: 1}
          - {labels: '{alertname="StrataAccessRefused"}', value: 1}
    alert_rule_test:
      - {alertname: StrataTransactionStaysOpen, eval_time: 17m, exp_alerts: []}
      - alertname: StrataTransactionStaysOpen
        eval_time: 18m
        exp_alerts:
          - exp_labels: {severity: warning, job: strata, instance: node2}
            exp_annotations:
              summary: "node2 has a transaction that is open for 18m 0s"
              runbook_url: Docs/Alerts.md#stratatransactionstaysopen
      - alertname: StrataMemoryRunsOut
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, job: strata, instance: node2}
            exp_annotations:
              summary: "node2 uses 95% of its memory budget"
              runbook_url: Docs/Alerts.md#stratamemoryrunsout
      - alertname: StrataMemoryUncounted
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: strata, instance: node2}
            exp_annotations:
              summary: "Uncounted memory takes 30% of the budget of node2"
              runbook_url: Docs/Alerts.md#stratamemoryuncounted
      - alertname: StrataCertificateExpires
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, job: strata, instance: node2}
            exp_annotations:
              summary: "The certificate of node2 expires in 10d 0h 0m 0s"
              runbook_url: Docs/Alerts.md#stratacertificateexpires
      - alertname: StrataAccessRefused
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, instance: node2, reason: denied}
            exp_annotations:
              summary: "node2 refuses 2 requests a second as denied"
              runbook_url: Docs/Alerts.md#strataaccessrefused
      - alertname: StrataRequestsFail
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, instance: node2}
            exp_annotations:
              summary: "10% of the requests at node2 fail"
              runbook_url: Docs/Alerts.md#stratarequestsfail

  - name: all is well
    interval: 1m
    input_series:
      - {series: 'up{job="strata",instance="node1"}', values: '1x90'}
      - {series: 'strata_node_healthy{job="strata",instance="node1"}', values: '1x90'}
      - {series: 'strata_partitions_leaderless{job="strata",instance="node1"}', values: '0x90'}
      - {series: 'strata_groups_unavailable{job="strata",instance="node1"}', values: '0x90'}
      - {series: 'strata_partitions_under_replicated{job="strata",instance="node1"}', values: '0 0 3 1 0x86'}
      - {series: 'strata_follower_lag_entries{job="strata",instance="node1",peer="node2"}', values: '20x90'}
      - {series: 'strata_groups{job="strata",instance="node1"}', values: '3x90'}
      - {series: 'strata_raft_leaderships_total{job="strata",instance="node1"}', values: '0 3x89'}
      - {series: 'strata_snapshots_failed_total{job="strata",instance="node1"}', values: '0 1x89'}
      - {series: 'strata_compaction_failures_total{job="strata",instance="node1"}', values: '0x49 2x40'}
      - {series: 'strata_diagnostics_total{job="strata",instance="node1",kind="leader_changed"}', values: '0+1x90'}
      - {series: 'strata_clock_skew_seconds{job="strata",instance="node1"}', values: '0.02x90'}
      - {series: 'process_start_time_seconds{job="strata",instance="node1"}', values: '0x20 1200x69'}
      - {series: 'process_open_fds{job="strata",instance="node1"}', values: '90x90'}
      - {series: 'process_max_fds{job="strata",instance="node1"}', values: '1024x90'}
      # Memory has a short peak, which ends before an alert may begin.
      - {series: 'strata_memory_budget_bytes{job="strata",instance="node1"}', values: '1000x90'}
      - {series: 'strata_memory_resident_bytes{job="strata",instance="node1"}', values: '700x50 950x3 700x35'}
      - {series: 'strata_memory_used_bytes{job="strata",instance="node1",use="uncounted"}', values: '-20x50 300x3 50x35'}
      - {series: 'strata_memory_used_bytes{job="strata",instance="node1",use="store"}', values: '250x90'}
      - {series: 'strata_disk_size_bytes{job="strata",instance="node1"}', values: '1000000000000x90'}
      - {series: 'strata_disk_free_bytes{job="strata",instance="node1"}', values: '500000000000-1000000x90'}
      - {series: 'strata_requests_total{job="strata",instance="node1",api="Put",outcome="ok"}', values: '0+90x90'}
      - {series: 'strata_requests_total{job="strata",instance="node1",api="Put",outcome="rejected"}', values: '0+90x90'}
      - {series: 'strata_requests_total{job="strata",instance="node1",api="Put",outcome="failed"}', values: '0x90'}
      - {series: 'strata_consumer_group_lag_records{job="strata",instance="node1",group="g"}', values: '20000-100x90'}
      # A transaction with the longest timeout is abandoned, and ends just after it.
      - {series: 'strata_transaction_oldest_open_seconds{job="strata",instance="node1"}', values: '0x43 5+60x15 0x30'}
      - {series: 'strata_tls_certificate_expiry_seconds{job="strata",instance="node1"}', values: '2592000x90'}
      - {series: 'strata_tls_reload_failed{job="strata",instance="node1"}', values: '0x20 1 0x68'}
      - {series: 'strata_insecure_listen{job="strata",instance="node1"}', values: '0x90'}
      - {series: 'strata_access_refused_total{job="strata",instance="node1",reason="denied"}', values: '0+1x90'}
      - {series: 'strata_access_refused_total{job="strata",instance="node1",reason="unavailable"}', values: '0+60x90'}
    promql_expr_test:
      - {expr: 'count(ALERTS) or vector(0)', eval_time: 60m, exp_samples: [{labels: '{}', value: 0}]}
    alert_rule_test:
      - {alertname: StrataMemoryRunsOut, eval_time: 54m, exp_alerts: []}
      - {alertname: StrataMemoryUncounted, eval_time: 54m, exp_alerts: []}
