# Not `windlass`: whoever maintains this cluster may read the Secrets there.
apiVersion: v1
kind: Namespace
metadata:
  name: windlass-system
  labels:
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/warn: restricted
