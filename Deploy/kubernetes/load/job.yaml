# Four load generators that act as one, each with keys of its own: one alone may be slower than the nodes. Each pod
# prints their total as JSON, and all stop as soon as the total has lost a threshold.
apiVersion: batch/v1
kind: Job
metadata:
  name: strata-load
spec:
  completionMode: Indexed
  completions: 4
  parallelism: 4
  backoffLimit: 0
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels: {strata/client: "true"}
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: load
          image: strata
          imagePullPolicy: IfNotPresent
          command:
            - strata-loadgen
            - run
            - kv-a
            - --endpoints=strata:9092
            - --wait=120
            - --seed=$(JOB_COMPLETION_INDEX)
            - --meet=$(JOB)/4
            - --duration=30
            - --threshold=errors<1%
            - --stop-early
            - --json
            - --no-write
          # For secured nodes, this config map and the Secret below hold the credentials.
          envFrom:
            - configMapRef: {name: strata-load, optional: true}
          env:
            - name: JOB_COMPLETION_INDEX
              valueFrom:
                fieldRef: {fieldPath: "metadata.annotations['batch.kubernetes.io/job-completion-index']"}
            # Unique to this Job, so that the next Job does not find this one's leftovers.
            - name: JOB
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['batch.kubernetes.io/controller-uid']"}
          # Small, so that all four start on a small cluster. Give each two processors for figures that you rely on.
          resources:
            requests: {cpu: 100m, memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: tls, mountPath: /etc/strata-tls, readOnly: true}
      volumes:
        - name: tls
          secret: {secretName: strata-load, defaultMode: 0440, optional: true}
