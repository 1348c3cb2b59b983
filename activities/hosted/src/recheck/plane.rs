//! The rechecks of the workflows that work on a control plane as a whole. Each runs the activities
//! of its workflow's start.

use windlass_cluster::Cluster;
use windlass_common::card::ClusterActivity as _;
use windlass_common::check::FindingKey;
use windlass_common::condition::Reason;
use windlass_common::condition::health::Bearing;
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::preflight::table::WEBHOOKS;
use windlass_openshift::recheck::RecheckFindings;

use super::findings::{StepFindings, Writes};
use crate::backup::{CheckBackup, CreateBackup, UnpauseObjects};
use crate::checks;
use crate::etcd::CheckEtcd;
use crate::etcd::replace::{CheckEtcdReplace, DeleteEtcdClaim, DeleteEtcdPod, MemberRef};
use crate::etcd::restore::{CheckEtcdRestore, InspectEtcdVolumes};
use crate::interference::{FindChangingMachines, FindHostedInterference, HostedChange};
use crate::pause::SetHostedPause;
use crate::readiness::CheckHostedRestart;
use crate::readiness::pools::RESIZING;
use crate::relocate::{CheckMove, ResumeTarget};
use crate::restart::RestartControlPlane;
use crate::restore::{AwaitHostedServing, CheckRestore, CreateRestore, TearDownHosted};
use crate::scale::ScalePlaneWorkload;
use crate::target::HostedRef;

type Found = Result<RecheckFindings, ActivityError>;

pub(super) struct PlaneRecheck<'a> {
    cx: &'a ActivityContext<Cluster>,
    cluster: &'a HostedRef,
    step: StepFindings<'a>,
}

impl<'a> PlaneRecheck<'a> {
    pub(super) fn new(
        cx: &'a ActivityContext<Cluster>,
        cluster: &'a HostedRef,
        step: &'a str,
    ) -> Self {
        Self { cx, cluster, step: StepFindings::new(step) }
    }

    pub(super) async fn before_backup(mut self) -> Found {
        let cluster = self.cluster;
        let check = CheckBackup { cluster: cluster.clone() };
        let survey = Box::pin(check.run(self.cx.clone())).await?;
        self.step.add(&survey.findings.checks);
        self.check_etcd(cluster).await?;
        self.check_interference(cluster, HostedChange::Backup).await?;
        let writes = Writes::default().with_rights_of::<CreateBackup>();
        self.check_writes(cluster, writes).await?;
        Ok(self.step.found)
    }

    /// As at the start, the hosted cluster's health only warns: the restart may be the cure.
    pub(super) async fn before_restart(mut self) -> Found {
        let cluster = self.cluster;
        let check = CheckHostedRestart { cluster: cluster.clone() };
        let found = Box::pin(check.run(self.cx.clone())).await?;
        self.step.add(&found.findings.checks);
        self.check_etcd(cluster).await?;
        self.check_interference(cluster, HostedChange::Restart).await?;
        let restart = RestartControlPlane { cluster: cluster.clone(), seen: None };
        self.check_writes(cluster, Writes::default().with(&restart)).await?;
        Ok(self.step.found)
    }

    pub(super) async fn before_move(mut self, to_context: &str) -> Found {
        let cluster = self.cluster;
        self.check_etcd(cluster).await?;
        self.check_interference(cluster, HostedChange::Removal).await?;
        let machines = FindChangingMachines { cluster: cluster.clone() };
        let machines = Box::pin(machines.run(self.cx.clone())).await?;
        self.step.add(&machines.checks);
        // A machine that is joining or leaving will be done soon, so no one is asked about it.
        self.step.make_firm(|key| key.symptom == RESIZING);
        let writes = self.suspension().with_rights_of::<CreateBackup>();
        self.check_writes(cluster, writes).await?;
        if let Err(error) = Box::pin(self.check_target(to_context)).await {
            self.hold_for_target(to_context, &error);
        }
        Ok(self.step.found)
    }

    async fn check_target(&mut self, to_context: &str) -> Result<(), ActivityError> {
        let check = CheckMove { cluster: self.cluster.clone(), to_context: to_context.to_owned() };
        let survey = Box::pin(check.run(self.cx.clone())).await?;
        self.step.add(&survey.findings.checks);
        self.check_interference(&survey.target, HostedChange::Arrival).await?;
        let writes = Writes::default()
            .with_rights_of::<CreateRestore>()
            .with_rights_of::<ResumeTarget>()
            .with_rights_of::<UnpauseObjects>();
        self.check_writes(&survey.target, writes).await
    }

