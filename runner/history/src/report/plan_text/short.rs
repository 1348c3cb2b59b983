//! A plan for one screen: what disrupts or can't be undone, when, and where a person is asked.

use windlass_activities::card::ClusterActivity as _;
use windlass_activities::meaning::StepRole;
use windlass_activities::network::reboot::ArmReboot;
use windlass_activities::operators::ForecastRow;
use windlass_activities::update::control_plane::RequestUpdate;
use windlass_workflows::plan::{Outline, SAFETY_FACT};
use windlass_workflows::{PlacedStep, Plan, PlannedStep};

use super::{MOMENT_SECONDS, add_wrapped, draw_early_end, draw_facts, draw_operators};
use crate::report::essentials;
use crate::report::forecast::ends_about;
use crate::report::format::{self, PushLine as _};
use crate::report::plan::IRREVERSIBLE;
use crate::report::rows::activities::{is_irreversible, is_key_change, likeness};
use crate::report::rows::key_steps::{group_summary, grouped};
use crate::report::step_table::{self, StepRow, day_and_time};
use crate::run::cards::has_role;

/// These say how the plan was made. What they found is a warning or a blocker.
const FOLDED_FACTS: [&str; 3] = ["update graph", "dry run", SAFETY_FACT];

/// Everything between the summary and the warnings.
pub(super) fn draw(text: &mut String, plan: &Plan, outline: &Outline, width: usize) {
    if outline.windows == 0
        && let Some(ends) = outline.ends
    {
        text.line(format!("{}, if it starts now and no gate waits", ends_about(ends)));
    }
    text.push('\n');
    draw_facts(text, plan, &with_fewer_facts(outline), width);
    let mut operators = plan.operators.clone();
    operators.retain(has_news);
    draw_operators(text, &operators, width);

    let steps = ShortSteps { plan, outline };
    let groups = steps.groups();
    let rows: Vec<StepRow> = groups.iter().flat_map(|it| steps.rows(it)).collect();
    text.push('\n');
    step_table::draw(text, &rows, width);
    if plan.steps.iter().any(PlannedStep::is::<RequestUpdate>) {
        text.line(
            "  A control-plane update can't be stopped, and may take far longer than planned.",
        );
    }
    draw_early_end(text, plan);
    let folded = [
        (plan.steps.len() - groups.concat().len(), "routine step"),
        (plan.restores.len(), "temporary change"),
        (plan.operators.len() - operators.len(), "operator"),
    ];
    add_wrapped(text, "  ", &folded_note(&folded), width);
    if !plan.local.is_empty() {
        text.push_str("\non this machine\n");
        text.push_str(&essentials::local(&plan.local));
    }
}

fn folded_note(counts: &[(usize, &str)]) -> String {
    let counts = counts.iter().filter(|(count, _)| *count > 0);
    let mut parts: Vec<String> = counts.map(|(count, what)| format::count(*count, what)).collect();
    parts.push("the plan's sources".to_owned());
    format!("Not shown: {}; -v shows all.", parts.join(", "))
}

/// All pools share a paragraph, and long lists are cut.
fn with_fewer_facts(outline: &Outline) -> Outline {
    let mut facts: Vec<(String, String)> = Vec::new();
    for (label, fact) in &outline.facts {
        let fact = outline.changes.abridged.get(fact).unwrap_or(fact);
        match facts.last_mut() {
            _ if FOLDED_FACTS.contains(&label.as_str()) => {}
            Some((last, pools)) if last == label && label == "pools" => {
                pools.extend(["; ", fact.as_str()]);
            }
            Some(_) | None => facts.push((label.clone(), fact.clone())),
        }
    }
    Outline { facts, ..outline.clone() }
}

/// Whether the forecast knows of an update, a restart or a dead end.
fn has_news(row: &ForecastRow) -> bool {
    row.restarts.is_some()
        || row.slots.iter().any(|cell| {
            let to = cell.step.to.as_ref();
            cell.step.dead_end.is_some() || to.is_some_and(|to| to.version != row.version)
        })
}

/// Steps are named by their index in the plan.
struct ShortSteps<'a> {
    plan: &'a Plan,
    outline: &'a Outline,
}

