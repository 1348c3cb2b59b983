//! The names of the guard's policies, and of the account that they restrain.

/// The policy on nodes, and its binding.
pub const TICKETS: &str = "windlass-tickets";

/// The policy on the cluster's version, and its binding.
pub const VERSION: &str = "windlass-version";

/// Only this account is bound, so a new node's first annotation and a repair by hand pass.
pub const CONTROLLER: &str =
    "system:serviceaccount:openshift-machine-config-operator:machine-config-controller";

/// The command that lifts a policy. Its binding alone does nothing.
pub fn lift_command(policy: &str) -> String {
    format!("oc delete validatingadmissionpolicy {policy}")
}
