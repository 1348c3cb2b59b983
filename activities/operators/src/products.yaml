# The rules that windlass ships. docs/update/operators.md describes the format.
operators:
  kubevirt-hyperconverged:
    name: OpenShift Virtualization
    moves: [before, between, after]
    hold:
      apiVersion: hco.kubevirt.io/v1beta1
      resource: hyperconvergeds
      field: spec.workloadUpdateStrategy.workloadUpdateMethods
      value: []
    ready:
      apiVersion: hco.kubevirt.io/v1beta1
      resource: hyperconvergeds
      fields:
        status.versions[name=operator].version: "{version}"
        status.conditions[type=Available].status: "True"
        status.conditions[type=Upgradeable].status: "True"
        status.conditions[type=Progressing].status: "False"
        status.conditions[type=Degraded].status: "False"
    restarts: its pods; VMs migrate before the pools
    minutes: 10

  odf-operator:
    name: OpenShift Data Foundation
    channel: stable-{release}
    manages:
      - cephcsi-operator
      - cnsa-dependencies
      - csi-addons
      - ibm-storage-odf-operator
      - mcg-operator
      - noobaa-operator
      - ocs-client-operator
      - ocs-operator
      - ocs-tls-profiles
      - odf-csi-addons-operator
      - odf-dependencies
      - odf-external-snapshotter-operator
      - odf-prometheus-operator
      - recipe
      - rook-ceph-operator
    before: &storage
      - apiVersion: ocs.openshift.io/v1
        resource: storageclusters
        fields:
          status.phase: Ready
      - apiVersion: ceph.rook.io/v1
        resource: cephclusters
        fields:
          status.ceph.health: HEALTH_OK
    ready: *storage
    restarts: Ceph daemons
    minutes: 30

  # Data Foundation's part for IBM Storage Scale, which can also be installed without it.
  cnsa-dependencies:
    manages: ibm-spectrum-scale-operator

  local-storage-operator:
    name: Local Storage Operator

  advanced-cluster-management:
    name: Advanced Cluster Management
    # Its channels are in activities/common/src/release/engine.rs.
    manages: multicluster-engine
    ready:
      apiVersion: operator.open-cluster-management.io/v1
      resource: multiclusterhubs
      fields:
        status.phase: Running
        status.currentVersion: "{version}"
    restarts: the hub, and agents on managed clusters
    minutes: 15

  multicluster-engine:
    name: multicluster engine
    # Its channels are in activities/common/src/release/engine.rs.
    ready:
      apiVersion: multicluster.openshift.io/v1
      resource: multiclusterengines
      fields:
        status.phase: Available
        status.currentVersion: "{version}"
    restarts: the HyperShift operator, and agents on managed clusters
    minutes: 10

  cluster-logging:
    name: OpenShift Logging
    by_hand:
      version: 6.0.0
      why: logging 6 has another API, to which the configuration must be migrated
    restarts: log collectors

  # It waits for a pool that has an update ahead, so its nodes are checked before and after the pools.
  sriov-network-operator:
    name: SR-IOV Network Operator
    before:
      apiVersion: sriovnetwork.openshift.io/v1
      resource: sriovnetworknodestates
      fields:
        status.syncStatus: Succeeded
    restarts: its daemons; may drain and reboot nodes at once, or after a hop when their pool is done
    drains: true

  kubernetes-nmstate-operator:
    name: Kubernetes NMState
    ready:
      apiVersion: nmstate.io/v1
      resource: nodenetworkconfigurationpolicies
      fields:
        status.conditions[type=Degraded].status: "False"
        status.conditions[type=Progressing].status: "False"
    restarts: its handlers, which apply every network policy again
    minutes: 5

  numaresources-operator:
    name: NUMA Resources Operator
    restarts: its pods; may reboot the nodes of pools that are not paused
