//! Pausing a hosted cluster and stopping parts of its control plane, with the prior values on
//! record.

use windlass_activities::hosted::pause::{AwaitHostedPause, ReadHostedPause, SetHostedPause};
use windlass_activities::hosted::pools::HELD_UNTIL;
use windlass_activities::hosted::restore::AwaitOperatorPause;
use windlass_activities::hosted::scale::{
    AwaitPlaneStopped, PlaneWorkload, ReadPlaneReplicas, ScalePlaneWorkload,
};
use windlass_activities::text::recorded::revert_by_hand;
use windlass_engine::{WorkflowError, WorkflowResult};

use super::steps::HostedRun;
use crate::activities::{Activities, cards};
use crate::patch::Patch;
use crate::run::{Basis, Change, Clearance, Exception, Opening, Rank, Reverted, Run};

pub(super) const ACTIVITIES: &[Activities] = &[Activities::Always(cards! {
    hosted::pause::{AwaitHostedPause, ReadHostedPause, SetHostedPause},
    hosted::restore::{AwaitOperatorPause},
    hosted::scale::{AwaitPlaneStopped, ReadPlaneReplicas, ScalePlaneWorkload},
})];

impl HostedRun {
    /// Pauses the hosted cluster, and its pools if asked, and waits until the operators have
    /// stopped. A pause with an end is made indefinite, so that it can't run out midway.
    pub(super) async fn pause(&self, with_pools: bool) -> WorkflowResult<()> {
        self.request_pause(with_pools).await?;
        let wait = AwaitHostedPause { cluster: self.cluster.clone(), paused: true };
        self.step(wait).or_ask("pause").await.map(drop)
    }

    /// Like [`Self::pause`], but does not wait for the operators.
    pub(super) async fn request_pause(&self, with_pools: bool) -> WorkflowResult<()> {
        let cluster = self.target();
        let found = self.step(ReadHostedPause { cluster }).await?;
        let cluster = &self.cluster;
        let mut wanted = vec![(None, found.cluster.clone())];
        let pools = found.pools.iter().filter(|_| with_pools).cloned();
        wanted.extend(pools.map(|(pool, prior)| (Some(pool), prior)));
        wanted.retain(|(_, prior)| !matches!(prior.as_deref(), Some("true" | HELD_UNTIL)));
        for (pool, prior) in wanted {
            let key = match &pool {
                Some(pool) => format!("hosted-pause/{cluster}/{pool}"),
                None => format!("hosted-pause/{cluster}"),
            };
            let text = self.pause_text(pool.as_deref(), prior.as_deref());
            let release = found.release(pool.as_deref()).map(str::to_owned);
            let back = self.set_pause(pool.clone(), prior.as_deref());
            let change = Change::new(&key, text, Rank::HostedPause).with_prior(prior);
            let held = key.clone();
            self.change(change, |run| unpause(run, held, back, release))?;
            let pause = self.set_pause(pool, Some("true"));
            self.make_and_keep(key, pause).await?;
        }
        Ok(())
    }

    /// Scales workloads to zero, in this order, and waits until their pods are gone. Skips those
    /// that this control plane lacks. Returns the prior replicas.
    ///
    /// The first one starts the `outage`, and so does the first API server. Half an API must not
    /// wait for a window.
    pub(super) async fn stop(
        &self,
        workloads: &[PlaneWorkload],
        mut outage: Option<&Clearance<'_>>,
    ) -> WorkflowResult<Vec<(PlaneWorkload, i32)>> {
        let cluster = &self.cluster;
        let caveat = self.caveat;
        let read = ReadPlaneReplicas { cluster: cluster.clone(), workloads: workloads.to_vec() };
        let found = self.step(read).await?;
        let running = found.iter().filter(|(_, prior)| *prior > 0);
        for (index, (workload, prior)) in running.enumerate() {
            let key = self.replicas_key(workload);
            let text = revert_by_hand(
                format!("{workload} of {cluster} is scaled to 0{caveat}"),
                "scale it up",
                format!("{} scale {workload} --replicas={prior}", cluster.oc()),
            );
            let scale = |replicas| self.scale(workload, replicas);
            let change = Change::new(&key, text, Rank::Replicas).with_prior(prior);
            self.change_undone_by(change, scale(*prior))?;
            let is_api = is_api_server(workload);
            if index == 0 {
                self.step(scale(0)).starts_if(outage).await?;
            } else if let Some(clearance) = outage
                && is_api
                && self.patched_onward(Patch::ApiStopsInWindow)
            {
                let window = clearance.of_window_only();
                self.step(scale(0)).starts(&window).await?;
            } else {
                self.step(scale(0)).await?;
            }
            if is_api {
                outage = None;
            }
            let mut kept = scale(0);
            kept.yields_since = self.yields_to_rescue.then(|| self.now());
            self.keep(key, &kept);
        }
        let wait = AwaitPlaneStopped {
            cluster: cluster.clone(),
            workloads: found.iter().map(|(workload, _)| workload.clone()).collect(),
        };
        let step = |_| self.step(wait.clone());
        self.while_stopped(workloads, "stop", step).await?;
        Ok(found)
    }

