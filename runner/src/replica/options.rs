//! Which replica the user asks for.

/// The default keeps the replica that the journal already has.
#[derive(Clone, Debug, Default)]
pub struct ReplicaOptions {
    /// A directory, [`IN_CLUSTER`], or `none` to stop replicating.
    pub target: Option<String>,
    /// Change nothing on the cluster until the replica has recorded the step.
    pub required: bool,
    /// Replicate to each cluster that is driven, unless a replica or `none` was ever named.
    pub defaults_to_cluster: bool,
}

impl ReplicaOptions {
    pub(crate) fn changes_anything(&self) -> bool {
        self.target.is_some() || self.required
    }
}

/// Selects the replica in the target cluster. Use `./cluster` for a directory of that name.
pub const IN_CLUSTER: &str = "cluster";

/// Stops replication.
pub(super) const NONE: &str = "none";
