//! Updates the control plane, one minor release at a time.

use windlass_activities::hooks::StageKind;
use windlass_activities::hosted::etcd::AwaitEtcdHealthy;
use windlass_activities::hosted::guest::InHosted;
use windlass_activities::hosted::health::AwaitHostedHealthy;
use windlass_activities::hosted::recheck::{CheckedStep, HopChecks, RolloutStep};
use windlass_activities::hosted::update::{
    AwaitHostedControlPlane, AwaitHostedOffer, HOP_TIME, ReadHostedGates, ReleaseChange,
    RemoveForcedUpdate, SetHostedChannel,
};
use windlass_activities::openshift::admin_ack::{AcknowledgeGate, AdminGate};
use windlass_activities::release::{Minor, Release};
use windlass_engine::WorkflowResult;

use super::run::Update;
use crate::hosted::etcd_snapshot::take_snapshot;
use crate::hosted::etcd_steps::await_healthy;
use crate::hosted::rollout::mark_under_way;
use crate::hosted::steps::{Latest, p90};
use crate::run::Basis;
use crate::steps::acknowledgements::confirm_gates;

struct Hop {
    /// Its name in gates.
    name: String,
    change: ReleaseChange,
    /// The number of hops before it.
    index: usize,
    leaves_minor: bool,
}

