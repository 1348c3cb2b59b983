//! Where a cluster stands in relation to a workflow's goal: done, half-way, or at the start.

use windlass_activities::hosted::update::{CheckHostedUpdate, HostedTarget};
use windlass_activities::network::NetworkPlugin::{Kuryr, OpenShiftSdn, OvnKubernetes};
use windlass_activities::network::goal::{FindMigration, MigrationStanding};
use windlass_activities::update::goal::FindReached;
use windlass_activities::update::target::Wanted;
use windlass_activities::vsphere::CheckHardware;
use windlass_workflows::hosted::config::HostedConfig;
use windlass_workflows::hosted::update::HostedUpdate;
use windlass_workflows::kuryr_to_ovn::UNFINISHED_KEY;
use windlass_workflows::plan::PlanScope;
use windlass_workflows::vsphere::VsphereHardware;
use windlass_workflows::{
    CLUSTER_UPDATE, EUS_UPDATE, HOSTED_CONFIG, HOSTED_UPDATE, KURYR_TO_OVN, OVN_TO_SDN, SDN_TO_OVN,
    VSPHERE_HARDWARE,
};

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
    pub(crate) fn reached<'a>(
        &'a self,
        input: &'a mut WorkflowInput,
    ) -> RunnerFuture<'a, Option<String>> {
        Box::pin(async move {
            let Self { cluster, clock, .. } = self;
            let survey = Survey { cluster, clock };
            let (migration, from, to) = match input {
                WorkflowInput::Eus(update) => {
                    cluster.check_openshift()?;
                    return survey.read(FindReached::Minor(update.target)).await;
                }
                WorkflowInput::Cluster(update) => {
                    cluster.check_openshift()?;
                    let target = update.resolve_target();
                    return survey.read(FindReached::Release(target)).await;
                }
                WorkflowInput::Hosted(HOSTED_UPDATE, _) => return self.hosted_reached(input).await,
                WorkflowInput::Plain(VSPHERE_HARDWARE, _) => {
                    cluster.check_openshift()?;
                    return hardware_reached(&survey, input).await;
                }
                WorkflowInput::Hosted(HOSTED_CONFIG, _) => return self.configured(input).await,
                WorkflowInput::ToOvn(migration) => (migration, OpenShiftSdn, OvnKubernetes),
                WorkflowInput::ToSdn(migration) => (migration, OvnKubernetes, OpenShiftSdn),
                WorkflowInput::FromKuryr(kuryr) => (&mut kuryr.migration, Kuryr, OvnKubernetes),
                WorkflowInput::Remove(_)
                | WorkflowInput::Add(_)
                | WorkflowInput::Replace(_)
                | WorkflowInput::Hosted(..)
                | WorkflowInput::Plain(..) => return Ok(None),
            };
            cluster.check_openshift()?;
            (migration.adopt, migration.live) = match survey
                .read(FindMigration { from, to })
                .await?
            {
                MigrationStanding::Ahead => (false, migration.live),
                MigrationStanding::UnderWay { is_live } => (true, is_live),
                MigrationStanding::Over if from == Kuryr && self.has_cloud_left() => (true, false),
                MigrationStanding::Over => return Ok(Some(format!("its network is {to}"))),
            };
            Ok(None)
        })
    }

    /// Only the journal knows that Kuryr's objects are still in the cloud.
    fn has_cloud_left(&self) -> bool {
        // No journal means no earlier run. Damage is reported when it is opened for writing.
        let journal = self.learns_from.as_ref().and_then(|it| it.view().ok());
        let left = journal.map(|journal| left_behind(&journal, self.cluster.id()));
        (left.iter().flatten()).any(|run| run.held.contains_key(UNFINISHED_KEY))
    }

    async fn hosted_reached(&self, input: &mut WorkflowInput) -> Result<Option<String>, Failure> {
        self.resolve_hosted(input).await?;
        // The plan reports an unreadable input.
        let Ok(update) = input.json()?.to::<HostedUpdate>() else {
            return Ok(None);
        };
        let Self { cluster, clock, .. } = self;
        let check = CheckHostedUpdate {
            cluster: update.settings.target(),
            query: update.query,
            pools: update.pools,
            updates_engine: false,
            changes: update.changes,
        };
        let found = Box::pin(Survey { cluster, clock }.read(check)).await?;
        let at_rest = found.path.filter(|path| {
            path.hops.is_empty()
                && path.under_way.is_none()
                && found.pools.is_empty()
                && found.config.iter().all(|work| work.is_done)
        });
        let name = update.settings.cluster;
        Ok(at_rest.map(|path| format!("hosted cluster {name} is at {}", path.from.version)))
    }

    async fn configured(&self, input: &mut WorkflowInput) -> Result<Option<String>, Failure> {
        self.resolve_hosted(input).await?;
        let Ok(config) = input.json()?.to::<HostedConfig>() else {
            return Ok(None);
        };
        let Self { cluster, clock, .. } = self;
        let found = Box::pin(Survey { cluster, clock }.read(config.check())).await?;
        let done = format!("hosted cluster {} has the changes", config.settings.cluster);
        Ok(found.work.is_done.then_some(done))
    }
}

async fn hardware_reached(
    survey: &Survey<'_>,
    input: &WorkflowInput,
) -> Result<Option<String>, Failure> {
    // The plan reports an unreadable input.
    let Ok(VsphereHardware { settings, goal }) = input.json()?.to() else {
        return Ok(None);
    };
    let version = goal.version;
    let found = Box::pin(survey.read(CheckHardware(goal))).await?;
    let is_done = found.nodes.is_empty()
        && found.templates.is_empty()
        && found
            .findings
            .blockers(&settings.accepted_checks)
            .is_empty();
    let omissions = found.omissions();
    let text = if omissions.is_empty() {
        format!("no VM is below hardware version {version}")
    } else {
        format!("nothing more can be upgraded. {}", omissions.join(". "))
    };
    Ok(is_done.then_some(text))
}

/// Whether a cluster shows that the workflow has nothing left to do; see [`Planner::standing`].
pub fn has_goal(workflow: &str) -> bool {
    [
        CLUSTER_UPDATE,
        EUS_UPDATE,
        HOSTED_CONFIG,
        HOSTED_UPDATE,
        KURYR_TO_OVN,
        OVN_TO_SDN,
        SDN_TO_OVN,
        VSPHERE_HARDWARE,
    ]
    .contains(&workflow)
}

impl WorkflowInput {
    /// The same with the approved release in place of "the newest", which may be another one by now.
    /// `None` if it asks for no such thing.
    pub(crate) fn with_approved_target(&self, approved: &PlanScope) -> Option<Self> {
        let mut input = self.clone();
        if let Self::Cluster(update) = &mut input
            && update.wanted == Wanted::Newest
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
