//! Checks for cluster services that depend on one node: webhooks and single replicas.

use std::collections::BTreeSet;

use windlass_cluster::views::{LabelSelector, Pod, Service, View as _};

use super::{Check, CheckFindings, Facts, Preflight, count};

/// The platform's namespace prefix; its webhooks recover on their own.
const PLATFORM: &str = "openshift-";

/// Webhooks that fail closed have more than one pod, on more than one node.
pub(super) fn webhooks(facts: &Facts, _: &Preflight) -> Check {
    let mut found = CheckFindings::default();
    let mut judged = 0;
    for (configuration, hook) in facts
        .webhooks
        .all()
        .iter()
        .filter(|(_, hook)| hook.fails_closed())
    {
        let Some(service) = hook
            .client_config
            .service
            .as_ref()
            .filter(|to| !to.namespace.starts_with(PLATFORM))
        else {
            continue;
        };
        let Some(answering) = behind(facts, &service.namespace, &service.name) else {
            continue;
        };
        judged += 1;
        let nodes: BTreeSet<&str> = answering
            .iter()
            .filter_map(|pod| pod.spec.node_name.as_deref())
            .collect();
        let who = format!(
            "webhook {} of {configuration} blocks requests while service {}/{} is down",
            hook.name, service.namespace, service.name
        );
        match (answering.as_slice(), nodes.len()) {
            ([], _) if hook.guards_drains() => {
                found.block([format!("{who}, and it has no ready pod")]);
            }
            ([], _) => found.warn([format!("{who}, and it has no ready pod")]),
            ([one], _) if facts.nodes.len() > 1 => {
                found.warn([format!(
                    "{who}, and its only pod is {}, {}",
                    one.name(),
                    on(&nodes)
                )]);
            }
            (several, 1) if facts.nodes.len() > 1 => {
                found.warn([format!(
                    "{who}, and all its {} pods are {}",
                    several.len(),
                    on(&nodes)
                )]);
            }
            _ => {}
        }
    }
    found.unread("webhooks", &facts.webhooks);
    found.unread("services", &facts.services);
    found.fine(match judged {
        0 => "no webhook outside the platform has failurePolicy Fail".to_owned(),
        _ => format!(
            "{} with failurePolicy Fail, each with pods on several nodes",
            count(judged, "webhook")
        ),
    });
    found.judge(
        "webhooks",
        "webhooks with failurePolicy Fail stay up while nodes reboot",
        "ask the owner to add a replica on another node, or to set failurePolicy Ignore during \
         the update",
    )
}

fn on(nodes: &BTreeSet<&str>) -> String {
    nodes
        .first()
        .map_or_else(|| "on no node".to_owned(), |node| format!("on {node}"))
}

/// The ready pods behind a service; `None` if it has no selector.
fn behind<'a>(facts: &'a Facts, namespace: &str, name: &str) -> Option<Vec<&'a Pod>> {
    let is_it =
        |service: &&Service| service.namespace_name() == namespace && service.name() == name;
    let labels = match facts.services.seen()?.iter().find(is_it) {
        Some(service) if service.spec.selector.is_empty() => return None,
        Some(service) => service.spec.selector.clone(),
        None => return Some(Vec::new()),
    };
    let selector = LabelSelector {
        match_labels: labels,
        ..LabelSelector::default()
    };
    let answers = |pod: &&Pod| {
        pod.namespace_name() == namespace
            && pod.is_ready()
            && selector.selects(pod.metadata.labels.as_ref())
    };
    Some(facts.pods.iter().filter(answers).collect())
}

/// Ingress, registry and monitoring have more than one replica.
pub(super) fn single_replicas(facts: &Facts, _: &Preflight) -> Check {
    let mut found = CheckFindings::default();
    if facts.nodes.len() > 1 {
        let single = facts
            .replicas
            .all()
            .iter()
            .filter(|component| component.wished == 1);
        found.warn(single.map(|one| {
            format!(
                "{}/{} has a single replica: it is down while its node drains",
                one.namespace, one.name
            )
        }));
    }
    found.unread("replicas", &facts.replicas);
    found.fine(match facts.nodes.len() {
        1 => "single node: nothing has a second replica".to_owned(),
        _ => format!(
            "each of these workloads has several replicas: {}",
            facts.replicas.all().len()
        ),
    });
    found.judge(
        "single-replicas",
        "ingress, registry and monitoring survive the drain of a node",
        "add a second replica, or announce the downtime",
    )
}