    /// Runs a step that refuses unless these workloads are stopped. If it fails because another actor
    /// has undone that, it is tried again once they are. Otherwise the gate `retry-NAME` opens.
    pub(super) async fn while_stopped<T, S: IntoFuture<Output = WorkflowResult<T>>>(
        &self,
        workloads: &[PlaneWorkload],
        name: &str,
        step: impl Fn(u32) -> S,
    ) -> WorkflowResult<T> {
        let mut tries = 0;
        let mut asked = 0;
        let mut undone = 0;
        loop {
            let (summary, mut error) = match step(tries).await {
                Err(WorkflowError::Activity { summary, error }) => (summary, error),
                outcome => return outcome,
            };
            if self.yields_to_rescue && ["scaled-up", "etcd-running"].contains(&&*error.code) {
                error.message.push_str(
                    ". If people have started it on purpose, end this run instead: the restore \
                     would lose every write since",
                );
            }
            let error = WorkflowError::Activity { summary, error };
            tries += 1;
            if self.patched_onward(Patch::StoppedAgain) {
                match self.await_stopped_again(workloads).await {
                    // The step's own failure says more.
                    Ok(_) | Err(WorkflowError::Activity { .. }) => {}
                    Err(ending) => return Err(ending),
                }
            }
            if std::mem::replace(&mut undone, self.undone().len()) == undone {
                self.ask_to_retry(name, &mut asked, error).await?;
            }
        }
    }

    /// The worker restores what is kept before any step that starts a disruption. Until the operator
    /// has seen the pause again, it would only scale the workloads up.
    async fn await_stopped_again(&self, workloads: &[PlaneWorkload]) -> WorkflowResult<String> {
        let paused = |_| async {
            let cluster = self.target();
            let wait = self.step(AwaitOperatorPause { cluster });
            wait.fail_when_exhausted().await.map(drop)
        };
        let kept = Run::disruption(self, "stopped", "keep it stopped", Exception::UnderWay).aside();
        let kept = kept.ready(Basis::WindowOnly(Opening::default())).await?;
        // Only a restore needs the wait for the operator.
        let kept = kept.checking(paused);
        let cluster = self.target();
        let workloads = workloads.to_vec();
        let wait = self.step(AwaitPlaneStopped { cluster, workloads });
        wait.starts(&kept).await
    }

    /// Takes the pauses and these stopped workloads off the record: they are about to be deleted, or
    /// must never run again. They are still kept. Returns their keys.
    pub(super) fn never_resume(&self, workloads: &[PlaneWorkload]) -> Vec<String> {
        let stopped = self.pending(Rank::Replicas);
        let paused = self.pending(Rank::HostedPause);
        self.forget(Rank::Replicas);
        self.forget(Rank::HostedPause);
        for workload in workloads {
            let key = self.replicas_key(workload);
            if stopped.contains(&key) {
                self.keep(key, &self.scale(workload, 0));
            }
        }
        for key in &paused {
            let pool = key.strip_prefix(&format!("hosted-pause/{}/", self.cluster));
            self.keep(key, &self.set_pause(pool.map(str::to_owned), Some("true")));
        }
        [stopped, paused].concat()
    }

    fn set_pause(&self, pool: Option<String>, until: Option<&str>) -> SetHostedPause {
        let cluster = self.target();
        let until = until.map(str::to_owned);
        SetHostedPause { cluster, pool, until }
    }

    pub(super) fn scale(&self, workload: &PlaneWorkload, replicas: i32) -> ScalePlaneWorkload {
        let cluster = self.target();
        let workload = workload.clone();
        ScalePlaneWorkload { cluster, workload, replicas, yields_since: None }
    }

    pub(super) fn replicas_key(&self, workload: &PlaneWorkload) -> String {
        format!("hosted-replicas/{}/{workload}", self.cluster)
    }

    fn pause_text(&self, pool: Option<&str>, prior: Option<&str>) -> String {
        let name = &self.cluster.name;
        let object = match pool {
            Some(pool) => format!("nodepool/{pool}"),
            None => format!("hostedcluster/{}", name.name),
        };
        let patch = serde_json::json!({"spec": {"pausedUntil": prior}}).to_string();
        revert_by_hand(
            format!("{object} is paused{}", self.caveat),
            "revert that",
            format!(
                "{} patch {object} --type merge -p {}",
                self.cluster.oc_in(&name.namespace),
                windlass_cluster::shell::quote(&patch)
            ),
        )
    }
}

fn is_api_server(workload: &PlaneWorkload) -> bool {
    matches!(workload, PlaneWorkload::Deployment(name) if name.ends_with("-apiserver"))
}

/// Ends a pause, unless someone has asked for another `release` since: that update would start now.
/// A pause that someone else has set since stays too.
async fn unpause(
    run: Run,
    key: String,
    back: SetHostedPause,
    release: Option<String>,
) -> WorkflowResult<Reverted> {
    if release.is_some() && run.patched_onward(Patch::PauseOutlastsARequest) {
        let cluster = back.cluster.clone();
        let now = match run.step(ReadHostedPause { cluster }).await {
            Err(WorkflowError::Activity { error, .. }) if error.code == "not-found" => None,
            Ok(found) if found.forbids(&back) => {
                run.settle(&key);
                run.report_left(&format!("{} stays paused by someone else", back.subject()));
                return Ok(Reverted::Left);
            }
            read => read?.release(back.pool.as_deref()).map(str::to_owned),
        };
        if now.is_some() && now != release {
            let subject = back.subject();
            run.note(format!(
                "The {subject} stays paused: an update was requested in the meantime, and would \
                 start at once."
            ));
            return Ok(Reverted::Left);
        }
    }
    run.step(back).await.map(|_| Reverted::Done)
}
