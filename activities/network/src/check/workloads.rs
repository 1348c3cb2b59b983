//! Users' own objects that hold a migration up, or stop working after it.

use std::collections::BTreeMap;
use std::fmt::Display;

use serde::Deserialize as _;
use serde_json::Value;
use windlass_cluster::views::{AdmissionRequest, DaemonSet, LabelSelector, Service, View, Webhook};
use windlass_openshift::preflight::webhooks::{CREATE_POD, ON_NODES};

use super::facts::{items, text};
use super::{ByMode, CheckMigration, DAEMON_SETS, NetworkFacts};
use crate::egress::named;

/// The vendor's limit for a webhook's timeout during the migration, and the API's default.
const SHORT_TIMEOUT: u32 = 3;
const DEFAULT_TIMEOUT: u32 = 10;

/// The labels by which a policy admits routers, in pods or on the hosts' network.
const ROUTER_LABELS: [(&str, &str); 4] = [
    ("kubernetes.io/metadata.name", "openshift-ingress"),
    ("network.openshift.io/policy-group", "ingress"),
    ("policy-group.network.openshift.io/ingress", ""),
    ("policy-group.network.openshift.io/host-network", ""),
];

/// The same for the API servers, which call webhooks.
const API_SERVER_LABELS: [(&str, &str); 2] = [
    ("kubernetes.io/metadata.name", "openshift-kube-apiserver"),
    ("policy-group.network.openshift.io/host-network", ""),
];

/// What the network operator creates in the new plugin's namespace.
const PLUGIN_OBJECTS: [AdmissionRequest; 7] = [
    CREATE_POD,
    AdmissionRequest::namespaced("CREATE", "apps", "daemonsets"),
    AdmissionRequest::namespaced("CREATE", "apps", "deployments"),
    AdmissionRequest::namespaced("CREATE", "", "configmaps"),
    AdmissionRequest::namespaced("CREATE", "", "serviceaccounts"),
    AdmissionRequest::namespaced("CREATE", "", "services"),
    AdmissionRequest::cluster_scoped("CREATE", "", "namespaces"),
];

pub(super) fn check(asked: &CheckMigration, facts: &NetworkFacts, found: &mut ByMode) {
    let hooks: Vec<&str> = facts
        .webhooks
        .iter()
        .filter(|hook| holds_up(hook, facts))
        .map(|hook| hook.name.as_str())
        .collect();
    found.offline.warnings.extend(line(
        "admission webhooks that run in pods are unreachable after the switch, and can keep pods \
         from being created",
        &hooks,
        &format!(
            "ask their owners to exempt namespaces with the label openshift.io/run-level, or to \
             set failurePolicy Ignore and timeoutSeconds {SHORT_TIMEOUT}"
        ),
    ));

    let routers: Vec<&str> = facts.egress_routers.iter().map(String::as_str).collect();
    let what = "egress router pods only work on OpenShift SDN";
    found.offline.warnings.extend(line(
        what,
        &routers,
        "replace them with an EgressRouter afterwards",
    ));
    found.live.blockers.extend(line(
        what,
        &routers,
        "the operator refuses a live migration until they are removed",
    ));

    let daemons: Vec<&str> =
        facts.old_daemons.iter().filter(|daemons| !is_operators(daemons)).map(View::name).collect();
    let namespace = asked.from.namespace();
    let what = &format!("{namespace} has DaemonSets that are not the network operator's");
    found.offline.warnings.extend(line(
        what,
        &daemons,
        "they are deleted with the namespace, so move those you need",
    ));
    found.live.block_acceptably(
        DAEMON_SETS,
        line(what, &daemons, "a live migration does not finish until they are removed"),
    );

    let roles = facts.cluster_roles.iter().filter(|role| loses_egress_rights(role));
    found.both.warnings.extend(line(
        "cluster roles allow changing egress network policies, but not the egress firewalls that \
         replace them",
        &roles.map(|role| text(&role["metadata"]["name"])).collect::<Vec<_>>(),
        "add egressfirewalls of k8s.ovn.org to them",
    ));
    check_policies(facts, found);
}

fn line(what: &str, names: &[impl Display], remedy: &str) -> Option<String> {
    (!names.is_empty()).then(|| format!("{what}: {}; {remedy}", named(names)))
}

