//! What a reviewer is shown of a plan.

use std::collections::BTreeMap;

use serde_json::json;
use windlass_history::local_time;
use windlass_history::report::change_page::{ChangePage, RecordedOutline};
use windlass_history::report::format;
use windlass_history::report::plan::warnings;
use windlass_history::report::plan_text::{self, Layout};
use windlass_history::run::fleet_schedule::RunEstimate;
use windlass_runner::PreparedRun;
use windlass_workflows::Plan;

use super::markdown::{PlanReview, ReviewRow};
use super::{Application, Proposal, ProposedWork};
use crate::context::ApplyContext;
use crate::fleet::{FleetFile, FleetPlan, render};

const STARTS: &str = "to start";
const GOES_ON: &str = "under way";
const DONE: &str = "done";
const BLOCKED: &str = "blocked";

const STARTS_AGAIN: &str = "Starts again what was stopped";
const OF_FILE: &str = "About the file";

impl PlanReview {
    pub fn of_file(
        context: &ApplyContext,
        file: &FleetFile,
        application: &Application,
        reason: Option<&str>,
    ) -> Self {
        let reason = reason.or(file.reason.as_deref());
        let describe = |verdict: &str| Self {
            verdict: verdict.to_owned(),
            notices: vec![("Details", application.text(context, None))],
            ..Self::default()
        };
        let mut review = match application {
            Application::Nothing(_) => describe("Nothing to do."),
            Application::Open { .. } => describe("Continues the file's open run."),
            Application::Changed(change) if change.reschedules() => {
                describe("Changes the calendar of the open run.")
            }
            Application::Changed(change) if change.is_under_way => {
                describe("Can't be applied: the file has changed, and its run is under way.")
            }
            Application::Changed(_) => describe("Replaces the open run: the file has changed."),
            Application::Start(proposal) => Self::of_proposal(proposal, reason),
        };
        review.title.clone_from(&file.name);
        review.digest = application.digest().unwrap_or_default();
        let reason = reason.unwrap_or_default().to_owned();
        review.facts.insert(0, ("Reason", reason));
        review
    }

    fn of_proposal(proposal: &Proposal, reason: Option<&str>) -> Self {
        let approved = &proposal.approvals;
        let prepared = match &proposal.work {
            ProposedWork::One { prepared, .. } => prepared,
            ProposedWork::Fleet(plan) => {
                let mut review = Self::of_fleet(plan, approved);
                let first = [
                    (STARTS_AGAIN, proposal.stops.join("\n")),
                    (OF_FILE, proposal.warnings.join("\n")),
                ];
                review.notices.splice(..0, first);
                return review;
            }
        };
        let stops = proposal.stops.iter();
        let mut cautions: Vec<String> = stops.map(|it| format!("{STARTS_AGAIN}: {it}")).collect();
        cautions.extend(proposal.warnings.iter().map(|it| format!("{OF_FILE}: {it}")));
        let outline = RecordedOutline::of(&prepared.plan, &prepared.outline);
        let digest = proposal.digest();
        let page = ChangePage {
            digest: &digest,
            approved,
            cautions: &cautions,
            ..ChangePage::new(&prepared.plan, &outline, reason)
        };
        Self { page: Some(page.markdown()), plans: vec![steps(prepared)], ..Self::default() }
    }

    pub fn of_fleet(fleet: &FleetPlan, approved: &[String]) -> Self {
        let input = &fleet.input;
        let ends = fleet.estimates.last();
        let ends = ends.map(|last| local_time::moment(last.ends));
        let facts = [
            ("Workflow", input.workflow.clone()),
            ("Strategy", render::strategy(input).join("; ")),
            ("Ends, if gates are answered at once", ends.unwrap_or_default()),
        ];
        let warnings = render::shared(fleet, warnings);
        let local = render::shared(fleet, |one| one.local.clone());
        let mut review = Self {
            title: input.name.clone(),
            facts: [&facts[..], &gates(fleet.gates(), approved)].concat(),
            digest: fleet.digest(),
            notices: vec![
                ("Blockers", render::blocked(fleet).trim().to_owned()),
                ("On this machine", local.join("\n")),
                ("Warnings", [&fleet.warnings[..], &warnings].concat().join("\n")),
            ],
            ..Self::default()
        };
        review.add_clusters(fleet);
        let counts = [STARTS, GOES_ON, DONE, BLOCKED].map(|state| {
            let count = review.clusters.iter().filter(|one| one.state == state);
            let count = Some(count.count()).filter(|count| *count > 0);
            count.map(|count| format!("{count} {state}"))
        });
        review.verdict = format!(
            "{}: {}.",
            format::count(review.clusters.len(), "cluster"),
            counts.into_iter().flatten().collect::<Vec<_>>().join(", ")
        );
        review
    }

    /// The blocked ones go first, so that a long table does not lose them.
    fn add_clusters(&mut self, fleet: &FleetPlan) {
        self.clusters.extend(fleet.blocked.iter().map(|one| ReviewRow {
            name: one.name.clone(),
            state: BLOCKED,
            ..ReviewRow::default()
        }));
        let mut known = BTreeMap::new();
        let runs = fleet.estimates.iter().flat_map(|wave| &wave.runs);
        for ((wave, member), RunEstimate { ends, .. }) in fleet.input.members().zip(runs) {
            let prepared = &fleet.members[&member.id].prepared;
            let index = known.entry(likeness(prepared)).or_insert_with(|| {
                let text = format!("as planned for {}\n\n{}", member.name, steps(prepared));
                self.plans.push(text);
                self.plans.len() - 1
            });
            self.clusters.push(ReviewRow {
                name: member.name.clone(),
                state: member.adopts.as_ref().map_or(STARTS, |_| GOES_ON),
                wave: wave.name.clone(),
                from: prepared.outline.from.clone().unwrap_or_default(),
                to: prepared.outline.updates.last().cloned().unwrap_or_default(),
                ends: ends.map_or_default(local_time::minute),
                plan: Some(*index),
            });
        }
        for wave in &fleet.input.waves {
            self.clusters.extend(wave.done.iter().map(|one| ReviewRow {
                name: one.name.clone(),
                state: DONE,
                wave: wave.name.clone(),
                ..ReviewRow::default()
            }));
        }
    }
}

fn gates(mut all: Vec<String>, approved: &[String]) -> [(&'static str, String); 2] {
    all.retain(|gate| !approved.contains(gate));
    [("Approved in advance", approved.join(", ")), ("Asks at", all.join(", "))]
}

/// Equal for plans that differ only in the cluster, its nodes and its times.
fn likeness(prepared: &PreparedRun) -> String {
    let PreparedRun { plan, outline, .. } = prepared;
    let steps: Vec<_> = plan.steps.iter().map(|step| &step.summary).collect();
    let settings = (&plan.calendar, &plan.local, &plan.operators);
    json!([outline.from, outline.updates, steps, settings]).to_string()
}

/// The plan without what the review shows above it.
fn steps(prepared: &PreparedRun) -> String {
    let bare = Plan { blockers: Vec::new(), warnings: Vec::new(), ..prepared.plan.clone() };
    let text = plan_text::text(&bare, &prepared.outline, Layout::default());
    let lines = text.split_inclusive('\n');
    lines.filter(|line| !line.contains(&bare.digest)).collect()
}
