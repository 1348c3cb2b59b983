//! Brings a person's decision onto the leases, where it outlasts a restore of the journal.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use windlass_cluster::{Cluster, lease};
use windlass_engine::{OpenRun, RunId};
use windlass_history::run::kind::RunKind;
use windlass_history::run::standing::StopRoute;

use super::course::{RunCourse, RunPosition};
use super::witness::{read_positions, witnesses_of};
use crate::connect::in_turns::in_turns;
use crate::connect::look::{unanswered, within};
use crate::event::RunnerEvent;
use crate::failure::{Failure, FailureClass};
use crate::host::identity::current_user;
use crate::owner::standing_refusal;
use crate::runner::{Runner, RunnerFuture};
use crate::steer::request::{Delivery, SentRequest, Signed};

/// A worker that was just leaving the cluster has to release the lease and take it again.
const WORKER_LIMIT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Runner {
    /// Returns when the leases have the decisions among these requests, or warns that they have not.
    /// Then it records who the person behind each request is.
    pub async fn confirm_decisions(&self, requests: &[SentRequest]) {
        self.publish_decisions(requests).await;
        let mut signed: BTreeMap<(RunId, Signed), usize> = BTreeMap::new();
        for key in requests.iter().filter_map(|it| Some((it.run, it.signed?))) {
            *signed.entry(key).or_default() += 1;
        }
        let record = |((run, signed), events)| {
            let runner = self.clone();
            let by = match signed {
                Signed::AsUser => current_user(),
                Signed::AsTokenOwner => self.user_name(),
            };
            async move { runner.record_identity(run, &by, events).await }
        };
        in_turns(signed.into_iter().map(record).collect()).await;
    }

    async fn publish_decisions(&self, requests: &[SentRequest]) {
        let mut confirming = Vec::new();
        let mut undriven = None;
        for &sent in requests.iter().filter(|sent| sent.is_decision) {
            if sent.delivery == Delivery::Worker && undriven.is_none() {
                undriven = Some(self.undriven().await);
            }
            // A worker that waits for the cluster does not write to its lease either.
            let is_driven = sent.delivery == Delivery::Worker
                && undriven.as_ref().is_some_and(|it| !it.contains_key(&sent.run));
            let runner = self.clone();
            confirming.push(async move { runner.confirm(sent, is_driven).await });
        }
        in_turns(confirming).await;
    }

    async fn confirm(&self, sent: SentRequest, is_driven: bool) {
        let run = sent.run;
        let (outcome, state) = if is_driven {
            match self.await_publication(run, sent.is_stop).await {
                // To steer a server's runs, a person needs no kubeconfig for its clusters.
                Err(failure) if failure.kind == FailureClass::Usage => return,
                outcome => (outcome, "only this journal is known to have"),
            }
        } else {
            (self.try_to_publish(run, sent.is_stop).await, "only this journal has")
        };
        if let Err(Failure { message, .. }) = outcome {
            self.report(RunnerEvent::JournalWarning(&format!(
                "run {run:#}: {state} the decision, until a runner reaches the cluster: \
                 {message}. If the journal is lost or restored before that, or another machine has \
                 taken the run over, repeat the command"
            )));
        }
    }

    /// While a worker drives a run, only that worker may write its position.
    fn await_publication(&self, run: RunId, is_stop: bool) -> RunnerFuture<'static, ()> {
        self.aside(move |runner| async move {
            let history = runner.history(run)?;
            let start = history.first().and_then(OpenRun::begin);
            let Some((start, decision)) = start.zip(RunPosition::of_last_decision(&history)) else {
                return Ok(());
            };
            let has_ended = history.last().is_some_and(|last| last.event.ends_run());
            if RunKind::of(&start) != RunKind::Fleet
                && !has_ended
                && let Some(id) = runner.known_witnesses(&start)?.pop()
                && let cluster = runner.look_at(&id).await?
                && within(WORKER_LIMIT, runner.await_worker(&start, &cluster, decision)).await?
            {
                return Ok(());
            }
            runner.try_to_publish(run, is_stop).await
        })
    }

    /// False if the worker has left the run, or waits for its cluster, and the lease lacks it.
    async fn await_worker(
        &self,
        run: &OpenRun,
        cluster: &Cluster,
        decision: RunPosition,
    ) -> Result<bool, Failure> {
        loop {
            let positions = read_positions(cluster).await?;
            if positions.get(&run.run).is_some_and(|it| it.has(&decision)) {
                return Ok(true);
            }
            if self.driver_of(run).await.is_none() || self.undriven().await.contains_key(&run.run) {
                return Ok(false);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Puts a person's decision on the leases, for a run whose cluster no worker holds. If a cluster
    /// does not answer, the run's next worker does it.
    pub(crate) fn publish(&self, run: RunId) -> impl Future<Output = ()> + Send + use<> {
        let written = self.try_to_publish(run, false);
        async move {
            if let Err(failure) = written.await {
                tracing::debug!(%run, %failure, "the position is not on a cluster's lease");
            }
        }
    }

    /// `is_stop` if a person has just paused or cancelled the run.
    fn try_to_publish(&self, run: RunId, is_stop: bool) -> RunnerFuture<'static, ()> {
        self.aside(move |runner| async move {
            let history = Arc::new(runner.history(run)?);
            let Some(start) = history.first().and_then(OpenRun::begin) else {
                return Ok(());
            };
            if !RunCourse::of(&history, None).position.is_stop() {
                return Ok(());
            }
            let clusters = runner.known_witnesses(&start)?;
            let listed = runner.list_stops_of_fleet(&history).await;
            let reader = runner.clone();
            let is_fleet = RunKind::of(&start) == RunKind::Fleet;
            let write = move |cluster: Arc<Cluster>| {
                let history = history.clone();
                let runner = reader.clone();
                async move {
                    // The position there is the adopter's, and its runner would take ours for a loss.
                    let standing = runner.standing_on(&cluster, run).await?;
                    if let Some(refusal) = standing_refusal(&standing) {
                        if !is_stop || standing.stop_route() == StopRoute::Nowhere {
                            return Err(refusal);
                        }
                        let passed = runner.pass_on_newest_stop(&cluster, run, refusal);
                        return passed.await.map(|()| true);
                    }
                    if !is_fleet {
                        runner.amend_list(&cluster, run).await?;
                    }
                    let has_ended = history.last().is_some_and(|last| last.event.ends_run());
                    if !standing.is_current() && !has_ended {
                        let message = "its lease knows more of the run; see `windlass recover`";
                        return Err(Failure::new(FailureClass::Busy, message, "windlass recover"));
                    }
                    let choose = |found: Option<&str>| {
                        RunPosition::to_publish(&history, found).map(|it| it.text())
                    };
                    let written = lease::write_position(&cluster, run, &choose).await;
                    written.map_err(|error| unanswered(&error))
                }
            };
            let answers = runner.on_each(clusters, write).await;
            let has_lease: Vec<bool> = answers.into_iter().collect::<Result<_, _>>()?;
            listed?;
            // The later clusters of a fleet get their leases only when their turn comes.
            if has_lease.is_empty() || has_lease.contains(&true) {
                return Ok(());
            }
            let message = "the cluster has no lease of windlass yet";
            Err(Failure::not_found(message, "windlass resume"))
        })
    }

    /// Empty for a run without a cluster.
    fn known_witnesses(&self, run: &OpenRun) -> Result<Vec<String>, Failure> {
        let mut clusters = witnesses_of(run);
        let has_cluster = !clusters.is_empty();
        clusters.retain(|id| self.known_context(id).is_some());
        if has_cluster && clusters.is_empty() {
            let message = "the journal knows no context for the cluster";
            return Err(Failure::usage(message, "windlass resume --context NAME"));
        }
        Ok(clusters)
    }
}
