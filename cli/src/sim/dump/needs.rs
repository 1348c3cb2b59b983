//! What each check reads. The ClusterVersion goes without saying.

use windlass_sim::store::ResourceType;
use windlass_sim::store::resources as r;

use DumpPart::{All, FieldOwners, Live, Named, Updates, Within};

#[derive(Clone, Copy)]
pub(super) enum DumpPart {
    All(&'static ResourceType),
    /// In a namespace.
    Within(&'static ResourceType, &'static str),
    /// By namespace and name.
    Named(&'static ResourceType, &'static str, &'static str),
    /// `managedFields`, which `oc get` leaves out by default.
    FieldOwners,
    /// The updates that the cluster is offered.
    Updates,
    /// Something that no dump has.
    Live(&'static str),
}

const POOLS: DumpPart = All(&r::MACHINECONFIGPOOLS);
const NODES: DumpPart = All(&r::NODES);
const PODS: DumpPart = All(&r::PODS);
const PDBS: DumpPart = All(&r::PDBS);
const PLATFORM: DumpPart = All(&r::INFRASTRUCTURES);
const MACHINE_API: &str = "openshift-machine-api";
const MANAGED: &str = "openshift-config-managed";
const API_OPERATOR: &str = "openshift-kube-apiserver-operator";
const GATES: DumpPart = Named(&r::CONFIGMAPS, MANAGED, "admin-gates");
const ACKS: DumpPart = Named(&r::CONFIGMAPS, "openshift-config", "admin-acks");
const MACHINE_CHECKS: DumpPart = Within(&r::MACHINEHEALTHCHECKS, MACHINE_API);
const LOGIN: DumpPart = Live("the permissions of a login");
const HOSTS: DumpPart = Live("whether the hosts can be reached");

/// Without these, a check's findings mean nothing.
pub(super) const TO_JUDGE: &[(&str, &[DumpPart])] = &[
    ("access", &[LOGIN]),
    ("acknowledgements", &[GATES, ACKS]),
    ("alerts", &[Live("which alerts are firing")]),
    ("capacity", &[NODES, POOLS]),
    ("clock", &[Live("the cluster's clock")]),
    (
        "credentials",
        &[
            All(&r::CLOUDCREDENTIALS),
            PLATFORM,
            Within(&r::SECRETS, "kube-system"),
        ],
    ),
    ("etcd-backup", &[HOSTS]),
    ("hooks", &[Live("whether the hooks can use the cluster")]),
    (
        "lock",
        &[Live("whether windlass is working on the cluster")],
    ),
    ("mirror", &[Live("what the mirror has")]),
    ("nodes", &[NODES, POOLS]),
    ("operators", &[All(&r::CLUSTEROPERATORS)]),
    (
        "out-of-band",
        &[NODES, PLATFORM, Within(&r::BAREMETALHOSTS, MACHINE_API)],
    ),
    ("path", &[Updates]),
    ("pools", &[POOLS]),
    ("reboots", &[HOSTS]),
    ("release-signature", &[Within(&r::CONFIGMAPS, MANAGED)]),
    ("rhel-hosts", &[HOSTS]),
    ("risks", &[Updates]),
    ("token", &[Live("how long a login lasts")]),
    ("tunnels", &[Live("the security groups of the cloud")]),
];

/// Without these, its findings count, but it can't pass. Neither can a check that is in no list.
pub(super) const TO_PASS: &[(&str, &[DumpPart])] = &[
    ("backup", &[]),
    ("budgets", &[PDBS, PODS, NODES]),
    ("capacity", &[PODS]),
    (
        "certificates",
        &[
            Named(
                &r::SECRETS,
                API_OPERATOR,
                "kube-apiserver-to-kubelet-signer",
            ),
            Named(&r::SECRETS, API_OPERATOR, "loadbalancer-serving-signer"),
            Named(
                &r::SECRETS,
                "openshift-kube-controller-manager-operator",
                "csr-signer-signer",
            ),
        ],
    ),
    ("cordons", &[NODES]),
    ("enforce-pause", &[]),
    (
        "etcd",
        &[
            NODES,
            All(&r::ETCDS),
            Named(&r::CONFIGMAPS, "openshift-etcd", "etcd-endpoints"),
        ],
    ),
    (
        "evictable",
        &[
            NODES,
            PODS,
            PDBS,
            All(&r::PERSISTENTVOLUMES),
            All(&r::VIRTUALMACHINEINSTANCES),
        ],
    ),
    ("freeze", &[]),
    (
        "health-checks",
        &[MACHINE_CHECKS, All(&r::NODEHEALTHCHECKS)],
    ),
    ("hosted-clusters", &[All(&r::HOSTEDCLUSTERS), PODS]),
    ("images", &[NODES]),
    ("installed-operators", &[All(&r::CLUSTERSERVICEVERSIONS)]),
    ("kernel-modules", &[NODES]),
    ("leftovers", &[NODES, POOLS]),
    ("os-images", &[POOLS, All(&r::MACHINECONFIGS)]),
    ("platform", &[PLATFORM, All(&r::NETWORKS_CONFIG)]),
    ("reconcilers", &[POOLS, MACHINE_CHECKS, FieldOwners]),
    ("removed-apis", &[All(&r::APIREQUESTCOUNTS)]),
    (
        "rendered-configs",
        &[
            NODES,
            POOLS,
            All(&r::MACHINECONFIGS),
            All(&r::KUBELETCONFIGS),
            All(&r::CONTAINERRUNTIMECONFIGS),
        ],
    ),
    ("signing-requests", &[All(&r::CERTIFICATESIGNINGREQUESTS)]),
    (
        "single-replicas",
        &[
            NODES,
            Within(&r::DEPLOYMENTS, "openshift-image-registry"),
            Within(&r::DEPLOYMENTS, "openshift-ingress"),
            Within(&r::DEPLOYMENTS, "openshift-monitoring"),
            Within(&r::STATEFULSETS, "openshift-monitoring"),
        ],
    ),
    (
        "storage",
        &[All(&r::CEPHCLUSTERS), All(&r::PERSISTENTVOLUMES)],
    ),
    ("upgradeable", &[All(&r::CLUSTEROPERATORS), POOLS]),
    ("version", &[]),
    (
        "webhooks",
        &[
            All(&r::WEBHOOKS),
            All(&r::MUTATINGWEBHOOKS),
            All(&r::SERVICES),
            PODS,
        ],
    ),
    ("window", &[]),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_check_of_an_update_says_what_it_reads() {
        for check in windlass_activities::preflight::catalogue() {
            let mut listed = TO_JUDGE.iter().chain(TO_PASS);
            assert!(listed.any(|(id, _)| *id == check.id), "{}", check.id);
        }
    }
}
