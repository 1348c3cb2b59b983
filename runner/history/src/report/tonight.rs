//! What a person settles before leaving a run alone for its next window: which gates that window
//! needs, when the run works, and whether the login lasts.

use std::time::Duration;

use windlass_activities::windows::Window;
use windlass_engine::{Effect, Timestamp};

use super::forecast::{ExpectedStep, Forecast};
use super::progress::ClusterProgress;
use super::schedule::RunSchedule;
use crate::local_time::weekday_moment;
use crate::run::model::RunModel;

/// A shorter step, such as an admin-ack, only prepares the work that its gate is about.
const SHORTEST_WORK: Duration = Duration::from_mins(5);

pub struct Tonight<'a> {
    run: &'a RunModel,
    now: Timestamp,
    forecast: Forecast<'a>,
    window: Window,
}

#[derive(Clone, Copy)]
pub struct TonightsGate<'a> {
    pub name: &'a str,
    /// Whether its work fits if the steps before it take their median time.
    pub is_likely: bool,
}

impl<'a> Tonight<'a> {
    /// `None` until the run waits for a window, or has begun long work in an open one. Before that,
    /// it may reach a gate at any moment.
    pub fn of(run: &'a RunModel, now: Timestamp) -> Option<Self> {
        let state = &run.view.state;
        if state.is_suspended() || state.cancelling || state.open_gates().next().is_some() {
            return None;
        }
        if RunSchedule::of(&run.view).calendar()?.has_only_blackouts() {
            return None;
        }
        let situation = run.at(now);
        let forecast = Forecast::of(situation);
        let window = forecast.window()?.window;
        let mut steps = run.view.current();
        let is_at_work = window.begins <= now
            && (forecast.is_rolling() || steps.any(|it| situation.expected(it).is_some()));
        (run.awaits_window() || is_at_work).then_some(Self { run, now, forecast, window })
    }

    /// Whether its window is open.
    pub fn has_begun(&self) -> bool {
        self.window.begins <= self.now
    }

    /// The planned gates without an approval whose work can begin in this window, in order. One that
    /// only a fast night reaches would call a person then, so it is listed too.
    pub fn gates(&self) -> Vec<TonightsGate<'a>> {
        let likely = gates_before(&self.forecast.steps(), self.window.ends);
        let mut if_fast = gates_before(&self.forecast.steps_if_fast(self.window), self.window.ends);
        if_fast.retain(|name| !likely.contains(name));
        let gate = |is_likely| move |name| TonightsGate { name, is_likely };
        let likely = likely.into_iter().map(gate(true));
        let all = likely.chain(if_fast.into_iter().map(gate(false)));
        all.filter(|it| !self.run.view.state.approved.contains(it.name)).collect()
    }

    /// When it works and on what, and what would stop it.
    pub fn outlook(&self) -> Vec<String> {
        let progress = ClusterProgress::of(self.run, self.now);
        let mut lines = Vec::new();
        if let Some((window, work)) = self.forecast.next_window(self.run, &progress) {
            let which = if window.begins <= self.now { "This" } else { "Next" };
            lines.push(format!("{which} window: {work}."));
        }
        if !self.run.blockers().is_empty() {
            lines.push("The runner notices by itself when the findings are fixed.".to_owned());
        }
        if let Some(TonightsGate { name, is_likely }) = self.gates().first() {
            let will = if *is_likely { "It will" } else { "If its steps are fast, it will" };
            lines.push(format!("{will} stop at gate {name}, until someone approves that."));
        }
        lines
    }

    pub fn login(&self) -> String {
        login(self.run.login_end, self.window)
    }
}

fn gates_before<'a>(steps: &[ExpectedStep<'a>], end: Timestamp) -> Vec<&'a str> {
    let mut gates = Vec::new();
    for (index, step) in steps.iter().enumerate() {
        let Some(gate) = step.planned.gate.as_deref().filter(|_| step.planned.is_gate()) else {
            continue;
        };
        let own = steps[index + 1..].iter();
        let mut own = own.take_while(|it| !it.planned.is_gate());
        let begins = match own.find(|it| it.is_window_wait || is_work(it)) {
            Some(wait) if wait.is_window_wait => wait.at.plus(wait.takes),
            Some(_) | None => step.at,
        };
        if begins < end {
            gates.push(gate);
        }
    }
    gates
}

fn is_work(step: &ExpectedStep<'_>) -> bool {
    matches!(step.planned.class, Effect::Once | Effect::Irreversible) || step.takes >= SHORTEST_WORK
}

fn login(end: Option<Timestamp>, window: Window) -> String {
    match end {
        Some(end) if end < window.ends => format!(
            "Your login ends at {}, before that window closes. Run `oc login` again before then; \
             this runner picks it up.",
            weekday_moment(end)
        ),
        Some(end) => format!("Your login lasts until {}.", weekday_moment(end)),
        None => "Your login has no known end in the next days.".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use windlass_workflows::PlannedStep;

    use super::*;
    use crate::report::scene::minute;

    /// Each step is a word and its minutes. The window ends at minute 240.
    #[test]
    fn a_gate_is_for_tonight_if_its_work_begins_before_the_close() {
        for (plan, expected) in [
            ("hop=80 gate=0 ack=1 hop=80", 1),
            ("hop=200 gate=0 ack=1 wait=1200 hop=80", 0),
            ("gate=0 ack=1 wait=100 hop=80", 1),
            ("gate=0 hop=200 wait=1200 hop=80", 1),
            ("gate=0 hop=200 gate=0 wait=1200 hop=80 gate=0 hop=80", 1),
            ("hop=80 gate=0 hop=80 gate=0 hop=80", 2),
            ("hop=250 gate=0 hop=80", 0),
        ] {
            let words = plan.split(' ').map(|it| it.split_once('=').unwrap());
            let planned: Vec<(PlannedStep, u64)> = words
                .map(|(word, minutes)| {
                    let mut step = PlannedStep::from_summary(word);
                    if word == "gate" {
                        step = PlannedStep::from_summary("gate go");
                        step.gate = Some("go".to_owned());
                    }
                    (step, minutes.parse().unwrap())
                })
                .collect();
            let mut steps = Vec::new();
            let mut at = 0;
            for (planned, minutes) in &planned {
                steps.push(ExpectedStep {
                    planned,
                    at: minute(at),
                    takes: Duration::from_secs(minutes * 60),
                    is_window_wait: planned.summary == "wait",
                });
                at += minutes;
            }
            assert_eq!(gates_before(&steps, minute(240)).len(), expected, "{plan}");
        }
    }

    #[test]
    fn a_login_must_last_until_the_close() {
        let window = Window { begins: minute(100), ends: minute(240) };
        for (end, start) in [
            (Some(239), "Your login ends at"),
            (Some(240), "Your login lasts until"),
            (None, "Your login has no known end"),
        ] {
            assert!(login(end.map(minute), window).starts_with(start), "{end:?}");
        }
    }
}
