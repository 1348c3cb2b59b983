apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: windlass-acm
rules:
  - apiGroups: [cluster.open-cluster-management.io]
    resources: [managedclusters]
    verbs: [get, list]
  # The tokens of the ManagedServiceAccounts named windlass.
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [windlass]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: windlass-acm
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: windlass-acm}
subjects:
  - {kind: ServiceAccount, name: windlass}
