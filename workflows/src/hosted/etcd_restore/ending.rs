//! How a restore ends: undone before its point of no return, and completed after it.

use windlass_activities::hosted::etcd::restore::{RevertEtcdData, StagedData, old_data_directory};
use windlass_activities::hosted::etcd::{AwaitEtcdWhole, EtcdStatus};
use windlass_activities::hosted::scale::AwaitPlaneStopped;
use windlass_engine::{WorkflowError, WorkflowResult};

use super::{EtcdRestoration, EtcdRestored, etcd, writers};
use crate::hosted::etcd_steps::{CHECK_LIMIT, await_whole, failed_repair_task, revert};
use crate::hosted::restart::restart_control_plane;

impl EtcdRestoration<'_> {
    /// After the point of no return, every ending names the old data.
    pub(super) async fn finish(
        mut self,
        mut restored: EtcdRestored,
        stays_paused: bool,
    ) -> WorkflowResult<EtcdRestored> {
        self.keep_restored_data();
        let restart = format!(
            "restart the control plane, so that no controller keeps newer objects in its cache: \
             `windlass start hosted-restart --cluster {}`",
            self.cluster
        );
        let outcome = async {
            revert(&mut self.suspension).await?;
            if stays_paused {
                return Ok(());
            }
            restart_control_plane(self.ctx, &self.cluster).await?;
            await_whole(self.ctx, &AwaitEtcdWhole::of(&self.cluster))
                .await
                .map(drop)
        };
        if let Err(error) = outcome.await {
            return Err(WorkflowError::Failed(format!(
                "{error}\netcd is restored and in use. Still to do:\n{restart}\n{}",
                restored.follow_up.join("\n")
            )));
        }
        if stays_paused {
            let task = format!(
                "end the pause that {} had before this run; then {restart}",
                self.cluster
            );
            restored.follow_up.insert(0, task);
        }
        Ok(restored)
    }

    pub(super) fn follow_up(&self, staged: &StagedData, before: &EtcdStatus) -> Vec<String> {
        let mut tasks = vec![
            self.old_data_note(),
            "look for nodes, cloud volumes and load balancers that the restored data does not \
             know"
                .to_owned(),
        ];
        tasks.extend(failed_repair_task(&self.cluster, before));
        if staged.bump == 0 {
            tasks.push(
                "this etcd can't bump revisions, so watches may miss changes: restart the \
                 kubelets and the operators of the hosted cluster"
                    .to_owned(),
            );
        }
        tasks
    }

    fn old_data_note(&self) -> String {
        let old = old_data_directory(self.ctx.run_id());
        format!(
            "the old data is in {old} on each volume; when it is no longer needed, for each of \
             {}: `{} exec POD -c etcd -- rm -rf {old}`",
            self.volumes.members.join(", "),
            self.cluster.oc()
        )
    }

    fn keep_restored_data(&mut self) {
        for member in std::mem::take(&mut self.touched) {
            self.ctx.mark_reverted(self.data_key(&member));
        }
    }

    /// Undoes the restore, and returns the run's error.
    pub(super) async fn give_up(mut self, error: WorkflowError) -> WorkflowError {
        let mut undone = self.undo().await;
        if matches!(undone, Err(WorkflowError::Cancelled)) {
            undone = self.undo().await;
        }
        let note = match undone {
            Ok(None) => return error,
            Ok(Some(note)) => note,
            Err(failure) => format!(
                "The restore could not be undone: {failure}\n`windlass leftovers` lists what \
                 remains. Start etcd only when all members have their old data."
            ),
        };
        WorkflowError::Failed(format!("{error}\n{note}"))
    }

    /// Continues where an earlier call stopped. If the old data can't be put back, etcd stays
    /// stopped: its members would have different data.
    async fn undo(&mut self) -> WorkflowResult<Option<String>> {
        self.ctx.status("undoing the restore");
        let mut note = None;
        if self.is_started && self.are_writers_running().await? {
            self.keep_restored_data();
            note = Some(format!(
                "An API server was started on the restored data, so that data stays; {}",
                self.old_data_note()
            ));
        } else if self.is_started {
            self.suspension.stop(&etcd()).await?;
            self.is_started = false;
        }
        while let Some(member) = self.touched.last().cloned() {
            self.record_pods()?;
            let revert = RevertEtcdData {
                volumes: self.volumes.clone(),
                member: member.clone(),
            };
            self.step(&format!("revert-{member}"), revert).await?;
            self.ctx.mark_reverted(self.data_key(&member));
            self.touched.pop();
        }
        self.remove_pods().await?;
        self.suspension.revert().await?;
        Ok(note)
    }

    async fn are_writers_running(&self) -> WorkflowResult<bool> {
        let stopped = AwaitPlaneStopped {
            cluster: self.cluster.clone(),
            workloads: writers().into(),
        };
        match self.ctx.run(stopped).timeout(CHECK_LIMIT).await {
            Err(WorkflowError::Activity { error, .. }) if error.code == "scaled-up" => Ok(true),
            outcome => outcome.map(|_| false),
        }
    }
}
