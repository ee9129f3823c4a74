# The second round: nodes dial each other with TLS, and strata-0 makes the users. ../../production follows.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../../production]
patches:
  - target: {kind: StatefulSet, name: strata}
    patch: |
      - {op: add, path: /spec/template/spec/containers/0/env/-, value: {name: STRATA_INSECURE_LISTEN, value: "true"}}
      - {op: add, path: /spec/template/spec/containers/0/env/-, value: {name: STRATA_TLS_MODE, value: prefer}}
      - {op: add, path: /spec/template/spec/containers/0/env/-, value: {name: STRATA_AUTH_MODE, value: optional}}
