//! `hosted-restore`

use serde::{Deserialize, Serialize};
use windlass_engine::{WorkflowContext, WorkflowError, WorkflowResult};

use super::suspension;
use super::terms::HostedTerms;
use crate::declaration::{Declaration, RoleScope};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedRestore {
    pub terms: HostedTerms,
}

pub(crate) const HOSTED_RESTORE: Declaration = Declaration {
    name: "hosted-restore",
    revision: 1,
    summary: "restore a hosted cluster from an OADP backup",
    activities: &[super::terms::ACTIVITIES, suspension::ACTIVITIES],
    scope: RoleScope::Hosted,
    register: |declaration, registry| declaration.bind(registry, hosted_restore),
};

async fn hosted_restore(_: WorkflowContext, _: HostedRestore) -> WorkflowResult<()> {
    Err(WorkflowError::Failed("not built yet".to_owned()))
}
