//! The resources that configure admission.

use super::ResourceType;
use super::builders::builtin;

const GROUP: &str = "admissionregistration.k8s.io";

pub const POLICIES: ResourceType = builtin(
    GROUP,
    "v1",
    ["validatingadmissionpolicies", "validatingadmissionpolicy", "ValidatingAdmissionPolicy"],
    &[],
);
pub const BINDINGS: ResourceType = builtin(
    GROUP,
    "v1",
    [
        "validatingadmissionpolicybindings",
        "validatingadmissionpolicybinding",
        "ValidatingAdmissionPolicyBinding",
    ],
    &[],
);
/// Called only for `exec` and for Leases.
pub const WEBHOOKS: ResourceType = builtin(
    GROUP,
    "v1",
    [
        "validatingwebhookconfigurations",
        "validatingwebhookconfiguration",
        "ValidatingWebhookConfiguration",
    ],
    &[],
);
/// Served only from a dump.
pub const MUTATINGWEBHOOKS: ResourceType = builtin(
    GROUP,
    "v1",
    [
        "mutatingwebhookconfigurations",
        "mutatingwebhookconfiguration",
        "MutatingWebhookConfiguration",
    ],
    &[],
);