fn check_policies(facts: &NetworkFacts, found: &mut ByMode) {
    let cut_off: Vec<String> = facts
        .services
        .iter()
        .filter(|service| loses_clients(service, &facts.network_policies))
        .map(|service| format!("{}/{}", service.namespace_name(), service.name()))
        .collect();
    found.both.warnings.extend(line(
        "network policies will also apply to pods that call these services by their external IPs",
        &cut_off,
        "admit the namespaces of those pods",
    ));
    found.both.warnings.extend(line(
        "network policies admit no traffic from openshift-ingress in these namespaces",
        &closed_to(&ROUTER_LABELS, &facts.network_policies),
        "where they serve routes, admit namespaces with the label \
         policy-group.network.openshift.io/ingress",
    ));
    let mut closed = closed_to(&API_SERVER_LABELS, &facts.network_policies);
    closed.retain(|namespace| {
        let mut services = facts.webhooks.iter().flat_map(|hook| &hook.client_config.service);
        services.any(|service| service.namespace == *namespace)
    });
    found.both.warnings.extend(line(
        "network policies keep the API servers from the webhooks in these namespaces",
        &closed,
        "admit namespaces with the label policy-group.network.openshift.io/host-network",
    ));
}

/// Whether it has an external IP, and its pods don't admit every namespace.
fn loses_clients(service: &Service, policies: &[Value]) -> bool {
    let spec = &service.spec;
    if spec.external_ips.is_empty() || spec.selector.is_empty() {
        return false;
    }
    let of_its_pods = policies.iter().filter(|policy| {
        let pods = LabelSelector::deserialize(&policy["spec"]["podSelector"]).unwrap_or_default();
        policy["metadata"]["namespace"] == service.namespace_name()
            && pods.selects(Some(&spec.selector))
    });
    !closed_to(&[], of_its_pods).is_empty()
}

/// Whether the release, one of its operators or the API server maintains the object.
fn is_platforms(object: &Value) -> bool {
    let meta = &object["metadata"];
    let annotations = meta["annotations"].as_object().into_iter();
    let is_marked = annotations.flat_map(|all| all.keys()).any(|key| {
        key.starts_with("include.release.openshift.io/")
            || key == "rbac.authorization.kubernetes.io/autoupdate"
    });
    let mut owners = items(&meta["ownerReferences"]).iter();
    is_marked
        || owners.any(|owner| text(&owner["apiVersion"]).starts_with("operator.openshift.io/"))
}

/// Whether it can keep the new plugin from starting. Its namespace gets the labels of the old one.
fn holds_up(hook: &Webhook, facts: &NetworkFacts) -> bool {
    let labels = facts.namespace.as_ref().and_then(|old| old.metadata.labels.as_ref());
    let intercepts = |requests: &[AdmissionRequest]| {
        hook.object_selector.selects(None) && requests.iter().any(|one| hook.intercepts(*one))
    };
    let needed = if hook.fails_closed() {
        &PLUGIN_OBJECTS[..]
    } else if hook.timeout_seconds.unwrap_or(DEFAULT_TIMEOUT) > SHORT_TIMEOUT {
        &[CREATE_POD]
    } else {
        return false;
    };
    hook.client_config.service.is_some()
        && (intercepts(&ON_NODES) || hook.namespace_selector.selects(labels) && intercepts(needed))
}

fn is_operators(daemons: &DaemonSet) -> bool {
    matches!(daemons.name(), "sdn" | "sdn-controller" | "ovnkube-node" | "ovnkube-master")
        || daemons.metadata.owner_references.iter().flatten().any(|owner| owner.kind == "Network")
}

/// An aggregated role only repeats the rules of others.
fn loses_egress_rights(role: &Value) -> bool {
    let changes = |resource: &str| {
        let rules = items(&role["rules"])
            .iter()
            .filter(|rule| items(&rule["resources"]).iter().any(|name| name == resource));
        rules
            .flat_map(|rule| items(&rule["verbs"]))
            .any(|verb| !matches!(text(verb), "get" | "list" | "watch"))
    };
    let is_own = !is_platforms(role) && role["aggregationRule"].is_null();
    is_own && changes("egressnetworkpolicies") && !changes("egressfirewalls")
}

/// The namespaces that restrict incoming traffic and have no rule for a namespace with these labels.
fn closed_to<'a>(
    labels: &[(&str, &str)],
    policies: impl IntoIterator<Item = &'a Value>,
) -> Vec<&'a str> {
    let labels =
        labels.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    let is_source = |peer: &Value| {
        LabelSelector::deserialize(&peer["namespaceSelector"])
            .is_ok_and(|selector| selector.selects(Some(&labels)))
            || peer["ipBlock"]["cidr"] == "0.0.0.0/0"
    };
    let admits = |rule: &Value| {
        items(&rule["from"]).is_empty() || items(&rule["from"]).iter().any(is_source)
    };
    let mut open: BTreeMap<&str, bool> = BTreeMap::new();
    for policy in policies {
        let namespace = text(&policy["metadata"]["namespace"]);
        let types = items(&policy["spec"]["policyTypes"]);
        if !is_platforms(policy) && (types.is_empty() || types.iter().any(|kind| kind == "Ingress"))
        {
            *open.entry(namespace).or_default() |=
                items(&policy["spec"]["ingress"]).iter().any(admits);
        }
    }
    open.into_iter().filter(|(_, open)| !open).map(|(namespace, _)| namespace).collect()
}
