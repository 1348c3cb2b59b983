//! Before either method: checks, backups, and what others have left in the way.

use std::time::Duration;

use windlass_activities::network::NetworkPlugin;
use windlass_activities::network::backup::BackUpNetwork;
use windlass_activities::network::check::{CheckMigration, MigrationReport};
use windlass_activities::network::fit::Schedule;
use windlass_activities::network::operator::EndMigration;
use windlass_activities::network::policies::{
    BackUpHostPolicies, DeleteHostPolicy, HostPolicy, HostPolicyDeleted, PoliciesCopy,
};
use windlass_activities::network::reboot::{CheckLogins, CheckServers, RebootMethod};
use windlass_activities::network::recheck::MigrationStage;
use windlass_activities::network::tunnels::CheckTunnels;
use windlass_activities::preflight::AcceptChecks as _;
use windlass_activities::text::recorded::revert_with_caveat;
use windlass_engine::{RetryPolicy, WorkflowError, WorkflowResult};

use super::{Migration, count_nodes};
use crate::patch::Patch;
use crate::steps::backup::{back_up_etcd, check_backup};
use crate::steps::health_checks::{Reboots, pause_health_checks};

/// The vendor's timeout for the initial operator check, `OVN_SDN_MIGRATION_TIMEOUT`.
const HEALTH_SECONDS: u64 = 1200;

const LEFTOVER_GATE: &str = "take-back-migration";

