//! What a new fleet makes of a cluster, and of the runs that are on it already.

use std::collections::BTreeMap;

use windlass_activities::fleet::Adoption;
use windlass_engine::{Json, OpenRun, RunEnd, RunId};
use windlass_history::report::fleet::FleetTable;
use windlass_history::run::fleet_input::fleet_input;
use windlass_history::run::fleet_schedule::WorkProfile;
use windlass_history::run::kind::{RunKind, is_watch};
use windlass_history::run::labels;
use windlass_history::run::recorded::fleet_of;
use windlass_workflows::fleet::FleetInput;
use windlass_workflows::has_goal;
use windlass_workflows::hosted::hosted_cluster;
use windlass_workflows::plan::{Outline, digest_of_options};
use windlass_workflows::update::EusUpdate;

use crate::connect::access::ClusterAccess;
use crate::failure::{Failure, FailureClass};
use crate::plan::{BlockingRun, Planner, PreparedRun, WorkflowInput};
use crate::runner::{Runner, RunnerFuture};

/// What a new fleet takes from those that had its name.
pub struct EarlierFleet {
    name: String,
    /// The runs whose soak time and check none of them has seen through, by cluster id.
    unchecked: BTreeMap<String, RunId>,
}

pub enum MemberStanding {
    /// With a sentence: `it is at 4.18.5`.
    Done(String),
    /// With an adoption, the plan is the one that its run has recorded.
    Work(Box<PreparedRun>, Option<Adoption>),
    /// It lacks only its soak time and check, although its run has failed or was cancelled. The plan
    /// is that run's.
    Unchecked { prepared: Box<PreparedRun>, adoption: Adoption, why: String },
}

/// An open run that a fleet may wait for.
pub(super) struct AdoptableRun {
    pub(super) adoption: Adoption,
    /// Whether a fleet of the same name started it.
    is_of_namesake: bool,
}

impl Runner {
    /// `soaks` says whether the new fleet checks its clusters after a soak time.
    pub fn earlier_fleet(&self, name: &str, soaks: bool) -> Result<EarlierFleet, Failure> {
        self.check_journal_dir()?;
        let mut unchecked = BTreeMap::new();
        if soaks {
            for (_, table) in self.fleets_named(name)? {
                for row in &table.clusters {
                    unchecked.remove(&row.cluster_id);
                }
                unchecked.extend(table.unchecked());
            }
        }
        let name = name.to_owned();
        Ok(EarlierFleet { name, unchecked })
    }

    /// Oldest first.
    fn fleets_named(&self, name: &str) -> Result<Vec<(OpenRun, FleetTable)>, Failure> {
        let runs = self.view_if_present()?.map(|journal| journal.runs().runs);
        let mut fleets = Vec::new();
        for run in runs.into_iter().flatten() {
            if is_fleet_named(&run, name) {
                fleets.extend(self.fleet_table(run.run)?.map(|table| (run, table)));
            }
        }
        Ok(fleets)
    }

    /// Of the cluster with this id, which needs no run because of `why`.
    pub fn standing_without_work(
        &self,
        earlier: &EarlierFleet,
        id: &str,
        why: String,
    ) -> Result<MemberStanding, Failure> {
        let Some(&run) = earlier.unchecked.get(id) else {
            return Ok(MemberStanding::Done(why));
        };
        let state = match self.state_of(run) {
            // One that was pruned ended long ago.
            Err(failure) if failure.kind == FailureClass::NotFound => {
                return Ok(MemberStanding::Done(why));
            }
            state => state?,
        };
        let prepared = self.recorded_plan(run, None)?;
        let is_outdated = false;
        let adoption = Adoption { run, is_outdated };
        let has_failed = state.cancelling || matches!(state.ended, Some(RunEnd::Failed(_)));
        Ok(if has_failed {
            MemberStanding::Unchecked { prepared, adoption, why }
        } else {
            MemberStanding::Work(prepared, Some(adoption))
        })
    }

