//! Which nodes are eligible for ovn-central's pods. They must be exactly the members' nodes
//! whenever the pods are replaced: a pod that lands elsewhere exits, and a member is left without
//! one.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_cluster::views::{
    Affinity, Node, NodeSelectorTerm, PodSpec, Requirement, Taint, View as _,
};
use windlass_engine::ActivityError;

use crate::label::NodeLabel;

/// Labels that constrain where the image can run, not membership.
const PLATFORM: [&str; 2] = ["kubernetes.io/os", "kubernetes.io/arch"];

/// How a change makes the eligible nodes follow the members.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MemberPlacement {
    /// This Kube-OVN label decides; it is added and removed.
    Label(NodeLabel),
    /// Other labels decide, and already select the members as they will be.
    Unchanged,
    /// Other labels decide and must stay as they are, so the Deployment is switched to this one.
    Switch(NodeLabel),
}

impl Default for MemberPlacement {
    fn default() -> Self {
        Self::Label(NodeLabel::default())
    }
}

impl MemberPlacement {
    /// The least invasive way to take the members through these stages.
    pub(crate) fn choose(
        pod: &PodSpec,
        nodes: &[Node],
        joining: Option<&Node>,
        stages: &[Vec<IpAddr>],
    ) -> Self {
        let admits =
            |label: &NodeLabel| joining.is_none_or(|node| selects(pod, &label.applied(node, true)));
        if let Some(label) = required_label(pod).filter(admits) {
            return Self::Label(label);
        }
        if stages
            .iter()
            .all(|members| nodes.iter().all(|node| selects(pod, node) == is_among(node, members)))
        {
            return Self::Unchanged;
        }
        let label = own_labels(pod).next().unwrap_or_default();
        Self::Switch(NodeLabel { value: Some(label.value().to_owned()), ..label })
    }

    /// The label that is added to a node that joins and removed from one that leaves.
    pub fn label(&self) -> Option<&NodeLabel> {
        match self {
            Self::Label(label) | Self::Switch(label) => Some(label),
            Self::Unchanged => None,
        }
    }

    /// The label that replaces the Deployment's selector.
    pub fn switch_to(&self) -> Option<&NodeLabel> {
        self.label().filter(|_| matches!(self, Self::Switch(_)))
    }

    /// The nodes as they will be once those at the `changing` addresses are labelled to match the
    /// members.
    pub(crate) fn relabelled(
        &self,
        nodes: &[Node],
        changing: &[IpAddr],
        members: &[IpAddr],
    ) -> Vec<Node> {
        let relabel = |node: &Node| match self.label().filter(|_| is_among(node, changing)) {
            Some(label) => label.applied(node, is_among(node, members)),
            None => node.clone(),
        };
        nodes.iter().map(relabel).collect()
    }
}

/// Refuses unless the eligible nodes, after the switch if there is one, are exactly those of the
/// members.
pub(crate) fn guard(
    pod: &PodSpec,
    switch_to: Option<&NodeLabel>,
    nodes: &[Node],
    members: &[IpAddr],
) -> Result<(), ActivityError> {
    let pod = switch_to.map_or_else(|| pod.clone(), |label| switched(pod, label));
    let fault = |node: &Node| match (is_among(node, members), selects(&pod, node)) {
        (true, true) => repelling(&pod, node)
            .map(|taint| format!("the taint {} keeps them off {}", taint.key, node.name())),
        (true, false) => Some(format!("{} would be a member but not eligible", node.name())),
        // Taints come and go, so they don't count as keeping a pod away.
        (false, true) => Some(format!("{} would be eligible but not a member", node.name())),
        (false, false) => None,
    };
    let faults: Vec<String> = nodes.iter().filter_map(fault).collect();
    if faults.is_empty() {
        return Ok(());
    }
    let message = format!(
        "the pods of ovn-central, placed by {}, could miss a member and cost the quorum: {}; see \
         `kubectl get nodes --show-labels` and \"When the eligible nodes are wrong\" in \
         docs/workflows/ovn-central.md",
        describe(&pod),
        faults.join(", ")
    );
    Err(ActivityError::permanent("eligible-nodes", message))
}

fn is_among(node: &Node, addresses: &[IpAddr]) -> bool {
    node.internal_addresses().any(|address| addresses.contains(&address))
}

/// Whether both the node selector and the required node affinity admit a node.
pub(crate) fn selects(pod: &PodSpec, node: &Node) -> bool {
    pod.node_selector.iter().all(|(key, value)| node.label(key) == Some(value))
        && pod.affinity.node_affinity.required.selects(node.name(), node.metadata.labels.as_ref())
}

fn repelling<'a>(pod: &PodSpec, node: &'a Node) -> Option<&'a Taint> {
    let mut hard = node.spec.taints.iter().filter(|taint| taint.effect != "PreferNoSchedule");
    hard.find(|taint| !pod.tolerations.iter().any(|toleration| toleration.bears(taint)))
}

