//! `hosted-backup`

use serde::{Deserialize, Serialize};
use windlass_engine::{WorkflowContext, WorkflowError, WorkflowResult};

use super::suspension;
use super::terms::HostedTerms;
use crate::declaration::{Declaration, RoleScope};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedBackup {
    pub terms: HostedTerms,
}

pub(crate) const HOSTED_BACKUP: Declaration = Declaration {
    name: "hosted-backup",
    revision: 1,
    summary: "back up a hosted cluster with OADP, or only its etcd",
    activities: &[super::terms::ACTIVITIES, suspension::ACTIVITIES],
    scope: RoleScope::Hosted,
    register: |declaration, registry| declaration.bind(registry, hosted_backup),
};

async fn hosted_backup(_: WorkflowContext, _: HostedBackup) -> WorkflowResult<()> {
    Err(WorkflowError::Failed("not built yet".to_owned()))
}
