//! `hosted-restart`

use serde::{Deserialize, Serialize};
use windlass_engine::{WorkflowContext, WorkflowError, WorkflowResult};

use super::suspension;
use super::terms::HostedTerms;
use crate::declaration::{Declaration, RoleScope};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedRestart {
    pub terms: HostedTerms,
}

pub(crate) const HOSTED_RESTART: Declaration = Declaration {
    name: "hosted-restart",
    revision: 1,
    summary: "restart the control plane of a hosted cluster",
    activities: &[super::terms::ACTIVITIES, suspension::ACTIVITIES],
    scope: RoleScope::Hosted,
    register: |declaration, registry| declaration.bind(registry, hosted_restart),
};

async fn hosted_restart(_: WorkflowContext, _: HostedRestart) -> WorkflowResult<()> {
    Err(WorkflowError::Failed("not built yet".to_owned()))
}
