//! Reads what a restore is judged by.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::views::View as _;
use windlass_cluster::views::hosted::HostedCluster;
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::meaning::{Harm, Meaning, WorkMark};
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError};

use super::address::BalancedApi;
use super::hosts::BoundHosts;
use super::remains::{read_remains, remains};
use super::request::CreateRestore;
use super::survey::{HostedRemoval, RestoreFacts, RestoreSurvey};
use crate::backup::binding::LateBinding;
use crate::backup::content::VolumeCopies;
use crate::backup::kinds::{self, DEPLOYMENTS, grants};
use crate::backup::tool::{BackupTool, OADP, READ_TOOL, velero};
use crate::outage::Outage;
use crate::premises;
use crate::rbac::{
    CONTROL_PLANE, GET_API_SERVICE, GET_HOSTED, LIST_STORAGE_CLASSES, READ_WEBHOOKS,
};
use crate::target::HostedRef;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckRestore {
    pub cluster: HostedRef,
    pub backup: String,
}

impl CheckRestore {
    async fn read(&self, management: &Cluster) -> Result<RestoreFacts, ActivityError> {
        let cluster = &self.cluster;
        let name = &cluster.name;
        let typed: Option<HostedCluster> =
            management.get(Some(&name.namespace), &name.name).await?;
        let history = typed.into_iter().flat_map(|one| one.status.version.history);
        let backup = match management.get(Some(OADP), &self.backup).await? {
            Some(backup) => {
                let copies = VolumeCopies::uploaded(management, &backup, name).await?;
                Some((backup, copies))
            }
            None => None,
        };
        let neighbours = kinds::neighbours(management, cluster).await?;
        let tool = BackupTool::read(management).await?;
        let mut facts = RestoreFacts {
            objects: remains(management, cluster).await?,
            deployments: kinds::owned(management, cluster, DEPLOYMENTS).await?,
            updates: history.filter_map(|one| Some((one.version, one.started_time?))).collect(),
            backup,
            binding: LateBinding::read(management, &tool).await?,
            tool,
            neighbours: neighbours.iter().map(|one| one.name().to_owned()).collect(),
            hosts: None,
            api: None,
        };
        if let Some(hosted) = facts.hosted().cloned() {
            facts.hosts = BoundHosts::read(management, cluster, &hosted).await?;
            facts.api = BalancedApi::read(management, cluster, &hosted).await?;
        }
        Ok(facts)
    }
}

impl ClusterActivity for CheckRestore {
    card!("check-hosted-restore", Observe);
    const PLANNING: Planning<Self> =
        Planning::Report(|survey: &mut RestoreSurvey| &mut survey.findings);
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE
        .establishes(|step, survey| {
            let uid = match &survey.removal {
                HostedRemoval::ByOperator { uid } => Some(uid.clone()),
                HostedRemoval::Teardown { uid } => uid.clone(),
                HostedRemoval::Nothing => None,
            };
            let alone = premises::no_successor(&step.cluster.name, uid);
            vec![alone.only_until(CreateRestore::NAME)]
        })
        .marks_by(|_, survey| {
            let is_gone = survey.is_some_and(|it| it.removal == HostedRemoval::Nothing);
            Vec::from_iter(is_gone.then_some(WorkMark::FindsBegun(Harm::HostedRestore)))
        });
    type Output = RestoreSurvey;

    fn summary(&self) -> String {
        format!("check that {} can be restored from {}", self.cluster, self.backup)
    }

    fn permissions() -> Vec<Permission> {
        [
            vec![
                GET_HOSTED,
                GET_API_SERVICE,
                LIST_STORAGE_CLASSES,
                velero("get", "backups"),
                velero("list", "datauploads"),
            ],
            READ_TOOL.to_vec(),
            READ_WEBHOOKS.to_vec(),
            grants(CONTROL_PLANE, &["list"], &[DEPLOYMENTS]),
            read_remains(),
            BoundHosts::permissions(),
        ]
        .concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<RestoreSurvey, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let facts = self.read(&management).await?;
        let mut survey = facts.survey(&self.cluster, &self.backup, cx.now());
        if let (Some(hosted), Some((backup, _))) = (facts.hosted(), &facts.backup) {
            let mut locations = facts.tool.locations.iter();
            let location = locations.find(|it| it.name() == backup.spec.storage_location);
            let outage = Outage::new(&self.cluster.name, &hosted.spec);
            let check = outage.check(&[&management], location).await?;
            survey.findings.checks.extend(check);
        }
        Ok(survey)
    }
}
