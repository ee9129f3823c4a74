# Scrapes the nodes of this namespace, with the pod's name as `instance`, which the dashboards show.
global:
  scrape_interval: 5s
  evaluation_interval: 15s

rule_files:
  - /etc/strata-rules/*.yml

scrape_configs:
  - job_name: strata
    kubernetes_sd_configs:
      - role: pod
        namespaces: {own_namespace: true}
        selectors: [{role: pod, label: app.kubernetes.io/name=strata}]
    relabel_configs:
      - {action: keep, source_labels: [__meta_kubernetes_pod_container_port_name], regex: http}
      - {source_labels: [__meta_kubernetes_pod_name], target_label: instance}