impl Update<'_> {
    /// Waits for an update that was accepted before this run.
    pub(super) async fn take_over_hop(&self, release: &Release) -> WorkflowResult<String> {
        let version = &release.version;
        let what = format!("The update of the control plane to {version}");
        mark_under_way(self.run, what);
        self.pause_health_checks(None).await?;
        self.finish_hop("hop-0", release).await
    }

    /// Asks for what the hops bring with them: an outage, and the removal of an annotation.
    pub(super) async fn approve_side_effects(&self) -> WorkflowResult<()> {
        let run = self.run;
        let cluster = &self.run.cluster;
        let has_hops = !self.path.hops.is_empty();
        if self.found.single_replica && (has_hops || self.changes_cluster()) {
            run.agree_on_outage("in each update of the control plane").await?;
        }
        if let Some(image) = self.found.forced.as_ref().filter(|_| has_hops) {
            let question = format!(
                "Remove the annotation force-upgrade-to from {cluster}?\nIt names {image}. It lets \
                 that release skip the cluster's own objections, and can block any other one. It \
                 is not put back.\nApprove to remove it before the update. Rejecting ends the run."
            );
            // Approving `remove-force` removes the HostedCluster's annotation `force-upgrade-to`.
            run.ask("remove-force", question).await?;
        }
        Ok(())
    }

    pub(super) async fn update_control_plane(
        &self,
        index: usize,
        release: &Release,
    ) -> WorkflowResult<Vec<String>> {
        let run = self.run;
        run.status(format!("control plane to {}", release.version));
        let hop = self.hop(index, release);
        let subject = self.checks_after(Vec::from_iter(self.hop_step(index, false)));
        run.recheck_by_day(&subject);
        let mut acknowledged = Vec::new();
        if hop.leaves_minor && self.found.with_api {
            let read = ReadHostedGates {
                cluster: self.run.target(),
                hops_done: u32::try_from(index).unwrap_or(u32::MAX)
                    + u32::from(self.path.under_way.is_some()),
            };
            acknowledged = run.step(read).await?.missing;
            confirm_gates(run, &hop.name, release, &acknowledged).await?;
        }
        let snapshots = Latest::<Vec<String>>::default();
        let what = format!("update the control plane to {}", release.version);
        let needs = p90(self.input.hop_time.unwrap_or(HOP_TIME));
        let disruption = run
            .disruption(&hop.name, &what, needs, &subject)
            .of_kind(StageKind::Hop)
            .checking(|_| self.prepare(&hop, &acknowledged, &snapshots))
            .relying_on(self.safeguards(&hop.change), || self.safeguard(&hop.change));
        let clearance = disruption.ready(Basis::Nothing).await?;
        self.start(&hop.name, &hop.change, None, Some(&clearance)).await?;
        let mut evidence = snapshots.get();
        evidence.push(self.finish_hop(&hop.name, release).await?);
        run.finish_disruption().await?;
        Ok(evidence)
    }

    fn hop(&self, index: usize, release: &Release) -> Hop {
        let hops = self.path.hops.iter();
        let previous = hops.take_while(|hop| *hop != release).last();
        let from = previous.unwrap_or(self.path.start());
        Hop {
            name: format!("hop-{}", index + 1),
            change: ReleaseChange {
                cluster: self.run.target(),
                pool: None,
                from: previous.map_or(&self.found.image, |hop| &hop.image).clone(),
                to: release.clone(),
                held: None,
                keeps_release: false,
            },
            index,
            leaves_minor: Minor::of(&from.version) != Minor::of(&release.version),
        }
    }

    /// The hop at this index, for a recheck. `None` if the path has no such hop.
    pub(super) fn hop_step(&self, index: usize, is_acknowledged: bool) -> Option<CheckedStep> {
        let release = self.path.hops.get(index)?;
        let hop = self.hop(index, release);
        let switches_channel = index == 0 && self.path.new_channel.is_some();
        let checks = HopChecks {
            change: hop.change,
            path: self.path.clone(),
            leaves_minor: hop.leaves_minor,
            is_acknowledged,
            updates_engine: self.input.operators.as_ref().is_some_and(|it| it.update),
            offer: (!switches_channel).then(|| self.offer(release)),
        };
        Some(CheckedStep {
            name: hop.name,
            kind: RolloutStep::Hop(Box::new(checks)),
            excused: Vec::new(),
        })
    }

    fn offer(&self, release: &Release) -> AwaitHostedOffer {
        let query = &self.input.query;
        AwaitHostedOffer {
            cluster: self.run.target(),
            release: release.clone(),
            accepted_risks: query.accepted_risks.clone(),
            from_saved_graph: !query.graphs.is_empty(),
        }
    }

    /// Everything between the start of the window and the request.
    async fn prepare(
        &self,
        hop: &Hop,
        acknowledged: &[AdminGate],
        snapshots: &Latest<Vec<String>>,
    ) -> WorkflowResult<()> {
        let run = self.run;
        let input = self.input;
        let cluster = || run.target();
        let ahead = self.path.hops.iter().skip_while(|it| **it != hop.change.to);
        let ahead: Vec<Release> = ahead.cloned().collect();
        self.check_mirror(&hop.name, ahead).await?;
        if hop.index == 0 && self.found.forced.is_some() {
            run.step(RemoveForcedUpdate { cluster: cluster() }).await?;
        }
        if let Some(channel) = self.path.new_channel.clone().filter(|_| hop.index == 0) {
            let cluster = cluster();
            run.step(SetHostedChannel { cluster, channel }).await?;
        }
        for gate in acknowledged {
            let step = AcknowledgeGate { gate: gate.clone() };
            run.step(InHosted::new(&run.cluster, step)).await?;
        }
        let health = AwaitHostedHealthy { before_minor: hop.leaves_minor, ..self.health() };
        let subject = self.checks_after(Vec::from_iter(self.hop_step(hop.index, true)));
        self.healthy_before(&subject, health).await?;
        await_healthy(run, AwaitEtcdHealthy::of(&run.cluster)).await?;
        let is_rechecked = run.rechecks();
        let mut offer = run.step(self.offer(&hop.change.to));
        if is_rechecked {
            // The recheck could not judge a list that had not arrived yet.
            offer = offer.fail_when_exhausted();
        }
        offer.or_ask(format!("{}-offered", hop.name)).await?;
        if input.snapshot {
            let snapshot = take_snapshot(run).await?;
            let version = &hop.change.to.version;
            run.status(format!("control plane to {version}"));
            let saved = format!("before {version}: {}", snapshot.summary());
            snapshots.set([snapshots.get(), vec![saved]].concat());
        }
        Ok(())
    }

    /// Waits for an accepted release, then resumes the health checks.
    async fn finish_hop(&self, name: &str, release: &Release) -> WorkflowResult<String> {
        let wait = AwaitHostedControlPlane {
            cluster: self.run.target(),
            release: release.clone(),
            with_api: self.found.with_api,
            expected: self.input.hop_time.unwrap_or(HOP_TIME),
        };
        let wait = self.run.step(wait).or_ask(name).into_future();
        let evidence = self.run.despite_pause(wait).await?;
        self.advise(release.version == self.path.target().version, 0, true);
        self.resume_health_checks().await?;
        Ok(evidence)
    }
}
