//! `hosted-update`

use serde::{Deserialize, Serialize};
use windlass_engine::{WorkflowContext, WorkflowError, WorkflowResult};

use super::suspension;
use super::terms::HostedTerms;
use crate::declaration::{Declaration, RoleScope};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedUpdate {
    pub terms: HostedTerms,
}

pub(crate) const HOSTED_UPDATE: Declaration = Declaration {
    name: "hosted-update",
    revision: 1,
    summary: "update a hosted cluster: its control plane, then each node pool once",
    activities: &[super::terms::ACTIVITIES, suspension::ACTIVITIES],
    scope: RoleScope::Hosted,
    register: |declaration, registry| declaration.bind(registry, hosted_update),
};

async fn hosted_update(_: WorkflowContext, _: HostedUpdate) -> WorkflowResult<()> {
    Err(WorkflowError::Failed("not built yet".to_owned()))
}
