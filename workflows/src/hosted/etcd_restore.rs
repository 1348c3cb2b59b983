//! `hosted-etcd-restore`

use serde::{Deserialize, Serialize};
use windlass_engine::{WorkflowContext, WorkflowError, WorkflowResult};

use super::suspension;
use super::terms::HostedTerms;
use crate::declaration::{Declaration, RoleScope};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedEtcdRestore {
    pub terms: HostedTerms,
}

pub(crate) const HOSTED_ETCD_RESTORE: Declaration = Declaration {
    name: "hosted-etcd-restore",
    revision: 1,
    summary: "restore the etcd of a hosted cluster that has lost its quorum",
    activities: &[super::terms::ACTIVITIES, suspension::ACTIVITIES],
    scope: RoleScope::Hosted,
    register: |declaration, registry| declaration.bind(registry, hosted_etcd_restore),
};

async fn hosted_etcd_restore(_: WorkflowContext, _: HostedEtcdRestore) -> WorkflowResult<()> {
    Err(WorkflowError::Failed("not built yet".to_owned()))
}
