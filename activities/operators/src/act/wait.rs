//! Waits that end at a gate if they take too long, and those that need no InstallPlan.

use std::ops::ControlFlow;
use std::time::Duration;

use parking_lot::Mutex;
use semver::Version;
use serde::{Deserialize, Serialize};
use windlass_cluster::views::{Conditions as _, Status};
use windlass_cluster::{Cluster, Snapshot};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits,
};
use windlass_common::condition::recorded::SubjectKind;
use windlass_common::condition::{Concern, Reason, Verdict};
use windlass_common::poll;
use windlass_common::rbac::{Permission, WAIT};
use windlass_common::text::requests::ASSUMED;
use windlass_common::wait::{OUTAGE_BUDGET, WaitOptions, wait_for};
use windlass_engine::{ActivityContext, ActivityError};

use crate::{ObjectRule, Slot, rule_permissions, unmet};

/// Longer than OLM's periodic resync, which takes up to 18 minutes.
pub(super) const PATIENCE: Duration = minutes(30);

/// Conditions of OLM outlast their cause, and a CSV fails for seconds when its pod is evicted.
const GRACE: Duration = Duration::from_secs(90);

/// The result, or why there is none yet.
pub(super) type Look<T> = Result<ControlFlow<T, Vec<Reason>>, ActivityError>;

pub(super) fn done_unless<T>(reasons: Vec<Reason>, result: T) -> ControlFlow<T, Vec<Reason>> {
    if reasons.is_empty() { ControlFlow::Break(result) } else { ControlFlow::Continue(reasons) }
}

/// How long to wait for something that usually takes this long.
pub(super) fn patience(usual: Spread) -> Duration {
    PATIENCE.max(Duration::from_secs(usual.p90_seconds * 2))
}

/// The limits of an activity that calls [`until`].
pub(super) fn limits(patience: Duration) -> ActivityOptions {
    waits(patience + OUTAGE_BUDGET)
}

/// Looks until it has had a result `samples` times in a row. After `patience` it fails with its
/// reasons, since OLM reports most dead ends in no other way.
pub(super) async fn until<T: Send, F: Future<Output = Look<T>> + Send>(
    cx: &ActivityContext<Cluster>,
    patience: Duration,
    samples: u32,
    look: impl Fn() -> F + Send + Sync,
) -> Result<T, ActivityError> {
    let began = cx.now();
    let result = Mutex::new(None);
    let observe = || async {
        let mut reasons = match look().await? {
            ControlFlow::Continue(reasons) => reasons,
            ControlFlow::Break(found) => {
                *result.lock() = Some(found);
                return Ok(Verdict::from_reasons(Vec::new(), || "ready".to_owned()));
            }
        };
        reasons.sort_by(|a, b| a.concern.cmp(&b.concern));
        let waited = cx.now().since(began);
        if waited >= patience {
            return Err(stuck(&reasons, patience));
        }
        for reason in reasons.iter_mut().filter(|_| waited < GRACE) {
            reason.concern = Concern::Waiting;
        }
        Ok(Verdict::NotYet { reasons })
    };
    poll::until_met(cx, samples, &|| Box::pin(observe())).await?;
    let result = result.lock().take();
    result.ok_or_else(|| ActivityError::transient("no-result", "the wait ended without a result"))
}

fn stuck(reasons: &[Reason], patience: Duration) -> ActivityError {
    let describe = |reason: &Reason| {
        let look = reason.look.iter().map(|look| format!("see `{look}`"));
        let parts = [format!("{} {}", reason.subject, reason.what)].into_iter();
        let parts: Vec<String> = parts.chain(reason.remedy.clone()).chain(look).collect();
        format!("\n- {}", parts.join("; "))
    };
    let lines: String = reasons.iter().take(4).map(describe).collect();
    let message = format!("not done after {} min:{lines}", patience.as_secs() / 60);
    ActivityError::permanent("operator-stuck", message)
}

/// Why the objects of a product are not as its rules want them.
pub(super) async fn product_troubles(
    cluster: &Cluster,
    product: &str,
    rules: &[ObjectRule],
    version: &Version,
) -> Result<Vec<Reason>, ActivityError> {
    let lines = unmet(cluster, rules, version).await?.into_iter();
    let reason = |line| Reason::waiting(format!("{product}:"), line);
    Ok(lines.map(reason).collect())
}

/// Waits until the objects of a product are as its rules want them.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitProduct {
    pub product: String,
    /// What the rules mean, for the summary.
    pub state: String,
    pub rules: Vec<ObjectRule>,
    pub version: Version,
}

impl ClusterActivity for AwaitProduct {
    card!("await-product", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    const DISPLAY_FIELDS: &'static [&'static str] = &["state"];
    type Output = ();

    fn summary(&self) -> String {
        format!("wait until {} is {}", self.product, self.state)
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        rule_permissions()
    }

    fn limits(&self) -> ActivityOptions {
        limits(PATIENCE)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let look = || async {
            let troubles = product_troubles(cx.world(), &self.product, &self.rules, &self.version);
            Ok(done_unless(troubles.await?, ()))
        };
        until(&cx, PATIENCE, 1, look).await
    }
}

/// The cluster operators of OLM v0 and v1.
const CLUSTER_OPERATORS: [&str; 2] = ["operator-lifecycle-manager", "olm"];

/// Waits until OLM is available, and has no objection to the hop that follows a slot.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitOlm {
    pub slot: Slot,
}

impl AwaitOlm {
    fn leaves_minor(&self) -> bool {
        self.slot.next.is_some_and(|next| next != self.slot.at)
    }

    fn troubles(&self, snapshot: &Snapshot) -> Vec<Reason> {
        let kinds = ["Available", "Upgradeable"];
        let kinds = &kinds[..=usize::from(self.leaves_minor())];
        let mut reasons = Vec::new();
        for name in CLUSTER_OPERATORS {
            let operator = snapshot.operators.get(name);
            let conditions = kinds.iter().filter_map(|kind| operator?.condition(kind));
            for condition in conditions.filter(|it| it.status == Status::False) {
                let kind = condition.kind.to_lowercase();
                let what = format!("is not {kind}: {}", condition.explanation());
                let reason = Reason::waiting(SubjectKind::Operator.named(name), what);
                reasons.push(reason.since(condition.since()));
            }
        }
        reasons
    }
}

impl ClusterActivity for AwaitOlm {
    card!("await-olm", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        match self.slot.next.filter(|_| self.leaves_minor()) {
            Some(next) => format!("wait until OLM allows {next}"),
            None => "wait until OLM is available".to_owned(),
        }
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        WAIT.to_vec()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::POD_RESTART
    }

    fn limits(&self) -> ActivityOptions {
        limits(PATIENCE)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let began = cx.now();
        let judge = |snapshot: &Snapshot| {
            let reasons = self.troubles(snapshot);
            if !reasons.is_empty() && cx.now().since(began) >= PATIENCE {
                return Verdict::Failed {
                    code: "operator-stuck",
                    message: stuck(&reasons, PATIENCE).message,
                };
            }
            Verdict::from_reasons(reasons, || "OLM has no objection".to_owned())
        };
        Ok(wait_for(&cx, WaitOptions::default(), judge).await?.evidence)
    }
}
