//! Requests a release once, waits for the operator's answer, and withdraws a request that it has
//! not accepted: such a request would start by itself later, at any hour.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, slow, waits,
};
use windlass_common::condition::{Concern, Reason, Verdict};
use windlass_common::meaning::{Meaning, ReleaseStage};
use windlass_common::overtaken::OVERTAKEN;
use windlass_common::poll;
use windlass_common::rbac::Permission;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError, OutcomeCheck};

use super::path::as_cluster_version;
use super::release::{OperatorAnswer, ReleaseChange};
use crate::pools::observation::{GET_POOL, NodePoolObservation, PATCH_POOL, READ_POOL};
use crate::rbac::{GET_CONTROL_PLANE, GET_HOSTED, LIST_NODE_POOLS, PATCH_HOSTED};
use crate::readiness::facts::OPERATOR_NAMESPACE;

/// A registry that misses one request causes a refusal that ends by itself.
const BRIEF_REFUSAL: Duration = Duration::from_secs(60);
/// The operator reacts to a change within seconds.
const USUAL_ANSWER: Duration = Duration::from_mins(2);
const LONGEST_ANSWER: Duration = Duration::from_mins(10);
const BETWEEN_READS: Duration = Duration::from_secs(5);

const READ_ANSWER: &[Permission] = &[GET_HOSTED, GET_CONTROL_PLANE];

fn request_summary(change: &ReleaseChange) -> String {
    if change.keeps_release {
        return format!("unpause {}, so that its nodes roll", change.subject());
    }
    let unpause = change.held.as_ref().map_or("", |_| ", and unpause it");
    format!(
        "ask {} to update to {} ({}){unpause}",
        change.subject(),
        change.to.version,
        change.to.short_digest()
    )
}

/// Requests a release for the control plane, unless another one was requested in the meantime.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RequestHostedRelease(pub ReleaseChange);

impl ClusterActivity for RequestHostedRelease {
    card!("request-hosted-release", Once, OwnLine);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE.moves_release(|Self(change), _| {
        Some(ReleaseStage::Requested.of(change.pool.as_deref(), &change.to))
    });
    type Output = String;

    fn summary(&self) -> String {
        request_summary(&self.0)
    }

    fn requests(&self) -> Vec<String> {
        self.0.request_lines(&self.0.request_patch(None))
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        vec![GET_HOSTED, PATCH_HOSTED, LIST_NODE_POOLS]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        self.0.request(cx.world()).await
    }

    async fn check_outcome(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<OutcomeCheck<String>, ActivityError> {
        self.0.outcome(cx.world()).await
    }
}

/// The same for a node pool, whose nodes then drain. The control plane must have completed the
/// release: the operator would let the pool overtake it by a patch.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RequestPoolRelease(pub ReleaseChange);

impl ClusterActivity for RequestPoolRelease {
    card!("request-node-pool-release", Irreversible);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE.moves_release(|Self(change), _| {
        Some(ReleaseStage::Requested.of(change.pool.as_deref(), &change.to))
    });
    type Output = String;

    fn summary(&self) -> String {
        request_summary(&self.0)
    }

    fn requests(&self) -> Vec<String> {
        self.0.request_lines(&self.0.request_patch(None))
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        vec![GET_HOSTED, GET_POOL, PATCH_POOL]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let ReleaseChange { cluster, to, .. } = &self.0;
        if self.0.keeps_release {
            return self.0.request(cx.world()).await;
        }
        let management = cluster.management(cx.world()).await?;
        let version = as_cluster_version(&cluster.read(&management).await?);
        let completed = version.completed().map_or("no release", |entry| &entry.version);
        if !completed.parse().is_ok_and(|completed| to.version <= completed) {
            let message = format!(
                "{} would get ahead of the control plane, which has completed {completed}; wait \
                 until that has completed {}",
                self.0.subject(),
                to.version
            );
            return Err(ActivityError::permanent("version-skew", message));
        }
        self.0.request(cx.world()).await
    }

    async fn check_outcome(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<OutcomeCheck<String>, ActivityError> {
        self.0.outcome(cx.world()).await
    }
}

/// Waits until the operator has passed a release on. Fails if it refuses, or stays silent.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitReleaseAccepted(pub ReleaseChange);

impl AwaitReleaseAccepted {
    async fn observe(&self, world: &Cluster, waited: Duration) -> Result<Verdict, ActivityError> {
        let change = &self.0;
        let management = change.cluster.management(world).await?;
        let status = change.status(&management).await?;
        let failed = |code, message| Ok(Verdict::Failed { code, message });
        if let Some(why) = status.beyond {
            return failed(OVERTAKEN, why);
        }
        if status.image != change.to.image {
            return failed("retargeted", change.retargeted(&status.image));
        }
        let release = format!("{} for {}", change.what(), change.subject());
        let oc = change.cluster.oc_in(&change.cluster.name.namespace);
        // Some errors of a pool show only in its events.
        let look = match (&status.answer, &change.pool) {
            (OperatorAnswer::Silent, _) => {
                format!("{} get pods", change.cluster.oc_in(OPERATOR_NAMESPACE))
            }
            (_, Some(pool)) => format!("{oc} describe nodepool {pool}"),
            (_, None) => format!("{oc} describe hostedcluster {}", change.cluster.name.name),
        };
        let (what, limit) = match status.answer {
            OperatorAnswer::Accepted => {
                let evidence = format!("the HyperShift operator has accepted {release}");
                return Ok(Verdict::Met { evidence });
            }
            OperatorAnswer::Refused(why) => (format!("refuses {release}: {why}"), BRIEF_REFUSAL),
            OperatorAnswer::Failing(why) => {
                (format!("fails to pass on {release}: {why}"), LONGEST_ANSWER)
            }
            OperatorAnswer::Pending => (format!("has not passed on {release}"), LONGEST_ANSWER),
            OperatorAnswer::Silent if waited < USUAL_ANSWER => {
                (format!("has not seen the request for {release} yet"), LONGEST_ANSWER)
            }
            OperatorAnswer::Silent => (
                format!(
                    "has not reacted to the request for {release}: it is down, or does not serve \
                     this hosted cluster"
                ),
                LONGEST_ANSWER,
            ),
        };
        if waited >= limit {
            return failed("update-refused", format!("the HyperShift operator {what}"));
        }
        let concern = if waited < USUAL_ANSWER { Concern::Waiting } else { Concern::Broken };
        let reason = Reason::waiting("the HyperShift operator", what).look(look);
        Ok(Verdict::not_yet(reason.graded(concern)))
    }
}

impl ClusterActivity for AwaitReleaseAccepted {
    card!("await-hosted-acceptance", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        format!("wait until {} is accepted for {}", self.0.what(), self.0.subject())
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        [READ_ANSWER, READ_POOL].concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::POD_RESTART
    }

