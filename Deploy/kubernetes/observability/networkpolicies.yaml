# Prometheus may call the nodes, and only Grafana may call Prometheus, which asks for no password. No pod may call
# Grafana. `kubectl port-forward` reaches both.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: strata-scraping
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: strata}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: strata-prometheus}
      ports:
        - port: http
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: strata-prometheus
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: strata-prometheus}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: strata-grafana}
      ports:
        - port: http
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: strata-grafana
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: strata-grafana}
  policyTypes: [Ingress]
