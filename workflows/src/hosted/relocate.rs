//! `hosted-move`

use serde::{Deserialize, Serialize};
use windlass_engine::{WorkflowContext, WorkflowError, WorkflowResult};

use super::suspension;
use super::terms::HostedTerms;
use crate::declaration::{Declaration, RoleScope};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedMove {
    pub terms: HostedTerms,
}

pub(crate) const HOSTED_MOVE: Declaration = Declaration {
    name: "hosted-move",
    revision: 1,
    summary: "move a hosted cluster to another management cluster",
    activities: &[super::terms::ACTIVITIES, suspension::ACTIVITIES],
    scope: RoleScope::Hosted,
    register: |declaration, registry| declaration.bind(registry, hosted_move),
};

async fn hosted_move(_: WorkflowContext, _: HostedMove) -> WorkflowResult<()> {
    Err(WorkflowError::Failed("not built yet".to_owned()))
}
