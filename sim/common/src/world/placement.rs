//! Which nodes a pod's selector and required node affinity allow.

use serde_json::{Value, json};

use super::json::{expression_holds, name, text};

/// The label that identifies Windows nodes.
pub(crate) const OS: &str = "kubernetes.io/os";
pub const HOSTNAME: &str = "kubernetes.io/hostname";
pub const ZONE: &str = "topology.kubernetes.io/zone";

/// Whether a node matches the selector of a pod's `spec` and at least one term of its required
/// affinity.
pub fn selects_node(spec: &Value, node: &Value) -> bool {
    let labels = &node["metadata"]["labels"];
    let required =
        &spec["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
    spec["nodeSelector"]
        .as_object()
        .is_none_or(|selector| selector.iter().all(|(key, value)| labels.get(key) == Some(value)))
        && affinity_holds(required, node)
}

/// Whether a node matches the required affinity of a pod or a volume, if there is one.
pub(crate) fn affinity_holds(required: &Value, node: &Value) -> bool {
    required.is_null()
        || items(&required["nodeSelectorTerms"]).iter().any(|term| term_holds(term, node))
}

/// An empty term matches no node.
fn term_holds(term: &Value, node: &Value) -> bool {
    let labels = items(&term["matchExpressions"]);
    let fields = items(&term["matchFields"]);
    !(labels.is_empty() && fields.is_empty())
        && labels.iter().all(|requirement| label_holds(requirement, &node["metadata"]["labels"]))
        && fields.iter().all(|requirement| field_holds(requirement, node))
}

/// A requirement with the wrong number of values matches no node.
fn label_holds(requirement: &Value, labels: &Value) -> bool {
    let number = |value: &Value| value.as_str()?.parse::<i64>().ok();
    let numbers = |bound| number(&labels[text(requirement, "/key")]).zip(number(bound));
    match (text(requirement, "/operator"), items(&requirement["values"])) {
        ("Gt", [bound]) => numbers(bound).is_some_and(|(value, bound)| value > bound),
        ("Lt", [bound]) => numbers(bound).is_some_and(|(value, bound)| value < bound),
        ("In" | "NotIn", [_, ..]) | ("Exists" | "DoesNotExist", []) => {
            expression_holds(requirement, labels)
        }
        _ => false,
    }
}

fn field_holds(requirement: &Value, node: &Value) -> bool {
    matches!((text(requirement, "/operator"), items(&requirement["values"])), ("In" | "NotIn", [_]))
        && expression_holds(requirement, &json!({ "metadata.name": name(node) }))
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

pub fn is_windows(node: &serde_json::Value) -> bool {
    node["metadata"]["labels"][OS] == "windows"
}
