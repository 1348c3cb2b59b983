apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - namespace.yaml
  - account.yaml
  - service.yaml
  - statefulset.yaml
labels:
  - pairs: {app.kubernetes.io/name: windlass}
    includeSelectors: true
