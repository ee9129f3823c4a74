# Gives each pod a name (strata-0.strata-nodes), even before it is ready: nodes need each other to become ready.
apiVersion: v1
kind: Service
metadata:
  name: strata-nodes
  labels: {app.kubernetes.io/name: strata}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: strata}
  ports:
    - {name: grpc, port: 9092, targetPort: grpc}
    - {name: http, port: 8080, targetPort: http}
    - {name: peers, port: 9093, targetPort: peers}
---
# For clients: any node that serves. The Swift client learns the other nodes' names from it.
apiVersion: v1
kind: Service
metadata:
  name: strata
  labels: {app.kubernetes.io/name: strata, strata/scrape: "true"}
spec:
  selector: {app.kubernetes.io/name: strata}
  ports:
    - {name: grpc, port: 9092, targetPort: grpc, appProtocol: kubernetes.io/h2c}
    - {name: http, port: 8080, targetPort: http}
    - {name: resp, port: 6379, targetPort: resp}
