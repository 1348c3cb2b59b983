//! `hosted-etcd-replace`

use serde::{Deserialize, Serialize};
use windlass_engine::{WorkflowContext, WorkflowError, WorkflowResult};

use super::suspension;
use super::terms::HostedTerms;
use crate::declaration::{Declaration, RoleScope};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedEtcdReplace {
    pub terms: HostedTerms,
}

pub(crate) const HOSTED_ETCD_REPLACE: Declaration = Declaration {
    name: "hosted-etcd-replace",
    revision: 1,
    summary: "replace one broken etcd member of a hosted cluster",
    activities: &[super::terms::ACTIVITIES, suspension::ACTIVITIES],
    scope: RoleScope::Hosted,
    register: |declaration, registry| declaration.bind(registry, hosted_etcd_replace),
};

async fn hosted_etcd_replace(_: WorkflowContext, _: HostedEtcdReplace) -> WorkflowResult<()> {
    Err(WorkflowError::Failed("not built yet".to_owned()))
}
