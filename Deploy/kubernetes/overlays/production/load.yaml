# How the Job of Deploy/kubernetes/load signs in when it runs in this namespace.
apiVersion: v1
kind: ConfigMap
metadata:
  name: strata-load
data:
  STRATA_CA_FILE: /etc/strata-tls/ca.pem
  STRATA_CERT_FILE: /etc/strata-tls/loadgen.pem
  STRATA_KEY_FILE: /etc/strata-tls/loadgen.key
