//! Which replica the user asks for.

/// The default keeps the replica that the journal already has.
#[derive(Clone, Debug, Default)]
pub struct ReplicaOptions {
    /// A directory, [`IN_CLUSTER`], or `none` to stop replicating.
    pub target: Option<String>,
    /// Change nothing on the cluster until the replica has recorded the step.
    pub required: bool,
}

impl ReplicaOptions {
    pub(crate) fn changes_anything(&self) -> bool {
        self.target.is_some() || self.required
    }
}

/// The mirror in the cluster that is worked on; a directory of that name is `./cluster`.
pub const IN_CLUSTER: &str = "cluster";

/// Ends a mirror.
pub(super) const NONE: &str = "none";
