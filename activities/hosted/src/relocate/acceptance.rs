//! Whether the target's HyperShift operator would start the copy. If it would not, and the run went
//! on, neither side would serve.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::views::hosted::HostedCluster;
use windlass_cluster::views::{Conditions as _, Status};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits,
};
use windlass_common::condition::{Reason, Verdict};
use windlass_common::poll;
use windlass_common::rbac::Permission;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError, Timestamp};

use crate::rbac::GET_HOSTED;
use crate::restore::serving::{ACCEPTANCE, refusals};
use crate::target::HostedRef;

/// The operator may have judged the copy before its Secrets were restored. The API is down, so the
/// run does not wait long for a second look.
const LONGEST_WAIT: Duration = minutes(10);

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitTargetAccepts {
    pub target: HostedRef,
}

pub(super) fn refusal(target: &HostedRef, problems: &[String]) -> String {
    format!(
        "the HyperShift operator would not start {target}: {}; see `{} describe deployment \
         operator`, then move again",
        problems.join("; "),
        target.oc_in("hypershift")
    )
}

impl AwaitTargetAccepts {
    pub(super) fn judge(&self, copy: &HostedCluster, waited: Duration) -> Verdict {
        let target = &self.target;
        let unknown = ACCEPTANCE.iter().filter(|kind| copy.says(kind) == Status::Unknown);
        let mut problems = refusals(copy);
        problems.extend(unknown.map(|kind| format!("{kind} is not reported")));
        // This one depends only on how the operator was installed.
        let is_unsupported = copy.says("SupportedHostedCluster") == Status::False;
        if is_unsupported || !problems.is_empty() && waited >= LONGEST_WAIT {
            return Verdict::Failed { code: "target-refuses", message: refusal(target, &problems) };
        }
        let name = &target.name;
        let oc = target.oc_in(&name.namespace);
        let reason = |problem: &String| {
            let what = format!("has not accepted {target} yet: {problem}");
            Reason::waiting("the HyperShift operator", what)
                .look(format!("{oc} describe hostedcluster {}", name.name))
        };
        Verdict::from_reasons(problems.iter().map(reason).collect(), || {
            format!("the operator supports {target}, its configuration and its release")
        })
    }

    async fn observe(
        &self,
        cx: &ActivityContext<Cluster>,
        start: Timestamp,
    ) -> Result<Verdict, ActivityError> {
        let management = self.target.management(cx.world()).await?;
        let copy = self.target.read(&management).await?;
        Ok(self.judge(&copy, cx.now().since(start)))
    }
}

impl ClusterActivity for AwaitTargetAccepts {
    card!("await-target-accepts", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        "check that the target's operator accepts the hosted cluster".to_owned()
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        vec![GET_HOSTED]
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::RECONCILE
    }

    fn limits(&self) -> ActivityOptions {
        waits(LONGEST_WAIT * 2)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let start = cx.now();
        poll::until_met(&cx, 1, &|| Box::pin(self.observe(&cx, start))).await
    }
}
