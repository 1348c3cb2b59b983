//! Withdraws a request that the cluster has not accepted. It would be tried again indefinitely, and
//! start whenever its obstacle is gone.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::{ClusterVersion, Pod};
use windlass_cluster::{Cluster, Patch, Query, retry_on_conflict};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, minutes, slow};
use windlass_common::meaning::{Meaning, ReleaseStage};
use windlass_common::rbac::{PATCH_VERSION, Permission, READ_VERSION, on};
use windlass_common::release::Release;
use windlass_common::text::requests::patch_line;
use windlass_common::wait::STALL;
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::pending::pending_update;

/// How long to wait for the cluster's verdict on the request, and then for that on the withdrawal.
const PATIENCE: Duration = minutes(5);

const POLL: Duration = Duration::from_secs(2);

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WithdrawUpdate {
    pub release: Release,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UpdateWithdrawal {
    /// The request is gone, or was never made.
    Withdrawn,
    /// The cluster has started the update.
    TooLate,
}

impl ClusterActivity for WithdrawUpdate {
    card!("withdraw-update", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE.moves_release(|step, answer| {
        (*answer? == UpdateWithdrawal::Withdrawn)
            .then(|| ReleaseStage::Withdrawn.of(None, &step.release))
    });
    type Output = UpdateWithdrawal;

    fn summary(&self) -> String {
        let release = self.release.title();
        format!("withdraw the request for {release}, unless the update has started")
    }

    fn requests(&self) -> Vec<String> {
        let patch = removal(&ClusterVersion::default());
        vec![patch_line::<ClusterVersion>(None, "version", &patch)]
    }

    fn assumed(&self) -> Option<UpdateWithdrawal> {
        Some(UpdateWithdrawal::Withdrawn)
    }

    fn permissions() -> Vec<Permission> {
        vec![READ_VERSION, PATCH_VERSION, on("list", "", "pods")]
    }

    fn limits(&self) -> ActivityOptions {
        slow(PATIENCE * 3)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<UpdateWithdrawal, ActivityError> {
        let cluster = cx.world();
        let patience = PATIENCE.max(STALL.mul_f64(cluster.clock_speed()));
        // The clock may be set back in the meantime.
        let mut waited = Duration::ZERO;
        let mut was_refused = false;
        loop {
            let asked_at = cx.now();
            let version: ClusterVersion = cluster.must_get(None, "version").await?;
            let is_overdue = waited >= patience;
            let is_refused = version.refusal_of(&self.release.image).is_some();
            was_refused |= is_refused;
            let asked = version.spec.desired_update.as_ref();
            let is_any_asked =
                asked.is_some_and(|it| !(it.image.is_empty() && it.version.is_empty()));
            if version.status.desired.image == self.release.image {
                if is_any_asked || is_overdue || pending_update(&version).is_none() {
                    return Ok(UpdateWithdrawal::TooLate);
                }
                // A request that was withdrawn during its fetch is accepted, and then turned back.
                cx.progress("waiting for the cluster to turn back, since no request is left");
            } else if asked.is_none_or(|asked| asked.image != self.release.image) {
                // If it is not settled in time, the reverts that follow see that themselves.
                // Without a refusal that has ended, the cluster may be fetching the release yet.
                let is_settled =
                    pending_update(&version).is_none() && (was_refused || version.is_observed());
                if is_overdue || is_any_asked || is_settled {
                    return Ok(UpdateWithdrawal::Withdrawn);
                }
                cx.progress("waiting for the cluster to confirm that it stays at its release");
            } else if is_overdue || (is_refused && !is_fetching(cluster).await?) {
                cluster
                    .patch::<ClusterVersion>(None, "version", &removal(&version))
                    .await
                    .map_err(retry_on_conflict)?;
                waited = Duration::ZERO;
            } else {
                // Withdrawn now, it might be accepted all the same, and then be turned back.
                cx.progress("waiting for the cluster to accept or refuse the request");
            }
            cx.sleep(POLL).await;
            waited += cx.now().since(asked_at).max(POLL);
        }
    }
}

/// While the cluster fetches a release again, it still shows its earlier refusal.
async fn is_fetching(cluster: &Cluster) -> Result<bool, ActivityError> {
    let query = Query {
        namespace: Some("openshift-cluster-version".to_owned()),
        labels: Some("k8s-app=retrieve-openshift-release".to_owned()),
        fields: None,
    };
    let pods: Vec<Pod> = cluster.list(&query).await?;
    Ok(pods.iter().any(|pod| !pod.has_ended()))
}

/// Removes the request. Setting the old release instead could roll an accepted update back.
fn removal(version: &ClusterVersion) -> Patch {
    let path = "/spec/desiredUpdate";
    let asked = version.spec.desired_update.as_ref();
    let change = match asked.filter(|asked| !asked.accept_risks.is_empty()) {
        Some(asked) => {
            json!({"op": "add", "path": path, "value": {"acceptRisks": asked.accept_risks}})
        }
        None => json!({"op": "remove", "path": path}),
    };
    let seen = &version.metadata.resource_version;
    Patch::Json(json!([{"op": "test", "path": "/metadata/resourceVersion", "value": seen}, change]))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures::future::BoxFuture;
    use windlass_cluster::testing::fixtures::{at, healthy};
    use windlass_cluster::testing::{FakeApiServer, attempt};
    use windlass_cluster::views::DesiredUpdate;
    use windlass_engine::{Clock, Timestamp};

    use super::*;

    /// It is set back by as much as each pause has lasted.
    struct LosingClock;

    impl Clock for LosingClock {
        fn now(&self) -> Timestamp {
            at(0)
        }

        fn sleep_until(&self, at: Timestamp) -> BoxFuture<'_, ()> {
            Box::pin(tokio::time::sleep(at.since(self.now())))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_clock_that_is_set_back_does_not_keep_an_unanswered_request() {
        let release = Release {
            version: "4.17.11".parse().unwrap(),
            image: "registry.example.com/release@sha256:9".to_owned(),
        };
        let mut version = healthy().version().unwrap().clone();
        version.spec.desired_update =
            Some(DesiredUpdate { image: release.image.clone(), ..DesiredUpdate::default() });
        let server = FakeApiServer::healthy();
        server.put(&version);
        let cluster = server.cluster().await;
        let attempt = attempt(&cluster).0.attempt();
        let cx = ActivityContext::new(cluster, attempt, Arc::new(LosingClock), Arc::new(drop));
        let withdrawal = tokio::time::timeout(3 * PATIENCE, WithdrawUpdate { release }.run(cx));
        assert_eq!(withdrawal.await, Ok(Ok(UpdateWithdrawal::Withdrawn)));
        assert_eq!(server.writes().len(), 1);
    }

    /// upstream: withdraw-by-removing
    #[tokio::test(start_paused = true)]
    async fn an_update_without_a_request_is_too_late_only_if_the_cluster_does_not_turn_back() {
        for expected in [UpdateWithdrawal::Withdrawn, UpdateWithdrawal::TooLate] {
            let release = windlass_common::testing::release("4.17.11");
            let mut at_rest = healthy().version().unwrap().clone();
            at_rest.spec.desired_update = None;
            let mut accepted = at_rest.clone();
            accepted.status.desired.image.clone_from(&release.image);
            accepted.status.history[0].state = windlass_cluster::views::HistoryState::Partial;
            let server = FakeApiServer::healthy();
            server.put(&accepted);
            let cx = attempt(&server.cluster().await).0;
            let (outcome, ()) = tokio::join!(WithdrawUpdate { release }.run(cx), async {
                tokio::time::sleep(Duration::from_secs(6)).await;
                if expected == UpdateWithdrawal::Withdrawn {
                    server.put(&at_rest);
                }
            });
            assert_eq!(outcome, Ok(expected));
        }
    }
}
