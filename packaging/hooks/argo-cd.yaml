# Keeps Argo CD from undoing the run's changes, and waits for the Application afterwards.
#
# An update's release and channel last. If Argo CD manages the ClusterVersion, the gate
# `commit-version` opens before the freeze ends: commit both first, or Argo CD writes the old
# release back and every node reboots into it. If the run ends early after a hop, or with pools
# paused, the Application stays frozen: see `windlass leftovers`.
#
# Change the Application's name and namespace. Argo CD calls the annotation an alpha feature, and
# it freezes the whole Application. For one in another cluster, use a command that runs `oc`. An
# ApplicationSet removes the annotation, and the run then stops at `undone-1`. Give it this first:
#
#   spec: {preservedFields: {annotations: [argocd.argoproj.io/skip-reconcile]}}
hooks:
- name: freeze-argo
  before: run
  patch:
    api_version: argoproj.io/v1alpha1
    resource: applications
    namespace: openshift-gitops
    name: cluster-config
    set: {metadata: {annotations: {argocd.argoproj.io/skip-reconcile: "true"}}}
- name: argo-in-sync
  after: run
  optional: true
  wait:
    api_version: argoproj.io/v1alpha1
    resource: applications
    namespace: openshift-gitops
    name: cluster-config
    until: {status: {sync: {status: Synced}, health: {status: Healthy}}}
    # A frozen Application keeps its old status.
    changes: status.reconciledAt
