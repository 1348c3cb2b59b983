//! What a new fleet makes of a cluster, and of the runs that are on it already.

use std::collections::BTreeMap;

use windlass_activities::fleet::Adoption;
use windlass_engine::{Json, OpenRun, RunEnd, RunId};
use windlass_workflows::fleet::{FLEET, FleetInput};
use windlass_workflows::hosted::hosted_cluster;
use windlass_workflows::plan::{Outline, digest_of_options, has_goal};

use super::read::fleet_input;
use crate::access::ClusterAccess;
use crate::failure::{Failure, FailureClass};
use crate::labels;
use crate::plan::{BlockingRun, Planner, PreparedRun, WorkflowInput};
use crate::report::parent::fleet_of;
use crate::rollout::WorkProfile;
use crate::runner::{Runner, RunnerFuture};

/// What a new fleet takes from those that had its name.
pub struct EarlierFleet {
    name: String,
    /// The runs whose soak time and check the last one has not seen through, by cluster id.
    unchecked: BTreeMap<String, RunId>,
}

pub enum MemberStanding {
    /// With a sentence: `it is at 4.18.5`.
    Done(String),
    /// With an adoption, the plan is the one that its run has recorded.
    Work(Box<PreparedRun>, Option<Adoption>),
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
        let journal = self.view_if_present()?.filter(|_| soaks);
        let runs = journal.map(|journal| journal.runs().runs);
        let last = runs.iter().flatten().rfind(|run| is_fleet_named(run, name));
        let table = last.map(|run| self.fleet_table(run.run)).transpose()?;
        Ok(EarlierFleet {
            name: name.to_owned(),
            unchecked: table.flatten().map(|it| it.unchecked()).unwrap_or_default(),
        })
    }

    /// Makes the checks of a start, if the cluster needs a new run.
    pub fn member_standing<'a>(
        &'a self,
        (mut planner, access): (Planner, &'a ClusterAccess),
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
                    Some(found) => return self.adopted(found.adoption, &ours),
                    None => {}
                }
            }
            let reached = planner.reached(&mut input).await;
            if let Ok(Some(why)) = reached {
                let unchecked = earlier.unchecked.get(planner.cluster.id().as_str());
                return match unchecked.filter(|run| self.has_completed(**run)) {
                    Some(&run) => {
                        let is_outdated = false;
                        self.adopted(Adoption { run, is_outdated }, &input)
                    }
                    None => Ok(MemberStanding::Done(why)),
                };
            }
            let starter = self.starter_with(planner, access).await?;
            starter.refuse_open_run(&input)?;
            reached?;
            let prepared = starter.planner().plan(input, detect_layered).await?;
            starter.refuse_plain_http(&prepared)?;
            Ok(MemberStanding::Work(Box::new(prepared), None))
        })
    }

    fn has_completed(&self, run: RunId) -> bool {
        // One that was pruned ended long ago.
        let read = self.view().and_then(|journal| journal.run(run));
        read.is_ok_and(|read| matches!(read.view.state.ended, Some(RunEnd::Completed(_))))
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
        let has_same_terms = digest_of_options(&state.input) == digest_of_options(input);
        let is_outdated = !has_same_terms && has_goal(workflow);
        Ok((is_of_namesake || has_same_terms).then_some(AdoptableRun {
            adoption: Adoption { run, is_outdated },
            is_of_namesake,
        }))
    }

    fn adopted(&self, adoption: Adoption, ours: &WorkflowInput) -> Result<MemberStanding, Failure> {
        let journal = self.view()?;
        let state = journal.run(adoption.run)?.view.state;
        let mut plan = journal.plan_of(adoption.run).unwrap_or_default();
        plan.workflow.clone_from(&state.workflow);
        plan.cluster = state.cluster.clone().unwrap_or_default();
        plan.warnings.clear();
        let mut input = state.input.clone();
        if adoption.is_outdated {
            input = ours.json()?;
            plan.scope.options = digest_of_options(&input);
            plan.digest = plan.digest_of_content();
        }
        let work = WorkProfile::of(&plan).work().as_secs();
        let outline = Outline {
            cluster_name: labels::name(&state),
            from: labels::version(&state).map(str::to_owned),
            updates: labels::target(&state)
                .map(str::to_owned)
                .into_iter()
                .collect(),
            p50_seconds: if state.ended.is_some() { 0 } else { work },
            ..Outline::default()
        };
        let prepared = PreparedRun {
            plan,
            outline,
            input,
            revision: state.revision,
        };
        Ok(MemberStanding::Work(Box::new(prepared), Some(adoption)))
    }

    /// Marks the runs that have opened, or were left open, since the fleet was planned. Fails if
    /// a fleet of its name still works on one of its clusters.
    pub(super) fn adopt_open_runs(&self, fleet: &mut FleetInput) -> Result<(), Failure> {
        let journal = self.view_if_present()?;
        let open = journal.map(|it| it.open_runs().runs).unwrap_or_default();
        let FleetInput {
            name,
            workflow,
            waves,
            ..
        } = fleet;
        for run in open {
            let mut members = waves.iter_mut().flat_map(|wave| &mut wave.clusters);
            if let Some(other) = fleet_input(&run).filter(|other| other.name == *name) {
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
        Ok(())
    }
}

fn is_fleet_named(run: &OpenRun, name: &str) -> bool {
    run.workflow == FLEET && labels::name(run).as_deref() == Some(name)
}
