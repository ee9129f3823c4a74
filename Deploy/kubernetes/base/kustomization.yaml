# Three nodes, with the resources that all overlays share. Apply one of the overlays, not this folder.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
labels:
  - pairs: {app.kubernetes.io/part-of: strata}
resources:
  - statefulset.yaml
  - services.yaml
  - access.yaml
  - poddisruptionbudget.yaml
  - networkpolicy.yaml
components: [../image]
configMapGenerator:
  - name: strata-node
    files: [node.sh]
