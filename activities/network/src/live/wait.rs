//! Waits for a live migration phase. The operator's conditions decide; the pools explain delays.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use windlass_cluster::views::{ClusterNetwork, ClusterOperator, Conditions as _, View as _};
use windlass_cluster::{Cluster, PoolName, Snapshot};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, waits,
};
use windlass_common::condition::recorded::SubjectKind;
use windlass_common::condition::{Concern, Reason, Verdict, pool_rolled_out};
use windlass_common::meaning::{FieldValue, Meaning};
use windlass_common::rbac::{CONFIG, Permission, WAIT, on};
use windlass_common::text::requests::ASSUMED;
use windlass_common::wait::{WaitOptions, wait_for};
use windlass_engine::{ActivityContext, ActivityError, FailureKind};

use super::phase::{LivePhase, is_in_progress};
use super::{ANNOTATION, is_annotated};
use crate::egress::{RESTART_OPERATOR, StallWatch};
use crate::operator::{NetworkApplied, OPERATOR_LOG};
use crate::rbac::{FIND_STALL, READ_CONFIG};
use crate::{CLUSTER, NetworkPlugin, OPERATOR_LIMIT, silent};

/// A phase takes from minutes to days.
const PAUSE: Duration = Duration::from_secs(20);

const SUBJECT: &str = "the network operator";

/// Waits until the network operator has reached a phase.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitLivePhase {
    /// The previous plugin.
    pub from: NetworkPlugin,
    /// The plugin to migrate to.
    pub to: NetworkPlugin,
    pub phase: LivePhase,
}

impl ClusterActivity for AwaitLivePhase {
    card!("await-live-phase", Observe, Unstoppable);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> =
        Meaning::<Self>::NONE.sets(|step| FieldValue::named(step.to.name()));
    type Output = NetworkApplied;

    fn summary(&self) -> String {
        format!(
            "wait until {} (phase {} of {})",
            self.goal(),
            self.phase.number(),
            LivePhase::ALL.len()
        )
    }

    fn assumed(&self) -> Option<NetworkApplied> {
        Some(NetworkApplied { evidence: ASSUMED.to_owned(), stall: None })
    }

    fn permissions() -> Vec<Permission> {
        [
            WAIT,
            &FIND_STALL.concat(),
            &[READ_CONFIG, on("get", CONFIG, "clusteroperators").named("network")],
        ]
        .concat()
    }

    fn duration(&self, plan: &PlanState) -> Spread {
        if self.phase.reboots() {
            let pools = plan.pools.iter().map(|(_, rollout)| *rollout);
            pools.max_by_key(|it| it.p90_seconds).unwrap_or(Spread::ZERO)
        } else {
            Spread::DAEMON_ROLLOUT
        }
    }

    /// For a phase that restarts the plugins' pods, a tenth of the nodes at a time.
    fn limits(&self) -> ActivityOptions {
        waits(OPERATOR_LIMIT * 3)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<NetworkApplied, ActivityError> {
        let (tell, told) =
            watch::channel(Reason::waiting(SUBJECT, "has not reported this phase yet"));
        // Never met: it reports progress, and fails if the API server stays unreachable.
        let explain = Box::pin(wait_for(&cx, WaitOptions::default(), |snapshot| {
            why_not_yet(told.borrow().clone(), snapshot)
        }));
        tokio::select! {
            biased;
            reached = self.follow(&cx, &tell) => reached?,
            explained = explain => drop(explained?),
        }
        Ok(NetworkApplied {
            evidence: format!("the network operator reports that {}", self.goal()),
            stall: None,
        })
    }
}

impl AwaitLivePhase {
    fn goal(&self) -> String {
        let Self { from, to, phase } = self;
        match phase {
            LivePhase::Deployed => format!("{to} runs beside {from}"),
            LivePhase::MtuReady => {
                "every node has rebooted with an MTU for both plugins".to_owned()
            }
            LivePhase::InUse => format!("every node has rebooted with {to} alone"),
            LivePhase::Finished => format!("{from} is removed"),
        }
    }