fn terms(pod: &PodSpec) -> &[NodeSelectorTerm] {
    &pod.affinity.node_affinity.required.node_selector_terms
}

fn requirements(term: &NodeSelectorTerm) -> impl Iterator<Item = &Requirement> {
    term.match_expressions.iter().chain(&term.match_fields)
}

/// Refuses an affinity that [`selects`] can't evaluate.
pub(crate) fn check_readable(pod: &PodSpec) -> Result<(), ActivityError> {
    let is_known = |on: &Requirement| {
        ["In", "NotIn", "Exists", "DoesNotExist"].contains(&on.operator.as_str())
    };
    let Some(on) = terms(pod).iter().flat_map(requirements).find(|on| !is_known(on)) else {
        return Ok(());
    };
    let message = format!(
        "the eligible nodes of ovn-central are unknown: its node affinity uses the operator {} on \
         {}; select its nodes by a label, then plan again",
        on.operator, on.key
    );
    Err(ActivityError::permanent("selector-unreadable", message))
}

fn label_of(on: &Requirement) -> Option<NodeLabel> {
    match (on.operator.as_str(), &on.values[..]) {
        ("In", [value]) => Some(NodeLabel { key: on.key.clone(), value: Some(value.clone()) }),
        ("Exists", _) => Some(NodeLabel { key: on.key.clone(), value: None }),
        _ => None,
    }
}

fn own_labels(pod: &PodSpec) -> impl Iterator<Item = NodeLabel> {
    let selector = pod
        .node_selector
        .iter()
        .map(|(key, value)| NodeLabel { key: key.clone(), value: Some(value.clone()) });
    let affinity = terms(pod).iter().flat_map(|term| &term.match_expressions).filter_map(label_of);
    selector.chain(affinity).filter(|label| label.key.starts_with("kube-ovn/"))
}

/// The Kube-OVN label that every eligible node needs. Affinity terms are alternatives.
pub(crate) fn required_label(pod: &PodSpec) -> Option<NodeLabel> {
    own_labels(pod).find(|label| {
        let requires = |term: &NodeSelectorTerm| {
            term.match_expressions.iter().filter_map(label_of).any(|one| one == *label)
        };
        pod.node_selector.contains_key(&label.key) || terms(pod).iter().all(requires)
    })
}

fn switched(pod: &PodSpec, label: &NodeLabel) -> PodSpec {
    let mut node_selector: BTreeMap<String, String> = pod.node_selector.clone();
    node_selector.retain(|key, _| PLATFORM.contains(&key.as_str()));
    node_selector.insert(label.key.clone(), label.value().to_owned());
    PodSpec { node_selector, affinity: Affinity::default(), ..pod.clone() }
}

const SELECTOR: &str = "/spec/template/spec/nodeSelector";
const AFFINITY: &str =
    "/spec/template/spec/affinity/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution";

/// The JSON patch that makes a Deployment select by this label; empty if it does.
pub(crate) fn switch_patch(pod: &PodSpec, label: &NodeLabel) -> Vec<Value> {
    let selector = switched(pod, label).node_selector;
    let selector = (selector != pod.node_selector)
        .then(|| json!({"op": "add", "path": SELECTOR, "value": selector}));
    let affinity = (!terms(pod).is_empty()).then(|| json!({"op": "remove", "path": AFFINITY}));
    selector.into_iter().chain(affinity).collect()
}

/// The same for a plan, which does not know the template.
pub(crate) fn planned_switch(label: &NodeLabel) -> [Value; 2] {
    [
        json!({"op": "add", "path": SELECTOR, "value": {&label.key: label.value()}}),
        json!({"op": "remove", "path": AFFINITY}),
    ]
}

/// Node selector and required node affinity in one line.
pub(crate) fn describe(pod: &PodSpec) -> String {
    let requirement = |on: &Requirement| {
        label_of(on).map_or_else(
            || format!("{} {} [{}]", on.key, on.operator, on.values.join(",")),
            |label| label.to_string(),
        )
    };
    let selector = pod.node_selector.iter().filter(|(key, _)| !PLATFORM.contains(&key.as_str()));
    let mut parts: Vec<String> = selector.map(|(key, value)| format!("{key}={value}")).collect();
    let alternatives: Vec<String> = terms(pod)
        .iter()
        .map(|term| requirements(term).map(requirement).collect::<Vec<_>>().join(" and "))
        .collect();
    if alternatives.len() > 1 {
        parts.push(format!("({})", alternatives.join(" or ")));
    } else {
        parts.extend(alternatives);
    }
    parts.dedup();
    if parts.is_empty() { "no label".to_owned() } else { parts.join(" and ") }
}
