//! Taking up runs while the API server is away: it is waited for as long as a worker under way would, since the runs themselves may have
//! taken it away.

use std::time::Duration;

use windlass_activities::OUTAGE_BUDGET;
use windlass_activities::network::reboot::{ArmReboot, Boot, ReadServers, look_at_hosts};
use windlass_cluster::Settings;
use windlass_engine::view::{RunView, StepKind, StepView};
use windlass_engine::{Activity as _, OpenRun, Timestamp};

use crate::app::App;
use crate::books::Books;
use crate::failure::{Failure, Kind};
use crate::words;

/// How soon it is tried again, and the hosts are looked at.
const PAUSE: Duration = Duration::from_secs(10);

/// As long as a worker waits for hosts that it told to reboot.
const REBOOTS_BUDGET: Duration = Duration::from_secs(3 * 3600);

/// Runs that are taken up.
pub(crate) struct TakeUp<'a> {
    pub(crate) app: &'a App,
    pub(crate) books: &'a Books,
    pub(crate) open: &'a [OpenRun],
    pub(crate) settings: &'a Settings,
}

/// A time without an API server.
struct Outage {
    /// The hosts that the runs told to reboot.
    boots: Vec<Boot>,
    until: Timestamp,
    said: String,
}

impl TakeUp<'_> {
    /// Does something that needs the API server, and waits for it while it is away.
    pub(crate) async fn patiently<T>(&self, mut attempt: impl AsyncFnMut() -> Result<T, Failure>) -> Result<T, Failure> {
        let mut outage: Option<Outage> = None;
        loop {
            let failure = match attempt().await {
                Err(failure) if failure.kind == Kind::Away => failure,
                outcome => return outcome,
            };
            let mut current = match outage.take() {
                Some(outage) => outage,
                None => self.begin()?,
            };
            if self.settings.clock.now() >= current.until {
                return Err(failure);
            }
            self.say(&mut current, &failure).await;
            self.settings.clock.sleep_until(self.settings.clock.now().plus(PAUSE)).await;
            outage = Some(current);
        }
    }

    fn begin(&self) -> Result<Outage, Failure> {
        let mut boots = Vec::new();
        for run in self.open {
            boots.extend(told(&self.books.run(run.run)?.view));
        }
        let budget = if boots.is_empty() { OUTAGE_BUDGET } else { REBOOTS_BUDGET };
        Ok(Outage { boots, until: self.settings.clock.now().plus(budget), said: String::new() })
    }

    async fn say(&self, outage: &mut Outage, failure: &Failure) {
        let hosts = match (outage.boots.len(), look_at_hosts(&self.settings.hosts, &outage.boots).await) {
            (0, _) => String::new(),
            (_, Some(seen)) => format!(" The hosts are rebooting: {seen}."),
            (told, None) => format!(" {told} hosts are rebooting."),
        };
        let until = words::moment(outage.until);
        let words = format!("{}.{hosts} Waiting until {until}; press Ctrl-C to stop and resume later", failure.message);
        if words != outage.said {
            self.app.ui.talk(&words);
            outage.said = words;
        }
    }
}

/// The hosts that a run told to reboot.
fn told(view: &RunView) -> Vec<Boot> {
    let of = |step: &StepView| match &step.kind {
        StepKind::Activity { name, input, .. } if name == ArmReboot::NAME.as_str() => {
            Some(vec![input.to::<ArmReboot>().ok()?.boot])
        }
        StepKind::Activity { name, input, .. } if name == ReadServers::NAME.as_str() => {
            Some(input.to::<ReadServers>().ok()?.boots.all().cloned().collect())
        }
        StepKind::Activity { .. } | StepKind::Timer { .. } | StepKind::Signal { .. } | StepKind::Gate { .. } => None,
    };
    view.steps.iter().filter_map(of).flatten().collect()
}