    async fn follow(
        &self,
        cx: &ActivityContext<Cluster>,
        tell: &watch::Sender<Reason>,
    ) -> Result<(), ActivityError> {
        let mut stall = StallWatch::after(cx.now());
        loop {
            tell.send_replace(match self.pending(cx, &mut stall).await {
                Ok(None) => return Ok(()),
                Ok(Some(reason)) => reason,
                Err(error) if error.kind == FailureKind::Permanent => return Err(error),
                // The control plane reboots twice.
                Err(error) => {
                    Reason::waiting("the network's status", format!("can't be read: {error}"))
                }
            });
            cx.sleep(PAUSE).await;
        }
    }

    /// The operator's status for the phase; `None` once it is reached.
    async fn pending(
        &self,
        cx: &ActivityContext<Cluster>,
        stall: &mut StallWatch,
    ) -> Result<Option<Reason>, ActivityError> {
        let cluster = cx.world();
        let network: ClusterNetwork = cluster.must_get(None, CLUSTER).await?;
        if self.phase.is_reached(&network, self.to) {
            return Ok(None);
        }
        if network.spec.network_type != self.to.name() || !is_annotated(&network) {
            let message = format!(
                "the live migration is no longer requested: it needs spec.networkType {} and the \
                 annotation {ANNOTATION}; find out who changed them, and restore both with `oc \
                 edit network.config cluster`",
                self.to.name()
            );
            return Err(ActivityError::permanent("taken-back", message));
        }
        if let Some(cause) = stall.cause(cx).await? {
            let stalled = Reason::waiting("the migration", format!("can't finish: {cause}"));
            let stalled = stalled.look(OPERATOR_LOG.to_owned()).remedy(RESTART_OPERATOR);
            return Ok(Some(stalled.graded(Concern::Broken)));
        }
        if is_in_progress(&network) {
            let says = network
                .condition(self.phase.condition())
                .map_or("nothing yet", |found| found.explanation());
            let reason = Reason::waiting(SUBJECT, format!("reports: {says}"));
            return Ok(Some(reason.look(OPERATOR_LOG.to_owned())));
        }
        let operator: ClusterOperator = cluster.must_get(None, "network").await?;
        let Some(refused) = operator.holds("Degraded") else {
            return Ok(Some(
                Reason::waiting(SUBJECT, "has not started the migration yet")
                    .look(OPERATOR_LOG.to_owned()),
            ));
        };
        let message = format!(
            "{} ({}) The migration starts by itself once that is fixed; to withdraw it instead: \
             `oc patch network.config cluster --type=merge -p \
             '{{\"spec\":{{\"networkType\":\"{}\"}}}}'`",
            refused.explanation(),
            refused.reason,
            self.from.name()
        );
        Err(ActivityError::permanent("refused-by-operator", message))
    }
}

/// A running migration resumes once a problem is fixed, so problems are shown but do not end the
/// wait.
fn why_not_yet(of_operator: Reason, snapshot: &Snapshot) -> Verdict {
    // Each phase waits for a plugin's pods, or a reboot, on every node.
    let mut reasons = silent::unplanned(snapshot);
    let operator = snapshot.operators.values().find(|operator| operator.name() == "network");
    if let Some(degraded) = operator.and_then(|operator| operator.holds("Degraded")) {
        let what = format!("is degraded ({}): {}", degraded.reason, degraded.explanation());
        reasons.push(
            Reason::waiting("operator network", what)
                .since(degraded.since())
                .graded(Concern::Broken),
        );
    }
    for pool in snapshot.pools.values() {
        let name = PoolName::new(pool.name());
        if pool.spec.paused {
            let paused = Reason::waiting(
                SubjectKind::Pool.named(&name),
                "is paused, which holds up the migration",
            );
            reasons.push(paused.remedy("unpause it").graded(Concern::Broken));
        } else {
            reasons.extend_from_slice(pool_rolled_out(snapshot, &name, None).reasons());
        }
    }
    reasons.push(of_operator);
    Verdict::from_reasons(reasons, String::new)
}
