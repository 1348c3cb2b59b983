//! An application as text and as JSON.

use serde_json::{Value, json};
use windlass_history::local_time;
use windlass_history::report::format::{self, PushLine as _};
use windlass_history::report::plan::WARNING;
use windlass_history::report::plan_text::{self, Layout};
use windlass_history::run::kind::RunKind;
use windlass_runner::{Failure, FailureClass};

use super::{Application, FileChange, Proposal, ProposedWork};
use crate::context::ApplyContext;
use crate::fleet;

impl Application {
    pub fn text(&self, context: &ApplyContext, width: Option<usize>) -> String {
        let mut text = String::new();
        match self {
            Self::Nothing(done) => {
                let count = format::count(done.len(), "cluster");
                text.line(format!("nothing to do on {count}"));
                for (name, why) in done {
                    text.line(format!("  {name}: {why}"));
                }
            }
            Self::Open { run, outside } => {
                let since = local_time::moment(run.started_at);
                text.line(format!("run {:#} of this file is open since {since}", run.run));
                if !outside.is_empty() {
                    let names = outside.join(", ");
                    text.line(format!(
                        "not in it, and left for the next apply after its end: {names}"
                    ));
                }
            }
            Self::Changed(change) => text = change.text(),
            Self::Start(proposal) => text = proposal.text(context, width),
        }
        text
    }

    /// The JSON form is a public contract.
    pub fn value(&self) -> Result<Value, Failure> {
        let mut value = match self {
            Self::Nothing(done) => json!({"action": "none", "done": done}),
            Self::Open { run, outside } => {
                json!({"action": "continue", "run": run.run, "outside": outside})
            }
            Self::Changed(change) => json!({
                // `none`, `start`, `continue`, `replace` or `reschedule`.
                "action": if change.reschedules() { "reschedule" } else { "replace" },
                "run": change.run.run,
                "difference": change.difference,
                "pauses": change.objections.pauses,
            "withdrawals": change.objections.withdrawals,
                "lifted_blackouts": change.lifted,
                "widened_clusters": change.widened,
                "under_way": change.is_under_way,
            }),
            Self::Start(proposal) => proposal.value()?,
        };
        value["digest"] = json!(self.digest());
        Ok(value)
    }
}

impl FileChange {
    fn text(&self) -> String {
        let mut text = String::new();
        text.line(format!("the file has changed since run {:#} began", self.run.run));
        for line in &self.difference {
            text.line(format!("  {line}"));
        }
        if self.refuse_under_way().is_err() {
            return text;
        }
        text.push('\n');
        text.line(if self.reschedules() {
            "Applying it gives that run the new calendar. Less time applies at once; more time \
             needs an approval."
        } else if RunKind::of(&self.run) == RunKind::Fleet {
            "Applying it ends that run; then a new plan is shown. Clusters that it has not changed \
             get the new terms. Those under way get only the new calendar, and must stay in the file."
        } else {
            "Applying it cancels that run, which is not under way, and plans again."
        });
        if !self.reschedules() {
            for pause in &self.objections.pauses {
                text.line(if self.objections.lasting_pauses.contains(pause) {
                    format!("This pause stays on its cluster's list of stops: {pause}")
                } else {
                    format!("A new run will not have this pause: {pause}")
                });
            }
            for withdrawal in &self.objections.withdrawals {
                text.line(format!(
                    "A new run has the file's approvals, and not this withdrawal: {withdrawal}"
                ));
            }
        }
        for cluster in &self.widened {
            text.line(format!(
                "The windows of {cluster} were changed during the run. The file gives it more time."
            ));
        }
        for blackout in &self.lifted {
            text.line(format!("The file lacks this blackout of the run: {blackout}"));
        }
        text.push('\n');
        text.line(format!("digest {}", self.digest));
        text
    }
}

impl Proposal {
    pub(super) fn text(&self, context: &ApplyContext, width: Option<usize>) -> String {
        let layout = Layout { width, ..Layout::default() };
        self.text_in(context, layout)
    }

    pub fn text_in(&self, context: &ApplyContext, layout: Layout) -> String {
        let text = match &self.work {
            ProposedWork::One { prepared, .. } => plan_text::text(
                &plan_text::with_hints(&prepared.plan, &context.hints),
                &prepared.outline,
                layout,
            ),
            ProposedWork::Fleet(plan) => fleet::render::text_within(plan, layout.width),
        };
        // A person sees one digest: the one that `apply` takes.
        let mut text = text.replace(&self.work.digest(), &self.digest());
        if !self.approvals.is_empty() {
            text.line(format!("approved in advance: {}", self.approvals.join(", ")));
        }
        for warning in &self.warnings {
            let width = layout.width.unwrap_or(usize::MAX);
            plan_text::add_wrapped(&mut text, WARNING, warning, width);
        }
        if !self.stops.is_empty() {
            text.push('\n');
            text.line("this starts again what was stopped or done before");
        }
        for stop in &self.stops {
            text.line(format!("  {stop}"));
        }
        text
    }

    fn value(&self) -> Result<Value, Failure> {
        let mut value = json!({
            "action": "start",
            "approvals": self.approvals,
            "warnings": self.warnings,
            "stops": self.stops,
        });
        match &self.work {
            ProposedWork::One { prepared, .. } => {
                value["plan"] =
                    plan_text::value(&prepared.plan, &prepared.outline).map_err(|error| {
                        let message = format!("the plan can't be written as JSON: {error}");
                        Failure::new(FailureClass::Failed, message, "leave out -o")
                    })?;
            }
            ProposedWork::Fleet(plan) => value["fleet"] = fleet::render::value(plan),
        }
        Ok(value)
    }
}
