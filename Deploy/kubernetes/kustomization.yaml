# Three small nodes without security, with Prometheus and Grafana, in the namespace that kubectl is given:
#     kubectl apply --kustomize Deploy/kubernetes
# Docs/Run/Deployment.md says how the image gets into the cluster, and describes overlays/production.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [overlays/development, observability]
