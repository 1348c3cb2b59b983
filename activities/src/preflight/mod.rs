//! Checks before the first change. Each is a pure function over facts read once, and returns a
//! verdict, evidence and a remedy.

mod accept;
mod capacity;
mod check;
pub(crate) mod facts;
mod family;
pub(crate) mod findings;
mod input;
mod nodes;
mod others;
mod platform;
mod pools;
mod quorum;
pub(crate) mod rbac;
pub(crate) mod reconcilers;
mod releases;
mod report;
mod row;
mod services;
pub(crate) mod shared;
mod systems;
pub mod table;
mod tenants;
mod time;
mod upgradeable;
pub(crate) mod webhooks;
mod workloads;

pub(crate) use accept::acceptable_among;
pub use accept::{NotAcceptable, PLAN_CHECK, acceptable, why_firm};
pub use check::{AcceptedCheck, Check, CheckVerdict};
pub use facts::{ComponentReplicas, Fact, Facts, OptionalRead, OwnImage};
pub use family::{CheckFamily, CheckIds};
pub use findings::PlanFindings;
pub use input::{LongestStep, Preflight};
pub use platform::OLDEST;
pub use rbac::RunActivities;
use report::CheckOutcome;
pub use report::{CheckFindings, PreflightReport};
pub use row::{CheckRow, CheckScope};
pub use table::CHECKS;

use std::sync::Arc;

use windlass_cluster::Cluster;
use windlass_engine::{
    Activity, ActivityContext, ActivityError, ActivityName, Effect, Registry, StepDef,
};

use crate::card::{ActivityOptions, ClusterActivity, Planning, card, lists_all_pods};
use crate::drain::predict;
use crate::preflight::rbac::{OPTIONAL_READS, REQUIRED_READS, before_reboots};
use crate::rbac::{Permission, READ_GATES};
use crate::text::list;
use crate::text::plural::count;
use crate::update::deadline::signer_permissions;
use crate::update::release::Minor;

/// Runs every check and predicts every drain.
pub fn judge(facts: &Facts, plan: &Preflight) -> PreflightReport {
    let checks = CHECKS
        .iter()
        .filter_map(|row| row.run(facts, plan))
        .map(|check| check.accepted(&plan.accepted_checks));
    PreflightReport {
        checks: checks.collect(),
        drains: predict(facts),
        at_once: capacity::allowed_at_once(facts, plan),
        has_mirror_rules: facts.has_mirror_rules.seen() == Some(&true),
    }
}

/// Maximum items of one kind listed per line.
const MAX_LISTED: usize = 6;

fn named(names: &[impl std::fmt::Display]) -> String {
    list::and_more(names, MAX_LISTED)
}

impl Preflight {
    /// Registers a preflight that checks the permissions of these activities. Its card would
    /// register one that checks only its own.
    #[inline(never)]
    pub fn register(
        registry: Registry,
        cluster: &Arc<Cluster>,
        activities: RunActivities,
    ) -> Registry {
        let activities = Arc::new(activities);
        let step = StepDef::new(Self::NAME.as_str(), Self::EFFECT);
        registry.step(&step, cluster, move |cx, preflight: Self| {
            preflight.check(cx, activities.clone())
        })
    }

    async fn check(
        self,
        cx: ActivityContext<Cluster>,
        activities: Arc<RunActivities>,
    ) -> Result<PreflightReport, ActivityError> {
        let required = activities.permissions(&self.activities);
        let mut facts = Box::pin(Facts::read(&cx, &self, required)).await?;
        for pool in &mut facts.pools {
            let name = windlass_cluster::PoolName::new(windlass_cluster::views::View::name(pool));
            if let Some(value) = self.max_unavailable.get(&name) {
                pool.spec.max_unavailable = Some(crate::update::max_unavailable::as_written(value));
            }
        }
        Ok(judge(&facts, &self.rest_of(&facts)))
    }

    /// The minor releases on the path.
    pub(crate) fn ways(&self) -> Vec<Minor> {
        if !self.hops.is_empty() {
            return self.hops.clone();
        }
        self.target.since_last_eus()
    }

    /// Whether the update leaves the current minor release.
    fn leaves_minor(&self, facts: &Facts) -> bool {
        let here = facts.minor();
        self.ways().into_iter().any(|hop| Some(hop) != here)
    }

    /// For a manually started or stopped update, checks only the remainder.
    fn rest_of(mut self, facts: &Facts) -> Self {
        let Some(here) = facts.minor().filter(|_| self.hops.is_empty()) else {
            return self;
        };
        self.hops = here.path_to(self.target);
        if here == self.target {
            // Only pools remain, so treat it as within one minor: no control-plane step must fit a
            // window.
            (self.hops, self.longest_step) = (vec![here], None);
        }
        self
    }

    /// The final minor release.
    fn last_hop(&self) -> Minor {
        self.ways().last().copied().unwrap_or(self.target)
    }
}

impl Activity for Preflight {
    const NAME: ActivityName = ActivityName::new("preflight");
    const EFFECT: Effect = Effect::Observe;
    type World = Cluster;
    type Output = PreflightReport;

    fn summary(&self) -> String {
        format!(
            "check whether the cluster is ready for the update to {}",
            self.target
        )
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<PreflightReport, ActivityError> {
        let own = RunActivities {
            required: vec![Self::card()],
            known: Vec::new(),
        };
        self.check(cx, Arc::new(own)).await
    }
}

impl ClusterActivity for Preflight {
    const PLANNING: Planning<Self> = Planning::Check(|report: &mut PreflightReport| PlanFindings {
        drains: std::mem::take(&mut report.drains),
        at_once: std::mem::take(&mut report.at_once),
        ..PlanFindings::of(std::mem::take(&mut report.checks))
    });
    card!();

    fn permissions() -> Vec<Permission> {
        [
            REQUIRED_READS,
            OPTIONAL_READS,
            &before_reboots(),
            READ_GATES,
            &signer_permissions(),
        ]
        .concat()
    }

    fn limits(&self) -> ActivityOptions {
        lists_all_pods()
    }
}

#[cfg(test)]
mod tests;
