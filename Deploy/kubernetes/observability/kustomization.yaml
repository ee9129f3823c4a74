# A Prometheus with the alerts and a Grafana with the dashboards, for the nodes of the same namespace. They need no
# operator, and keep nothing when their pods are replaced.
#     kubectl port-forward service/strata-grafana 3000
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
labels:
  - pairs: {app.kubernetes.io/part-of: strata}
resources:
  - prometheus.yaml
  - grafana.yaml
  - networkpolicies.yaml
  - ../../prometheus
  - ../../grafana
configMapGenerator:
  - name: strata-prometheus
    files: [prometheus.yml=config/prometheus.yml]
  - name: strata-grafana
    files: [config/datasource.yml, config/dashboards.yml]
