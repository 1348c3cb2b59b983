//! `hosted-pool-replace`

use serde::{Deserialize, Serialize};
use windlass_engine::{WorkflowContext, WorkflowError, WorkflowResult};

use super::suspension;
use super::terms::HostedTerms;
use crate::declaration::{Declaration, RoleScope};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedPoolReplace {
    pub terms: HostedTerms,
}

pub(crate) const HOSTED_POOL_REPLACE: Declaration = Declaration {
    name: "hosted-pool-replace",
    revision: 1,
    summary: "replace a node pool of a hosted cluster with a changed one",
    activities: &[super::terms::ACTIVITIES, suspension::ACTIVITIES],
    scope: RoleScope::Hosted,
    register: |declaration, registry| declaration.bind(registry, hosted_pool_replace),
};

async fn hosted_pool_replace(_: WorkflowContext, _: HostedPoolReplace) -> WorkflowResult<()> {
    Err(WorkflowError::Failed("not built yet".to_owned()))
}
