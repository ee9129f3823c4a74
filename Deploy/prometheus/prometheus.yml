# Scrapes the nodes of a Strata cluster. They are listed in nodes.yml, which may be changed while Prometheus runs.
global:
  scrape_interval: 5s
  evaluation_interval: 15s

rule_files:
  - rules/*.yml

scrape_configs:
  - job_name: strata
    file_sd_configs:
      - files: [nodes.yml]
  - job_name: prometheus
    static_configs:
      - targets: ["localhost:9090"]