    /// The source has the only other copy of etcd, so the target must work now. The other checks of
    /// the move's start concern its outage, which is over.
    pub(super) async fn before_removal(mut self, target: &HostedRef) -> Found {
        let cluster = self.cluster;
        self.check_interference(cluster, HostedChange::Removal).await?;
        // The source gets no new pods.
        self.step.leave_out(|key| key.check == WEBHOOKS.id);
        let writes = Writes::default().with_rights_of::<TearDownHosted>();
        self.check_writes(cluster, writes).await?;
        if let Err(error) = Box::pin(self.check_serving(target)).await {
            self.hold_for_target(&target.to_string(), &error);
        }
        Ok(self.step.found)
    }

    async fn check_serving(&mut self, target: &HostedRef) -> Result<(), ActivityError> {
        let serving = AwaitHostedServing { cluster: target.clone(), pools_paused: false };
        let troubles = Box::pin(serving.troubles(self.cx.world())).await?;
        let of_plane = troubles.plane.into_iter().map(|it| (it, Bearing::Holds));
        let of_nodes = troubles.nodes.into_iter().map(|it| (it, Bearing::Asks));
        for (mut reason, bearing) in of_plane.chain(of_nodes) {
            let key = FindingKey::new(checks::HEALTH.id, &reason.subject, "not-serving");
            reason.subject.insert_str(0, "on the target, ");
            self.step.add_reason(key, reason, bearing);
        }
        self.check_etcd(target).await
    }

    /// A target that is gone or out of reach is a finding, since only findings are shown by day.
    fn hold_for_target(&mut self, target: &str, error: &ActivityError) {
        let key = FindingKey::new(checks::TARGET_CLUSTER.id, "the target", "unread");
        let what = format!("can't be checked: {}", error.message);
        let reason = Reason::waiting(format!("the target {target}"), what)
            .remedy("make sure that it is there, and that the runner can reach it and log in");
        self.step.add_reason(key, reason, Bearing::Holds);
    }

    pub(super) async fn before_etcd_replace(mut self, member: &str) -> Found {
        let cluster = self.cluster;
        let member = MemberRef { cluster: cluster.clone(), name: member.to_owned() };
        let report = Box::pin(CheckEtcdReplace { member }.run(self.cx.clone())).await?;
        self.step.add(&report.findings.checks);
        self.check_interference(cluster, HostedChange::EtcdRepair).await?;
        let writes = Writes::default()
            .with(&self.pause())
            .with_rights_of::<DeleteEtcdClaim>()
            .with_rights_of::<DeleteEtcdPod>();
        self.check_writes(cluster, writes).await?;
        Ok(self.step.found)
    }

    pub(super) async fn before_etcd_restore(mut self, from: Option<String>) -> Found {
        let cluster = self.cluster;
        let check = CheckEtcdRestore { cluster: cluster.name.clone(), from };
        let report = Box::pin(check.run(self.cx.clone())).await?;
        self.step.add(&report.findings.checks);
        self.check_interference(cluster, HostedChange::EtcdRepair).await?;
        let writes = self.suspension().with_rights_of::<InspectEtcdVolumes>();
        self.check_writes(cluster, writes).await?;
        Ok(self.step.found)
    }

    /// The restore has a step of its own for the login's rights.
    pub(super) async fn before_restore(mut self, backup: &str) -> Found {
        let cluster = self.cluster;
        let check = CheckRestore { cluster: cluster.clone(), backup: backup.to_owned() };
        let survey = Box::pin(check.run(self.cx.clone())).await?;
        self.step.add(&survey.findings.checks);
        self.check_interference(cluster, HostedChange::Removal).await?;
        Ok(self.step.found)
    }

    async fn check_etcd(&mut self, cluster: &HostedRef) -> Result<(), ActivityError> {
        let cluster = cluster.clone();
        let report = Box::pin(CheckEtcd { cluster }.run(self.cx.clone())).await?;
        self.step.add(&report.findings.checks);
        Ok(())
    }

    async fn check_interference(
        &mut self,
        cluster: &HostedRef,
        change: HostedChange,
    ) -> Result<(), ActivityError> {
        let cluster = cluster.clone();
        let find = FindHostedInterference { cluster, change };
        let found = Box::pin(find.run(self.cx.clone())).await?;
        self.step.add(&found.checks);
        Ok(())
    }

    async fn check_writes(
        &mut self,
        cluster: &HostedRef,
        writes: Writes,
    ) -> Result<(), ActivityError> {
        let management = cluster.management(self.cx.world()).await?;
        self.step.add_writes(&management, cluster, writes).await
    }

    fn pause(&self) -> SetHostedPause {
        SetHostedPause { cluster: self.cluster.clone(), pool: None, until: Some("true".to_owned()) }
    }

    /// The writes that stop a control plane.
    fn suspension(&self) -> Writes {
        let paused = Writes::default().with(&self.pause());
        paused.with_rights_of::<ScalePlaneWorkload>()
    }
}
