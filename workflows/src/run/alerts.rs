//! Reads the cluster's alerts around the disruptive steps, and silences them meanwhile. The rechecks
//! ask about new ones before a step that can't be undone; `--alerts block` asks before every step.

use std::time::Duration;

use windlass_activities::alerts::{
    AlertSettings, AlertsBeforeHop, AlertsSeen, Baseline, FindAlerts, FindBlockingAlerts,
    FindNewAlerts, NOT_CHECKED, NewAlert, SilenceAlerts, SilenceGoal,
};
use windlass_activities::card::ClusterActivity;
use windlass_engine::{Timestamp, WorkflowError, WorkflowResult};

use super::stage::Stage;
use super::{Change, Rank, Reverted, Run};
use crate::activities::{Activities, Purpose, cards};

pub(crate) const ACTIVITIES: &[Activities] = &[
    Activities::Optional(
        Purpose::Alerts,
        cards! { alerts::{FindAlerts, FindBlockingAlerts, FindNewAlerts} },
    ),
    Activities::Optional(Purpose::Silence, cards! { alerts::{SilenceAlerts} }),
];

/// The key of the temporary change.
const SILENCE: &str = "silence";

/// The reading at the end of one step is the baseline of a step that starts within this time.
const READING_HOLDS: Duration = Duration::from_mins(5);

/// A gate lists this many alerts.
const MOST_SHOWN: usize = 20;

#[derive(Default)]
pub(super) struct AlertState {
    is_checked: bool,
    run_began: Timestamp,
    /// What was firing at the start of the first disturbance, if that could be read.
    firing_at_first: Option<Vec<String>>,
    /// The new critical alerts that the last recheck has named.
    pub(super) named: Vec<NewAlert>,
    /// What was firing at the start of the present disturbance, or at the end of the last one.
    baseline: Option<Baseline>,
    is_disturbing: bool,
    has_disturbed: bool,
    /// A disruption, and the alerts that a person has approved for it.
    approved: (String, Vec<String>),
    /// That of the present disturbance.
    lease: Option<SilenceGoal>,
    report: Vec<String>,
}

impl AlertState {
    pub(super) fn new(run_began: Timestamp) -> Self {
        Self { run_began, ..Self::default() }
    }
}

impl Run {
    /// What a recheck needs to name new critical alerts. `None` if the run reads no alerts.
    pub(super) fn alerts_before_hop(&self) -> Option<AlertsBeforeHop> {
        let settings = self.extras.alerts.clone().filter(AlertSettings::reads)?;
        let alerts = &self.state().alerts;
        Some(AlertsBeforeHop {
            settings,
            since: alerts.run_began,
            old: alerts.firing_at_first.clone().unwrap_or_default(),
            named: alerts.named.clone(),
        })
    }

    /// The last of the checks before the disruption `name`.
    pub(super) async fn check_alerts(&self, name: &str) -> WorkflowResult<()> {
        let Some(settings) = self.extras.alerts.clone() else {
            return Ok(());
        };
        let was_checked = std::mem::replace(&mut self.state().alerts.is_checked, true);
        if !was_checked && (settings.reads() || settings.silence.is_some()) {
            self.step_or_warn(FindAlerts { settings }, not_checked).await?;
        }
        let mut settles = self.state().alerts.has_disturbed;
        while let Some(find) = self.find_blocking(name, settles) {
            // The gate `alerts-STEP` opens when an alert blocks the step, or alerts can't be read.
            let found = self.step(find).or_ask(format!("alerts-{name}")).await?;
            if found.is_empty() {
                break;
            }
            let mut news: Vec<String> = found.iter().map(|it| it.text.clone()).collect();
            if news.len() > MOST_SHOWN {
                let more = news.drain(MOST_SHOWN..).count();
                news.push(format!("and {more} more"));
            }
            let question = format!(
                "Go on with {name} despite the alerts?\n- {}\nApproving accepts these for this \
                 step only, and checks for others. Rejecting ends the run.",
                news.join("\n- ")
            );
            self.ask_with_news(&format!("alerts-{name}"), question, &news).await?;
            let mut approved = self.approved_alerts(name);
            approved.extend(found.into_iter().map(|it| it.subject));
            self.state().alerts.approved = (name.to_owned(), approved);
            settles = false;
        }
        Ok(())
    }

    /// Whether the next round may start. Opens no gate.
    pub(crate) async fn alerts_allow_round(&self, name: &str) -> WorkflowResult<bool> {
        let Some(find) = self.find_blocking(name, false) else {
            return Ok(true);
        };
        let found = self.step_or_warn(find, not_checked).await?;
        Ok(found.is_some_and(|found| found.is_empty()))
    }

    /// A step is about to disturb a calm cluster, in a window that closes at `close`.
    pub(super) async fn disturbance_begins(
        &self,
        stage: &Stage,
        close: Option<Timestamp>,
    ) -> WorkflowResult<()> {
        let Some(settings) = &self.extras.alerts else {
            return Ok(());
        };
        if settings.reads() {
            self.take_baseline(&stage.name).await?;
        }
        let Some(end) = self.silence(SilenceGoal::End) else {
            return Ok(());
        };
        if self.pending(Rank::Silence).is_empty() {
            let text = "alerts are silenced during disruptive steps; a silence ends by itself \
                        within 30 minutes, or can be expired in Alertmanager";
            let change = Change::new(SILENCE, text.to_owned(), Rank::Silence);
            self.change(change, |run| async move {
                run.set_silence(end).await.map(|()| Reverted::Done)
            })?;
        }
        let stage = stage.name.clone();
        self.state().alerts.lease = Some(SilenceGoal::Lease { stage, close });
        self.disturbance_waits(false).await
    }

