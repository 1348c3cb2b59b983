//! Where a cluster stands in relation to a workflow's goal: done, half-way, or at the start.

use windlass_activities::hosted::config::CheckHostedConfig;
use windlass_activities::hosted::update::{CheckHostedUpdate, HostedTarget};
use windlass_activities::network::NetworkPlugin::{self, Kuryr};
use windlass_activities::network::goal::{FindMigration, MigrationStanding};
use windlass_activities::preflight::AcceptChecks as _;
use windlass_activities::preflight::AcceptedCheck;
use windlass_activities::update::target::Wanted;
use windlass_activities::vsphere::{CheckHardware, HardwareGoal};
use windlass_workflows::kuryr::UNFINISHED_KEY;
use windlass_workflows::plan::PlanScope;
use windlass_workflows::{Goal, HOSTED_UPDATE, declaration_of};

use super::input::WorkflowInput;
use super::planner::Planner;
use super::prepared::PreparedRun;
use super::survey::Survey;
use crate::failure::Failure;
use crate::journal::left_behind;
use crate::runner::RunnerFuture;

pub enum ClusterStanding {
    /// With a sentence: `it is at 4.18.5`.
    Done(String),
    /// The plan of what is left.
    Work(Box<PreparedRun>),
}

impl Planner {
    /// As [`plan`](Self::plan), but a cluster at the target is no error, and a migration that has
    /// started is continued.
    pub fn standing(
        &self,
        mut input: WorkflowInput,
        detect_layered: bool,
    ) -> RunnerFuture<'_, ClusterStanding> {
        Box::pin(async move {
            Ok(match self.reached(&mut input).await? {
                Some(why) => ClusterStanding::Done(why),
                None => ClusterStanding::Work(Box::new(self.plan(input, detect_layered).await?)),
            })
        })
    }

    /// Says that the cluster has reached the goal, if it has. Otherwise `input` continues from
    /// where the cluster is.
    pub fn reached<'a>(&'a self, input: &'a mut WorkflowInput) -> RunnerFuture<'a, Option<String>> {
        Box::pin(async move {
            let Self { cluster, clock, .. } = self;
            let survey = Survey { cluster, clock };
            let Some(goal_of) = declaration_of(input.workflow()).and_then(|it| it.goal) else {
                return Ok(None);
            };
            if matches!(input, WorkflowInput::Hosted(..)) {
                self.resolve_hosted(input).await?;
            } else {
                cluster.check_openshift()?;
            }
            // The plan reports an unreadable input.
            let Ok(goal) = goal_of(&input.json()?) else {
                return Ok(None);
            };
            match goal {
                Goal::Release(find) => survey.read(*find).await,
                Goal::Network { from, to } => self.adopt_unless_migrated(input, from, to).await,
                Goal::Hardware { goal, accepted_checks } => {
                    hardware_reached(&survey, goal, &accepted_checks).await
                }
                Goal::HostedRelease(check) => hosted_reached(&survey, *check).await,
                Goal::HostedConfig(check) => config_reached(&survey, *check).await,
            }
        })
    }

    /// Says that the migration is over, if it is. If it has started, makes `input` adopt it.
    async fn adopt_unless_migrated(
        &self,
        input: &mut WorkflowInput,
        from: NetworkPlugin,
        to: NetworkPlugin,
    ) -> Result<Option<String>, Failure> {
        let Self { cluster, clock, .. } = self;
        let Some(migration) = input.migration_mut() else {
            return Ok(None);
        };
        let survey = Survey { cluster, clock };
        (migration.adopt, migration.live) = match survey.read(FindMigration { from, to }).await? {
            MigrationStanding::Ahead => (false, migration.live),
            MigrationStanding::UnderWay { is_live } => (true, is_live),
            MigrationStanding::Over if from == Kuryr && self.has_cloud_left() => (true, false),
            MigrationStanding::Over => return Ok(Some(format!("its network is {to}"))),
        };
        Ok(None)
    }

    /// Only the journal knows that Kuryr's objects are still in the cloud.
    fn has_cloud_left(&self) -> bool {
        // No journal means no earlier run. Damage is reported when it is opened for writing.
        let journal = self.learns_from.as_ref().and_then(|it| it.view().ok());
        let left = journal.map(|journal| left_behind(&journal, self.cluster.id()));
        left.iter().flatten().any(|run| run.held.contains_key(UNFINISHED_KEY))
    }
}

async fn hosted_reached(
    survey: &Survey<'_>,
    check: CheckHostedUpdate,
) -> Result<Option<String>, Failure> {
    let name = check.cluster.name.clone();
    let found = Box::pin(survey.read(check)).await?;
    let at_rest = found.path.filter(|path| {
        path.hops.is_empty()
            && path.under_way.is_none()
            && found.pools.is_empty()
            && found.config.iter().all(|work| work.is_done)
    });
    Ok(at_rest.map(|path| format!("hosted cluster {name} is at {}", path.from.version)))
}

async fn config_reached(
    survey: &Survey<'_>,
    check: CheckHostedConfig,
) -> Result<Option<String>, Failure> {
    let done = format!("hosted cluster {} has the changes", check.cluster.name);
    let found = Box::pin(survey.read(check)).await?;
    Ok(found.work.is_done.then_some(done))
}

async fn hardware_reached(
    survey: &Survey<'_>,
    goal: HardwareGoal,
    accepted_checks: &[AcceptedCheck],
) -> Result<Option<String>, Failure> {
    let version = goal.version;
    let found = Box::pin(survey.read(CheckHardware(goal))).await?;
    let is_done = found.nodes.is_empty()
        && found.templates.is_empty()
        && found.findings.blockers(accepted_checks).is_empty();
    let omissions = found.omissions();
    let text = if omissions.is_empty() {
        format!("no VM is below hardware version {version}")
    } else {
        format!("nothing more can be upgraded. {}", omissions.join(". "))
    };
    Ok(is_done.then_some(text))
}

impl WorkflowInput {
    /// The same with the approved release in place of "the newest", which may be another one by now.
    /// `None` if it asks for no such thing.
    pub(crate) fn with_approved_target(&self, approved: &PlanScope) -> Option<Self> {
        let mut input = self.clone();
        if let Self::Cluster(update) = &mut input
            && matches!(update.wanted, Wanted::Newest | Wanted::NewestPatch)
        {
            let planned = update.planned.as_ref()?;
            update.wanted = Wanted::Version(planned.release.version.clone());
            let is_of_target = |name: &String| planned.risks.iter().any(|risk| risk.name == *name);
            update.settings.accepted_risks.retain(is_of_target);
        } else if let Self::Hosted(HOSTED_UPDATE, hosted) = &mut input {
            let to = hosted.options.get_mut("to")?;
            let target = HostedTarget::try_from(to.as_str()?.to_owned());
            matches!(target, Ok(HostedTarget::Newest(_))).then_some(())?;
            *to = approved.releases().last()?.into();
        } else {
            return None;
        }
        Some(input)
    }
}
