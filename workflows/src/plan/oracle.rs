//! Dry runs for planning: drives the real workflow against current cluster state and the predicted
//! results of its steps.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use windlass_activities::card::{Card, PlanState, PlannedResult, Spread};
use windlass_activities::kuryr::KuryrInventory;
use windlass_activities::kuryr::capture::CaptureKuryr;
use windlass_activities::network::check::{CheckMigration, MigrationReport};
use windlass_activities::network::infer::{InferStep, Inferred};
use windlass_activities::ovn::check::{CentralReport, CheckCentral};
use windlass_activities::preflight::{PlanFindings, Preflight, PreflightReport};
use windlass_activities::update::canary::{ChooseWaves, Waves};
use windlass_activities::update::control_plane::AwaitControlPlane;
use windlass_activities::update::estimate::Estimates;
use windlass_activities::update::pool::{ListPools, PoolState};
use windlass_activities::windows::FindWindow;
use windlass_cluster::{Cluster, PoolName};
use windlass_engine::dry_run::{
    ActivityRequest, DryRun, DryRunError, DryRunStep, Oracle, PredictedResult, dry_run,
};
use windlass_engine::{Activity, ActivityError, Clock, FailureKind, Json, Registry, Timestamp};

use crate::catalogue;
use crate::hosted::HostedInput;
use crate::kuryr_to_ovn::KuryrMigration;
use crate::network_migration::NetworkMigration;
use crate::roles::check_hosted_steps;

/// A dry run and its findings.
pub struct Draft {
    /// The predicted steps.
    pub dry_run: DryRun,
    pub preflight: Option<PreflightReport>,
    /// The ovn-central check's findings.
    pub central: Option<CentralReport>,
    /// The network check's findings.
    pub migration: Option<MigrationReport>,
    /// The progress of the migration being adopted.
    pub adoption: Option<Inferred>,
    /// Kuryr's cloud resources.
    pub kuryr: Option<KuryrInventory>,
    /// The findings of activities that are planned as a report.
    pub findings: Option<PlanFindings>,
    /// Estimated durations, by step index.
    pub spreads: Vec<Spread>,
}

/// Why planning failed.
pub type DraftError = DryRunError<ActivityError>;

/// Dry-runs a workflow. Reads the cluster but changes nothing.
///
/// # Errors
/// If a cluster read fails or a workflow rule is violated.
pub async fn draft(
    cluster: &Arc<Cluster>,
    clock: &Arc<dyn Clock>,
    workflow: &str,
    input: &Json,
    estimates: &Estimates,
) -> Result<Draft, DraftError> {
    let registry = catalogue::register(Registry::new(), cluster);
    let mut oracle = PlanOracle {
        registry: &registry,
        clock,
        estimates: estimates.clone(),
        cards: catalogue::cards(),
        asked: BTreeMap::new(),
        state: PlanState {
            hop: estimates.hop,
            node: estimates.node,
            pools: Vec::new(),
            hops_done: 0,
            reboot_interval_seconds: migration_of(input)
                .and_then(|input| input.reboot_interval_seconds)
                .unwrap_or(0),
        },
        waves: None,
        preflight: None,
        central: None,
        migration: None,
        adoption: None,
        kuryr: None,
        findings: None,
        spreads: Vec::new(),
    };
    let dry_run = dry_run(&registry, workflow, input, clock.now(), &mut oracle).await?;
    let mut spreads = std::mem::take(&mut oracle.spreads).into_iter();
    let of_step = |deed: &DryRunStep| match deed {
        DryRunStep::Activity { .. } => spreads.next().unwrap_or(Spread::REQUEST),
        DryRunStep::Gate { .. }
        | DryRunStep::Sleep
        | DryRunStep::Hold { .. }
        | DryRunStep::GiveBack { .. } => Spread::ZERO,
    };
    let spreads = dry_run
        .deeds
        .iter()
        .map(|deed| &deed.what)
        .map(of_step)
        .collect();
    let reported = match input.to::<HostedInput>() {
        Ok(input) => Some(oracle.hosted_report(cluster, workflow, &input).await),
        Err(_) => None,
    };
    Ok(Draft {
        dry_run,
        preflight: oracle.preflight.or(reported),
        central: oracle.central,
        migration: oracle.migration,
        adoption: oracle.adoption,
        kuryr: oracle.kuryr,
        findings: oracle.findings,
        spreads,
    })
}