impl Migration<'_> {
    /// Checks for anything that would stop the migration midway, and waits for a healthy cluster.
    pub(crate) async fn preflight(&self) -> WorkflowResult<MigrationReport> {
        let found = self.refuse_blockers().await?;
        self.check_sizes().await?;
        let limit = Duration::from_secs(self.input.health_seconds.unwrap_or(HEALTH_SECONDS));
        let health = self.run.step(self.health());
        let health = health.timeout(limit).retry(RetryPolicy::default());
        let (_, healthy) = self.run.checks(health.into_future()).await?;
        self.seen().healthy = healthy;
        self.approach(match found.leftover {
            Some(_) => MigrationStage::TakeBack,
            None => MigrationStage::Rollouts,
        });
        Ok(found)
    }

    pub(crate) async fn refuse_blockers(&self) -> WorkflowResult<MigrationReport> {
        let (found, blockers) = self.find_blockers(self.schedule()).await?;
        refuse(&blockers)?;
        self.seen().reserve = found.reserve_seconds.map(Duration::from_secs);
        self.note_egress_ips(found.egress.as_ref());
        self.run.accept_checks(&self.input.accepted_checks, &found.checks);
        // These have a gate of their own.
        for policy in &found.host_policies {
            self.run.accept_findings([policy.key()].into());
            self.seen().policy_uids.insert(policy.uid.clone());
        }
        Ok(found)
    }

    /// Without the way of the reboots, which a recheck has in a field of its own.
    pub(super) fn check(&self) -> CheckMigration {
        let input = self.input;
        let in_rounds = self.seen().in_rounds.clone();
        CheckMigration {
            from: self.from,
            to: self.to,
            features: input.features,
            settings: input.settings.clone(),
            cluster_network: input.cluster_network.clone(),
            adopt: input.adopt,
            live: input.live,
            reboot_by: RebootMethod::default(),
            max_unavailable: input.max_unavailable.clone(),
            schedule: None,
            in_rounds: in_rounds.into_iter().map(|pool| pool.name).collect(),
        }
    }

    /// Only the start has a `schedule`. Later, the wait for a window decides what fits.
    pub(super) async fn find_blockers(
        &self,
        schedule: Option<Schedule>,
    ) -> WorkflowResult<(MigrationReport, Vec<String>)> {
        let Self { run, input, .. } = *self;
        run.status("checking the cluster before anything is changed");
        let mut check = self.check();
        check.schedule = schedule.map(Box::new);
        if !input.reboot_by.is_daemon() && run.patched(Patch::RebootMethodIsChecked) {
            check.reboot_by = input.reboot_by.clone();
        }
        let found = run.step(check).await?;
        self.seen().nodes = count_nodes(&found.pools);
        self.seen().pools.clone_from(&found.pools);
        let mut blockers = found.findings().blockers(&input.accepted_checks);
        blockers.extend(self.login_blockers().await?);
        if let Some(cloud) = self.cloud.map(str::to_owned)
            && self.to == NetworkPlugin::OvnKubernetes
            && run.patched(Patch::TunnelsLookedAt)
        {
            let port = input.settings.geneve_port;
            let tunnels = run.step(CheckTunnels { cloud, port }).await?;
            blockers.extend(tunnels.findings().blockers(&input.accepted_checks));
        }
        Ok((found, blockers))
    }

    /// The hosts that could not be sent a reboot request. After the switch it is too late to grant
    /// access.
    pub(super) async fn login_blockers(&self) -> WorkflowResult<Vec<String>> {
        let found = match self.input.reboot_by.clone() {
            RebootMethod::Daemon => return Ok(Vec::new()),
            RebootMethod::Ssh { user } => self.run.step(CheckLogins { user }).await?,
            RebootMethod::OpenStack { cloud } => self.run.step(CheckServers { cloud }).await?,
        };
        Ok(found.findings().blockers(&self.input.accepted_checks))
    }

    /// A cluster keeps no record of its backups, so the user confirms one that the run does not take.
    pub(crate) async fn take_or_confirm_etcd_backup(&self) -> WorkflowResult<()> {
        if let Some(settings) = &self.input.etcd_backup {
            check_backup(self.run, Some(settings)).await?;
            back_up_etcd(self.run, settings, "before-the-migration", "before the migration")
                .await?;
            self.seen().etcd_backup = Some((self.run.now(), 0));
            return Ok(());
        }
        if !self.run.patched(Patch::EtcdBackupGate) {
            return Ok(());
        }
        let question = "Is there a recent backup of etcd, outside the cluster?\nThe vendor \
             requires one before the network is migrated. To take it on a control-plane node:\n  \
             oc debug --as-root node/NODE -- chroot /host /usr/local/bin/cluster-backup.sh \
             /home/core/assets/backup\nCopy that directory off the node, then approve. Rejecting \
             ends the run; nothing was changed.";
        // Approving `etcd-backup` confirms that you have stored a backup of etcd.
        self.run.ask("etcd-backup", question).await.map(drop)
    }

    /// The egress settings that were `found` are expected after the migration.
    pub(crate) async fn back_up_network(
        &self,
        found: Option<&MigrationReport>,
    ) -> WorkflowResult<()> {
        let Self { run, from, .. } = *self;
        let has_egress = match found {
            Some(found) => found.egress.is_some(),
            // Adopted after the switch: the old plugin's objects exist until the migration is
            // ended.
            None => from != NetworkPlugin::Kuryr && run.patched(Patch::EgressCopiedAfterSwitch),
        };
        self.seen().egress = found.and_then(|found| found.egress.clone());
        self.copy_network(has_egress).await
    }

    pub(super) async fn copy_network(&self, has_egress: bool) -> WorkflowResult<()> {
        let Self { run, from, .. } = *self;
        let back_up = BackUpNetwork {
            folder: run.run_id().to_string(),
            egress_of: has_egress.then_some(from),
        };
        let copy = run.step(back_up).or_ask("backup").await?;
        run.add_evidence(format!(
            "copy of the network's configuration: {} (sha256 {})",
            copy.path, copy.sha256
        ));
        let mut seen = self.seen();
        (seen.copy, seen.copied_at) = (copy.path, run.now());
        Ok(())
    }

    /// After approval, removes a migration that was requested before this run.
    pub(crate) async fn end_earlier_migration(
        &self,
        found: &MigrationReport,
    ) -> WorkflowResult<()> {
        if let Some(leftover) = &found.leftover {
            self.end_leftover(leftover).await?;
            self.approach(MigrationStage::Rollouts);
        }
        Ok(())
    }

    async fn end_leftover(&self, leftover: &str) -> WorkflowResult<()> {
        let Self { run, from, to, .. } = *self;
        let end = EndMigration { applied: from };
        // Common before a rollback.
        if leftover == from.name() && run.patched(Patch::FinishedLeftover) {
            let question = format!(
                "End the earlier migration to {from} first?\nIt was carried out, but is still \
                 requested. No node reboots for this; the network operator deletes the objects \
                 that {to} had before it. Rejecting ends the run."
            );
            // Approving `take-back-migration` clears an earlier `spec.migration`; nodes that were prepared reboot.
            run.ask(LEFTOVER_GATE, question).await?;
            self.await_first_window().await?;
            let end = run.step(end).outside_freezes();
            end.or_ask("end-leftover").await?;
            return self.await_operator(from, None, "taken-back").await;
        }
        let question = format!(
            "Cancel the earlier migration to {leftover} first?\nIt was requested before this run \
             and never finished; find out by whom, and why. Cancelling it drains and reboots \
             every node that was prepared for it. Rejecting ends the run."
        );
        run.ask(LEFTOVER_GATE, question).await?;
        self.seen().takes_back = true;
        let rollouts = self.await_time_for_rollouts().await?;
        pause_health_checks(run, Reboots::AtOnce).await?;
        self.resize_pools().await?;
        run.status("cancelling the earlier migration");
        let pools = self.list_pools().await?;
        let text = revert_with_caveat(
            "the end of the earlier migration may be requested, and reboots its nodes",
            "withdraw it",
            "only while network.config has a status.migration",
            format!(
                "oc patch network.operator cluster --type=merge -p \
                 '{{\"spec\":{{\"migration\":{{\"networkType\":\"{leftover}\"}}}}}}'"
            ),
        );
        run.name_request("end-migration", text)?;
        let end = run.step(end).or_ask("end-leftover");
        self.start_rollouts(end, &rollouts).await?;
        self.await_operator(from, None, "taken-back").await?;
        run.settle_request("end-migration");
        self.await_rollouts(&pools, "taken-back").await?;
        self.seen().takes_back = false;
        self.restore_sizes().await
    }

    /// After approval, deletes node network policies that would block the new plugin's bridge. The
    /// hosts are unchanged.
    pub(crate) async fn delete_host_policies(&self, found: &MigrationReport) -> WorkflowResult<()> {
        let run = self.run;
        let policies = &found.host_policies;
        if policies.is_empty() {
            return Ok(());
        }
        let copy = self.back_up_policies(policies).await?;
        let each = policies.iter().map(|it| format!("{}: {}", it.name, it.why));
        let question = format!(
            "Delete these host network policies?\n- {}\nThey manage the default route, and \
             OVN-Kubernetes can't create its bridge br-ex on such a host. The hosts' network \
             stays as it is. The policies are not restored; a copy is in {}. Rejecting ends the \
             run.",
            each.collect::<Vec<_>>().join("\n- "),
            copy.path
        );
        // Approving `delete-host-policies` saves and deletes nmstate policies on the default interface.
        run.ask("delete-host-policies", question).await?;
        self.await_first_window().await?;
        self.seen().is_rechecked = false;
        self.delete_policies(policies, copy).await
    }

    pub(super) async fn back_up_policies(
        &self,
        policies: &[HostPolicy],
    ) -> WorkflowResult<PoliciesCopy> {
        let back_up = BackUpHostPolicies {
            folder: self.run.run_id().to_string(),
            policies: policies.to_vec(),
        };
        self.run.step(back_up).or_ask("policies-backup").await
    }

    pub(super) async fn delete_policies(
        &self,
        policies: &[HostPolicy],
        copy: PoliciesCopy,
    ) -> WorkflowResult<()> {
        let run = self.run;
        for policy in policies.iter().cloned() {
            let name = policy.name.clone();
            let delete = run.step(DeleteHostPolicy { policy });
            if delete.or_ask(format!("policy-{name}")).await? == HostPolicyDeleted::Another {
                run.add_evidence(format!(
                    "policy {name} was replaced in the meantime and left alone"
                ));
            }
        }
        run.add_evidence(copy.evidence);
        Ok(())
    }
}

pub(super) fn refuse(blockers: &[String]) -> WorkflowResult<()> {
    if blockers.is_empty() {
        return Ok(());
    }
    Err(WorkflowError::Failed(format!(
        "the network can't be migrated now: {}",
        blockers.join("; ")
    )))
}
