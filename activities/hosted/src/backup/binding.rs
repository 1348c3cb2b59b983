//! Storage classes that make a volume only for a claim's first pod. Velero waits for that pod, and
//! of all restored claims only etcd's get one: the API is stopped, and there are no machines.

use std::collections::BTreeSet;

use windlass_cluster::Cluster;
use windlass_common::text::list::and_more;
use windlass_engine::ActivityError;
use windlass_openshift::preflight::CheckFindings;

use super::content::is_of_etcd;
use super::kinds::STORAGE_CLASSES;
use super::tool::{BackupTool, OADP};
use crate::target::HostedRef;

#[derive(Default)]
pub(crate) struct LateBinding {
    /// The classes with `WaitForFirstConsumer`.
    pub(crate) classes: BTreeSet<String>,
    /// Whether the node agent is set not to wait.
    pub(crate) is_ignored: bool,
}

impl LateBinding {
    pub(crate) async fn read(
        management: &Cluster,
        tool: &BackupTool,
    ) -> Result<Self, ActivityError> {
        let mut classes = BTreeSet::new();
        let listed = management.each_object(STORAGE_CLASSES, None, |class| {
            if class["volumeBindingMode"] == "WaitForFirstConsumer" {
                classes.extend(class["metadata"]["name"].as_str().map(str::to_owned));
            }
        });
        listed.await?;
        Ok(Self { classes, is_ignored: tool.ignores_late_binding() })
    }

    fn is_late(&self, class: &str) -> bool {
        self.classes.contains(class)
    }

    /// Whether Velero waits for a pod before it restores a claim of this class.
    pub(crate) fn needs_pod(&self, class: &str) -> bool {
        self.is_late(class) && !self.is_ignored
    }

    /// Judges the claims that a restore brings back, each given by name and class.
    pub(crate) fn judge(
        &self,
        cluster: &HostedRef,
        claims: &[(&str, &str)],
        findings: &mut CheckFindings,
    ) {
        let (of_etcd, others): (Vec<_>, Vec<_>) =
            claims.iter().copied().partition(|(name, _)| is_of_etcd(name));
        let stuck = others.iter().filter(|(_, class)| self.needs_pod(class));
        let stuck: Vec<&str> = stuck.map(|(name, _)| *name).collect();
        if !stuck.is_empty() {
            findings.block([format!(
                "the claims {} are bound only for a pod (WaitForFirstConsumer), and get none \
                 during the restore, so Velero would give up on them; {}",
                and_more(&stuck, 10),
                remedy(cluster)
            )]);
        }
        let late_members = of_etcd.iter().filter(|(_, class)| self.is_late(class));
        if self.is_ignored && late_members.count() > 1 {
            findings.warn([
                "with ignoreDelayBinding, two of etcd's volumes may land on one node or zone, \
                 where only one member can run"
                    .to_owned(),
            ]);
        }
    }
}

pub(super) fn remedy(cluster: &HostedRef) -> String {
    format!(
        "set spec.configuration.nodeAgent.restorePVC.ignoreDelayBinding to true with `{} edit \
         dataprotectionapplications`",
        cluster.oc_in(OADP)
    )
}
