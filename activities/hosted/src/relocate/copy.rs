//! The copy on the target of a move: the backup's arrival, and its removal if the move is given up.

use serde::{Deserialize, Serialize};
use windlass_cluster::views::View as _;
use windlass_cluster::views::hosted::{VeleroBackup, VeleroRestore};
use windlass_cluster::{Cluster, UntypedObject};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, slow, waits,
};
use windlass_common::condition::{Concern, Reason, Verdict};
use windlass_common::poll;
use windlass_common::rbac::Permission;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError};

use crate::backup::tool::{BackupTool, OADP, READ_TOOL, RESTORE_LABEL, RUN_LABEL, in_oadp, velero};
use crate::backup::{kinds, progress};
use crate::limits;
use crate::rbac::HOSTED;
use crate::restore::{TearDownHosted, writers};
use crate::scale::AwaitPlaneStopped;
use crate::target::HostedRef;

/// Waits until the target's Velero has found a backup in the bucket.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitBackupSynced {
    pub target: HostedRef,
    pub backup: String,
}

impl AwaitBackupSynced {
    async fn observe(&self, world: &Cluster) -> Result<Verdict, ActivityError> {
        let management = self.target.management(world).await?;
        let backup: Option<VeleroBackup> = management.get(Some(OADP), &self.backup).await?;
        let subject = format!("backup {}", self.backup);
        if backup.is_some_and(|backup| backup.status.has_ended()) {
            let evidence = format!("the target has {subject}");
            return Ok(Verdict::Met { evidence });
        }
        let look = format!("{} get backupstoragelocations", self.target.oc_in(OADP));
        let reason = Reason::waiting(subject, "has not been synced from the bucket to the target");
        let tool = BackupTool::read(&management).await?;
        let down = tool.locations.iter().filter(|one| one.status.phase == "Unavailable");
        let down = down.map(|location| {
            let what = format!("is unavailable on the target: {}", location.status.message);
            Reason::waiting(format!("location {}", location.name()), what).graded(Concern::Broken)
        });
        let reasons = down.chain([reason]).map(|one| one.look(look.clone()));
        Ok(Verdict::from_reasons(reasons.collect(), String::new))
    }
}

impl ClusterActivity for AwaitBackupSynced {
    card!("await-backup-synced", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        "wait until the target has found the backup".to_owned()
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        [&READ_TOOL[..], &[velero("get", "backups")]].concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::POD_RESTART
    }

    /// Velero looks at the bucket once a minute by default.
    fn limits(&self) -> ActivityOptions {
        waits(minutes(15))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        poll::until_met(&cx, 1, &|| Box::pin(self.observe(cx.world()))).await
    }
}

/// Whether the copy is absent, or paused with no API server or controller running.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckCopyStopped {
    pub target: HostedRef,
}

impl ClusterActivity for CheckCopyStopped {
    card!("check-move-copy", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    type Output = bool;

    fn summary(&self) -> String {
        format!("check that {} has not started", self.target)
    }

    fn permissions() -> Vec<Permission> {
        let hosted = kinds::grants(HOSTED, &["list"], &[kinds::HOSTED_CLUSTERS]);
        [hosted, AwaitPlaneStopped::permissions()].concat()
    }

    fn limits(&self) -> ActivityOptions {
        waits(minutes(2))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<bool, ActivityError> {
        let management = self.target.management(cx.world()).await?;
        let copy = kinds::find_hosted(&management, &self.target).await?;
        let stopped = AwaitPlaneStopped { cluster: self.target.clone(), workloads: writers() };
        let is_stopped = matches!(stopped.observe(cx.world()).await?, Verdict::Met { .. });
        Ok(is_stopped && copy.as_ref().is_none_or(kinds::is_paused))
    }
}

/// Deletes the copy that this run restored and never started. It shares its machines and its cloud
/// identity with the source, so an ordinary deletion would destroy those.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DiscardCopy {
    pub target: HostedRef,
}

impl DiscardCopy {
    async fn restores(
        &self,
        cx: &ActivityContext<Cluster>,
    ) -> Result<Vec<VeleroRestore>, ActivityError> {
        let management = self.target.management(cx.world()).await?;
        let query = in_oadp(Some(format!("{RUN_LABEL}={}", cx.attempt().run)));
        Ok(management.list(&query).await?)
    }

    /// A Restore can't be stopped, and would bring back what is deleted under it.
    async fn settled(&self, cx: &ActivityContext<Cluster>) -> Result<Verdict, ActivityError> {
        let restores = self.restores(cx).await?;
        let running = restores
            .iter()
            .filter(|one| !one.status.has_ended())
            .map(|one| progress::of_request(&self.target, "restore", one, &one.status, cx.now()));
        Ok(Verdict::from_reasons(running.collect(), String::new))
    }
}

/// Only what one of the run's own Restores has created may be deleted.
pub(super) fn is_restored_by(hosted: &UntypedObject, restores: &[VeleroRestore]) -> bool {
    let restore = hosted.label(RESTORE_LABEL);
    restores.iter().any(|one| Some(one.name()) == restore)
}

impl ClusterActivity for DiscardCopy {
    card!("discard-move-copy", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        format!("delete the unused copy {}, but not its machines", self.target)
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        [TearDownHosted::permissions(), vec![velero("list", "restores")]].concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::RECONCILE
    }

    fn limits(&self) -> ActivityOptions {
        slow(limits::VELERO)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        poll::until_met(&cx, 1, &|| Box::pin(self.settled(&cx))).await?;
        let restores = self.restores(&cx).await?;
        let management = self.target.management(cx.world()).await?;
        let found = kinds::find_hosted(&management, &self.target).await?;
        let Some(copy) = found.filter(|hosted| is_restored_by(hosted, &restores)) else {
            return Ok("the target has no copy that this run made".to_owned());
        };
        let teardown = TearDownHosted {
            cluster: self.target.clone(),
            uid: Some(copy.uid().to_owned()),
            keeps_namespace: false,
        };
        teardown.tear_down(&cx, false).await
    }
}
