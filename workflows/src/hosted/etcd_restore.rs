//! `hosted-etcd-restore`: restores every member from one file. docs/dev/internals.md
//! explains the deviations from the vendor's procedure.

mod ending;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_activities::card::ClusterActivity;
use windlass_activities::hosted::HostedRef;
use windlass_activities::hosted::etcd::restore::{
    CheckEtcdRestore, CopyEtcdDatabase, DisarmEtcdAlarm, EtcdRestoreReport, InspectEtcdVolumes,
    MemberVolume, REVISION_BUMP, ResumeEtcdWriter, StageEtcdData, StagedData, StopEtcdRepair,
    SwapEtcdData, describe_snapshot,
};
use windlass_activities::hosted::etcd::{AwaitEtcdHealthy, EtcdFile, STATEFUL_SET, WRITERS};
use windlass_activities::hosted::interference::HostedChange;
use windlass_activities::hosted::recheck::HostedWork;
use windlass_activities::hosted::scale::{PlaneWorkload, ScalePlaneWorkload};
use windlass_activities::preflight::PlanFindings;
use windlass_cluster::shell::quote;
use windlass_engine::{WorkflowError, WorkflowResult};

use super::etcd_steps::{self, await_repair};
use super::restart::RESTART_ACTIVITIES;
use super::settings::HostedSettings;
use super::steps::{HostedRun, Latest};
use super::suspension;
use crate::activities::{Activities, cards};
use crate::declaration::{Declaration, InputForm, RoleScope};
use crate::options::Options;
use crate::patch::Patch;
use crate::run::{Basis, Exception, Rank, Run};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedEtcdRestore {
    #[serde(rename = "terms")]
    pub settings: HostedSettings,
    /// The absolute path of a snapshot; `None` restores from the best volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
}

impl From<HostedEtcdRestore> for Options {
    fn from(input: HostedEtcdRestore) -> Self {
        let mut options = Self::from(input.settings);
        if let Some(file) = input.from.map(quote) {
            let upload = format!("read {file} and upload it to the cluster");
            options.local.add(upload);
        }
        options
    }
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
        super::settings::ACTIVITIES,
        super::recheck::ACTIVITIES,
        suspension::ACTIVITIES,
        etcd_steps::ACTIVITIES,
        RESTART_ACTIVITIES,
        &[Activities::Always(cards! {
            hosted::etcd::restore::{CheckEtcdRestore, CopyEtcdDatabase, DisarmEtcdAlarm,
                InspectEtcdVolumes, RemoveEtcdVolumePods, ResumeEtcdWriter, RevertEtcdData,
                StageEtcdData, StopEtcdRepair, SwapEtcdData},
        })],
    ],
    scope: RoleScope::Hosted,
    input: InputForm::Hosted,
    options: |input| Ok(input.to::<HostedEtcdRestore>()?.into()),
    goal: None,
    drives: None,
    inherits_from: None,
    register: |declaration, registry| declaration.bind(registry, hosted_etcd_restore),
};

/// P90 from the pause to the restarted control plane.
const RESTORE_P90: Duration = Duration::from_mins(90);

async fn hosted_etcd_restore(run: Run, input: HostedEtcdRestore) -> WorkflowResult<EtcdRestored> {
    let mut run = HostedRun::new(run, &input.settings);
    run.yields_to_rescue = true;
    let from = input.from.as_deref();
    let first = check(&run, from).await?;
    let question = question(&run.cluster, &first);
    let guards = run.checks_of(HostedWork::EtcdRestore { from: input.from.clone() });
    run.recheck_by_day(&guards);
    // Approving `restore-etcd` stops the API servers for a restore.
    run.ask("restore-etcd", question).await?;
    // The approval is for this file, even in a run without a plan.
    run.settings.planned.extend(first.findings.pins.clone());
    let report = Latest::new(first);
    let check_again = |_| async {
        report.set(if run.rechecks() {
            run.recheck_and_read(&guards, || read(&run, from)).await?
        } else {
            check(&run, from).await?
        });
        Ok(())
    };
    let outage = run
        .disruption("etcd-restore", "restore etcd", RESTORE_P90, Exception::Repair)
        .checking(check_again)
        .relying_on(&[Rank::HostedPause], || pause_operator(&run));

    let outage = outage.ready(Basis::Nothing).await?;
    pause_operator(&run).await?;
    let stopped = run.stop(&writers(), Some(&outage)).await?;
    run.end_rechecks();
    let _finishing = run.finishing();
    let restore = Restore { run: run.clone(), report: report.get() };
    let restored = run.through_pause(async {
        run.stop(&[etcd()], None).await?;
        let old = restore.inspect_volumes().await?;
        let (source, from) = restore.choose_source(&old).await?;
        let staged = restore.replace_data(&source, &old).await?;
        let mut evidence = vec![format!("restored revision {} from {from}", staged.revision)];
        evidence.extend(old.iter().map(MemberVolume::describe));
        evidence.push(restore.start_etcd(&staged).await?);
        WorkflowResult::Ok((old, source, staged, evidence))
    });
    let (old, source, staged, evidence) = restored.await?;

    // The point of no return. A pause holds it, since a cancel can still put the old data back.
    restore.resume_writers(&staged, &stopped, &old, &evidence).await?;
    let restart = restore.restart_on_restored_data(&staged, &source);
    let follow_up = run.through_pause(restart).await?;
    Ok(EtcdRestored { source, revision: staged.revision, evidence, follow_up })
}

