apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: windlass-hive
rules:
  - apiGroups: [hive.openshift.io]
    resources: [clusterdeployments]
    verbs: [get, list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: windlass-hive
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: windlass-hive}
subjects:
  - {kind: ServiceAccount, name: windlass}
---
# Each cluster's Secret has another name. So bind this role only in the namespaces of your clusters.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: windlass-hive-logins
rules:
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get]
