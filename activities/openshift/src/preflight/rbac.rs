//! The permissions that the preflight needs, and those that it checks for the run.

use std::collections::BTreeSet;

use windlass_common::card::Card;
use windlass_common::rbac::{
    CONFIG, LEASE, LIST_HEALTH_CHECKS, LIST_OS_CONFIGS, LIST_POOLS, OPERATOR_GROUP, Permission,
    READ_VERSION, on, within,
};

use super::facts::Listing;
use super::row::listings;
use super::shared::BEFORE_REBOOTS;
use super::table::of_scopes;
use super::{CHECKS, CheckRow};
use crate::node_health::LIST_NODE_CHECKS;
use crate::rendering::{LIST_SETTINGS, READ_RENDERED};

/// A login without one of these can't start an update, even if a check does without it.
pub(super) const REQUIRED_READS: &[Permission] = &[
    READ_VERSION,
    on("list", CONFIG, "clusteroperators"),
    LIST_POOLS,
    on("list", "", "nodes"),
    LIST_OS_CONFIGS,
    LIST_NODE_CHECKS,
    on("list", "apiserver.openshift.io", "apirequestcounts"),
];

/// What the checks of any run that drains nodes need. The updates require it.
const DRAIN_READS: &[Permission] =
    &[on("list", "", "pods"), on("list", "policy", "poddisruptionbudgets"), LIST_HEALTH_CHECKS];

/// Optional preflight reads, like the next two lists. A check without its input reports the missing
/// permission.
pub(super) const OPTIONAL_READS: &[Permission] = &[
    on("list", CONFIG, "imagedigestmirrorsets"),
    on("list", OPERATOR_GROUP, "imagecontentsourcepolicies"),
    crate::registry::READ_RESTRICTIONS[0],
    crate::registry::READ_RESTRICTIONS[1],
    crate::registry::READ_IMAGE_POLICIES[0],
    crate::registry::READ_IMAGE_POLICIES[1],
    on("get", CONFIG, "networks").named("cluster"),
    on("get", CONFIG, "proxies").named("cluster"),
    on("list", "operators.coreos.com", "clusterserviceversions"),
    LEASE[0],
];

const REBOOT_READS: &[Permission] = &[
    on("get", CONFIG, "infrastructures").named("cluster"),
    on("get", "operator.openshift.io", "etcds").named("cluster"),
    READ_RENDERED,
    LIST_SETTINGS[0],
    LIST_SETTINGS[1],
    within("openshift-etcd", "get", "", "configmaps").named("etcd-endpoints"),
    within("openshift-image-registry", "list", "apps", "deployments"),
    within("openshift-ingress", "list", "apps", "deployments"),
    within("openshift-monitoring", "list", "apps", "deployments"),
    within("openshift-monitoring", "list", "apps", "statefulsets"),
    within("openshift-image-registry", "list", "apps", "statefulsets"),
    within("openshift-ingress", "list", "apps", "statefulsets"),
];

const WEBHOOK_READS: &[Permission] = &[
    on("list", ADMISSION, "mutatingwebhookconfigurations"),
    on("list", ADMISSION, "validatingwebhookconfigurations"),
    on("list", "", "namespaces"),
];

const ADMISSION: &str = "admissionregistration.k8s.io";

/// The permissions for the kinds that these rows list.
pub(super) fn of_lists<'a>(rows: impl IntoIterator<Item = &'a CheckRow>) -> Vec<Permission> {
    listings(rows, false).iter().map(Listing::permission).collect()
}

/// For `shared::before_reboots`.
pub fn before_reboots() -> Vec<Permission> {
    let lists = of_lists(of_scopes(BEFORE_REBOOTS));
    [DRAIN_READS, REBOOT_READS, WEBHOOK_READS, &lists].concat()
}

/// For `shared::before_new_pods`. A webhook's pods can be in any namespace.
pub fn before_new_pods() -> Vec<Permission> {
    let backends = [on("list", "", "services"), on("list", "", "pods")];
    [WEBHOOK_READS, &backends].concat()
}

/// The activities whose permissions the preflight can check.
pub struct RunActivities {
    /// Those whose permissions every run needs.
    pub required: Vec<Card>,
    /// All that an input may name instead.
    pub known: Vec<Card>,
}

impl RunActivities {
    /// The permissions that the login must have. Optional reads and Secrets never block a run.
    pub fn permissions(&self, named: &[String]) -> BTreeSet<Permission> {
        let is_named = |card: &&Card| named.iter().any(|name| name == card.name());
        let cards: Vec<&Card> = if named.is_empty() {
            self.required.iter().collect()
        } else {
            self.known.iter().filter(is_named).collect()
        };
        let permissions = cards.into_iter().flat_map(Card::permissions);
        let mut optional =
            [OPTIONAL_READS, REBOOT_READS, WEBHOOK_READS, &of_lists(CHECKS)].concat();
        optional.retain(|permission| !REQUIRED_READS.contains(permission));
        permissions
            .filter(|permission| !optional.contains(permission) && !permission.is_on_secrets())
            .collect()
    }
}
