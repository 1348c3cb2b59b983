//! The rehearsal report: steps and durations, reboots, writes, and invariants.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use serde::Serialize;
use windlass_activities::card::ClusterActivity as _;
use windlass_activities::update::blocking_pods::DeleteBlockingPod;
use windlass_cluster::shell::quote;
use windlass_engine::view::{RunStatus, RunView, StepKind, StepState};
use windlass_engine::{Record, Timestamp};
use windlass_history::local_time;
use windlass_history::report::format::{self, PushLine as _};
use windlass_history::report::plan_text;
use windlass_history::report::rows::fold::rows;
use windlass_history::report::rows::key_steps::key_steps;
use windlass_history::report::rows::row::Row;
use windlass_history::report::step_table::{self, StepRow, day_and_time};
use windlass_history::report::wrap::wrap;
use windlass_sim::Sim;
use windlass_sim::check::requested_targets;
use windlass_sim::openstack::OpenStack;
use windlass_sim::scenario::WorldFault;
use windlass_sim::store::resources::PDBS;
use windlass_workflows::{Plan, RELEASE_MIRROR, VSPHERE_HARDWARE};

use crate::notification::Notification;
use crate::sim::baseline::{RehearsalBaseline, destination};
use crate::sim::comparison::Comparison;
use crate::sim::hosted_report::{self, HostedRehearsal};
use crate::sim::rule::RuleReport;

/// How many nodes are named in a line.
const NAMED: usize = 12;

/// The report, serialized as is or rendered as text.
#[derive(Serialize)]
pub struct Rehearsal {
    run: String,
    workflow: String,
    state: RunStatus,
    simulated_seconds: u64,
    steps: Vec<RehearsedStep>,
    #[serde(skip)]
    key_steps: Vec<Row>,
    #[serde(skip)]
    ended_at: Timestamp,
    #[serde(skip)]
    planned_end: Option<Timestamp>,
    planned: Comparison,
    #[serde(skip)]
    windows: Option<String>,
    reboots: BTreeMap<String, usize>,
    writes: BTreeMap<String, usize>,
    updates_asked_for: Vec<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    cloud_writes: BTreeMap<String, usize>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    faults: Vec<PlayedFault>,
    /// What a runner would have sent; recorded only with `--faults`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notifications: Vec<Notification>,
    violations: Vec<String>,
    #[serde(flatten)]
    rule: RuleReport,
    #[serde(skip)]
    kind: RehearsalKind,
    #[serde(skip)]
    has_budgets: bool,
    #[serde(skip)]
    has_deleted_pods: bool,
    /// The resources that its dump does not have in full.
    #[serde(skip)]
    pub lacking: Vec<String>,
    still_held: Vec<String>,
    events: u64,
    journal: PathBuf,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum RehearsalKind {
    Update,
    Migration,
    Membership,
    Hosted,
    Mirror,
    Hardware,
}

impl RehearsalKind {
    fn of(view: &RunView, sim: &Sim) -> Self {
        if sim.kube_ovn().is_some() {
            Self::Membership
        } else if view.state.workflow == RELEASE_MIRROR {
            Self::Mirror
        } else if view.state.workflow == VSPHERE_HARDWARE {
            Self::Hardware
        } else if destination(&view.state.workflow).is_some() {
            Self::Migration
        } else if HostedRehearsal::of(view, sim).is_some() {
            Self::Hosted
        } else {
            Self::Update
        }
    }

