//! Reboots every host once, and waits through the API outage. These reboots end the outage, so they
//! wait for no window and never expire.

use std::time::Duration;

use windlass_activities::card::ClusterActivity;
use windlass_activities::card::THROUGH_OUTAGE;
use windlass_activities::network::NetworkPlugin;
use windlass_activities::network::fit::FIRST_NODE_P90;
use windlass_activities::network::reboot::{
    ArmReboot, AwaitReboots, Boot, Boots, CONTROL_PLANE_AFTER, FindRebooted, ReadBoots,
    ReadServers, RebootMethod, RebootServer,
};
use windlass_activities::network::stranded::AwaitPods;
use windlass_activities::text::recorded::revert_with_caveat;
use windlass_cluster::hosts::HostAccess;
use windlass_engine::{WorkflowError, WorkflowResult};

use super::before::refuse;
use super::{Migration, Unfinished};
use crate::patch::Patch;
use crate::run::{Basis, Clearance, Exception};

/// The vendor cites a 20-minute API outage; one bare-metal boot takes 20.
const OUTAGE_MINUTES: u32 = 60;

/// Lead time from the first request to the first reboot, plus a per-node allowance: each request
/// takes a second or two.
const LEAD: Duration = Duration::from_secs(60);
const LEAD_A_NODE: Duration = Duration::from_secs(3);

/// The lead is part of the outage, so beyond this allowance a node gets only what its request takes
/// under the rate limit, rounded up. A plan counts the same second for each request.
const LONG_LEAD: Duration = Duration::from_secs(300);
const LEAD_A_NODE_OF_MANY: Duration = Duration::from_secs(1);

/// Concurrent reboot requests: enough for any control plane with a sensible etcd size.
const SERVERS_AT_A_TIME: usize = 8;

/// Pods start within a few minutes of their node; missing images are pulled again.
const PODS_MINUTES: u32 = 15;

const AGAIN: &str = "reboot-again";