    /// Makes the checks of a start, if the cluster needs a new run.
    pub fn member_standing<'a>(
        &'a self,
        mut planner: Planner,
        access: &'a ClusterAccess,
        earlier: &'a EarlierFleet,
        mut input: WorkflowInput,
        detect_layered: bool,
    ) -> RunnerFuture<'a, MemberStanding> {
        Box::pin(async move {
            planner.resolve_hosted(&mut input).await?;
            if let Some(run) = planner.blocking_run(&input).map(BlockingRun::id) {
                let (ours, _) = planner.resolve(input.clone(), detect_layered).await?;
                match self.adoptable(&earlier.name, ours.workflow(), &ours.json()?, run)? {
                    // The plan must be the same before and after its fleet has been handed over.
                    Some(found) if found.is_of_namesake && !self.has_changed_cluster(run)? => {
                        planner.open.retain(|open| open.id() != run);
                    }
                    Some(AdoptableRun { adoption, .. }) => {
                        let prepared =
                            self.recorded_plan(run, adoption.is_outdated.then_some(&ours))?;
                        return Ok(MemberStanding::Work(prepared, Some(adoption)));
                    }
                    None => {}
                }
            }
            let reached = planner.reached(&mut input).await;
            if let Ok(Some(why)) = reached {
                return self.standing_without_work(earlier, planner.cluster.id().as_str(), why);
            }
            let starter = self.starter_with(planner, access).await?;
            starter.refuse_open_run(&input)?;
            self.refuse_run_elsewhere(starter.planner(), &input).await?;
            reached?;
            let prepared = starter.planner().plan(input, detect_layered).await?;
            starter.refuse_plain_http(&prepared)?;
            Ok(MemberStanding::Work(Box::new(prepared), None))
        })
    }

    /// `input` is the fleet's own for the run's cluster.
    pub(super) fn adoptable(
        &self,
        fleet: &str,
        workflow: &str,
        input: &Json,
        run: RunId,
    ) -> Result<Option<AdoptableRun>, Failure> {
        if self.damage_of(run)?.is_some() {
            return Ok(None);
        }
        let journal = self.view()?;
        let view = journal.run(run)?.view;
        let state = &view.state;
        if state.workflow != workflow || hosted_cluster(&state.input) != hosted_cluster(input) {
            return Ok(None);
        }
        // A fleet that was pruned has no name any more.
        let first = fleet_of(&view.by).and_then(|parent| journal.records_of(parent).next()?.ok());
        let parent = first.as_ref().and_then(OpenRun::begin);
        let is_of_namesake = parent.is_some_and(|parent| is_fleet_named(&parent, fleet));
        let updates = input.to::<EusUpdate>().ok().zip(state.input.to::<EusUpdate>().ok());
        let has_same_settings = digest_of_options(&state.input) == digest_of_options(input)
            && updates.is_none_or(|(ours, theirs)| ours.is_on_path_of(&theirs));
        let is_outdated = !has_same_settings && has_goal(workflow);
        Ok((is_of_namesake || has_same_settings)
            .then_some(AdoptableRun { adoption: Adoption { run, is_outdated }, is_of_namesake }))
    }

    /// `ours` takes the place of the run's input.
    fn recorded_plan(
        &self,
        run: RunId,
        ours: Option<&WorkflowInput>,
    ) -> Result<Box<PreparedRun>, Failure> {
        let journal = self.view()?;
        let state = journal.run(run)?.view.state;
        let mut plan = journal.plan_of(run).unwrap_or_default();
        plan.workflow.clone_from(&state.workflow);
        plan.cluster = state.cluster.clone().unwrap_or_default();
        plan.warnings.clear();
        let mut input = state.input.clone();
        if let Some(ours) = ours {
            input = ours.json()?;
            plan.scope.options = digest_of_options(&input);
            plan.digest = plan.digest_of_content();
        }
        let work = WorkProfile::of(&plan).work().as_secs();
        let outline = Outline {
            cluster_name: labels::name(&state),
            from: labels::version(&state).map(str::to_owned),
            updates: labels::target(&state).map(str::to_owned).into_iter().collect(),
            p50_seconds: if state.ended.is_some() { 0 } else { work },
            ..Outline::default()
        };
        Ok(Box::new(PreparedRun {
            runbook: crate::runbook::Runbook::default(),
            plan,
            outline,
            input,
            revision: state.revision,
            overrules: Vec::new(),
            freezes: Vec::new(),
            is_finishing: false,
            run_would_ask: false,
            despite_freezes: Vec::new(),
            blackout_time: state.last_at,
        }))
    }

    /// Marks the runs that have opened, or were left open, since the fleet was planned. Fails if
    /// a fleet of its name still works on one of its clusters, or has left a run on another one.
    pub(super) fn adopt_open_runs(&self, fleet: &mut FleetInput) -> Result<(), Failure> {
        let journal = self.view_if_present()?;
        let mut open = journal.map_or_default(|it| it.open_runs().runs);
        open.retain(|run| !is_watch(run));
        let FleetInput { name, workflow, waves, .. } = fleet;
        for run in &open {
            let mut members = waves.iter_mut().flat_map(|wave| &mut wave.clusters);
            if let Some(other) = fleet_input(run).filter(|other| other.name == *name) {
                if members.any(|ours| other.members().any(|(_, theirs)| theirs.id == ours.id)) {
                    return Err(Failure::new(
                        FailureClass::Busy,
                        format!("fleet {name} is open as run {:#}", run.run),
                        "`windlass apply -f FILE` continues or replaces it",
                    ));
                }
            } else if let Some(member) = members.find(|one| run.cluster.as_ref() == Some(&one.id))
                && member.adopts.is_none()
                && !run.cancelling
            {
                let found = self.adoptable(name, workflow, &member.input, run.run)?;
                member.adopts = found.map(|found| found.adoption);
            }
        }
        self.refuse_runs_left_out(fleet, open)
    }

    /// The fleet would give such a run no place, and start other clusters beside it.
    fn refuse_runs_left_out(
        &self,
        fleet: &FleetInput,
        mut open: Vec<OpenRun>,
    ) -> Result<(), Failure> {
        let is_outside = |id: &String| fleet.members().all(|(_, one)| one.id != *id);
        open.retain(|run| !run.cancelling && run.cluster.as_ref().is_some_and(is_outside));
        if open.is_empty() {
            return Ok(());
        }
        let name = &fleet.name;
        let earlier = self.fleets_named(name)?;
        let ended = earlier.iter().filter(|(state, _)| state.ended.is_some());
        let left: Vec<RunId> = ended.flat_map(|(_, table)| table.open_runs()).collect();
        let Some(state) = open.iter().find(|state| left.contains(&state.run)) else {
            return Ok(());
        };
        let run = state.run;
        let cluster = self.run_label(state);
        Err(Failure::new(
            FailureClass::Busy,
            format!(
                "run {run:#} of an earlier fleet {name} is open on {cluster}, which this plan \
                 leaves out"
            ),
            format!("wait until it has ended, or stop it: windlass cancel {run:#}"),
        ))
    }
}

fn is_fleet_named(run: &OpenRun, name: &str) -> bool {
    RunKind::of(run) == RunKind::Fleet && labels::name(run).as_deref() == Some(name)
}
