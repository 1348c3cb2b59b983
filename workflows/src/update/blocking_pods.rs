//! `--delete-blocking-pods`: while a pool's nodes drain, deletes the pods that have blocked them
//! for too long.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::time::Duration;

use windlass_activities::drain::DRAIN_RETRY;
use windlass_activities::update::blocking_pods::{
    DeleteBlockingPod, OverduePod, WatchBlockingPods,
};
use windlass_cluster::NodeName;
use windlass_engine::{Either, WorkflowError, WorkflowResult};

use super::pool_approval::Rollout;
use crate::patch::Patch;
use crate::run::{Basis, Boxed, Chance, Exception, is_expired};

/// Says that a pod has blocked a drain for the stated time.
pub const BLOCKED_SIGNAL: &str = "drain-blocked";

/// The pause after a deletion that did not begin.
const AFTER_EXPIRY: Duration = Duration::from_secs(60);

/// The pause after checks that have failed.
const AFTER_OBSTACLE: Duration = Duration::from_mins(10);

impl Rollout<'_> {
    /// Deletes blocking pods until `wait` ends: on the `chosen` nodes, or else in the whole pool.
    pub(super) async fn unblocking<T>(
        &self,
        chosen: Option<&BTreeSet<NodeName>>,
        mut wait: Boxed<'_, T>,
    ) -> WorkflowResult<T> {
        let run = self.workers.run;
        let Some(deletion) = self.workers.settings.delete_blocking_pods.clone() else {
            return wait.await;
        };
        let mut watch = WatchBlockingPods {
            deletion,
            pool: self.pool.name.clone(),
            chosen: chosen.cloned(),
            since: BTreeMap::new(),
            not_before: run.now(),
            held_back: None,
        };
        let mut word = run.word();
        loop {
            let found = run.more_unread(BLOCKED_SIGNAL, run.unread(BLOCKED_SIGNAL).len());
            let is_put_off = watch.not_before > run.now();
            let new_word = async move {
                if is_put_off {
                    run.word_after(word).await;
                } else {
                    pending::<()>().await;
                }
            };
            run.watch(BLOCKED_SIGNAL, &watch);
            let first = run.race(&mut wait, run.race(found, new_word)).await;
            run.stop_keeping(BLOCKED_SIGNAL);
            watch.not_before = run.now();
            word = run.word();
            match first {
                Either::First(done) => return done,
                Either::Second(Either::First(())) => {}
                Either::Second(Either::Second(())) => continue,
            }
            if let Some(Ok(overdue)) = run.unread(BLOCKED_SIGNAL).pop().map(|it| it.to()) {
                run.despite_pause(self.delete(overdue, &mut watch)).await?;
            }
        }
    }

    /// Deletes the pod if that is allowed now, and prepares the next `watch`. The node reboots next,
    /// so it has the checks of a round, and the pod's end and that reboot have to fit the window.
    async fn delete(
        &self,
        overdue: OverduePod,
        watch: &mut WatchBlockingPods,
    ) -> WorkflowResult<()> {
        let run = self.workers.run;
        let settings = self.workers.settings;
        let OverduePod { pod, since, grace_seconds } = overdue;
        watch.since = since;
        watch.held_back = None;
        let is_checked = run.patched_onward(Patch::DeletionsAreChecked);
        let node = Duration::from_secs(settings.estimates().node.p90_seconds);
        let mut needs = node.min(self.clearance.needs());
        if is_checked {
            needs += Duration::from_secs(grace_seconds.into()) + DRAIN_RETRY;
        }
        let disruption = run
            .disruption(
                self.clearance.name(),
                "delete a pod that blocks a drain",
                Exception::UnderWay,
            )
            .aside()
            .in_rounds()
            .within(settings.windows.as_ref(), needs);
        let opening = match disruption.chance(self.clearance.opening_for(needs)).await? {
            Chance::Now(opening) => opening,
            Chance::NotBefore(time) => {
                watch.not_before = time;
                return Ok(());
            }
        };
        let mut basis = Basis::WindowOnly(opening);
        if is_checked {
            match run.checks(self.find_obstacle(true)).await {
                Ok((None, checked)) => basis = Basis::Checks(opening, checked),
                Ok((Some(obstacle), _)) => watch.held_back = Some(obstacle),
                Err(WorkflowError::Activity { error, .. }) => {
                    watch.held_back = Some(format!("its checks have failed: {}", error.message));
                }
                Err(ending) => return Err(ending),
            }
        }
        if watch.held_back.is_some() {
            watch.not_before = run.now().plus(AFTER_OBSTACLE);
            return Ok(());
        }
        let clearance = disruption.ready(basis).await?;
        let step =
            run.step(DeleteBlockingPod { deletion: watch.deletion.clone(), pod: pod.clone() });
        let step = step.approved(&self.approval).starts(&clearance);
        let (outcome, may_have_begun) = step.fail_when_exhausted().traced().await;
        let line = match outcome {
            Ok(()) => format!("deleted {pod}"),
            Err(failure) if is_expired(&failure) => {
                watch.not_before = run.now().plus(AFTER_EXPIRY);
                return Ok(());
            }
            // The drain stays blocked, which the wait reports. The pod's time starts again.
            Err(WorkflowError::Activity { error, .. }) => {
                watch.held_back = Some("the last deletion has failed".to_owned());
                format!("failed to delete {pod}: {}", error.message)
            }
            Err(ending) => {
                if may_have_begun {
                    run.note(format!("The run may have deleted {pod}."));
                }
                return Err(ending);
            }
        };
        watch.since.remove(&pod.uid);
        run.note(format!("The run {line}."));
        run.notice(line);
        Ok(())
    }
}