impl Migration<'_> {
    pub(crate) async fn reboot_all_nodes(&self) -> WorkflowResult<()> {
        let reboots = async {
            // Read only now: a node that rebooted before the switch was applied runs the old plugin.
            let mut boots = self.run.step(ReadBoots {}).await?;
            self.leave_out_rebooted(&mut boots).await?;
            self.reboot_and_wait(&boots, None).await
        };
        self.run.through_pause(reboots).await
    }

    /// People don't wait for a runner during an outage.
    async fn leave_out_rebooted(&self, boots: &mut Boots) -> WorkflowResult<()> {
        let (run, Some(plugin)) = (self.run, self.required_plugin()) else {
            return Ok(());
        };
        let by = self.input.reboot_by.clone();
        let mut found = run.step(FindRebooted { plugin, by }).or_ask("rebooted").await?;
        // On a host whose clock is ahead, the boot of the preparation looks like a later one.
        for boot in boots.all() {
            if self.seen().old_boot_ids.contains(&boot.boot_id) {
                found.nodes.remove(&boot.node);
            }
        }
        if !found.nodes.is_empty() {
            run.notice(format!(
                "{} of {} nodes had booted since the switch, and were not rebooted again",
                found.nodes.len(),
                boots.all().count()
            ));
        }
        for doubt in found.unknown {
            run.add_evidence(format!("counted as not rebooted yet: {doubt}"));
        }
        for group in [&mut boots.workers, &mut boots.control_plane] {
            group.retain(|boot| !found.nodes.contains(&boot.node));
        }
        Ok(())
    }

    fn required_plugin(&self) -> Option<NetworkPlugin> {
        self.run.patched(Patch::RebootsLookFirst).then_some(self.to)
    }

    pub(crate) async fn reboot_remaining_nodes(&self, left: &Boots) -> WorkflowResult<()> {
        let reboots = async {
            refuse(&self.login_blockers().await?)?;
            self.reboot_and_wait(left, None).await
        };
        self.run.through_pause(reboots).await
    }

    /// After approval, reboots nodes whose pods don't start. That is a disruption of its own.
    pub(crate) async fn reboot_again_where_pods_fail(&self) -> WorkflowResult<()> {
        let Self { run, input, .. } = *self;
        if !run.patched(Patch::PodsAfterReboots) {
            return Ok(());
        }
        let look = |minutes| run.step(AwaitPods { minutes }).or_ask("pods");
        let mut seen = look(PODS_MINUTES).await?;
        if seen.stranded.is_empty() {
            return Ok(());
        }
        let news: Vec<String> = seen.evidence.split("; ").map(str::to_owned).collect();
        let when = input.windows.as_ref().map(|_| " in a maintenance window");
        let question = format!(
            "Reboot these nodes once more{}?\nPods there have not started for {PODS_MINUTES} \
             minutes; the vendor recommends another reboot. Reject to continue without it.\n- {}",
            when.unwrap_or_default(),
            news.join("\n- ")
        );
        // The gate `reboot-again` opens when a node's pods don't start after the migration.
        match run.ask_with_news(AGAIN, question, &news).await {
            Err(WorkflowError::Rejected { .. }) => {
                run.add_evidence(format!("not rebooted a second time: {}", seen.evidence));
                return Ok(());
            }
            answer => answer?,
        };
        let again = run.disruption(AGAIN, "reboot nodes once more", Exception::Repair).aside();
        let again = again.within(input.windows.as_ref(), FIRST_NODE_P90);
        let mut clearance = None;
        if run.patched_onward(Patch::RebootAgainExpires) {
            clearance = Some(again.ready(Basis::Nothing).await?);
            let still = look(0).await?.stranded;
            seen.stranded.retain(|one| still.iter().any(|it| it.node == one.node));
            if seen.stranded.is_empty() {
                return Ok(());
            }
        }
        let mut boots = run.step(ReadBoots {}).retry(THROUGH_OUTAGE).await?;
        let is_stranded = |boot: &Boot| seen.stranded.iter().any(|one| one.node == boot.node);
        boots.workers.retain(is_stranded);
        boots.control_plane.retain(is_stranded);
        self.on_early_end(Unfinished::Reboots);
        self.reboot_and_wait(&boots, clearance.as_ref()).await
    }

    /// Requests the reboots, and waits until every node is ready with a new boot id.
    async fn reboot_and_wait(
        &self,
        boots: &Boots,
        starts: Option<&Clearance<'_>>,
    ) -> WorkflowResult<()> {
        let run = self.run;
        let _finishing = run.finishing();
        run.status("telling nodes to reboot");
        match self.input.reboot_by.clone() {
            RebootMethod::Daemon => self.arm_hosts(boots, HostAccess::Daemon, starts).await,
            RebootMethod::Ssh { user } => {
                let way = HostAccess::Ssh { user };
                self.arm_hosts(boots, way, starts).await
            }
            RebootMethod::OpenStack { cloud } => self.reboot_servers(boots, cloud, starts).await,
        }?;
        // An older build recorded no servers.
        let has_servers = boots.all().any(|boot| boot.server.is_some());
        let wait = AwaitReboots {
            boots: boots.all().cloned().collect(),
            outage_minutes: OUTAGE_MINUTES,
            cloud: self.cloud.filter(|_| has_servers).map(str::to_owned),
            is_staggered: !self.reboot_intervals(1).is_zero()
                && run.patched(Patch::StaggeredRebootsAreKnown),
        };
        let limit = wait.limits().timeout + self.reboot_intervals(wait.boots.len());
        self.on_early_end(Unfinished::Boots(wait.clone(), limit));
        run.status("nodes are rebooting; the API may be unavailable for a while");
        let wait = run.step(wait).timeout(limit).or_ask("reboots");
        let seen = run.despite_pause(wait.into_future()).await?;
        run.add_evidence(seen.evidence);
        self.nodes_are_back();
        Ok(())
    }

    /// Schedules the reboots, control plane last. Requests run concurrently, so a failing host
    /// delays no others, unless each may have to wait for a window.
    async fn arm_hosts(
        &self,
        boots: &Boots,
        way: HostAccess,
        starts: Option<&Clearance<'_>>,
    ) -> WorkflowResult<()> {
        let run = self.run;
        let text = revert_with_caveat(
            "a host may have a timer that reboots it",
            "withdraw it",
            "only on a node that has rebooted since the switch",
            format!(
                "oc debug node/NODE -- chroot /host systemctl stop windlass-reboot-{}-NODE.timer",
                run.run_id()
            ),
        );
        run.name_request("reboots", text)?;
        let count = u32::try_from(boots.all().count()).unwrap_or(u32::MAX);
        let mut allowance = LEAD_A_NODE * count;
        if allowance > LONG_LEAD && run.patched(Patch::LargeClustersRebootSooner) {
            allowance = LONG_LEAD.max(LEAD_A_NODE_OF_MANY * count);
        }
        let first = run.now().plus(LEAD + allowance);
        let plugin = self.required_plugin();
        let arm = |(place, boot): (usize, &Boot)| {
            let mut at = first.plus(self.reboot_intervals(place));
            if place >= boots.workers.len() {
                at = at.plus(CONTROL_PLANE_AFTER);
            }
            let step = run.step(ArmReboot {
                boot: boot.clone(),
                at,
                unit: format!("windlass-reboot-{}-{}", run.run_id(), boot.node),
                way: way.clone(),
                plugin,
            });
            step.or_ask(format!("arm-{}", boot.node))
        };
        let requests: Vec<_> = boots.all().enumerate().map(arm).collect();
        if run.patched(Patch::HostsToldSideBySide) && starts.is_none() {
            return run.side_by_side(requests).await;
        }
        for request in requests {
            request.starts_if(starts).await?;
        }
        Ok(())
    }

    /// Reboots through the cloud. Control-plane nodes go last and concurrently: the second one
    /// takes down the API, and with it the lease check that every request needs.
    async fn reboot_servers(
        &self,
        boots: &Boots,
        cloud: String,
        starts: Option<&Clearance<'_>>,
    ) -> WorkflowResult<()> {
        let run = self.run;
        let read = ReadServers { cloud: cloud.clone(), boots: boots.clone() };
        let servers = run.step(read).or_ask("servers").await?;
        let plugin = self.required_plugin();
        let at_a_time = starts.map_or(SERVERS_AT_A_TIME, |_| 1);
        let workers = servers.workers.chunks(at_a_time);
        for few in workers.chain(servers.control_plane.chunks(at_a_time)) {
            let mut reboots = Vec::new();
            for host in few.iter().cloned() {
                let name = format!("reboot-{}", host.node);
                let cloud = cloud.clone();
                let reboot = run.step(RebootServer { cloud, host, plugin });
                reboots.push(reboot.or_ask(name).starts_if(starts));
            }
            run.side_by_side(reboots).await?;
        }
        Ok(())
    }

    /// The extra time for this many staggered reboots.
    pub(super) fn reboot_intervals(&self, hosts: usize) -> Duration {
        let each = u64::from(self.input.reboot_interval_seconds.unwrap_or(0));
        Duration::from_secs(each * hosts as u64)
    }
}
