use crate::release::Release;

/// What a step does to the release of a control plane, or of a hosted cluster's node pool.
pub struct ReleaseMove {
    pub stage: ReleaseStage,
    /// `None` for the control plane.
    pub pool: Option<String>,
    pub release: Release,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReleaseStage {
    Requested,
    /// The release is reached once the step is done.
    Awaited,
    /// The step has taken the request back.
    Withdrawn,
}

impl ReleaseStage {
    /// The move of a node pool, or without one of the control plane.
    pub fn of(self, pool: Option<&str>, release: &Release) -> ReleaseMove {
        ReleaseMove { stage: self, pool: pool.map(str::to_owned), release: release.clone() }
    }
}

impl ReleaseMove {
    pub fn is_of_control_plane(&self, stage: ReleaseStage) -> bool {
        self.pool.is_none() && self.stage == stage
    }
}