    /// The stage is over, or rests until the next window.
    pub(super) async fn disturbance_ends(&self) -> WorkflowResult<()> {
        self.disturbance_waits(true).await?;
        self.stop_keeping(SILENCE);
        self.state().alerts.lease = None;
        self.report_new_alerts().await
    }

    /// The run begins or stops to wait for a person, in the middle of a disturbance. The worker
    /// still renews the lease for a step that goes on beside the gate.
    pub(super) async fn disturbance_waits(&self, is_waiting: bool) -> WorkflowResult<()> {
        let lease = self.state().alerts.lease.clone();
        let lease = lease.filter(|_| !self.pending(Rank::Silence).is_empty());
        let Some(lease) = lease.and_then(|goal| self.silence(goal)) else {
            return Ok(());
        };
        if is_waiting {
            let goal = SilenceGoal::Tail;
            return self.set_silence(SilenceAlerts { goal, ..lease }).await;
        }
        self.set_silence(lease.clone()).await?;
        self.keep(SILENCE, &lease);
        Ok(())
    }

    /// What the alerts did during the run, for its result.
    pub(super) fn alert_report(&self) -> Vec<String> {
        self.state().alerts.report.clone()
    }

    /// A line for the result, if the monitoring has answered before the work, and not after it.
    pub(super) fn lost_monitoring(&self) -> Option<String> {
        let alerts = &self.state().alerts;
        let is_lost =
            alerts.firing_at_first.is_some() && alerts.baseline.as_ref()?.firing.is_none();
        let line = "monitoring: its alerts could be read before the work, and not at the end";
        is_lost.then(|| line.to_owned())
    }

    fn find_blocking(&self, name: &str, settles: bool) -> Option<FindBlockingAlerts> {
        Some(FindBlockingAlerts {
            settings: self.extras.alerts.clone().filter(AlertSettings::blocks)?,
            approved: self.approved_alerts(name),
            settles,
        })
    }

    fn approved_alerts(&self, name: &str) -> Vec<String> {
        let (stage, approved) = self.state().alerts.approved.clone();
        if stage == name { approved } else { Vec::new() }
    }

    async fn take_baseline(&self, stage: &str) -> WorkflowResult<()> {
        let last = self.state().alerts.baseline.take();
        let is_recent = |last: &Baseline| self.now().since(last.at) <= READING_HOLDS;
        let firing = match last.filter(is_recent).and_then(|last| last.firing) {
            Some(firing) => Some(firing),
            None => self.read_alerts(None).await?,
        };
        let stage = stage.to_owned();
        let at = self.now();
        {
            let alerts = &mut self.state().alerts;
            if !alerts.has_disturbed {
                alerts.firing_at_first.clone_from(&firing);
            }
            alerts.baseline = Some(Baseline { stage, at, firing });
            (alerts.is_disturbing, alerts.has_disturbed) = (true, true);
        }
        // After the reverts, which are more urgent.
        self.on_end("alerts", Rank::Advice, |run| async move {
            run.report_new_alerts().await?;
            let report = run.alert_report().into_iter();
            for line in report.filter(|line| !line.starts_with(NOT_CHECKED)) {
                run.note(format!("Alerts: {line}."));
            }
            Ok(Reverted::Done)
        });
        Ok(())
    }

    async fn report_new_alerts(&self) -> WorkflowResult<()> {
        let baseline = self.state().alerts.baseline.clone();
        let Some(baseline) = baseline.filter(|_| self.state().alerts.is_disturbing) else {
            return Ok(());
        };
        let firing = self.read_alerts(Some(baseline.clone())).await?;
        let at = self.now();
        let alerts = &mut self.state().alerts;
        alerts.is_disturbing = false;
        alerts.baseline = Some(Baseline { at, firing, ..baseline });
        Ok(())
    }

    /// Returns what is firing, if that can be read.
    async fn read_alerts(&self, since: Option<Baseline>) -> WorkflowResult<Option<Vec<String>>> {
        let seen = self.step_or_warn(FindNewAlerts { since }, not_checked);
        let AlertsSeen { firing, notes } = seen.await?.unwrap_or_default();
        self.add_to_report(notes);
        Ok(firing)
    }

    fn silence(&self, goal: SilenceGoal) -> Option<SilenceAlerts> {
        let names = self.extras.alerts.as_ref()?.silence.clone()?;
        Some(SilenceAlerts { names, goal })
    }

    async fn set_silence(&self, step: SilenceAlerts) -> WorkflowResult<()> {
        let failed = |why: &str| step.failed(why);
        let warning = self.step_or_warn(step.clone(), failed).await?;
        self.add_to_report(warning.flatten());
        Ok(())
    }

    /// Runs a step whose failure is only reported.
    async fn step_or_warn<A: ClusterActivity>(
        &self,
        activity: A,
        warning: impl FnOnce(&str) -> String,
    ) -> WorkflowResult<Option<A::Output>> {
        match self.step(activity).fail_when_exhausted().await {
            Err(WorkflowError::Activity { error, .. }) => {
                self.add_to_report([warning(&error.message)]);
                Ok(None)
            }
            outcome => outcome.map(Some),
        }
    }

    fn add_to_report(&self, lines: impl IntoIterator<Item = String>) {
        let report = &mut self.state().alerts.report;
        for line in lines {
            if !report.contains(&line) {
                report.push(line);
            }
        }
    }
}

fn not_checked(why: &str) -> String {
    format!("{NOT_CHECKED}: {why}")
}