struct PlanOracle<'a> {
    registry: &'a Registry,
    clock: &'a Arc<dyn Clock>,
    estimates: Estimates,
    cards: BTreeMap<&'static str, Card>,
    /// The activities that the run has asked for so far.
    asked: BTreeMap<&'static str, Card>,
    state: PlanState,
    waves: Option<Waves>,
    preflight: Option<PreflightReport>,
    central: Option<CentralReport>,
    migration: Option<MigrationReport>,
    adoption: Option<Inferred>,
    kuryr: Option<KuryrInventory>,
    findings: Option<PlanFindings>,
    spreads: Vec<Spread>,
}

impl Oracle for PlanOracle<'_> {
    type Error = ActivityError;

    async fn answer(
        &mut self,
        asked: &ActivityRequest,
        now: Timestamp,
    ) -> Result<PredictedResult, ActivityError> {
        let card = *self
            .cards
            .get(asked.activity.as_str())
            .ok_or_else(|| unpredictable(asked))?;
        self.asked.insert(card.name(), card);
        let (planned, spread) = card
            .plan(&asked.input, &self.state)
            .map_err(|e| unreadable(&e))?;
        self.spreads.push(spread);
        let result = match planned {
            PlannedResult::Assume => self
                .registry
                .assumed_result(&asked.activity, &asked.input)
                .ok_or_else(|| unpredictable(asked)),
            PlannedResult::Run => self
                .read_with_retries(asked, now)
                .await
                .and_then(|output| self.learn(asked, &card, output)),
            PlannedResult::Predicted(output) => Ok(output),
        };
        if is::<AwaitControlPlane>(asked) {
            self.state.hops_done += 1;
        }
        // The workflow handles an exhausted calendar; any other error aborts planning.
        let result = match result {
            Err(error) if !is::<FindWindow>(asked) => return Err(error),
            result => result,
        };
        Ok(PredictedResult {
            result,
            takes: Duration::from_secs(spread.p50_seconds),
        })
    }
}

impl PlanOracle<'_> {
    /// The reported checks and that of the permissions, with accepted ones downgraded to warnings.
    async fn hosted_report(
        &mut self,
        cluster: &Cluster,
        workflow: &str,
        input: &HostedInput,
    ) -> PreflightReport {
        let steps = std::mem::take(&mut self.asked).into_values().collect();
        let access = check_hosted_steps(cluster, workflow, input, steps).await;
        let findings = self.findings.get_or_insert_default();
        findings.merge(PlanFindings::of(vec![access]));
        let checks = findings.checks.iter().cloned();
        PreflightReport {
            checks: checks
                .map(|check| check.accepted(&input.terms.accepted_checks))
                .collect(),
            drains: Vec::new(),
        }
    }

    /// Retries a read for as long as an API server restart takes.
    async fn read_with_retries(
        &self,
        asked: &ActivityRequest,
        now: Timestamp,
    ) -> Result<Json, ActivityError> {
        // Each attempt starts at the same time, so retries don't count toward the run.
        let clock = || {
            Arc::new(ShiftedClock {
                base: self.clock.clone(),
                since: self.clock.now(),
                began: now,
            })
        };
        for attempt in 1..MAX_READ_ATTEMPTS {
            match self
                .registry
                .run_activity(&asked.activity, &asked.input, clock())
                .await
            {
                Err(error)
                    if error.kind == FailureKind::Transient && error.code != "unauthorized" =>
                {
                    let retry_after = Duration::from_secs(error.retry_after_seconds.unwrap_or(0));
                    let pause =
                        retry_after.clamp(Duration::from_secs(1), MAX_RETRY_AFTER) * attempt;
                    self.clock.sleep_until(self.clock.now().plus(pause)).await;
                }
                outcome => return outcome,
            }
        }
        self.registry
            .run_activity(&asked.activity, &asked.input, clock())
            .await
    }

    /// Saves data that later results depend on, and returns the result expected at that point in
    /// the run.
    fn learn(
        &mut self,
        asked: &ActivityRequest,
        card: &Card,
        mut output: Json,
    ) -> Result<Json, ActivityError> {
        if let Some(found) = card
            .take_findings(&mut output)
            .map_err(|e| unreadable(&e))?
        {
            self.findings.get_or_insert_default().merge(found);
        } else if is::<Preflight>(asked) {
            self.preflight = Some(from_json(&output)?);
            // A plan also shows the steps after a blocker; only starting is refused.
            output = to_json(&PreflightReport {
                checks: Vec::new(),
                drains: Vec::new(),
            })?;
        } else if is::<CheckCentral>(asked) {
            let report = self.central.insert(from_json(&output)?);
            output = to_json(&CentralReport {
                blockers: Vec::new(),
                ..report.clone()
            })?;
        } else if is::<CheckMigration>(asked) {
            let report = self.migration.insert(from_json(&output)?);
            self.state.pools = rollouts(&self.estimates, &report.pools);
            output = to_json(&MigrationReport {
                blockers: Vec::new(),
                ..report.clone()
            })?;
        } else if is::<InferStep>(asked) {
            self.adoption = Some(from_json(&output)?);
        } else if is::<CaptureKuryr>(asked) {
            let inventory = self.kuryr.insert(from_json(&output)?);
            // Pods change constantly, so the gate lists the resources and ids that exist at that
            // time.
            output = to_json(&KuryrInventory {
                cluster: inventory.cluster.clone(),
                ..KuryrInventory::default()
            })?;
        } else if is::<ChooseWaves>(asked) {
            self.waves = Some(from_json(&output)?);
        } else if is::<ListPools>(asked) {
            let pools = with_waves(from_json(&output)?, self.waves.as_ref());
            self.state.pools = rollouts(&self.estimates, &pools);
            output = to_json(&pools)?;
        } else if let Some(report) = &mut self.migration {
            // Without a report, the run gives its own reason for ending.
            report.blockers.extend(
                card.take_blockers(&mut output)
                    .map_err(|e| unreadable(&e))?,
            );
        }
        Ok(output)
    }
}

