//! Where a dump has the facts that checks read.

use windlass_activities::preflight::{Fact, Listing};
use windlass_sim::store::ResourceType;
use windlass_sim::store::resources as r;

use DumpPart::{Alerts, All, FieldOwners, Live, Named, Unsupported, Updates, Within};

#[derive(Clone, Copy)]
pub(super) enum DumpPart {
    All(&'static ResourceType),
    /// In a namespace, or in all if that is empty.
    Within(&'static ResourceType, &'static str),
    /// By namespace and name.
    Named(&'static ResourceType, &'static str, &'static str),
    /// `managedFields`, which `oc get` leaves out by default.
    FieldOwners,
    /// The updates that the cluster is offered.
    Updates,
    /// A saved answer of Prometheus or Alertmanager.
    Alerts,
    /// Something that no dump has.
    Live(&'static str),
    /// The plural of a kind that the simulator does not know, and so drops from a dump.
    Unsupported(&'static str),
}

const MACHINE_API: &str = "openshift-machine-api";
const MANAGED: &str = "openshift-config-managed";
const API_OPERATOR: &str = "openshift-kube-apiserver-operator";
const HOSTS: &str = "whether the hosts can be reached";

/// The checks of options and migrations that ask a running system, each with what it asks.
pub(super) const LIVE_CHECKS: &[(&str, &str)] = &[
    ("etcd-backup", HOSTS),
    ("hooks", "whether the hooks can use the cluster"),
    ("reboots", HOSTS),
    ("rhel-hosts", HOSTS),
    ("token", "how long a login lasts"),
    ("tunnels", "the security groups of the cloud"),
];

/// What a dump must have for a kind that a row lists.
pub(super) fn part_of(listing: &Listing) -> DumpPart {
    let group = listing.permission().group;
    let plural = listing.resource.plural;
    let version = listing.resource.api_version.rsplit('/').next();
    match r::find(group, version.unwrap_or_default(), plural) {
        Some(resource) => Within(resource, listing.vital_namespace.unwrap_or_default()),
        None => Unsupported(plural),
    }
}

/// What a dump must have for this fact, apart from the ClusterVersion, which every dump has.
pub(super) fn parts_of(fact: Fact) -> Vec<DumpPart> {
    match fact {
        Fact::Acknowledgements => vec![
            Named(&r::CONFIGMAPS, MANAGED, "admin-gates"),
            Named(&r::CONFIGMAPS, "openshift-config", "admin-acks"),
        ],
        Fact::Alerts => vec![Alerts],
        Fact::Budgets => vec![All(&r::PDBS)],
        Fact::ClockSkew => vec![Live("the cluster's clock")],
        Fact::Credentials => vec![
            All(&r::CLOUDCREDENTIALS),
            All(&r::INFRASTRUCTURES),
            Within(&r::SECRETS, "kube-system"),
        ],
        Fact::Etcd => {
            vec![All(&r::ETCDS), Named(&r::CONFIGMAPS, "openshift-etcd", "etcd-endpoints")]
        }
        Fact::FailedSettings => vec![All(&r::KUBELETCONFIGS), All(&r::CONTAINERRUNTIMECONFIGS)],
        Fact::FieldOwners => vec![FieldOwners],
        Fact::HealthChecks => vec![Within(&r::MACHINEHEALTHCHECKS, MACHINE_API)],
        Fact::Installed => vec![All(&r::CLUSTERSERVICEVERSIONS)],
        Fact::Lock => vec![Live("whether windlass is working on the cluster")],
        Fact::Mirror => vec![Live("what the mirror has")],
        Fact::Network => vec![All(&r::NETWORKS_CONFIG)],
        Fact::Nodes => vec![All(&r::NODES)],
        Fact::OfferedUpdates => vec![Updates],
        Fact::Operators => vec![All(&r::CLUSTEROPERATORS)],
        Fact::Options | Fact::Policies | Fact::Version => Vec::new(),
        Fact::OwnImages | Fact::RenderedConfigs => vec![All(&r::MACHINECONFIGS)],
        Fact::Permissions => vec![Live("the permissions of a login")],
        Fact::Platform => vec![All(&r::INFRASTRUCTURES)],
        Fact::Pods => vec![All(&r::PODS)],
        Fact::Pools => vec![All(&r::MACHINECONFIGPOOLS)],
        Fact::Registries => vec![
            All(&r::IMAGECONTENTSOURCEPOLICIES),
            All(&r::IMAGEDIGESTMIRRORSETS),
            All(&r::IMAGETAGMIRRORSETS),
            All(&r::IMAGES_CONFIG),
        ],
        Fact::Replicas => vec![
            Within(&r::DEPLOYMENTS, "openshift-image-registry"),
            Within(&r::DEPLOYMENTS, "openshift-ingress"),
            Within(&r::DEPLOYMENTS, "openshift-monitoring"),
            Within(&r::STATEFULSETS, "openshift-monitoring"),
        ],
        Fact::Signatures => vec![Within(&r::CONFIGMAPS, MANAGED)],
        Fact::Signers => vec![
            Named(&r::SECRETS, API_OPERATOR, "kube-apiserver-to-kubelet-signer"),
            Named(&r::SECRETS, API_OPERATOR, "loadbalancer-serving-signer"),
            Named(&r::SECRETS, "openshift-kube-controller-manager-operator", "csr-signer-signer"),
        ],
        Fact::Webhooks => vec![All(&r::WEBHOOKS), All(&r::MUTATINGWEBHOOKS)],
    }
}
