# `windlass apply --example cluster-update` prints a file with all its options.
name: monthly-update
workflow: cluster-update
options:
  to: 4.18.5
clusters:
  - acm: in-cluster
    serviceAccount: windlass
    # The hub lists itself, and the pod refuses to maintain it.
    selector: "!local-cluster"
