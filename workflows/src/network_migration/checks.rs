//! Steps before any change: checks, backup, and handling state left by others.

use std::time::Duration;

use windlass_activities::network::NetworkPlugin;
use windlass_activities::network::backup::BackUpNetwork;
use windlass_activities::network::check::{CheckMigration, MigrationReport};
use windlass_activities::network::operator::EndMigration;
use windlass_activities::network::policies::{
    BackUpHostPolicies, DeleteHostPolicy, HostPolicyDeleted,
};
use windlass_activities::network::reboot::{CheckLogins, CheckServers, RebootMethod};
use windlass_activities::network::tunnels::CheckTunnels;
use windlass_activities::update::verify::CheckHealth;
use windlass_engine::{Gate, WorkflowError, WorkflowResult};

use super::MigrationRun;
use crate::retry_or_ask::retry_or_ask;
use crate::temporary_changes::TemporaryChanges;

/// The vendor's timeout for the initial operator check, `OVN_SDN_MIGRATION_TIMEOUT`.
const HEALTH_SECONDS: u64 = 1200;

/// An unreachable host times out after a minute; eight are checked at a time.
const LOGINS_LIMIT: Duration = Duration::from_secs(30 * 60);

/// The gate for confirming the etcd backup.
const BACKUP_GATE: &str = "etcd-backup";

/// The gate before reverting an externally requested migration.
const LEFTOVER_GATE: &str = "take-back-migration";

/// The gate before deleting node network policies.
const POLICIES_GATE: &str = "delete-host-policies";

