//! Resumes runs during an API server outage. Waits as long as a running worker would, since the
//! runs may have caused it.

use std::time::Duration;

use windlass_activities::OUTAGE_BUDGET;
use windlass_activities::card::ClusterActivity as _;
use windlass_activities::network::reboot::{ArmReboot, Boot, ReadServers, describe_reachability};
use windlass_cluster::Settings;
use windlass_engine::view::{RunView, StepKind, StepView};
use windlass_engine::{OpenRun, Timestamp};

use crate::event::RunnerEvent;
use crate::failure::{Failure, FailureClass};
use crate::runner::{Runner, RunnerFuture};

/// Interval between retries and host checks.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// Matches a worker's timeout for rebooting hosts.
const REBOOTS_BUDGET: Duration = Duration::from_hours(3);

pub(crate) struct Reconnect<'a> {
    pub(crate) runner: &'a Runner,
    pub(crate) open: &'a [OpenRun],
    pub(crate) settings: &'a Settings,
}

/// An API server outage.
struct ApiDowntime {
    /// The hosts that the runs requested to reboot.
    boots: Vec<Boot>,
    until: Timestamp,
    /// The cause and the state of the hosts, as last reported.
    reported: Option<(String, Option<String>)>,
}

impl Reconnect<'_> {
    /// Retries `attempt` while the API server is unavailable.
    pub(crate) async fn retry<'a, T>(
        &self,
        attempt: impl Fn() -> RunnerFuture<'a, T>,
    ) -> Result<T, Failure> {
        let mut outage: Option<ApiDowntime> = None;
        loop {
            let failure = match attempt().await {
                Err(failure) if failure.kind == FailureClass::Unavailable => failure,
                outcome => return outcome,
            };
            let mut current = match outage.take() {
                Some(outage) => outage,
                None => self.begin().await?,
            };
            if self.settings.clock.now() >= current.until {
                return Err(failure);
            }
            self.report(&mut current, &failure).await;
            self.settings.clock.sleep(RETRY_INTERVAL).await;
            outage = Some(current);
        }
    }

    async fn begin(&self) -> Result<ApiDowntime, Failure> {
        let mut boots = Vec::new();
        for run in self.open {
            let run = run.run;
            let read = self.runner.read_unblocked(move |it| it.view()?.run(run));
            boots.extend(requested_reboots(&read.await?.view));
        }
        let budget = if boots.is_empty() { OUTAGE_BUDGET } else { REBOOTS_BUDGET };
        Ok(ApiDowntime { boots, until: self.settings.clock.now().plus(budget), reported: None })
    }

    async fn report(&self, outage: &mut ApiDowntime, failure: &Failure) {
        let hosts = describe_reachability(&self.settings.external, &outage.boots).await;
        let state = Some((failure.message.clone(), hosts.clone()));
        if state != outage.reported {
            self.runner.report(RunnerEvent::ApiUnavailable {
                cause: &failure.message,
                rebooting: outage.boots.len(),
                hosts: hosts.as_deref(),
                until: outage.until,
            });
            outage.reported = state;
        }
    }
}

/// The hosts that a run requested to reboot.
fn requested_reboots(view: &RunView) -> Vec<Boot> {
    let of = |step: &StepView| match &step.kind {
        StepKind::Activity { name, input, .. } if name == ArmReboot::NAME.as_str() => {
            Some(vec![input.to::<ArmReboot>().ok()?.boot])
        }
        StepKind::Activity { name, input, .. } if name == ReadServers::NAME.as_str() => {
            Some(input.to::<ReadServers>().ok()?.boots.all().cloned().collect())
        }
        StepKind::Activity { .. }
        | StepKind::Timer { .. }
        | StepKind::Signal { .. }
        | StepKind::Gate { .. } => None,
    };
    view.steps.iter().filter_map(of).flatten().collect()
}
