//! Builds a plan from an input. Reads the cluster and resolves every fact; changes nothing.

use std::sync::Arc;

use windlass_activities::hosted::ResolveHosted;
use windlass_activities::openshift::estimate::{Estimates, ReadEstimates};
use windlass_activities::openshift::pool::ListPools;
use windlass_activities::operators::ListPackages;
use windlass_activities::ovn_central::check::CentralReport;
use windlass_activities::preflight::PreflightReport;
use windlass_activities::update::canary::FindLeftWaves;
use windlass_activities::update::inventory::{Inventory, ReadInventory};
use windlass_activities::update::target::check_address;
use windlass_cluster::{Cluster, RereadingClock, cluster_name, read_once};
use windlass_engine::dry_run::DryRunError;
use windlass_engine::{ActivityError, Clock, Registry, Timestamp};
use windlass_history::run::recorded::before_all_advice;
use windlass_workflows::plan::{Draft, Outline, PlanSources, draft_along, outline, plan};
use windlass_workflows::{UpdateSettings, options_of, roles};

use super::dump_source::DumpSource;
use super::input::{WorkflowInput, merged};
use super::left_patches::left_patches;
use super::open_run::BlockingRun;
use super::prepared::PreparedRun;
use super::survey::{Survey, draft_failure};
use crate::connect::access::ClusterAccess;
use crate::failure::{Failure, FailureClass};
use crate::host::zone_rules;
use crate::journal::node_times;
use crate::runbook::{self, ONE_POOL, Runbook};
use crate::runner::{Runner, RunnerFuture};

/// Plans and checks workflows on one cluster.
pub struct Planner {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) clock: Arc<dyn Clock>,
    /// The journal's open runs on this cluster, newest first.
    pub(crate) open: Vec<BlockingRun>,
    /// The journal whose earlier runs say how long nodes take; none for the plan of a given input.
    pub(crate) learns_from: Option<Runner>,
    /// What people call the cluster. Without it, a plan shows the cluster's own name.
    pub(crate) name: Option<String>,
    /// Set if the cluster is only a dump.
    pub(crate) dump: Option<Box<DumpSource>>,
    /// Whether its plans are only shown.
    pub(crate) is_advisory: bool,
}

impl Runner {
    /// Connects for planning.
    pub fn planner<'a>(&'a self, access: &'a ClusterAccess) -> RunnerFuture<'a, Planner> {
        Box::pin(async move {
            let (cluster, open) = self.connect_and_find_open_run(access).await?;
            self.refuse_own_cluster(&cluster).await?;
            Ok(Planner {
                name: self.cluster_name(cluster.id().as_str(), &access.endpoint)?,
                cluster,
                clock: access.settings.clock.clone(),
                open,
                learns_from: Some(self.clone()),
                dump: None,
                is_advisory: false,
            })
        })
    }
}

impl Planner {
    /// Knows of earlier runs only what they have left in the cluster.
    pub fn without_journal(cluster: Arc<Cluster>, clock: Arc<dyn Clock>) -> Self {
        Self {
            cluster,
            clock,
            open: Vec::new(),
            learns_from: None,
            name: None,
            dump: None,
            is_advisory: false,
        }
    }

    /// The open run that would keep this input from starting.
    pub fn blocking_run(&self, input: &WorkflowInput) -> Option<&BlockingRun> {
        self.open.iter().find(|run| !run.allows(input))
    }

    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// The name that a run would record.
    pub async fn cluster_name(&self) -> Option<String> {
        match &self.name {
            Some(name) => Some(name.clone()),
            None => cluster_name(&self.cluster).await,
        }
    }

    pub fn now(&self) -> Timestamp {
        self.clock.now()
    }

    /// The time by which a blackout is over. If this machine's clock is ahead, that is the cluster's.
    pub fn blackout_time(&self) -> Timestamp {
        self.now().min(self.cluster.time())
    }

