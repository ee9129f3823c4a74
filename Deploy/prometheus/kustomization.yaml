# The rules as a config map, for the Prometheus of Deploy/kubernetes/observability.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
configMapGenerator:
  - name: strata-rules
    files: [rules/alerts.yml, rules/recording.yml]