    /// It ends by itself within minutes, unless the API server is down.
    fn limits(&self) -> ActivityOptions {
        waits(minutes(45))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let began = cx.now();
        poll::until_met(&cx, 1, &|| Box::pin(self.observe(cx.world(), cx.now().since(began)))).await
    }
}

/// Puts the old image back, unless the operator has accepted the new one.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WithdrawHostedRelease(pub ReleaseChange);

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReleaseWithdrawal {
    /// The spec no longer names the release.
    Withdrawn,
    /// The update has started, and continues by itself.
    TooLate,
}

impl WithdrawHostedRelease {
    /// A pool's status is written after its machines were told, so the precondition can miss that.
    async fn confirm(
        cx: &ActivityContext<Cluster>,
        change: &ReleaseChange,
        management: &Cluster,
    ) -> Result<ReleaseWithdrawal, ActivityError> {
        let Some(pool) = &change.pool else {
            return Ok(ReleaseWithdrawal::Withdrawn);
        };
        let version = change.what();
        let read = || NodePoolObservation::read(&change.cluster, management, pool);
        let had_started = change.has_started(&read().await?);
        cx.sleep(BETWEEN_READS).await;
        let seen = read().await?;
        let has_machine = seen.machines.iter().any(|one| one.spec.version == version);
        if had_started || has_machine || change.has_started(&seen) {
            let message = format!(
                "the operator accepted {version} for node pool {pool} just as it was withdrawn, so \
                 a node may roll forward and back; let the pool settle, then plan again"
            );
            return Err(ActivityError::permanent("withdrawn-late", message));
        }
        Ok(ReleaseWithdrawal::Withdrawn)
    }
}

impl ClusterActivity for WithdrawHostedRelease {
    card!("withdraw-hosted-release", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE.moves_release(|Self(change), answer| {
        let withdrawn = ReleaseStage::Withdrawn.of(change.pool.as_deref(), &change.to);
        (*answer? == ReleaseWithdrawal::Withdrawn).then_some(withdrawn)
    });
    type Output = ReleaseWithdrawal;

    fn summary(&self) -> String {
        format!("withdraw {} for {}, unless it was accepted", self.0.what(), self.0.subject())
    }

    fn requests(&self) -> Vec<String> {
        self.0.request_lines(&self.0.withdrawal_patch(None))
    }

    fn assumed(&self) -> Option<ReleaseWithdrawal> {
        Some(ReleaseWithdrawal::Withdrawn)
    }

    fn permissions() -> Vec<Permission> {
        [READ_ANSWER, READ_POOL, &[PATCH_HOSTED, PATCH_POOL]].concat()
    }

    fn limits(&self) -> ActivityOptions {
        slow(minutes(45))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<ReleaseWithdrawal, ActivityError> {
        let change = &self.0;
        let management = change.cluster.management(cx.world()).await?;
        let began = cx.now();
        loop {
            let status = change.status(&management).await?;
            match status.answer {
                _ if !status.is_requested => return Ok(ReleaseWithdrawal::Withdrawn),
                // The old image would be a downgrade.
                _ if status.beyond.is_some() => return Ok(ReleaseWithdrawal::TooLate),
                OperatorAnswer::Accepted => return Ok(ReleaseWithdrawal::TooLate),
                // It may be passing the release on at this moment.
                OperatorAnswer::Failing(_) | OperatorAnswer::Pending | OperatorAnswer::Silent
                    if cx.now().since(began) < USUAL_ANSWER =>
                {
                    cx.progress("waiting for the HyperShift operator to accept or refuse");
                    cx.sleep(BETWEEN_READS).await;
                }
                OperatorAnswer::Refused(_)
                | OperatorAnswer::Failing(_)
                | OperatorAnswer::Pending
                | OperatorAnswer::Silent => {
                    // The operator updates a HostedCluster's status before it passes a release on,
                    // so either that write or this one meets a conflict.
                    let patch = change.withdrawal_patch(Some(&status.resource_version));
                    change.send(&management, &patch).await?;
                    return Self::confirm(&cx, change, &management).await;
                }
            }
        }
    }
}
