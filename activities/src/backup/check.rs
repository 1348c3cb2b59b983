//! Finds out before the first change whether a backup can be taken and kept.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_engine::{Activity, ActivityContext, ActivityError, ActivityName, Effect};

use super::BackupSettings;
use super::host::{FindBackupHost, choose_host};
use crate::card::{ActivityOptions, ClusterActivity, Planning, card, minutes, slow};
use crate::preflight::{Check, CheckVerdict, PlanFindings};
use crate::rbac::Permission;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindBackupProblems {
    #[serde(rename = "terms")]
    pub settings: BackupSettings,
}

impl Activity for FindBackupProblems {
    const NAME: ActivityName = ActivityName::new("find-backup-problems");
    const EFFECT: Effect = Effect::Observe;
    type World = Cluster;
    type Output = PlanFindings;

    fn summary(&self) -> String {
        "check that etcd can be backed up".to_owned()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<PlanFindings, ActivityError> {
        let line =
            |verdict, text| Check::one_line("etcd-backup", "etcd can be backed up", verdict, text);
        let mut checks = Vec::new();
        if let Err(why) = self.settings.check() {
            let text = format!("{why}; correct that, then plan again");
            checks.push(line(CheckVerdict::Block, text));
        }
        if let Err(error) = choose_host(cx.world(), &self.settings.access, &[]).await {
            // The check of the role covers the daemon, and nothing else covers ssh.
            let verdict = if self.settings.access.is_daemon() {
                CheckVerdict::Warn
            } else {
                CheckVerdict::Block
            };
            checks.push(line(verdict, error.message));
        }
        Ok(PlanFindings::of(checks))
    }
}

impl ClusterActivity for FindBackupProblems {
    const PLANNING: Planning<Self> = Planning::Report(|findings| findings);
    card!();

    fn permissions() -> Vec<Permission> {
        FindBackupHost::permissions()
    }

    fn limits(&self) -> ActivityOptions {
        slow(minutes(5))
    }
}