impl ShortSteps<'_> {
    fn activity(&self, index: usize) -> &str {
        &self.plan.steps[index].activity
    }

    fn is_shown(&self, index: usize) -> bool {
        let step = &self.plan.steps[index];
        step.is_gate() || is_key_change(self.activity(index), step.class)
    }

    /// No group spans a gate or a wait for a window.
    fn groups(&self) -> Vec<Vec<usize>> {
        let mut groups = Vec::new();
        let mut stretch = Vec::new();
        for (index, step) in self.plan.steps.iter().enumerate() {
            if step.is_gate() || step.awaits_window_to().is_some() && step.p50_seconds > 0 {
                groups.extend(grouped(std::mem::take(&mut stretch)));
            }
            if self.is_shown(index) {
                stretch.push((likeness(self.activity(index), step.released_summary()), index));
            }
        }
        groups.extend(grouped(stretch));
        groups
    }

    fn rows(&self, group: &[usize]) -> Vec<StepRow> {
        let first = group[0];
        if let Some(nights) = self.nights(first) {
            return nights;
        }
        let step = &self.plan.steps[first];
        let mut summary = group_summary(&step.summary, group.len());
        if self.activity(first) == ArmReboot::NAME.as_str() && group.len() > 1 {
            summary = format!("reboot {} nodes, without a drain", group.len());
        }
        if self.activity(first) == RequestUpdate::NAME.as_str() {
            summary.push_str(": pool master reboots");
        }
        let seconds: u64 = group.iter().map(|index| self.seconds(*index)).sum();
        let when = match step.expected_at {
            Some(at) if self.plan.calendar.is_some() => day_and_time(at),
            _ if seconds > MOMENT_SECONDS && !step.is_gate() => {
                format!("about {}", essentials::rounded(seconds))
            }
            Some(_) | None => String::new(),
        };
        let mark = if step.is_gate() {
            "approval"
        } else if is_irreversible(step.class) {
            IRREVERSIBLE
        } else {
            ""
        };
        vec![StepRow { when, summary, mark: mark.to_owned() }]
    }

    /// The time of a step and of the folded ones after it.
    fn seconds(&self, index: usize) -> u64 {
        let steps = self.plan.steps.iter().enumerate().skip(index);
        let steps = steps.take_while(|(at, _)| *at == index || !self.is_shown(*at));
        steps.map(|(_, step)| step.p50_seconds).sum()
    }

    /// If the step opens a pool's rounds: each of their windows. The first of several pools that roll
    /// side by side has the windows of all, and the others have none.
    fn nights(&self, index: usize) -> Option<Vec<StepRow>> {
        let opens = |step: &PlannedStep| has_role(&step.activity, StepRole::OpensRound);
        let is_of_rounds = |step: &&PlannedStep| {
            !has_role(&step.activity, StepRole::EndsRounds) && !step.is_gate()
        };
        let (earlier, later) = self.plan.steps.split_at(index);
        if !opens(&later[0]) || self.plan.calendar.is_none() {
            return None;
        }
        if earlier.iter().rev().take_while(is_of_rounds).any(opens) {
            return Some(Vec::new());
        }
        let own = &later[..later.iter().take_while(is_of_rounds).count()];
        let rounds = own.iter().find(|it| it.is_in_rounds())?;
        let next = later.get(own.iter().rposition(PlannedStep::is_in_rounds)? + 1)?;
        let span = rounds.expected_at..next.expected_at;
        let spared = &self.outline.changes.spared_pools;
        let is_spared = rounds.pool.as_deref().is_some_and(|it| spared.contains(it));
        let effect = if is_spared { "" } else { ": each reboots" };
        let placements = self.plan.placements.iter();
        let nights = placements.filter(|it| span.contains(&Some(it.placement.begin_at)));
        let rows: Vec<StepRow> = nights.map(|it| night_row(it, effect)).collect();
        (!rows.is_empty()).then_some(rows)
    }
}

fn night_row(night: &PlacedStep, effect: &str) -> StepRow {
    StepRow {
        when: day_and_time(night.placement.begin_at),
        summary: format!("{}{effect}", night.step),
        mark: IRREVERSIBLE.to_owned(),
    }
}
