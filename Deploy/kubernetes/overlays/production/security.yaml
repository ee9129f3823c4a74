# TLS on every port, and credentials for every request but the probes.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: strata
spec:
  template:
    spec:
      containers:
        - name: strata
          env:
            - {name: STRATA_INSECURE_LISTEN, $patch: delete}
            - name: POD
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - {name: STRATA_TLS_CERTIFICATE, value: /etc/strata-tls/$(POD).pem}
            - {name: STRATA_TLS_KEY, value: /etc/strata-tls/$(POD).key}
            - {name: STRATA_TLS_AUTHORITY, value: /etc/strata-tls/ca.pem}
            # node.sh and commands under `kubectl exec` sign in as the user `membership`.
            - {name: STRATA_CA_FILE, value: /etc/strata-tls/ca.pem}
            - {name: STRATA_CERT_FILE, value: /etc/strata-tls/membership.pem}
            - {name: STRATA_KEY_FILE, value: /etc/strata-tls/membership.key}
            - {name: ADMIN_PASSWORD_FILE, value: /etc/strata-admin/password}
          startupProbe:
            httpGet: {scheme: HTTPS}
          livenessProbe:
            httpGet: {scheme: HTTPS}
          readinessProbe:
            httpGet: {scheme: HTTPS}
          volumeMounts:
            - {name: tls, mountPath: /etc/strata-tls, readOnly: true}
            - {name: admin, mountPath: /etc/strata-admin, readOnly: true}
      volumes:
        # Pods of one set can't have a Secret each. It is mounted whole, because a subPath would miss renewals.
        - name: tls
          secret: {secretName: strata-nodes, defaultMode: 0440}
        # Needed only until strata-0 has made the users.
        - name: admin
          secret: {secretName: strata-admin, defaultMode: 0440, optional: true}