    fn verified(self, has_budgets: bool, has_deleted_pods: bool) -> &'static str {
        match self {
            Self::Update if has_deleted_pods => {
                "Verified: each update requested once, no extra reboots, everything unpaused\n\
                 Pods were deleted despite their PDBs\n"
            }
            Self::Update if !has_budgets => {
                "Verified: each update requested once, no extra reboots, everything unpaused\n\
                 Not verified: drains, since the simulated cluster has no PDBs\n"
            }
            Self::Update => {
                "Verified: each update requested once, no extra reboots, no PDB violated, \
                 everything unpaused\n"
            }
            Self::Migration => {
                "Verified: network migrated, two reboots per node, old plugin removed, \
                 everything unpaused\n"
            }
            Self::Membership => {
                "Verified: both databases healthy, members match NODE_IPS, no server removed \
                 twice, every client updated\n"
            }
            Self::Mirror => "Verified: the mirror has each release, and the cluster is at rest\n",
            Self::Hosted => hosted_report::VERIFIED,
            Self::Hardware => {
                "Verified: no node restarted twice, no PDB violated, every VM on, templates \
                 restored, everything unpaused\n"
            }
        }
    }
}

#[derive(Serialize)]
struct RehearsedStep {
    summary: String,
    seconds: u64,
    attempts: u32,
    done: bool,
}

/// A fault of the cluster that began before the run ended.
#[derive(Serialize)]
struct PlayedFault {
    at: chrono::DateTime<chrono::Utc>,
    #[serde(flatten)]
    fault: WorldFault,
}

fn played_faults(sim: &Sim) -> Vec<PlayedFault> {
    let faults = sim.ledger().faults.into_iter();
    faults.map(|(at, fault)| PlayedFault { at, fault }).collect()
}

/// Above this count, objects of one kind share a line.
const MOST_OF_A_KIND: usize = 10;

/// Groups similar writes to many objects of one kind.
fn grouped(writes: BTreeMap<String, usize>) -> BTreeMap<String, usize> {
    let mut kinds: BTreeMap<String, Vec<(String, usize)>> = BTreeMap::new();
    for (write, times) in writes {
        kinds.entry(kind_of(&write)).or_default().push((write, times));
    }
    let lines = kinds.into_iter().flat_map(|(kind, writes)| {
        if writes.len() <= MOST_OF_A_KIND {
            return writes;
        }
        let objects = format::count(writes.len(), "object");
        vec![(format!("{kind}, {objects}"), writes.iter().map(|(_, times)| times).sum())]
    });
    lines.collect()
}

/// Reduces `patch /api/v1/namespaces/shop/pods/web-1` to `patch /api/v1/pods`.
fn kind_of(write: &str) -> String {
    let parts: Vec<&str> = write.split('/').collect();
    match parts.iter().position(|part| *part == "namespaces") {
        Some(at) if parts.len() > at + 3 => {
            [&parts[..at], &parts[at + 2..at + 3]].concat().join("/")
        }
        _ => write.to_owned(),
    }
}

impl Rehearsal {
    /// Builds the report from the history and from what actually happened on the cluster.
    pub async fn of(
        view: &RunView,
        history: &[Record],
        plan: &Plan,
        sim: &Sim,
        before: &RehearsalBaseline,
        journal: PathBuf,
    ) -> Self {
        let end = view.ended_at.unwrap_or(view.state.last_at);
        let audit = sim.audit().records();
        let (updates_asked_for, reboots) = match HostedRehearsal::of(view, sim) {
            Some(hosted) => (hosted.requested(), hosted.rolls()),
            None => (requested_targets(&audit), sim.reboot_counts()),
        };
        let mut writes: BTreeMap<String, usize> = BTreeMap::new();
        for record in &audit {
            let path = record.path.split('?').next().unwrap_or_default();
            *writes.entry(format!("{} {path}", record.verb)).or_default() += 1;
        }
        let of_cloud = sim.openstack().map_or_default(OpenStack::audit);
        let mut cloud_writes: BTreeMap<String, usize> = BTreeMap::new();
        for record in of_cloud {
            let collection = record
                .path
                .rsplit_once('/')
                .map_or(record.path.as_str(), |(collection, _)| collection);
            *cloud_writes
                .entry(format!("{} {collection}/…: {}", record.method, record.status))
                .or_default() += 1;
        }
        Self {
            run: view.state.run.to_string(),
            workflow: view.state.workflow.clone(),
            state: view.status(),
            simulated_seconds: end.since(view.state.started_at).as_secs(),
            steps: steps(view),
            key_steps: key_steps(view, &rows(view, history, view.state.last_at)),
            ended_at: end,
            planned_end: plan.ends(),
            planned: Comparison::of(plan, view),
            windows: plan_text::windows(plan),
            reboots,
            writes: grouped(writes),
            cloud_writes,
            updates_asked_for,
            faults: played_faults(sim),
            notifications: Vec::new(),
            violations: before.violations(view, sim).await,
            rule: RuleReport::default(),
            kind: RehearsalKind::of(view, sim),
            lacking: Vec::new(),
            has_budgets: !sim.store().list(&PDBS).is_empty(),
            has_deleted_pods: view.steps.iter().any(|step| {
                step.state == StepState::Done
                    && matches!(&step.kind, StepKind::Activity { name, .. }
                        if name == DeleteBlockingPod::NAME.as_str())
            }),
            still_held: view
                .state
                .held
                .iter()
                .map(|(key, change)| format!("{key}: {}", change.text))
                .collect(),
            events: view.state.next_seq - 1,
            journal,
        }
    }

