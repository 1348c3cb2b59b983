//! Checks before the first change. Each is a pure function over facts read once, and returns a
//! verdict, evidence and a remedy.

mod accept;
mod capacity;
mod deletions;
pub mod drains;
pub mod facts;
mod family;
mod headroom;
mod health;
mod input;
mod nodes;
mod others;
mod platform;
mod pools;
mod quorum;
pub mod rbac;
pub mod reconcilers;
mod releases;
mod report;
mod row;
mod services;
pub mod shared;
mod steps;
mod systems;
pub mod table;
mod tenants;
mod time;
mod upgradeable;
pub mod webhooks;
mod workloads;

pub use accept::acceptable_among;
pub use accept::{AcceptChecks, NotAcceptable, PLAN_CHECK, acceptable, why_firm, with_acceptance};
pub use facts::{ComponentReplicas, Fact, Facts, Listing, OptionalRead, OwnImage};
pub use family::{CheckFamily, CheckIds};
pub use input::{LongestStep, Preflight};
pub use platform::{OLDEST, first_release_without};
pub use pools::shows_pause;
pub use rbac::RunActivities;
pub use report::{CheckFindings, PreflightReport};
use report::{CheckOutcome, named};
pub use row::{CheckRow, CheckScope, Repetition};
pub use table::CHECKS;
pub use windlass_common::check::{AcceptedCheck, Check, CheckVerdict};
pub use windlass_common::findings::{Headroom, PlanFindings};

use std::sync::Arc;

use windlass_cluster::Cluster;
use windlass_cluster::views::View as _;
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, lists_all_pods};
use windlass_common::drain::PodDeletion;
use windlass_common::lasting::LastingWrite;
use windlass_common::rbac::{Permission, READ_GATES};
use windlass_common::release::Minor;
use windlass_engine::{ActivityContext, ActivityError, Registry, StepDef};

use crate::deadline::signer_permissions;
use crate::pool::PoolState;
use crate::preflight::rbac::{OPTIONAL_READS, REQUIRED_READS, before_reboots, of_lists};
use deletions::Deletions;

/// Runs every check and predicts every drain.
pub fn judge(facts: &Facts, plan: &Preflight) -> PreflightReport {
    let rest = steps::without_hop(facts, plan);
    // Inside a hosted cluster, the other checks would blame the pools that it never has.
    let checks = CHECKS
        .iter()
        .filter(|row| row.id == "platform" || !facts.is_hosted())
        .filter_map(|row| {
            let mut check = row.run(facts, plan)?;
            if let Some(rest) = &rest {
                rest.narrow(row, &mut check);
            }
            Some(check)
        })
        .map(|check| with_acceptance(check, &plan.accepted_checks));
    PreflightReport {
        checks: checks.collect(),
        drains: Deletions::new(facts, plan).predict(),
        headroom: (plan.window_seconds.map_or_default(|_| headroom::of_pools(facts))),
        side_pools: headroom::side_pools(facts).map(|pool| pool.name().into()).collect(),
        max_unavailable: facts
            .pools
            .iter()
            .map(PoolState::of)
            .map(|pool| (pool.name, pool.max_unavailable))
            .collect(),
        has_mirror_rules: facts.has_mirror_rules.seen() == Some(&true),
    }
}

impl Preflight {
    /// Registers a preflight that checks the permissions of these activities. Its card would
    /// register one that checks only its own.
    #[inline(never)]
    pub fn register(
        registry: Registry,
        cluster: &Arc<Cluster>,
        activities: Arc<RunActivities>,
    ) -> Registry {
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
        let mut facts = self.read(&cx, &activities, false).await?;
        self.resize_pools(&mut facts);
        Ok(judge(&facts, &self.rest_of(&facts)))
    }

    /// Reads what its checks need, or only what those need that are repeated.
    pub async fn read(
        &self,
        cx: &ActivityContext<Cluster>,
        activities: &RunActivities,
        is_recheck: bool,
    ) -> Result<Facts, ActivityError> {
        let mut required = activities.permissions(&self.activities);
        if let Some(deletion) = &self.delete_blocking_pods {
            required.extend(PodDeletion::permissions(&deletion.namespaces));
        }
        let lists = row::listings(CHECKS, is_recheck);
        Box::pin(Facts::read(cx, self, required, lists, is_recheck)).await
    }

    fn resize_pools(&self, facts: &mut Facts) {
        crate::max_unavailable::resize(&self.max_unavailable, &mut facts.pools);
    }

    /// The minor releases on the path.
    pub fn minors(&self) -> Vec<Minor> {
        if !self.hops.is_empty() {
            return self.hops.clone();
        }
        self.target.since_last_eus()
    }

    /// Whether the update leaves the current minor release.
    fn leaves_minor(&self, facts: &Facts) -> bool {
        let here = facts.minor();
        self.minors().into_iter().any(|hop| Some(hop) != here)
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
        self.minors().last().copied().unwrap_or(self.target)
    }
}

impl ClusterActivity for Preflight {
    card!("preflight", Observe);
    // A blackout only warns, and its first and last hour depend on the build's time zone rules.
    const DISPLAY_FIELDS: &'static [&'static str] = &["blackout", "longest_step.name"];
    const PLANNING: Planning<Self> = Planning::Check(|report: &mut PreflightReport| PlanFindings {
        drains: std::mem::take(&mut report.drains),
        headroom: std::mem::take(&mut report.headroom),
        side_pools: report.side_pools.clone(),
        ..PlanFindings::of(std::mem::take(&mut report.checks))
    });
    type Output = PreflightReport;

    fn summary(&self) -> String {
        if self.rolls_changes {
            return "check whether the cluster is ready for the changes".to_owned();
        }
        format!("check whether the cluster is ready for the update to {}", self.target)
    }

    /// It stands for the pauses that a plan does not list.
    fn lasting_writes(&self) -> Vec<LastingWrite> {
        vec![reconcilers::pool_pauses()]
    }

    fn permissions() -> Vec<Permission> {
        [
            REQUIRED_READS,
            OPTIONAL_READS,
            &of_lists(CHECKS),
            &before_reboots(),
            READ_GATES,
            &signer_permissions(),
        ]
        .concat()
    }

    fn limits(&self) -> ActivityOptions {
        lists_all_pods()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<PreflightReport, ActivityError> {
        let own = RunActivities { required: vec![Self::card()], known: Vec::new() };
        self.check(cx, Arc::new(own)).await
    }
}

#[cfg(test)]
mod tests;