    /// Reads the cluster and resolves every fact; changes nothing.
    /// With `detect_layered`, the layered products found on the cluster replace those of the input.
    pub fn plan(
        &self,
        input: WorkflowInput,
        detect_layered: bool,
    ) -> RunnerFuture<'_, PreparedRun> {
        Box::pin(read_once(async move {
            let (input, inventory) = self.resolve(input, detect_layered).await?;
            match Box::pin(plan_for(input, &inventory, self)).await {
                Err(failure) if self.dump.is_some() => Err(self.with_old_release(failure).await?),
                Err(failure) => Err(failure),
                Ok(prepared) => Ok(self.with_plugin_end(prepared).await),
            }
        }))
    }

    /// Fills in the settings that depend on the cluster.
    pub fn resolve(
        &self,
        mut input: WorkflowInput,
        detect_layered: bool,
    ) -> RunnerFuture<'_, (WorkflowInput, Inventory)> {
        Box::pin(async move {
            let Self { cluster, clock, .. } = self;
            if input.settings().is_some() {
                cluster.check_openshift()?;
            }
            if input.is_without_cluster() && !cluster.is_none() && self.learns_from.is_some() {
                return Err(Failure::usage(
                    format!("with these options, {} uses no cluster", input.workflow()),
                    "remove `clusters` from the file",
                ));
            }
            refuse_bad_upstream(&input)?;
            self.resolve_hosted(&mut input).await?;
            let options = options_of(input.workflow(), &input.json()?).unwrap_or_default();
            if let Some(calendar) = options.windows {
                // Report this once, not for each step that could never start.
                calendar.first_from(clock.now()).map_err(|e| {
                    Failure::with_advice(FailureClass::Usage, &e.to_string(), "correct the windows")
                })?;
            }
            if let Some(migration) = input.migration_mut()
                && cluster.check_openshift().is_ok()
            {
                let given = migration.estimates.take();
                migration.estimates = Some(merged(self.estimates().await?, given));
            }
            if input.settings().is_none() {
                return Ok((input, Inventory::default()));
            }
            let survey = Survey { cluster, clock };
            let estimates = self.estimates().await?;
            let inventory = survey.read(ReadInventory {}).await?;
            let layered = detect_layered.then(|| inventory.layered.clone());
            input.fit_operators(&survey.read(ListPackages {}).await?);
            input.fit_rhel(inventory.has_rhel_nodes);
            input.fill_defaults(clock.now(), estimates, layered);
            refuse_side_by_side(&input)?;
            self.take_leftovers(&mut input, &inventory).await?;
            Ok((input, inventory))
        })
    }

    async fn estimates(&self) -> Result<Estimates, Failure> {
        let Self { cluster, clock, .. } = self;
        let mut estimates = Survey { cluster, clock }.read(ReadEstimates {}).await?;
        // No journal means no earlier run. Damage is reported when it is opened for writing.
        if let Some(Ok(journal)) = self.learns_from.as_ref().map(Runner::view) {
            estimates.learn_nodes(node_times(&journal, cluster.id()));
        }
        Ok(estimates)
    }

    async fn take_leftovers(
        &self,
        input: &mut WorkflowInput,
        inventory: &Inventory,
    ) -> Result<(), Failure> {
        let Self { cluster, clock, .. } = self;
        // The journal that knew of a pause may be lost.
        let mut left_paused = cluster.left_paused().to_vec();
        let pools = Survey { cluster, clock }.read(ListPools {}).await?;
        for pool in pools {
            if pool.is_paused_by_us() && !left_paused.contains(&pool.name) {
                left_paused.push(pool.name);
            }
        }
        if !left_paused.is_empty() {
            input.inherit_paused_pools(&left_paused);
        }
        let hooks = &mut input.extras_mut().hooks;
        if !hooks.is_empty()
            && let Some(Ok(journal)) = self.learns_from.as_ref().map(Runner::view)
        {
            hooks.left_patches = left_patches(&journal, cluster.id(), &hooks.all);
        }
        let left_waves = Survey { cluster, clock }.read(FindLeftWaves {}).await?;
        input.inherit_marks(left_waves, inventory.is_pause_enforced);
        Ok(())
    }

    /// As [`replan`](Self::replan), and takes over what runs have left since the input was made.
    pub fn plan_rest(&self, mut input: WorkflowInput) -> RunnerFuture<'_, PreparedRun> {
        Box::pin(read_once(async move {
            let Self { cluster, clock, .. } = self;
            let mut inventory = Inventory::default();
            if input.settings().is_some() {
                inventory = Survey { cluster, clock }.read(ReadInventory {}).await?;
                self.take_leftovers(&mut input, &inventory).await?;
            }
            Box::pin(plan_for(input, &inventory, self)).await
        }))
    }

    /// Completes the name of the hosted cluster, if the input has one.
    pub(crate) async fn resolve_hosted(&self, input: &mut WorkflowInput) -> Result<(), Failure> {
        if let WorkflowInput::Hosted(_, input) = input {
            let Self { cluster, clock, .. } = self;
            let given = input.settings.cluster.clone();
            input.settings.cluster =
                Survey { cluster, clock }.read(ResolveHosted { given }).await?;
        }
        Ok(())
    }

    /// Plans an input whose settings are resolved.
    pub fn replan(&self, input: WorkflowInput) -> RunnerFuture<'_, PreparedRun> {
        Box::pin(read_once(async move {
            let Self { cluster, clock, .. } = self;
            let inventory = match input.settings() {
                Some(_) => Survey { cluster, clock }.read(ReadInventory {}).await?,
                None => Inventory::default(),
            };
            let prepared = Box::pin(plan_for(input, &inventory, self)).await?;
            Ok(self.with_plugin_end(prepared).await)
        }))
    }
}

