# Scrapes the secured nodes of this namespace as the user `prometheus`, with the name of the pod as `instance`.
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
    scheme: https
    tls_config:
      # Pods are called by their IP addresses. Each node's certificate has the name of the service.
      server_name: strata
      ca_file: /etc/strata-tls/ca.pem
      cert_file: /etc/strata-tls/prometheus.pem
      key_file: /etc/strata-tls/prometheus.key
