# Grafana with the dashboards. The first login is admin/admin.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: strata-grafana
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: strata-grafana}
  template:
    metadata:
      labels: {app.kubernetes.io/name: strata-grafana}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 472
        fsGroup: 472
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: grafana
          image: grafana/grafana:12.1.1
          ports:
            - {name: http, containerPort: 3000}
          readinessProbe:
            httpGet: {path: /api/health, port: http}
          resources:
            requests: {cpu: 50m, memory: 128Mi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: datasource, mountPath: /etc/grafana/provisioning/datasources, readOnly: true}
            - {name: provider, mountPath: /etc/grafana/provisioning/dashboards, readOnly: true}
            - {name: dashboards, mountPath: /etc/strata-dashboards, readOnly: true}
            - {name: data, mountPath: /var/lib/grafana}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: datasource
          configMap:
            name: strata-grafana
            items: [{key: datasource.yml, path: datasource.yml}]
        - name: provider
          configMap:
            name: strata-grafana
            items: [{key: dashboards.yml, path: dashboards.yml}]
        - name: dashboards
          configMap: {name: strata-dashboards}
        - name: data
          emptyDir: {}
        - name: tmp
          emptyDir: {}
---
apiVersion: v1
kind: Service
metadata:
  name: strata-grafana
spec:
  selector: {app.kubernetes.io/name: strata-grafana}
  ports:
    - {name: http, port: 3000, targetPort: http}