    /// Adds what the judge found.
    #[must_use]
    pub fn judged(mut self, violations: Vec<String>, rule: RuleReport) -> Self {
        self.violations.extend(violations);
        self.rule = rule;
        self
    }

    /// Whether every invariant held.
    pub fn is_sound(&self) -> bool {
        self.violations.is_empty()
    }

    pub fn text(&self, columns: usize, in_full: bool) -> String {
        let mut text = format!(
            "\nrehearsal of {}: {} after {} of simulated time\n",
            self.workflow,
            self.state,
            format::duration(Duration::from_secs(self.simulated_seconds))
        );
        if self.state == RunStatus::Completed
            && let Some(planned) = self.planned_end
        {
            let [ended, planned] = [self.ended_at, planned].map(local_time::moment);
            text.line(format!("ended {ended}; the plan expected {planned}"));
        }
        if in_full {
            self.add_details(&mut text, columns);
        } else {
            self.add_key_steps(&mut text, columns);
        }
        text.push('\n');
        if self.kind == RehearsalKind::Update || !self.updates_asked_for.is_empty() {
            let updates = self.updates_asked_for.join(", then ");
            let updates = if updates.is_empty() { "none" } else { updates.as_str() };
            text.line(format!("updates requested: {updates}"));
        }
        text.push_str(&self.verdict());
        let dir = quote(self.journal.display());
        text.line(format!(
            "journal: {} at {dir}",
            format::count(usize::try_from(self.events).unwrap_or(usize::MAX), "event")
        ));
        text.line(format!("  windlass --journal {dir} history"));
        text
    }

    fn add_key_steps(&self, text: &mut String, columns: usize) {
        let rows: Vec<StepRow> = self.key_steps.iter().map(key_row).collect();
        text.push('\n');
        step_table::draw(text, &rows, columns);
        let retried = self.steps.iter().filter(|step| step.attempts > 1).count();
        if retried > 0 {
            let steps = format::count(retried, "step");
            text.line(format!("  {steps} took several attempts; the history has each error."));
        }
        let shown: usize = self.key_steps.iter().map(|row| row.steps.len()).sum();
        let writes = self.writes.values().chain(self.cloud_writes.values());
        text.line(format!(
            "  Not shown: {}, {}, the planned times; -v shows all.",
            format::count(self.steps.len() - shown, "routine step"),
            format::count(writes.sum(), "write")
        ));
        self.add_reboots(text, columns);
    }