async fn plan_for(
    input: WorkflowInput,
    inventory: &Inventory,
    planner: &Planner,
) -> Result<PreparedRun, Failure> {
    Ok(plan_with_checks(input, inventory, planner).await?.0)
}

pub(super) async fn plan_with_checks(
    input: WorkflowInput,
    inventory: &Inventory,
    planner: &Planner,
) -> Result<(PreparedRun, PreflightReport), Failure> {
    let Planner { cluster, clock, .. } = planner;
    let asked = input.unpinned();
    let workflow = asked.workflow();
    let estimates = match asked.estimates() {
        Some(estimates) => estimates.clone(),
        None if asked.settings().is_some() || matches!(asked, WorkflowInput::Hosted(..)) => {
            Estimates::default()
        }
        // The roles of ovn-central can't read the facts of an update, even on OpenShift.
        None if matches!(
            asked,
            WorkflowInput::Remove(_) | WorkflowInput::Add(_) | WorkflowInput::Replace(_)
        ) =>
        {
            Estimates::default()
        }
        // The others take as long as the machines need to reboot.
        None if cluster.check_openshift().is_ok() => {
            Survey { cluster, clock }.read(ReadEstimates {}).await?
        }
        None => Estimates::default(),
    };
    let mut draft = Box::pin(checked_draft(&asked, &estimates, planner)).await?;
    let checks = &mut draft.preflight;
    let is_read_only = planner.excuse_read_only(workflow, checks).await;
    let input = asked.clone().pinned(&draft).json()?;
    let registry = windlass_workflows::register(Registry::new(), cluster);
    let id = cluster.id().to_string();
    let found = PlanSources {
        workflow,
        cluster: &id,
        input: &input,
        draft: &draft,
        inventory,
        estimates: &estimates,
        notes: asked.local_use()?.check_transport(cluster.plain_http()).err().into_iter().collect(),
        registry: &registry,
    };
    let mut plan = plan(&found);
    let central = draft.central.as_ref();
    let kube_ovn = central.map_or_default(CentralReport::namespace);
    for &role in &draft.options.roles {
        match roles::missing(cluster, workflow, role, &kube_ovn).await {
            Ok(blocker) if is_read_only => plan.warnings.extend(blocker),
            Ok(blocker) => plan.blockers.extend(blocker),
            Err(error) => plan.warnings.push(format!("permissions: not checked: {error}")),
        }
        plan.digest = plan.digest_of_content();
    }
    let outline = Outline { cluster_name: planner.cluster_name().await, ..outline(&found, &plan) };
    let mut prepared = PreparedRun {
        run_would_ask: run_would_ask(&plan.blockers, &draft.preflight),
        runbook: Runbook::default(),
        plan,
        outline,
        input,
        revision: registry.revision(workflow).unwrap_or(1),
        overrules: Vec::new(),
        freezes: Vec::new(),
        is_finishing: draft.finishes_earlier_work(),
        despite_freezes: Vec::new(),
        blackout_time: planner.blackout_time(),
    };
    planner.add_stops(&mut prepared).await;
    let other_rules = zone_rules::warning(&prepared.plan, planner.clock.now());
    prepared.plan.warnings.extend(other_rules);
    planner.add_login_end(&mut prepared).await;
    if let Some(dump) = &planner.dump {
        dump.mark(&mut prepared, &draft.preflight);
    }
    prepared.runbook = runbook::of_plan(&prepared, &draft, cluster, &registry);
    if planner.dump.is_some() {
        prepared.runbook.mark_as_of_dump();
    }
    if let Some(runbook) = runbook_in_series(asked, &prepared.outline, planner).await? {
        prepared.runbook = runbook;
    }
    Box::pin(planner.require_safeguards(&mut prepared, &draft, &kube_ovn)).await;
    Ok((prepared, draft.preflight))
}

