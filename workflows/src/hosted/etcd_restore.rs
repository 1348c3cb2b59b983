//! `hosted-etcd-restore`: restores every member from one file. docs/hosted-etcd.md explains the
//! deviations from the vendor's procedure.

mod ending;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_activities::hosted::HostedRef;
use windlass_activities::hosted::etcd::restore::{
    CheckEtcdRestore, CopyEtcdDatabase, EtcdRestoreReport, EtcdVolumes, InspectEtcdVolumes,
    MemberVolume, RemoveEtcdVolumePods, ResumeEtcdWriter, RevertEtcdData, StageEtcdData,
    StagedData, StopEtcdRepair, SwapEtcdData, volume_pod_name,
};
use windlass_activities::hosted::etcd::{AwaitEtcdWhole, EtcdFile, STATEFUL_SET, WRITERS};
use windlass_activities::hosted::scale::{PlaneWorkload, ScalePlaneWorkload};
use windlass_engine::{Activity, Gate, WorkflowContext, WorkflowError, WorkflowResult};

use super::etcd_steps::{
    self, CHECK_LIMIT, DISK_LIMIT, await_repair, await_whole, local_copy_task,
};
use super::restart::RESTART_ACTIVITIES;
use super::suspension::{self, Suspension};
use super::terms::HostedTerms;
use crate::declaration::{Activities, Declaration, RoleScope, cards};
use crate::retry_or_ask::retry_or_ask;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedEtcdRestore {
    pub terms: HostedTerms,
    /// The absolute path of a snapshot; `None` restores from the best volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct EtcdRestored {
    pub source: EtcdFile,
    /// The source's revision, before any bump.
    pub revision: u64,
    pub evidence: Vec<String>,
    /// Manual tasks for the user.
    pub follow_up: Vec<String>,
}

pub(crate) const HOSTED_ETCD_RESTORE: Declaration = Declaration {
    name: "hosted-etcd-restore",
    revision: 1,
    summary: "restore the etcd of a hosted cluster that has lost its quorum",
    activities: &[
        super::terms::ACTIVITIES,
        suspension::ACTIVITIES,
        etcd_steps::ACTIVITIES,
        RESTART_ACTIVITIES,
        &[Activities::Always(cards![
            CheckEtcdRestore,
            CopyEtcdDatabase,
            InspectEtcdVolumes,
            RemoveEtcdVolumePods,
            ResumeEtcdWriter,
            RevertEtcdData,
            StageEtcdData,
            StopEtcdRepair,
            SwapEtcdData
        ])],
    ],
    scope: RoleScope::Hosted,
    register: |declaration, registry| declaration.bind(registry, hosted_etcd_restore),
};

/// P90 from the pause to the restarted control plane.
const RESTORE_P90: Duration = Duration::from_secs(90 * 60);

/// A restore before its point of no return, and what it has to undo.
struct EtcdRestoration<'a> {
    ctx: &'a WorkflowContext,
    cluster: HostedRef,
    volumes: EtcdVolumes,
    suspension: Suspension<'a>,
    has_pods: bool,
    /// The members whose volumes may have changed.
    touched: Vec<String>,
    /// Whether etcd may run on the restored data.
    is_started: bool,
}

async fn hosted_etcd_restore(
    ctx: WorkflowContext,
    input: HostedEtcdRestore,
) -> WorkflowResult<EtcdRestored> {
    let cluster = input.terms.target();
    let first = check(&ctx, &input).await?;
    ctx.gate(Gate::new("restore-etcd", question(&cluster, &first)))
        .await?;
    // The approval is for this file, even in a run without a plan.
    let mut approved = input.clone();
    approved.terms.planned.extend(first.findings.pins);
    let step = ("etcd-restore", "restore etcd");
    let again = || check(&ctx, &approved);
    let report = input
        .terms
        .in_window(&ctx, step, RESTORE_P90, again)
        .await?;
    let mut run = EtcdRestoration {
        ctx: &ctx,
        cluster: cluster.clone(),
        volumes: report.volumes.clone(),
        suspension: Suspension::new(&ctx, cluster),
        has_pods: false,
        touched: Vec::new(),
        is_started: false,
    };
    match run.restore(&report).await {
        Ok(restored) => run.finish(restored, report.paused).await,
        Err(error) => Err(run.give_up(error).await),
    }
}

async fn check(
    ctx: &WorkflowContext,
    input: &HostedEtcdRestore,
) -> WorkflowResult<EtcdRestoreReport> {
    let check = CheckEtcdRestore {
        cluster: input.terms.cluster.clone(),
        from: input.from.clone(),
    };
    let report = ctx.run(check).timeout(CHECK_LIMIT).await?;
    input.terms.require(&report.findings)?;
    Ok(report)
}