impl MigrationRun<'_> {
    /// Checks for anything that would stop the migration midway, and waits for a healthy cluster.
    pub(crate) async fn preflight(&mut self) -> WorkflowResult<MigrationReport> {
        let report = self.check().await?;
        let limit = Duration::from_secs(self.input.health_seconds.unwrap_or(HEALTH_SECONDS));
        self.ctx.run(CheckHealth::default()).timeout(limit).await?;
        Ok(report)
    }

    pub(super) async fn check(&mut self) -> WorkflowResult<MigrationReport> {
        let ctx = self.ctx;
        let input = self.input;
        ctx.status("checking the cluster before anything is changed");
        let check = CheckMigration {
            from: self.from,
            to: self.to,
            features: input.features,
            settings: input.settings.clone(),
            cluster_network: input.cluster_network.clone(),
            adopt: input.adopt,
            live: input.live,
        };
        let report = ctx.run(check).await?;
        self.nodes = report.pools.iter().map(|pool| pool.nodes).sum();
        refuse(
            &[
                report.findings().blockers(&input.accepted_checks),
                self.login_blockers().await?,
                self.tunnel_blockers().await?,
            ]
            .concat(),
        )?;
        Ok(report)
    }

    /// Checks access to the hosts that still have to reboot.
    pub(super) async fn check_logins(&self) -> WorkflowResult<()> {
        refuse(&self.login_blockers().await?)
    }

    /// The hosts that could not be sent a reboot request. After the switch it is too late to grant
    /// access.
    async fn login_blockers(&self) -> WorkflowResult<Vec<String>> {
        let found = match &self.input.reboot_by {
            RebootMethod::Daemon => return Ok(Vec::new()),
            RebootMethod::Ssh { user } => {
                self.ctx
                    .run(CheckLogins { user: user.clone() })
                    .timeout(LOGINS_LIMIT)
                    .await?
            }
            RebootMethod::OpenStack { cloud } => {
                self.ctx
                    .run(CheckServers {
                        cloud: cloud.clone(),
                    })
                    .timeout(LOGINS_LIMIT)
                    .await?
            }
        };
        Ok(found.findings().blockers(&self.input.accepted_checks))
    }

    /// Checks whether the cloud, if known, blocks the new plugin's tunnels.
    async fn tunnel_blockers(&self) -> WorkflowResult<Vec<String>> {
        let Some(cloud) = self
            .cloud
            .clone()
            .filter(|_| self.to == NetworkPlugin::OvnKubernetes)
        else {
            return Ok(Vec::new());
        };
        if !self.ctx.patched("tunnels-looked-at") {
            return Ok(Vec::new());
        }
        let check = CheckTunnels {
            cloud,
            port: self.input.settings.geneve_port,
        };
        let found = self.ctx.run(check).timeout(LOGINS_LIMIT).await?;
        Ok(found.findings().blockers(&self.input.accepted_checks))
    }

    /// A cluster keeps no record of its backups, so the user must confirm.
    pub(super) async fn ask_for_etcd_backup(&self) -> WorkflowResult<()> {
        if !self.ctx.patched("etcd-backup-gate") {
            return Ok(());
        }
        let question = "Is there a recent backup of etcd, outside the cluster?\nThe vendor \
             requires one before the network is migrated. To take it on a control-plane node:\n  \
             oc debug --as-root node/NODE -- chroot /host /usr/local/bin/cluster-backup.sh \
             /home/core/assets/backup\nCopy that directory off the node, then approve. Rejecting \
             ends the run; nothing was changed.";
        self.ctx
            .gate(Gate::new(BACKUP_GATE, question))
            .await
            .map(drop)
    }

    /// Backs up the network configuration; returns the location.
    pub(super) async fn back_up(
        &mut self,
        report: Option<&MigrationReport>,
    ) -> WorkflowResult<String> {
        let has_egress = match report {
            Some(report) => report.egress.is_some(),
            // Adopted after the switch: the old plugin's objects exist until the migration is
            // ended.
            None => {
                self.from != NetworkPlugin::Kuryr && self.ctx.patched("egress-copied-after-switch")
            }
        };
        let egress_of = has_egress.then_some(self.from);
        let back_up = BackUpNetwork {
            folder: self.ctx.run_id().to_string(),
            egress_of,
        };
        let copy = retry_or_ask(self.ctx, "backup", |_| self.ctx.run(back_up.clone())).await?;
        self.evidence.push(format!(
            "copy of the network's configuration: {} (sha256 {})",
            copy.path, copy.sha256
        ));
        Ok(copy.path)
    }

    /// After approval, deletes node network policies that would block the new plugin's bridge. The
    /// hosts are unchanged.
    pub(super) async fn delete_host_policies(
        &mut self,
        report: &MigrationReport,
    ) -> WorkflowResult<()> {
        let policies = &report.host_policies;
        if policies.is_empty() {
            return Ok(());
        }
        let ctx = self.ctx;
        let folder = self.ctx.run_id().to_string();
        let back_up = BackUpHostPolicies {
            folder,
            policies: policies.clone(),
        };
        let copy = retry_or_ask(ctx, "policies-backup", |_| ctx.run(back_up.clone())).await?;
        let each: Vec<String> = policies
            .iter()
            .map(|policy| format!("{}: {}", policy.name, policy.why))
            .collect();
        let question = format!(
            "Delete these host network policies?\n- {}\nThey manage the default route, and \
             OVN-Kubernetes can't create its bridge br-ex on such a host. The hosts' network \
             stays as it is. The policies are not restored; a copy is in {}. Rejecting ends the \
             run.",
            each.join("\n- "),
            copy.path
        );
        ctx.gate(Gate::new(POLICIES_GATE, question)).await?;
        self.first_window().await?;
        for policy in policies {
            let delete = DeleteHostPolicy {
                policy: policy.clone(),
            };
            let step = |_| ctx.run(delete.clone());
            if retry_or_ask(ctx, &format!("policy-{}", policy.name), step).await?
                == HostPolicyDeleted::Another
            {
                self.evidence.push(format!(
                    "policy {} was replaced in the meantime and left alone",
                    policy.name
                ));
            }
        }
        self.evidence.push(copy.evidence);
        Ok(())
    }

    /// After approval, reverts a previously requested migration. Nodes prepared for it reboot.
    pub(super) async fn end_leftover(
        &mut self,
        report: &MigrationReport,
        changes: &mut TemporaryChanges,
    ) -> WorkflowResult<()> {
        let Some(leftover) = &report.leftover else {
            return Ok(());
        };
        let ctx = self.ctx;
        if leftover == self.from.name() && ctx.patched("finished-leftover") {
            return self.end_finished_leftover().await;
        }
        let question = format!(
            "Cancel the earlier migration to {leftover} first?\nIt was requested before this run \
             and never finished; find out by whom, and why. Cancelling it drains and reboots \
             every node that was prepared for it. Rejecting ends the run."
        );
        ctx.gate(Gate::new(LEFTOVER_GATE, question)).await?;
        self.first_window().await?;
        changes.pause_health_checks_for_reboot(ctx).await?;
        ctx.status("cancelling the earlier migration");
        let pools = self.pools().await?;
        let end = EndMigration { applied: self.from };
        retry_or_ask(ctx, "end-leftover", |_| ctx.run(end.clone())).await?;
        self.applied(self.from, None, "taken-back").await?;
        self.pools_rolled_out(&pools, "taken-back").await
    }

    /// The migration to the current plugin was never ended, which is common before a rollback.
    /// Ending it changes no node.
    async fn end_finished_leftover(&mut self) -> WorkflowResult<()> {
        let question = format!(
            "End the earlier migration to {} first?\nIt was carried out, but is still requested. \
             No node reboots for this; the network operator deletes the objects that {} had \
             before it. Rejecting ends the run.",
            self.from, self.to
        );
        self.ctx.gate(Gate::new(LEFTOVER_GATE, question)).await?;
        self.first_window().await?;
        retry_or_ask(self.ctx, "end-leftover", |_| {
            self.ctx.run(EndMigration { applied: self.from })
        })
        .await?;
        self.applied(self.from, None, "taken-back").await
    }
}

fn refuse(blockers: &[String]) -> WorkflowResult<()> {
    if blockers.is_empty() {
        return Ok(());
    }
    Err(WorkflowError::Failed(format!(
        "the network can't be migrated now: {}",
        blockers.join("; ")
    )))
}