async fn check(run: &HostedRun, from: Option<&str>) -> WorkflowResult<EtcdRestoreReport> {
    let (report, findings) = read(run, from).await?;
    run.settings.require(run, &findings)?;
    run.settings.refuse_interference(run, HostedChange::EtcdRepair).await?;
    Ok(report)
}

async fn read(
    run: &HostedRun,
    from: Option<&str>,
) -> WorkflowResult<(EtcdRestoreReport, PlanFindings)> {
    let check =
        CheckEtcdRestore { cluster: run.settings.cluster.clone(), from: from.map(str::to_owned) };
    let report = run.step(check).await?;
    let findings = report.findings.clone();
    Ok((report, findings))
}

fn question(cluster: &HostedRef, report: &EtcdRestoreReport) -> String {
    let (source, loss) = match &report.file {
        Some(file) => (
            describe_snapshot(file, report.origin.as_ref()),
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

/// What it means that the old data is so many revisions `ahead` of the restored data. Each restore
/// since the snapshot has skipped [`REVISION_BUMP`] revisions, which were no writes.
fn lost_writes(ahead: u64) -> String {
    let writes = ahead % REVISION_BUMP;
    match ahead - writes {
        0 if writes == 0 => "No readable volume had a higher revision.".to_owned(),
        0 => format!("The old data is {writes} revisions ahead, and those writes are lost."),
        skipped => format!(
            "The old data is {writes} revisions ahead, and those writes are lost. That leaves out \
             {skipped} revisions, which earlier restores have probably skipped."
        ),
    }
}

/// Without a quorum the operator's own repair can't succeed, so it is stopped.
async fn pause_operator(run: &HostedRun) -> WorkflowResult<()> {
    run.status("stopping the API servers and etcd");
    run.pause(false).await?;
    let cluster = run.target();
    let stop = StopEtcdRepair { cluster };
    run.step(stop).or_ask("stop-repair").await?;
    await_repair(run).await.map(drop)
}

fn etcd() -> PlaneWorkload {
    PlaneWorkload::StatefulSet(STATEFUL_SET.to_owned())
}

fn writers() -> [PlaneWorkload; 3] {
    WRITERS.map(|name| PlaneWorkload::Deployment(name.to_owned()))
}

/// The steps on a stopped etcd.
#[derive(Clone)]
struct Restore {
    run: HostedRun,
    report: EtcdRestoreReport,
}

impl Restore {
    async fn step<A: ClusterActivity>(&self, name: &str, step: A) -> WorkflowResult<A::Output> {
        let stopped = [&writers()[..], &[etcd()]].concat();
        let step = |_| self.run.step(step.clone());
        self.run.while_stopped(&stopped, name, step).await
    }

    fn highest_revision(&self, old: &[MemberVolume]) -> u64 {
        let revisions = old.iter().filter_map(|volume| volume.revision.clone().ok());
        let reported = self.report.status.revision();
        revisions.chain(reported).max().unwrap_or(0)
    }

    async fn inspect_volumes(&self) -> WorkflowResult<Vec<MemberVolume>> {
        self.run.status("restoring the members' data");
        self.record_pods()?;
        let inspect = InspectEtcdVolumes {
            volumes: self.report.volumes.clone(),
            reported: self.report.status.revision(),
        };
        self.step("volumes", inspect).await
    }

    /// The file to restore, and where it is from.
    async fn choose_source(&self, old: &[MemberVolume]) -> WorkflowResult<(EtcdFile, String)> {
        if let Some(file) = &self.report.file {
            return Ok((file.clone(), file.path.clone()));
        }
        let Some(best) = MemberVolume::best(old) else {
            let found: Vec<String> = old.iter().map(MemberVolume::describe).collect();
            return Err(WorkflowError::Failed(format!(
                "no volume can be restored from: {}; start again with --from FILE",
                found.join("; ")
            )));
        };
        self.approve_gap(best, old).await?;
        let copy =
            CopyEtcdDatabase { volumes: self.report.volumes.clone(), member: best.member.clone() };
        let file = self.step("copy", copy).await?;
        let from = format!("the volume of {} (copied to {})", best.member, file.path);
        Ok((file, from))
    }

    /// Asks if a running member had reported more than the best volume holds. No plan has this gate,
    /// so it can't be approved along with one.
    async fn approve_gap(&self, best: &MemberVolume, old: &[MemberVolume]) -> WorkflowResult<()> {
        let is_behind = |reported: &u64| best.revision.as_ref().is_ok_and(|best| best < reported);
        let Some(reported) = self.report.status.revision().filter(is_behind) else {
            return Ok(());
        };
        let found: Vec<String> = old.iter().map(MemberVolume::describe).collect();
        let question = format!(
            "Restore from {}, although etcd had reached revision {reported}?\n{}\nThe writes in \
             between are lost.\nRejecting starts etcd again on its old data.",
            best.member,
            found.join("\n")
        );
        // The gate `lose-writes` opens when the etcd volume to restore lacks some acknowledged writes.
        self.run.ask("lose-writes", question).await.map(drop)
    }

    /// No data is moved before all members have their restored data.
    async fn replace_data(
        &self,
        file: &EtcdFile,
        old: &[MemberVolume],
    ) -> WorkflowResult<StagedData> {
        let volumes = || self.report.volumes.clone();
        let mut staged = StagedData::default();
        for member in &self.report.volumes.members {
            self.record_data(member)?;
            let stage = StageEtcdData {
                volumes: volumes(),
                member: member.clone(),
                file: file.clone(),
                old_revision: self.highest_revision(old),
            };
            staged = self.step(&format!("stage-{member}"), stage).await?;
        }
        for member in &self.report.volumes.members {
            let swap = SwapEtcdData { volumes: volumes(), member: member.clone() };
            self.step(&format!("swap-{member}"), swap).await?;
        }
        self.remove_pods().await?;
        Ok(staged)
    }

    async fn start_etcd(&self, staged: &StagedData) -> WorkflowResult<String> {
        let run = &self.run;
        run.status("starting etcd on the restored data");
        self.record_start();
        // From here on, an API server that runs is the sign that the restored data is in use.
        for writer in writers() {
            run.stop_keeping(&run.replicas_key(&writer));
        }
        let key = run.replicas_key(&etcd());
        // If people had stopped etcd before the run did, no revert starts it.
        if !run.pending(Rank::Replicas).contains(&key) && run.patched(Patch::StoppedEtcdStarts) {
            let members = i32::try_from(self.report.volumes.members.len()).unwrap_or(i32::MAX);
            run.step(run.scale(&etcd(), members)).await?;
        }
        run.revert_one(&key).await?;
        run.retry_or_ask("etcd-whole", |_| self.await_restored(staged)).await
    }

    /// Waits until etcd is healthy, and disarms an alarm that the file has brought back. No wait of
    /// an earlier release fails with that code, so their runs replay without a patch.
    async fn await_restored(&self, staged: &StagedData) -> WorkflowResult<String> {
        let run = &self.run;
        let wait = || run.step(self.healthy(staged)).fail_when_exhausted();
        match wait().await {
            Err(WorkflowError::Activity { error, .. }) if error.code == DisarmEtcdAlarm::NEEDED => {
                let cluster = run.target();
                let disarm = run.step(DisarmEtcdAlarm { cluster });
                disarm.fail_when_exhausted().await?;
                Ok(format!(
                    "{}; the file had a CORRUPT alarm, which was disarmed: if the file is from the \
                     corrupt member, all members now have its data",
                    wait().await?
                ))
            }
            outcome => outcome,
        }
    }

    fn healthy(&self, staged: &StagedData) -> AwaitEtcdHealthy {
        AwaitEtcdHealthy { cluster: self.run.target(), min_revision: staged.revision + staged.bump }
    }

    /// It waits for no window: the API is down.
    async fn resume_writers(
        &self,
        staged: &StagedData,
        stopped: &[(PlaneWorkload, i32)],
        old: &[MemberVolume],
        evidence: &[String],
    ) -> WorkflowResult<()> {
        let ahead = self.highest_revision(old).saturating_sub(staged.revision);
        let loss = lost_writes(ahead);
        let question = format!(
            "Start the API servers of {} on the restored data?\n{}\n{loss} After the first write \
             there is no way back.\nRejecting puts the old data back.",
            self.run.cluster,
            evidence.join("\n")
        );
        // Approving `resume-writers` starts the API servers on the restored data.
        let approval = self.run.ask("resume-writers", question).await?;
        let Some((workload, replicas)) = stopped.iter().find(|(_, prior)| *prior > 0) else {
            return Ok(());
        };
        let resume = ResumeEtcdWriter {
            healthy: self.healthy(staged),
            scale: ScalePlaneWorkload {
                cluster: self.run.target(),
                workload: workload.clone(),
                replicas: *replicas,
                yields_since: None,
            },
        };
        let step = self.run.step(resume).approved(&approval).finishes();
        let step = step.fail_when_exhausted();
        step.or_ask("resume-writers").await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_revisions_that_earlier_restores_skipped_are_no_lost_writes() {
        for (ahead, start, end) in [
            (0, "No readable volume", "higher revision."),
            (3193, "The old data is 3193 revisions", "are lost."),
            (2_000_003_193, "The old data is 3193 revisions", "skipped."),
        ] {
            let text = lost_writes(ahead);
            assert!(text.starts_with(start) && text.ends_with(end), "{text}");
        }
    }
}
