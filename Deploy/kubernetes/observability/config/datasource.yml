# Grafana's data source: the Prometheus beside it.
apiVersion: 1
datasources:
  - name: Prometheus
    uid: prometheus
    type: prometheus
    access: proxy
    url: http://strata-prometheus:9090
    isDefault: true
    jsonData: {timeInterval: 5s}
