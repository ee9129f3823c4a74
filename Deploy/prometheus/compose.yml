# prometheus.yml for compose.yaml. It also finds the nodes of the profile `more`, while their containers run.
global:
  scrape_interval: 5s
  evaluation_interval: 15s

rule_files:
  - rules/*.yml

scrape_configs:
  - job_name: strata
    file_sd_configs:
      - files: [nodes.yml]
    dns_sd_configs:
      - {names: [node6, node7], type: A, port: 8080, refresh_interval: 10s}
    relabel_configs:
      - {source_labels: [__meta_dns_name], regex: (.+), target_label: instance}
  - job_name: prometheus
    static_configs:
      - targets: ["localhost:9090"]
