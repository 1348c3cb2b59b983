//! Checks of admission webhooks, each judged by the requests that it reaches.

use std::collections::{BTreeMap, BTreeSet};

use windlass_cluster::views::{AdmissionRequest, LabelSelector, Pod, Service, View, Webhook};
use windlass_common::check::FindingKey;
use windlass_common::text::plural::count;

use super::{CheckFindings, CheckOutcome, Facts, Preflight};

pub const CREATE_POD: AdmissionRequest = AdmissionRequest::namespaced("CREATE", "", "pods");

/// What it takes to replace a pod. The object selector sees the pod's labels.
const ON_PODS: [AdmissionRequest; 3] = [
    CREATE_POD,
    AdmissionRequest::namespaced("DELETE", "", "pods"),
    AdmissionRequest::namespaced("UPDATE", "", "pods/status"),
];

/// Also needed for that. Their objects have no labels.
const ABOUT_PODS: [AdmissionRequest; 2] = [
    AdmissionRequest::namespaced("CREATE", "", "pods/eviction"),
    AdmissionRequest::namespaced("CREATE", "", "pods/binding"),
];

/// What it takes to cordon a node, and for the node to come back.
pub const ON_NODES: [AdmissionRequest; 2] = [
    AdmissionRequest::cluster_scoped("UPDATE", "", "nodes"),
    AdmissionRequest::cluster_scoped("UPDATE", "", "nodes/status"),
];

/// A webhook that fails closed, and runs in pods.
struct ClosedHook<'a> {
    hook: &'a Webhook,
    /// The start of a finding.
    subject: String,
    /// The ready pods behind its service.
    endpoints: Vec<&'a Pod>,
    /// The namespaces that its selector exempts; `None` if their labels are unknown.
    exempt: Option<BTreeSet<&'a str>>,
}

impl<'a> ClosedHook<'a> {
    fn all(facts: &'a Facts) -> impl Iterator<Item = Self> {
        let hooks = facts.webhooks.all().iter();
        hooks.filter_map(|(configuration, hook)| Self::of(configuration, hook, facts))
    }

    fn of(configuration: &str, hook: &'a Webhook, facts: &'a Facts) -> Option<Self> {
        let service = hook.client_config.service.as_ref();
        let service = service.filter(|_| hook.fails_closed())?;
        let selector = &hook.namespace_selector;
        let exempt = facts.namespaces.all().iter();
        let exempt = exempt.filter(|one| !selector.selects(one.metadata.labels.as_ref()));
        let is_known = selector.is_empty() || facts.namespaces.seen().is_some();
        Some(Self {
            hook,
            subject: format!(
                "webhook {} of {configuration} blocks requests while service {}/{} is down",
                hook.name, service.namespace, service.name
            ),
            endpoints: behind(facts, &service.namespace, &service.name)?,
            exempt: is_known.then(|| exempt.map(View::name).collect()),
        })
    }

    fn sees(&self, namespace: &str) -> bool {
        self.exempt.as_ref().is_none_or(|exempt| !exempt.contains(namespace))
    }

    fn selects(&self, labels: Option<&BTreeMap<String, String>>) -> bool {
        self.hook.object_selector.selects(labels)
    }

    fn intercepts(&self, requests: &[AdmissionRequest]) -> bool {
        requests.iter().any(|one| self.hook.intercepts(*one))
    }

    /// Whether a drain evicts the pod, and the webhook's selectors match it.
    fn covers(&self, pod: &Pod) -> bool {
        pod.must_be_evicted()
            && self.sees(pod.namespace_name())
            && self.selects(pod.metadata.labels.as_ref())
    }

    fn reaches_drains(&self, facts: &Facts) -> bool {
        let is_seen = |pod: &Pod| pod.must_be_evicted() && self.sees(pod.namespace_name());
        let mut nodes = facts.nodes.iter();
        self.intercepts(&ON_NODES) && nodes.any(|node| self.selects(node.metadata.labels.as_ref()))
            || self.intercepts(&ON_PODS) && facts.pods.iter().any(|pod| self.covers(pod))
            || self.intercepts(&ABOUT_PODS) && self.selects(None) && facts.pods.iter().any(is_seen)
    }

    /// Whether it would reject the successors of its own pods.
    fn locks_itself_out(&self) -> bool {
        self.exempt.is_some()
            && self.hook.intercepts(CREATE_POD)
            && self.endpoints.iter().all(|pod| self.covers(pod))
    }

