//! Finds out before the first change whether a backup can be taken and kept.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::views::ClusterVersion;
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, minutes, slow};
use windlass_common::rbac::{Permission, READ_VERSION};
use windlass_engine::{ActivityContext, ActivityError, Timestamp};

use super::BackupSettings;
use super::host::{FindBackupHost, choose_host, control_plane, try_host};
use crate::preflight::table::options::ETCD_BACKUP;
use crate::preflight::{CheckVerdict, PlanFindings};

/// The certificates of an installation expire after this time.
const FIRST_CERTIFICATE_HOURS: i64 = 24;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindBackupProblems {
    #[serde(rename = "terms")]
    pub settings: BackupSettings,
}

impl ClusterActivity for FindBackupProblems {
    card!("find-backup-problems", Observe);
    const PLANNING: Planning<Self> = Planning::Report(|findings| findings);
    type Output = PlanFindings;

    fn summary(&self) -> String {
        "check that etcd can be backed up".to_owned()
    }

    fn permissions() -> Vec<Permission> {
        [FindBackupHost::permissions(), vec![READ_VERSION]].concat()
    }

    fn limits(&self) -> ActivityOptions {
        slow(minutes(5))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<PlanFindings, ActivityError> {
        let mut checks = Vec::new();
        if let Err(why) = self.settings.check() {
            let text = format!("{why}; correct that, then plan again");
            checks.push(ETCD_BACKUP.line(CheckVerdict::Block, text));
        }
        if let Err(error) = choose_host(cx.world(), &self.settings.access, &[]).await {
            // The check of the role covers the daemon, and nothing else covers ssh.
            let (verdict, other_way) = if self.settings.access.is_daemon() {
                let ssh = "; --etcd-backup-ssh USER needs no pod on the host";
                (CheckVerdict::Warn, ssh)
            } else {
                (CheckVerdict::Block, "")
            };
            checks.push(ETCD_BACKUP.line(verdict, format!("{}{other_way}", error.message)));
        } else if !self.settings.access.is_daemon() {
            // The run turns to the other hosts when a backup fails, which may be after a hop.
            for node in control_plane(cx.world()).await? {
                if let Err(cause) = try_host(cx.world(), &node, &self.settings.access).await {
                    let text = format!("a host could not take the etcd backup: {cause}");
                    checks.push(ETCD_BACKUP.line(CheckVerdict::Warn, text));
                }
            }
        }
        if is_new(&cx.world().must_get(None, "version").await?, cx.now()) {
            let text = "the cluster is less than a day old, so a backup may hold certificates \
                        that expire within hours; take another one after its first day";
            checks.push(ETCD_BACKUP.line(CheckVerdict::Warn, text.to_owned()));
        }
        Ok(PlanFindings::of(checks))
    }
}

fn is_new(version: &ClusterVersion, now: Timestamp) -> bool {
    let installed = version.status.history.last().and_then(|it| it.started_time);
    installed.is_some_and(|at| (now.to_datetime() - at).num_hours() < FIRST_CERTIFICATE_HOURS)
}
