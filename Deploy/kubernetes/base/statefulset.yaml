# The nodes. `kubectl scale statefulset strata --replicas=…` goes through the membership API: node.sh says how.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: strata
  labels: {app.kubernetes.io/name: strata}
spec:
  serviceName: strata-nodes
  replicas: 3
  # The first nodes need each other to become ready, so they start together. Updates still go one by one.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: strata}
  template:
    metadata:
      labels: {app.kubernetes.io/name: strata}
    spec:
      serviceAccountName: strata
      # The variables of service links would begin with STRATA_, as the node's settings do.
      enableServiceLinks: false
      # A node that is being removed needs this time to hand over its groups.
      terminationGracePeriodSeconds: 300
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: strata}
      containers:
        - name: strata
          image: strata
          imagePullPolicy: IfNotPresent
          command: [/bin/sh, /etc/strata/node.sh, run]
          env:
            - {name: FOUNDERS, value: "3"}
            - {name: STRATA_ADDRESS, value: "0.0.0.0:9092"}
            - {name: STRATA_HTTP, value: "0.0.0.0:8080"}
            - {name: STRATA_RESP, value: "0.0.0.0:6379"}
            - {name: STRATA_PEER_PORT, value: "9093"}
            # Only the network policy limits access. overlays/production has TLS and users instead.
            - {name: STRATA_INSECURE_LISTEN, value: "true"}
          ports:
            - {name: grpc, containerPort: 9092}
            - {name: http, containerPort: 8080}
            - {name: resp, containerPort: 6379}
            - {name: peers, containerPort: 9093}
          lifecycle:
            preStop:
              exec: {command: [/bin/sh, /etc/strata/node.sh, leave]}
          startupProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
          resources:
            requests: {cpu: 500m, memory: 1Gi}
            limits: {memory: 4Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/strata}
            - {name: node, mountPath: /etc/strata, readOnly: true}
      volumes:
        - name: node
          configMap: {name: strata-node}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
