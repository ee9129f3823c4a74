# Lets a stopping pod read the StatefulSet's desired size, which tells it whether its node leaves the cluster.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: strata
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: strata
rules:
  - apiGroups: [apps]
    resources: [statefulsets/scale]
    resourceNames: [strata]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: strata
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: strata
subjects:
  - kind: ServiceAccount
    name: strata
