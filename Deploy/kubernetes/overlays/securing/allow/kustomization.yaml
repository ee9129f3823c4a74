# The first of three rounds that secure running nodes: each port takes TLS and plain text. ../prefer follows.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../../production]
patches:
  - target: {kind: StatefulSet, name: strata}
    patch: |
      - {op: add, path: /spec/template/spec/containers/0/env/-, value: {name: STRATA_INSECURE_LISTEN, value: "true"}}
      - {op: add, path: /spec/template/spec/containers/0/env/-, value: {name: STRATA_TLS_MODE, value: allow}}
