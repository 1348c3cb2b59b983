//! How a restore ends: undone before its point of no return, and completed after it.

use windlass_activities::hosted::etcd::restore::{
    RemoveEtcdVolumePods, RevertEtcdData, StagedData, old_data_directory, volume_pod_name,
};
use windlass_activities::hosted::etcd::{AwaitEtcdHealthy, EtcdFile};
use windlass_activities::hosted::scale::AwaitPlaneStopped;
use windlass_activities::text::recorded::{revert_by_hand, with_advice};
use windlass_engine::{WorkflowError, WorkflowResult};

use super::{Restore, etcd, writers};
use crate::hosted::etcd_steps::{await_healthy, failed_repair_task, local_copy_task};
use crate::hosted::restart::restart_control_plane;
use crate::hosted::reworded::MAY_BE_MOVED;
use crate::run::{Change, Rank, Reverted};

const STARTED: &str = "etcd-started";

impl Restore {
    /// Starts everything again, and restarts it, without waiting for a window: until then,
    /// controllers act on objects that no longer exist. Every ending names the old data.
    pub(super) async fn restart_on_restored_data(
        &self,
        staged: &StagedData,
        source: &EtcdFile,
    ) -> WorkflowResult<Vec<String>> {
        let mut follow_up = self.follow_up(staged, source);
        let run = &self.run;
        let cluster = &self.run.cluster;
        run.settle(STARTED);
        run.forget(Rank::EtcdData);
        let restart = format!(
            "restart the control plane, so that no controller keeps newer objects in its cache: \
             `windlass start hosted-restart --cluster {cluster}`"
        );
        let tasks = follow_up.join("\n");
        run.note(format!("etcd is restored and in use. Still to do:\n{restart}\n{tasks}"));
        run.revert(Rank::Replicas).await?;
        run.revert(Rank::HostedPause).await?;
        let pause = if self.report.paused {
            format!("that {cluster} had before this run")
        } else if run.has_left(Rank::HostedPause) {
            format!("of {cluster} when any requested update may start")
        } else {
            restart_control_plane(run, None).await?;
            await_healthy(run, AwaitEtcdHealthy::of(cluster)).await?;
            return Ok(follow_up);
        };
        follow_up.insert(0, format!("end the pause {pause}; then {restart}"));
        Ok(follow_up)
    }

    fn follow_up(&self, staged: &StagedData, source: &EtcdFile) -> Vec<String> {
        let mut tasks = vec![
            self.old_data_note(),
            "look for nodes, cloud volumes and load balancers that the restored data does not \
             know"
                .to_owned(),
        ];
        tasks.extend(failed_repair_task(&self.run.cluster, &self.report.status));
        if staged.bump == 0 {
            tasks.push(
                "this etcd can't bump revisions, so watches may miss changes: restart the \
                 kubelets and the operators of the hosted cluster"
                    .to_owned(),
            );
        }
        let is_copy = self.report.file.is_none();
        tasks.extend(is_copy.then(|| local_copy_task(&source.path)));
        tasks
    }

    fn old_data_note(&self) -> String {
        let old = old_data_directory(self.run.run_id());
        format!(
            "the old data is in {old} on each volume; when it is no longer needed, for each of \
             {}: `{} exec POD -c etcd -- rm -rf {old}`",
            self.report.volumes.members.join(", "),
            self.run.cluster.oc()
        )
    }

    pub(super) fn record_pods(&self) -> WorkflowResult<()> {
        if !self.run.pending(Rank::EtcdPods).is_empty() {
            return Ok(());
        }
        let members = self.report.volumes.members.iter();
        let pods: Vec<String> = members.map(|member| volume_pod_name(member)).collect();
        let text = revert_by_hand(
            "pods of this run mount the etcd volumes",
            "delete them",
            format!("{} delete pod {}", self.run.cluster.oc(), pods.join(" ")),
        );
        let key = format!("etcd-volume-pods/{}", self.run.cluster);
        let this = self.clone();
        let change = Change::new(&key, text, Rank::EtcdPods);
        self.run.change(change, |_| async move { this.or_stay_stopped(this.remove_pods().await) })
    }

    pub(super) async fn remove_pods(&self) -> WorkflowResult<()> {
        let remove = RemoveEtcdVolumePods {
            cluster: self.report.volumes.cluster.clone(),
            members: self.report.volumes.members.clone(),
        };
        self.run.step(remove).or_ask("volume-pods").await?;
        self.run.forget(Rank::EtcdPods);
        Ok(())
    }

    pub(super) fn record_data(&self, member: &str) -> WorkflowResult<()> {
        let key = format!("unfinished/etcd-data/{}/{member}", self.run.cluster);
        let text = with_advice(
            format!("the old data of {member} {MAY_BE_MOVED} /var/lib/data.RUN on its volume"),
            "put it back, see \"Directories on a volume\" in docs/workflows/hosted-etcd.md",
        );
        let gate = format!("revert-{member}");
        let revert =
            RevertEtcdData { volumes: self.report.volumes.clone(), member: member.to_owned() };
        let this = self.clone();
        let change = Change::new(&key, text, Rank::EtcdData);
        self.run.change(change, |run| async move {
            this.record_pods()?;
            this.or_stay_stopped(run.step(revert).or_ask(gate).await)
        })
    }

    /// etcd may run on the restored data, so it has to stop before that is put back.
    pub(super) fn record_start(&self) {
        let this = self.clone();
        self.run.on_end(STARTED, Rank::Fence, |_| async move {
            this.or_stay_stopped(this.stop_unless_in_use().await)
        });
    }

    async fn stop_unless_in_use(&self) -> WorkflowResult<()> {
        let run = &self.run;
        let cluster = &self.run.cluster;
        let stopped = AwaitPlaneStopped { cluster: cluster.clone(), workloads: writers().into() };
        match run.step(stopped).await {
            Err(WorkflowError::Activity { error, .. }) if error.code == "scaled-up" => {
                run.forget(Rank::EtcdData);
                run.note(format!(
                    "An API server was started on the restored data, so that data stays; {}",
                    self.old_data_note()
                ));
                Ok(())
            }
            Err(error) => Err(error),
            Ok(_) => run.stop(&[etcd()], None).await.map(drop),
        }
    }

    /// If the old data can't be put back, etcd stays stopped: its members would have different data.
    fn or_stay_stopped<T>(&self, undone: WorkflowResult<T>) -> WorkflowResult<Reverted> {
        let failure = match undone {
            Ok(_) => return Ok(Reverted::Done),
            Err(WorkflowError::Cancelled) => return Err(WorkflowError::Cancelled),
            Err(failure) => failure,
        };
        for rank in [Rank::EtcdData, Rank::EtcdPods, Rank::Replicas, Rank::HostedPause] {
            self.run.leave(rank);
        }
        self.run.note(format!(
            "The restore could not be undone: {failure}\n`windlass leftovers` lists what remains. \
             Start etcd only when all members have their old data."
        ));
        Ok(Reverted::Left)
    }
}
