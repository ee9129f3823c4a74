# Ratios and percentiles for the alerts and for your own dashboards. They are named level:metric:operation, as
# Prometheus recommends.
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
