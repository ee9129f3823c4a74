# Where Grafana finds the config map of the dashboards.
apiVersion: 1
providers:
  - name: strata
    folder: Strata
    type: file
    options:
      path: /etc/strata-dashboards