fn question(cluster: &HostedRef, report: &EtcdRestoreReport) -> String {
    let (source, loss) = match &report.file {
        Some(file) => (
            file.describe(report.origin.as_ref()),
            "Every write after the snapshot is lost.",
        ),
        None if report.status.is_split() => (
            "the volume with the highest revision".to_owned(),
            "The members are separate clusters: the writes that only the others have are lost.",
        ),
        None => (
            "the volume with the highest revision".to_owned(),
            "Writes that had not reached that volume are lost.",
        ),
    };
    format!(
        "Restore the etcd of {cluster} from {source}?\n{}\n{loss} The hosted API is down during \
         the restore. The old data is kept, and put back if the run ends before the gate \
         resume-writers.\nRejecting ends the run; nothing was changed yet.",
        report.status.describe().join("\n")
    )
}

fn etcd() -> [PlaneWorkload; 1] {
    [PlaneWorkload::StatefulSet(STATEFUL_SET.to_owned())]
}

fn writers() -> [PlaneWorkload; 3] {
    WRITERS.map(|name| PlaneWorkload::Deployment(name.to_owned()))
}

impl EtcdRestoration<'_> {
    /// Everything up to and including the point of no return.
    async fn restore(&mut self, report: &EtcdRestoreReport) -> WorkflowResult<EtcdRestored> {
        let ctx = self.ctx;
        ctx.status("stopping the API servers and etcd");
        self.suspension.pause(false).await?;
        let stop = StopEtcdRepair {
            cluster: self.cluster.clone(),
        };
        self.step("stop-repair", stop).await?;
        await_repair(ctx, &self.cluster).await?;
        let stopped = self.suspension.stop(&writers()).await?;
        self.suspension.stop(&etcd()).await?;
        ctx.status("restoring the members' data");
        self.record_pods()?;
        let inspect = InspectEtcdVolumes {
            volumes: self.volumes.clone(),
            reported: report.status.revision(),
        };
        let old = self.step("volumes", inspect).await?;
        let (file, from) = self.source(report, &old).await?;
        let revisions = old.iter().filter_map(|volume| volume.revision.clone().ok());
        let old_revision = revisions.chain(report.status.revision()).max();
        let staged = self.replace_data(&file, old_revision.unwrap_or(0)).await?;
        self.remove_pods().await?;
        ctx.status("starting etcd on the restored data");
        self.is_started = true;
        self.suspension.restart(&etcd()).await?;
        let whole = AwaitEtcdWhole {
            cluster: self.cluster.clone(),
            min_revision: staged.revision + staged.bump,
        };
        let mut evidence = vec![format!("restored revision {} from {from}", staged.revision)];
        evidence.extend(old.iter().map(MemberVolume::describe));
        evidence.push(await_whole(ctx, &whole).await?);
        let ahead = old_revision.unwrap_or(0).saturating_sub(staged.revision);
        self.resume_writers(whole, &stopped, &evidence, ahead)
            .await?;
        let mut follow_up = self.follow_up(&staged, &report.status);
        follow_up.extend(report.file.is_none().then(|| local_copy_task(&file.path)));
        Ok(EtcdRestored {
            source: file,
            revision: staged.revision,
            evidence,
            follow_up,
        })
    }

    /// A failure opens the gate `retry-NAME`.
    async fn step<A: Activity>(&self, name: &str, activity: A) -> WorkflowResult<A::Output> {
        let step = |_| self.ctx.run(activity.clone()).timeout(DISK_LIMIT);
        retry_or_ask(self.ctx, name, step).await
    }

    /// The file to restore, and where it is from.
    async fn source(
        &self,
        report: &EtcdRestoreReport,
        old: &[MemberVolume],
    ) -> WorkflowResult<(EtcdFile, String)> {
        if let Some(file) = &report.file {
            return Ok((file.clone(), file.path.clone()));
        }
        let usable = old.iter().rev().filter(|volume| volume.revision.is_ok());
        let Some(best) = usable.max_by_key(|volume| volume.revision.clone().ok()) else {
            let found: Vec<String> = old.iter().map(MemberVolume::describe).collect();
            return Err(WorkflowError::Failed(format!(
                "no volume can be restored from: {}; start again with --from FILE",
                found.join("; ")
            )));
        };
        self.approve_gap(best, report.status.revision(), old)
            .await?;
        let copy = CopyEtcdDatabase {
            volumes: self.volumes.clone(),
            member: best.member.clone(),
        };
        let file = self.step("copy", copy).await?;
        let from = format!("the volume of {} (copied to {})", best.member, file.path);
        Ok((file, from))
    }

    /// Asks if a running member had reported more than the best volume holds. No plan has this gate,
    /// so it can't be approved along with one.
    async fn approve_gap(
        &self,
        best: &MemberVolume,
        reported: Option<u64>,
        old: &[MemberVolume],
    ) -> WorkflowResult<()> {
        let is_behind = |reported: &u64| best.revision.as_ref().is_ok_and(|best| best < reported);
        let Some(reported) = reported.filter(is_behind) else {
            return Ok(());
        };
        let found: Vec<String> = old.iter().map(MemberVolume::describe).collect();
        let question = format!(
            "Restore from {}, although etcd had reached revision {reported}?\n{}\nThe writes in \
             between are lost.\nRejecting starts etcd again on its old data.",
            best.member,
            found.join("\n")
        );
        self.ctx
            .gate(Gate::new("lose-writes", question))
            .await
            .map(drop)
    }

    /// No data is moved before all members have their restored data.
    async fn replace_data(
        &mut self,
        file: &EtcdFile,
        old_revision: u64,
    ) -> WorkflowResult<StagedData> {
        let mut staged = StagedData::default();
        for member in self.volumes.members.clone() {
            let text = format!(
                "the old data of {member} is moved to /var/lib/data.RUN on its volume. To put it \
                 back, see \"Directories on a volume\" in docs/hosted-etcd.md"
            );
            self.ctx
                .hold(self.data_key(&member), text, &None::<String>)?;
            self.touched.push(member.clone());
            let stage = StageEtcdData {
                volumes: self.volumes.clone(),
                member: member.clone(),
                file: file.clone(),
                old_revision,
            };
            staged = self.step(&format!("stage-{member}"), stage).await?;
        }
        for member in &self.volumes.members {
            let swap = SwapEtcdData {
                volumes: self.volumes.clone(),
                member: member.clone(),
            };
            self.step(&format!("swap-{member}"), swap).await?;
        }
        Ok(staged)
    }

    async fn resume_writers(
        &self,
        whole: AwaitEtcdWhole,
        stopped: &[(PlaneWorkload, i32)],
        evidence: &[String],
        ahead: u64,
    ) -> WorkflowResult<()> {
        let loss = match ahead {
            0 => "No readable volume had a higher revision.".to_owned(),
            _ => format!("The old data is {ahead} revisions ahead, and those writes are lost."),
        };
        let question = format!(
            "Start the API servers of {} on the restored data?\n{}\n{loss} After the first write \
             there is no way back.\nRejecting puts the old data back.",
            self.cluster,
            evidence.join("\n")
        );
        let approval = self.ctx.gate(Gate::new("resume-writers", question)).await?;
        let Some((workload, replicas)) = stopped.iter().find(|(_, prior)| *prior > 0) else {
            return Ok(());
        };
        let resume = ResumeEtcdWriter {
            whole,
            scale: ScalePlaneWorkload {
                cluster: self.cluster.clone(),
                workload: workload.clone(),
                replicas: *replicas,
            },
        };
        let step = |_| {
            let call = self.ctx.run(resume.clone()).approved(&approval);
            call.timeout(CHECK_LIMIT).fail_when_exhausted()
        };
        retry_or_ask(self.ctx, "resume-writers", step)
            .await
            .map(drop)
    }

    fn record_pods(&mut self) -> WorkflowResult<()> {
        if self.has_pods {
            return Ok(());
        }
        let members = self.volumes.members.iter();
        let pods: Vec<String> = members.map(|member| volume_pod_name(member)).collect();
        let text = format!(
            "pods of this run mount the etcd volumes. To delete them by hand: {} delete pod {}",
            self.cluster.oc(),
            pods.join(" ")
        );
        self.ctx.hold(self.pods_key(), text, &None::<String>)?;
        self.has_pods = true;
        Ok(())
    }

    async fn remove_pods(&mut self) -> WorkflowResult<()> {
        if self.has_pods {
            let remove = RemoveEtcdVolumePods {
                cluster: self.volumes.cluster.clone(),
                members: self.volumes.members.clone(),
            };
            self.step("volume-pods", remove).await?;
            self.ctx.mark_reverted(self.pods_key());
            self.has_pods = false;
        }
        Ok(())
    }

    fn pods_key(&self) -> String {
        format!("etcd-volume-pods/{}", self.cluster)
    }

    fn data_key(&self, member: &str) -> String {
        format!("unfinished/etcd-data/{}/{member}", self.cluster)
    }
}