pub(super) fn is<A: Activity>(asked: &ActivityRequest) -> bool {
    asked.activity == A::NAME.as_str()
}

fn rollouts(estimates: &Estimates, pools: &[PoolState]) -> Vec<(PoolName, Spread)> {
    pools
        .iter()
        .map(|pool| {
            (
                pool.name.clone(),
                estimates.pool(pool.nodes, &pool.max_unavailable),
            )
        })
        .collect()
}

fn unpredictable(asked: &ActivityRequest) -> ActivityError {
    let message = format!(
        "the result of {:?} can't be predicted; this is a bug in windlass",
        asked.summary
    );
    ActivityError::permanent("unforeseeable", message)
}

/// Read attempts before planning fails. An API server restarts within 30 seconds.
const MAX_READ_ATTEMPTS: u32 = 7;

/// Caps a server-requested retry delay, since a user is waiting for the plan.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(10);

/// A clock offset from another, so that a check in next week's window runs as if it were next week.
struct ShiftedClock {
    base: Arc<dyn Clock>,
    since: Timestamp,
    began: Timestamp,
}

impl Clock for ShiftedClock {
    fn now(&self) -> Timestamp {
        self.began.plus(self.base.now().since(self.since))
    }

    fn sleep_until(
        &self,
        at: Timestamp,
    ) -> std::pin::Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        let left = at.since(self.now());
        self.base.sleep_until(self.base.now().plus(left))
    }

    fn speed(&self) -> f64 {
        self.base.speed()
    }
}

/// The pools after the canary pools are created.
fn with_waves(mut pools: Vec<PoolState>, waves: Option<&Waves>) -> Vec<PoolState> {
    for wave in waves.iter().flat_map(|waves| &waves.waves) {
        let count = u32::try_from(wave.nodes.len()).unwrap_or(u32::MAX);
        let Some(source) = pools.iter_mut().find(|pool| pool.name == wave.source) else {
            continue;
        };
        source.nodes = source.nodes.saturating_sub(count);
        let max_unavailable = wave
            .max_unavailable
            .clone()
            .unwrap_or_else(|| source.max_unavailable.clone());
        let formed = PoolState {
            name: wave.pool.clone(),
            nodes: count,
            max_unavailable,
            ..source.clone()
        };
        pools.push(formed);
    }
    pools
}

fn to_json<T: serde::Serialize>(value: &T) -> Result<Json, ActivityError> {
    Json::of(value).map_err(|e| unreadable(&e))
}

fn from_json<T: serde::de::DeserializeOwned>(json: &Json) -> Result<T, ActivityError> {
    json.to().map_err(|e| unreadable(&e))
}

fn unreadable(error: &serde_json::Error) -> ActivityError {
    ActivityError::permanent(
        "unreadable",
        format!("an answer can't be read by this build: {error}"),
    )
}

/// The migration in the input of a run, if it has one.
pub(super) fn migration_of(input: &Json) -> Option<NetworkMigration> {
    input
        .to()
        .or_else(|_| input.to().map(|kuryr: KuryrMigration| kuryr.migration))
        .ok()
}
