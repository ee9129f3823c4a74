# Who may connect: nodes to each other; pods labelled `strata/client: "true"` to the client ports; a namespace labelled
# `strata/monitoring: "true"` to the metrics. The peers' port is for nodes only.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: strata
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: strata}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: strata}
      ports:
        - port: grpc
        - port: http
        - port: peers
    - from:
        - podSelector:
            matchLabels: {strata/client: "true"}
      ports:
        - port: grpc
        - port: http
        - port: resp
    - from:
        - namespaceSelector:
            matchLabels: {strata/monitoring: "true"}
      ports:
        - port: http
