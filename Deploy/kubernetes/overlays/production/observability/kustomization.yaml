# Prometheus signs in to the nodes with a certificate, and Grafana's administrator has a password from a Secret.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../../../observability]
configMapGenerator:
  - name: strata-prometheus
    behavior: replace
    files: [prometheus.yml]
patches:
  - target: {kind: Deployment, name: strata-prometheus}
    patch: |
      - op: add
        path: /spec/template/spec/volumes/-
        value: {name: tls, secret: {secretName: strata-prometheus, defaultMode: 288}}  # 0440
      - op: add
        path: /spec/template/spec/containers/0/volumeMounts/-
        value: {name: tls, mountPath: /etc/strata-tls, readOnly: true}
  - target: {kind: Deployment, name: strata-grafana}
    patch: |
      - op: add
        path: /spec/template/spec/containers/0/env
        value: [{name: GF_SECURITY_ADMIN_PASSWORD, valueFrom: {secretKeyRef: {name: strata-grafana, key: password}}}]
