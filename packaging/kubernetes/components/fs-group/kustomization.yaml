# Lets the pod write to its volume. OpenShift assigns a group itself, and refuses this one.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - patch: |
      apiVersion: apps/v1
      kind: StatefulSet
      metadata: {name: windlass}
      spec:
        template:
          spec:
            securityContext: {fsGroup: 1001}
