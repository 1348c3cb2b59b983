//! The two admission policies of the guard, as the API server gets them.

use serde_json::{Value, json};
use windlass_cluster::FIELD_MANAGER;
use windlass_cluster::views::{AdmissionPolicy, AdmissionPolicyBinding, View as _};

use super::grants::Grants;

pub use super::names::{CONTROLLER, TICKETS, VERSION, lift_command};

/// An expression for an annotation of the node `object` or `oldObject`; empty if it has none.
fn annotation(node: &str, name: &str) -> String {
    format!("{node}.metadata.?annotations['machineconfiguration.openshift.io/{name}'].orValue('')")
}

/// The last part of a configuration's name is a hash of its content.
fn content(node: &str) -> String {
    let config = annotation(node, "desiredConfig");
    format!("{config}.substring({config}.lastIndexOf('-') + 1)")
}

const HAS_TICKET: &str = "variables.config in variables.tickets";

const IS_RELEASED: &str = "variables.released.exists(pool, \
     variables.config.substring(0, variables.config.lastIndexOf('-') + 1) == \
     'rendered-' + pool + '-')";

/// The controller starts a node's update only with a ticket, or in a released pool. A move between
/// two pools of the same content is no update.
pub fn tickets_policy(grants: &Grants) -> Value {
    let is_update = format!(
        "{} != {} || {} != {}",
        content("object"),
        content("oldObject"),
        annotation("object", "desiredImage"),
        annotation("oldObject", "desiredImage")
    );
    let is_worker = "!['master', 'arbiter'].exists(role, \
         oldObject.metadata.?labels['node-role.kubernetes.io/' + role].hasValue())";
    let by_controller = format!("request.userInfo.username == '{CONTROLLER}'");
    let variables = grants
        .variables()
        .into_iter()
        .chain([("config", annotation("object", "desiredConfig"))])
        .map(|(name, expression)| json!({"name": name, "expression": expression}));
    let message = format!(
        "windlass holds this node until its round. To lift that, pause the pools that must not \
         reboot, then run: {}",
        lift_command(TICKETS)
    );
    policy(
        TICKETS,
        &json!({
            "failurePolicy": "Fail",
            "matchConstraints": updates_of("", "nodes"),
            "matchConditions": [
                {"name": "by-the-controller", "expression": by_controller},
                {"name": "not-control-plane", "expression": is_worker},
                {"name": "starts-an-update", "expression": is_update},
            ],
            "variables": variables.collect::<Vec<_>>(),
            "validations": [{
                "expression": format!("{IS_RELEASED} || {HAS_TICKET}"),
                "message": message,
            }],
        }),
    )
}

/// `oc adm upgrade --clear` removes the request, or all of it but the accepted risks.
const IS_WITHDRAWAL: &str = "object.spec.?desiredUpdate.?version.orValue('') == '' && \
     object.spec.?desiredUpdate.?image.orValue('') == '' && \
     object.spec.?desiredUpdate.?architecture.orValue('') == ''";

/// Anyone may withdraw a request. For a new one, it tests the field manager and not the login,
/// since a colleague may resume the run.
pub fn version_policy() -> Value {
    let expression = format!(
        "object.spec.?desiredUpdate == oldObject.spec.?desiredUpdate || ({IS_WITHDRAWAL}) || \
         (has(request.options.fieldManager) && request.options.fieldManager == '{FIELD_MANAGER}')"
    );
    let message = format!(
        "a windlass run is updating this cluster, and chooses its release. To lift that: {}",
        lift_command(VERSION)
    );
    policy(
        VERSION,
        &json!({
            "failurePolicy": "Fail",
            "matchConstraints": updates_of("config.openshift.io", "clusterversions"),
            "validations": [{"expression": expression, "message": message}],
        }),
    )
}

pub fn binding(name: &str) -> Value {
    json!({
        "apiVersion": AdmissionPolicyBinding::RESOURCE.api_version,
        "kind": "ValidatingAdmissionPolicyBinding",
        "metadata": {"name": name},
        "spec": {"policyName": name, "validationActions": ["Deny"]},
    })
}

fn policy(name: &str, spec: &Value) -> Value {
    json!({
        "apiVersion": AdmissionPolicy::RESOURCE.api_version,
        "kind": "ValidatingAdmissionPolicy",
        "metadata": {"name": name},
        "spec": spec,
    })
}

fn updates_of(group: &str, plural: &str) -> Value {
    json!({"resourceRules": [{
        "apiGroups": [group],
        "apiVersions": ["v1"],
        "operations": ["UPDATE"],
        "resources": [plural],
    }]})
}
