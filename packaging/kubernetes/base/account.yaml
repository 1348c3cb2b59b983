apiVersion: v1
kind: ServiceAccount
metadata:
  name: windlass
---
# The id of the cluster that the pod runs in. Without it, the pod maintains no cluster.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: windlass-own-cluster
rules:
  - apiGroups: [config.openshift.io]
    resources: [clusterversions]
    resourceNames: [version]
    verbs: [get]
  - apiGroups: [""]
    resources: [namespaces]
    resourceNames: [kube-system]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: windlass-own-cluster
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: windlass-own-cluster}
subjects:
  - {kind: ServiceAccount, name: windlass}
