apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: windlass-cluster-api
rules:
  - apiGroups: [cluster.x-k8s.io]
    resources: [clusters]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: windlass-cluster-api
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: windlass-cluster-api}
subjects:
  - {kind: ServiceAccount, name: windlass}
---
# Each cluster's Secret has another name. So bind this role only in the namespaces of your clusters.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: windlass-cluster-api-logins
rules:
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get]