    /// Match conditions can't be evaluated here, so a webhook with any only warns.
    fn report(&self, found: &mut CheckFindings, blocks: bool, what: &str) {
        let line = format!("{}, and {what}", self.subject);
        if blocks && self.hook.match_conditions.is_empty() {
            let symptom = if self.endpoints.is_empty() { "down" } else { "on-one-node" };
            let object = format!("webhook {}", self.hook.name);
            found.block_on([FindingKey::new("webhooks", object, symptom)], line);
            if !self.endpoints.is_empty() {
                found.only_under(&self.endpoints);
            }
        } else {
            found.warn([line]);
        }
    }

    /// Where its pods are, if one drain takes them all.
    fn on_one_node(&self) -> Option<String> {
        let node = self.endpoints.first()?.spec.node_name.as_deref()?;
        let is_there = |pod: &&Pod| pod.spec.node_name.as_deref() == Some(node);
        let pods = match self.endpoints.as_slice() {
            [one] => format!("its only pod is {}, on {node}", one.name()),
            several => format!("all its {} pods are on {node}", several.len()),
        };
        self.endpoints.iter().all(is_there).then_some(pods)
    }
}

/// Webhooks that can stop a drain have ready pods on several nodes.
pub(super) fn webhooks(facts: &Facts, _: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    let mut judged = 0;
    for closed in ClosedHook::all(facts) {
        let reaches = closed.reaches_drains(facts);
        judged += usize::from(reaches);
        if closed.endpoints.is_empty() {
            closed.report(&mut found, reaches, "it has no ready pod");
        } else if let Some(pods) = closed.on_one_node()
            && reaches
            && facts.nodes.len() > 1
        {
            let is_fatal = closed.locks_itself_out() && facts.are_drained();
            let effect = is_fatal.then_some(": once drained, it rejects its own successor");
            let what = format!("{pods}{}", effect.unwrap_or_default());
            closed.report(&mut found, is_fatal, &what);
        }
    }
    found.fine(match judged {
        0 => "none that runs in pods reaches pods or nodes".to_owned(),
        _ if facts.nodes.len() == 1 => "single node: each has a ready pod".to_owned(),
        _ => format!(
            "{} with failurePolicy Fail, each with pods on several nodes",
            count(judged, "webhook")
        ),
    });
    let hooks = facts.webhooks.all().iter();
    let closed = hooks.filter(|(_, hook)| hook.fails_closed()).count();
    let elsewhere = closed - ClosedHook::all(facts).count();
    if elsewhere > 0 {
        found.fine(format!(
            "not checked: {} behind a URL or a service without a selector",
            count(elsewhere, "webhook")
        ));
    }
    conclude(found, facts)
}

/// No webhook that is down rejects new pods in this namespace.
pub(super) fn pod_creation(facts: &Facts, namespace: &str) -> CheckOutcome {
    let mut found = CheckFindings::default();
    for closed in ClosedHook::all(facts) {
        let there = facts.pods.iter();
        let mut there = there.filter(|pod| pod.namespace_name() == namespace);
        let reaches = closed.hook.intercepts(CREATE_POD)
            && closed.sees(namespace)
            && (closed.selects(None)
                || there.any(|pod| closed.selects(pod.metadata.labels.as_ref())));
        if reaches && closed.endpoints.is_empty() {
            let what = format!("it has no ready pod: no pod can be created in {namespace}");
            closed.report(&mut found, closed.exempt.is_some(), &what);
        }
    }
    found.fine(format!("no webhook that is down reaches the pods of {namespace}"));
    found.unread("services", facts.listed::<Service>());
    conclude(found, facts)
}

fn conclude(mut found: CheckFindings, facts: &Facts) -> CheckOutcome {
    found.unread("webhooks", &facts.webhooks);
    found.conclude(
        "ask the webhook's owner to repair it, to add a replica on another node, or to narrow its \
         selectors",
    )
}

/// The ready pods behind a service; `None` if it has no selector, or the services are unknown.
fn behind<'a>(facts: &'a Facts, namespace: &str, name: &str) -> Option<Vec<&'a Pod>> {
    let is_it =
        |service: &&Service| service.namespace_name() == namespace && service.name() == name;
    facts.listed::<Service>().seen()?;
    let labels = match facts.all::<Service>().iter().find(is_it) {
        Some(service) if service.spec.selector.is_empty() => return None,
        Some(service) => service.spec.selector.clone(),
        None => return Some(Vec::new()),
    };
    let selector = LabelSelector { match_labels: labels, ..LabelSelector::default() };
    let answers = |pod: &&Pod| {
        pod.namespace_name() == namespace
            && pod.runs()
            && pod.is_ready()
            && selector.selects(pod.metadata.labels.as_ref())
    };
    Some(facts.pods.iter().filter(answers).collect())
}
