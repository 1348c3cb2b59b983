//! The words of a plan's outline, which a run records so that its plan can be printed again.

use serde::{Deserialize, Serialize};
use windlass_engine::{Event, OpenRun, Record};
use windlass_workflows::Plan;
use windlass_workflows::plan::Outline;

use crate::report::essentials;
use crate::report::plan_text::{self, Layout};
use crate::run::labels;
use crate::run::plan_signal::plan_in;

/// The field `outline` of the signal that records a plan.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RecordedOutline {
    pub(super) title: String,
    /// The work on one line, and the windows on a second one if there are any.
    pub(super) summary: String,
    /// Each has its label.
    pub(super) facts: Vec<(String, String)>,
}

impl RecordedOutline {
    pub fn of(plan: &Plan, outline: &Outline) -> Self {
        let mut facts = outline.facts.clone();
        facts.extend(outline.canaries.iter().map(|canary| {
            let nodes = format!("{}: {}", canary.wave, canary.nodes.join(", "));
            ("goes first".to_owned(), nodes)
        }));
        if outline.drains_every_node {
            let text = "every node drains, and may reboot";
            facts.push(("reboots".to_owned(), text.to_owned()));
        }
        Self {
            title: essentials::title(plan, outline),
            summary: essentials::summary(outline),
            facts,
        }
    }

    /// Releases up to 0.7 recorded none, so the run's labels and the plan's own facts stand in.
    fn of_earlier(plan: &Plan, run: &OpenRun) -> Self {
        let outline = Outline {
            cluster_name: labels::cluster(run).map(str::to_owned),
            from: labels::version(run).map(str::to_owned),
            updates: labels::target(run).map(str::to_owned).into_iter().collect(),
            ..Outline::default()
        };
        let labelled = |fact: &String| {
            let (label, text) = fact.split_once(": ")?;
            Some((label.to_owned(), text.to_owned()))
        };
        Self {
            title: essentials::title(plan, &outline),
            summary: String::new(),
            facts: plan.facts.iter().filter_map(labelled).collect(),
        }
    }
}

/// The plan with which a run was started.
pub struct RecordedPlan {
    pub plan: Plan,
    pub outline: RecordedOutline,
}

impl RecordedPlan {
    /// `None` for a fleet and for a watch.
    pub fn of(records: &[Record]) -> Option<Self> {
        #[derive(Deserialize)]
        struct WithOutline {
            outline: RecordedOutline,
        }
        let mut events = records.iter().map(|record| &record.event);
        let (plan, event) = events.find_map(|event| Some((plan_in(event)?, event)))?;
        let outline = if let Event::SignalReceived { payload, .. } = event
            && let Ok(WithOutline { outline }) = payload.to()
        {
            outline
        } else {
            RecordedOutline::of_earlier(&plan, &labels::begin(records)?)
        };
        Some(Self { plan, outline })
    }

    /// The long form of `windlass plan`.
    pub fn text(&self, layout: Layout) -> String {
        let RecordedOutline { title, summary, facts } = &self.outline;
        let outline = Outline { facts: facts.clone(), ..Outline::default() };
        plan_text::text_under(title, summary, &self.plan, &outline, layout)
    }
}
