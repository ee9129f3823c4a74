# Beside ../production, for clusters with the Prometheus operator: it scrapes the nodes as the user `prometheus`.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: strata
resources: [../../monitoring]
patches:
  - target: {kind: ServiceMonitor, name: strata}
    patch: |
      - {op: add, path: /spec/endpoints/0/scheme, value: https}
      - op: add
        path: /spec/endpoints/0/tlsConfig
        value:
          serverName: strata
          ca: {secret: {name: strata-prometheus, key: ca.pem}}
          cert: {secret: {name: strata-prometheus, key: prometheus.pem}}
          keySecret: {name: strata-prometheus, key: prometheus.key}
