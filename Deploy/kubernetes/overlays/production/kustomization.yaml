# Five secured nodes spread over the zones, with Prometheus and Grafana. The pods wait for the Secrets that
# Deploy/kubernetes/make-secrets prints. Name your image in Deploy/kubernetes/image, and here a storage class if the
# cluster's default is no local or network SSD. Nodes that run without TLS must go through ../securing first.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: strata
resources:
  - namespace.yaml
  - load.yaml
  - ../../base
  # Leave this out if you have a Prometheus and a Grafana; ../production-monitoring is for the Prometheus operator.
  - observability
patches:
  - path: statefulset.yaml
  - path: security.yaml
  # In a monitoring namespace, only Prometheus may call the nodes.
  - target: {kind: NetworkPolicy, name: strata}
    patch: |
      - op: add
        path: /spec/ingress/2/from/0/podSelector
        value: {matchLabels: {app.kubernetes.io/name: prometheus}}
