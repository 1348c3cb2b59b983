# `windlass serve` on a management cluster. Copy this directory and edit this file.
# See docs/teams/monitoring.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: windlass-system

resources:
  - base

components:
  # Keep those of the hubs that your files name.
  - components/acm
  # - components/hive
  # - components/cluster-api
  # Needed except on OpenShift.
  # - components/fs-group

images:
  - name: windlass
    newName: registry.example.com/windlass
    newTag: 0.8.0

configMapGenerator:
  # The maintenance files, and the windows, hooks and scripts that they name.
  - name: windlass-files
    files:
      - files/update.yaml

# The server reads a file at each use, so a change needs no new pod.
generatorOptions:
  disableNameSuffixHash: true

patches:
  # The address that people use, such as that of a passthrough route.
  - patch: |
      apiVersion: apps/v1
      kind: StatefulSet
      metadata: {name: windlass}
      spec:
        template:
          spec:
            containers:
              - name: windlass
                env:
                  - {name: URL, value: "https://localhost:8642"}