/// Whether there are blockers, and a person could accept each finding behind them.
fn run_would_ask(blockers: &[String], report: &PreflightReport) -> bool {
    let only_asks = |line: &String| {
        report.blockers().any(|check| {
            check.line() == *line && !check.blocks_on.is_empty() && !check.has_firm_finding()
        })
    };
    !blockers.is_empty() && blockers.iter().all(only_asks)
}

/// The dry run, with what the API server says to its writes, or with what a dump can't say.
async fn checked_draft(
    asked: &WorkflowInput,
    estimates: &Estimates,
    planner: &Planner,
) -> Result<Draft, Failure> {
    let Planner { cluster, clock, .. } = planner;
    if let Some(failure) = planner.dump.as_ref().and_then(|it| it.why_no_plan.clone()) {
        return Err(failure);
    }
    let path = planner.assumed_path(asked).await?;
    let input = asked.json()?;
    let clock = &RereadingClock::around(clock);
    let draft = draft_along(cluster, clock, asked.workflow(), &input, estimates, path).await;
    let mut draft = draft.map_err(|error| {
        let known = planner.unlisted_target(&error);
        let known = known.or_else(|| upstream_failure(asked, &error));
        known.unwrap_or_else(|| draft_failure(error))
    })?;
    match &planner.dump {
        Some(dump) => (dump.review)(&mut draft.preflight),
        None => drop(draft.ask_server(cluster).await),
    }
    Ok(draft)
}

/// It needs the resolved input, since only the cluster tells whether it has RHEL nodes.
fn refuse_side_by_side(input: &WorkflowInput) -> Result<(), Failure> {
    let settings = input.settings().filter(|it| it.side_by_side);
    match settings.and_then(UpdateSettings::needs_one_pool) {
        Some(what) => Err(Failure::usage(
            format!("--side-by-side can't be used with {what}: the run must then follow one pool"),
            "leave out --side-by-side",
        )),
        None => Ok(()),
    }
}

/// A runbook updates one pool at a time, so with `--side-by-side` it is that of another plan.
async fn runbook_in_series(
    mut input: WorkflowInput,
    outline: &Outline,
    planner: &Planner,
) -> Result<Option<Runbook>, Failure> {
    let Some(settings) = input.settings_mut().filter(|it| it.side_by_side) else {
        return Ok(None);
    };
    settings.side_by_side = false;
    let mut in_series = planner.replan(input).await?;
    let (own, of_run) = (in_series.outline.windows, outline.windows);
    let more = (own > of_run).then(|| format!(", and so takes {own} windows instead of {of_run}"));
    in_series.runbook.add_fact(format!("{ONE_POOL}{}", more.unwrap_or_default()));
    Ok(Some(in_series.runbook))
}

/// An address that the cluster would refuse only once the run has started.
fn refuse_bad_upstream(input: &WorkflowInput) -> Result<(), Failure> {
    let url = input.settings().and_then(|settings| settings.upstream.as_deref());
    url.map_or(Ok(()), check_address).map_err(|error| {
        Failure::with_advice(
            FailureClass::Usage,
            &error.message,
            "write it as in: --upstream https://HOST/PATH",
        )
    })
}

/// The error for an unreachable user-specified update service. Changing the channel would not help.
fn upstream_failure(input: &WorkflowInput, error: &DryRunError<ActivityError>) -> Option<Failure> {
    let named = input.settings()?.upstream.as_ref()?;
    let DryRunError::Oracle(error) = error else {
        return None;
    };
    let unread = ["no-graph", "no-list"].contains(&error.code.as_str());
    let message = before_all_advice(&error.message);
    unread.then(|| {
        Failure::usage(
            message,
            format!(
                "check --upstream {named}, or leave it out to use the cluster's own update service"
            ),
        )
    })
}