    fn add_details(&self, text: &mut String, columns: usize) {
        let time = |seconds: u64| format::duration(Duration::from_secs(seconds));
        text.push_str("\nsteps\n");
        let width = self.steps.iter().map(|step| step.summary.chars().count()).max().unwrap_or(0);
        // The mark and the duration take the rest.
        let width = width.min(columns.saturating_sub(18).max(20));
        for step in &self.steps {
            let mark = if step.done { "✓" } else { "✗" };
            let attempts = if step.attempts > 1 {
                format!(", {} attempts", step.attempts)
            } else {
                String::new()
            };
            text.line(format!(
                "  {mark} {:<width$}  {}{attempts}",
                format::one_line(&step.summary, width),
                time(step.seconds)
            ));
        }
        text.push_str(&self.planned.text(columns));
        if let Some(windows) = &self.windows {
            text.push_str("\nplanned ");
            text.push_str(windows);
        }
        self.add_reboots(text, columns);
        text.push_str("\nwrites to the cluster\n");
        for (write, times) in &self.writes {
            text.line(format!("  {times:>3}  {write}"));
        }
        if !self.cloud_writes.is_empty() {
            text.push_str("\nwrites to the cloud\n");
        }
        for (write, times) in &self.cloud_writes {
            text.line(format!("  {times:>3}  {write}"));
        }
    }

    fn add_reboots(&self, text: &mut String, columns: usize) {
        if self.kind == RehearsalKind::Membership || self.reboots.is_empty() {
            return;
        }
        text.push_str("\nreboots\n");
        for (times, nodes) in self.nodes_by_reboots() {
            let more = nodes.len().saturating_sub(NAMED);
            let more = if more > 0 { format!(" and {more} more") } else { String::new() };
            let named = nodes.iter().take(NAMED).copied().collect::<Vec<_>>().join(", ");
            let line = format!("  {} each: {named}{more}", format::count(times, "reboot"));
            for part in wrap(&line, columns, 2) {
                text.line(part);
            }
        }
    }

    fn verdict(&self) -> String {
        let mut text = String::new();
        for violation in &self.violations {
            text.line(format!("FAILED: {violation}"));
        }
        text.push_str(&self.rule.text());
        for held in &self.still_held {
            text.line(format!("not reverted: {held}"));
        }
        if self.violations.is_empty() {
            text.push_str(match self.state {
                // The invariants leave out what was excused, such as a scripted reboot.
                RunStatus::Completed if !self.rule.excused.is_empty() => "",
                RunStatus::Completed => self.kind.verified(self.has_budgets, self.has_deleted_pods),
                RunStatus::Failed | RunStatus::Cancelled if self.still_held.is_empty() => {
                    "All temporary changes were reverted\n"
                }
                RunStatus::Failed | RunStatus::Cancelled => {
                    "All other temporary changes were reverted\n"
                }
                RunStatus::Running | RunStatus::Waiting | RunStatus::Parked => {
                    "Stopped before the end\n"
                }
            });
            if self.state == RunStatus::Completed {
                text.push_str(self.rule.conclusion());
            }
        }
        if self.state == RunStatus::Completed && !self.lacking.is_empty() {
            let lacking = self.lacking.join(", ");
            text.line(format!("Not verified: what the dump lacks of {lacking}"));
        }
        text
    }

    fn nodes_by_reboots(&self) -> BTreeMap<usize, Vec<&str>> {
        let mut by: BTreeMap<usize, Vec<&str>> = BTreeMap::new();
        for (node, times) in &self.reboots {
            by.entry(*times).or_default().push(node);
        }
        by
    }
}

fn key_row(step: &Row) -> StepRow {
    let outcome = if step.is_done { "✓" } else { "✗" };
    let mark = if step.is_irreversible { "IRREVERSIBLE" } else { "" };
    StepRow {
        when: format!("{outcome} {}", day_and_time(step.started_at)),
        summary: step.describe(),
        mark: mark.to_owned(),
    }
}

/// A digest in full would push the times off the screen; the history has it.
const SUMMARY_WIDTH: usize = 72;

fn steps(view: &RunView) -> Vec<RehearsedStep> {
    let acts = view.steps.iter().filter(|step| matches!(step.kind, StepKind::Activity { .. }));
    acts.map(|step| RehearsedStep {
        summary: format::one_line(&step.summary, SUMMARY_WIDTH),
        seconds: step.ended_at.unwrap_or(view.state.last_at).since(step.started_at).as_secs(),
        attempts: step.attempts,
        done: step.state == StepState::Done,
    })
    .collect()
}
