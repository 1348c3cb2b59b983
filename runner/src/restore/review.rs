//! Compares runs with their clusters after a restore, and says what may become of each.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use windlass_activities::text::recorded::without_command;
use windlass_cluster::lease::{Stop, read_stops};
use windlass_cluster::views::{
    ClusterVersion, Conditions as _, MachineConfigPool, Node, View as _,
};
use windlass_cluster::{Cluster, Query};
use windlass_engine::control::{Action, RECOVERY_SIGNAL, Recovery};
use windlass_engine::secrets::scrub;
use windlass_engine::{Event, Json, OpenRun, Pause, Record, RunId};
use windlass_history::report::{format, list};
use windlass_history::run::fleet_input::fleet_input;
use windlass_history::run::recorded::{
    self, RestoreHold, abandoned_error, ends_for_restore, why_ended,
};
use windlass_workflows::fleet::{FleetHistory, MemberProgress, child_id};
use windlass_workflows::paused_pool;

use super::course::{LostEvents, RunCourse, RunPosition, last_event};
use super::witness::{answered, read_positions, witnesses_of};
use crate::connect::in_turns::in_turns;
use crate::connect::look::unanswered;
use crate::failure::{Failure, FailureClass};
use crate::inspect::unrecorded::marked_changes;
use crate::runner::{Runner, RunnerFuture};
use crate::stops::RunWord;

/// More turns than a person gives one cluster of a fleet.
const MOST_TURNS: u32 = 32;

/// Characters of a line that lists clusters or pools.
const LINE: usize = 600;

/// A run beside what its cluster knows. The JSON form is a public contract.
#[derive(Clone, Debug, Serialize)]
pub struct RunReview {
    pub run: RunId,
    pub workflow: String,
    /// Its cluster, or the name of a fleet.
    pub name: String,
    pub journal: String,
    pub lease: String,
    /// `None` for a fleet.
    pub cluster: Option<String>,
    /// `continue`, `pause` or `end`.
    pub verdict: RunFate,
    /// Whether a lease proves that the journal has lost something of it.
    #[serde(skip)]
    pub(super) is_stale: bool,
    #[serde(skip)]
    has_lost_stop: bool,
    #[serde(skip)]
    pause: Option<Pause>,
    /// One that only the cluster's list has.
    #[serde(skip)]
    listed_pause: Option<Pause>,
    #[serde(skip)]
    children: Vec<RunId>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum RunFate {
    Continue,
    /// It was paused before the restore, and is so again.
    Pause,
    /// Without its workflow, so nothing is repeated or reverted.
    End,
}

/// What a cluster said, or why it said nothing.
struct ClusterReport {
    positions: Result<BTreeMap<RunId, RunPosition>, Failure>,
    /// Empty if unread. The run's runner obeys them all the same.
    stops: Vec<Stop>,
    state: String,
}

type ClusterReports = BTreeMap<String, ClusterReport>;

fn hold_of(run: &OpenRun) -> Option<RestoreHold> {
    if !run.awaits_recovery() {
        return None;
    }
    Some(RestoreHold::of(&run.paused.as_ref()?.reason))
}

/// The verdict when the run was held. A later one is never milder.
fn fate_at_hold(hold: RestoreHold) -> RunFate {
    if hold.only_ends {
        RunFate::End
    } else if hold.was_stopped {
        RunFate::Pause
    } else {
        RunFate::Continue
    }
}

/// Whether one of these clusters has a lease in use, on which a decision would have been noted.
fn can_testify(reports: &[&ClusterReport]) -> bool {
    let mut leases = reports.iter().flat_map(|report| &report.positions);
    leases.any(|positions| !positions.is_empty())
}

/// An ended run is complete in any backup. If it lacks events, they were damaged and set aside.
fn ends_without_recovery(event: &Event) -> bool {
    event.ends_run() && !ends_for_restore(event)
}

impl RunReview {
    /// What the journal, the lease and the cluster show.
    pub fn lines(&self) -> Vec<String> {
        let cluster = self.cluster.as_ref();
        [recorded::journal_line(&self.journal), format!("lease: {}", self.lease)]
            .into_iter()
            .chain(cluster.map(|state| format!("cluster: {state}")))
            .collect()
    }

    /// The request that carries the verdict out.
    pub fn action(&self, by: &str, reason: Option<&str>) -> Result<Action, Failure> {
        let reason = reason.map(|reason| format!(": {}", scrub(reason)));
        let reason = reason.unwrap_or_default();
        let recovery = match (self.verdict, &self.pause) {
            (RunFate::End, _) => {
                let why = why_ended(self.has_lost_stop);
                Recovery::End(abandoned_error(by, &format!("{why}{reason}")))
            }
            (RunFate::Continue, _) => Recovery::Continue,
            (RunFate::Pause, Some(pause)) => Recovery::Pause {
                by: pause.by.clone(),
                reason: format!("{} (kept by {by} after a restore{reason})", pause.reason),
            },
            (RunFate::Pause, None) => match self.listed_pause.clone() {
                Some(Pause { by, reason, .. }) => Recovery::Pause { by, reason },
                None => Recovery::Pause {
                    by: by.to_owned(),
                    reason: format!("it had a pause that the restore has lost{reason}"),
                },
            },
        };
        let payload = Json::of(&recovery).map_err(|error| {
            let message = format!("the decision can't be recorded: {error}");
            Failure::new(FailureClass::Failed, message, "retry")
        })?;
        Ok(Action::Signal { signal: RECOVERY_SIGNAL.to_owned(), payload })
    }

    /// The reason of the pause that holds the run.
    pub(super) fn hold_reason(&self, sign: &str) -> String {
        let hold = RestoreHold {
            only_ends: self.verdict == RunFate::End,
            was_stopped: self.has_lost_stop,
        };
        hold.reason(&self.lines(), sign)
    }
}

impl Runner {
    /// Asks the clusters of held runs again. A fleet brings the held runs of its clusters along, and
    /// comes after them, which is also the order in which to carry the verdicts out.
    pub fn review(&self, runs: Vec<RunId>) -> RunnerFuture<'static, Vec<RunReview>> {
        self.aside(|runner| async move {
            let mut wanted: BTreeSet<RunId> = runs.iter().copied().collect();
            for run in runs {
                wanted.extend(open_children(&runner.sound_history(run)?.unwrap_or_default()));
            }
            let mut held = runner.view()?.open_runs().runs;
            held.retain(|run| wanted.contains(&run.run) && run.awaits_recovery());
            runner.compare(&held).await
        })
    }

    pub(super) async fn compare(&self, runs: &[OpenRun]) -> Result<Vec<RunReview>, Failure> {
        let reports = self.ask_clusters(runs).await;
        let mut reviews = Vec::new();
        for run in runs {
            if let Some(history) = self.sound_history(run.run)? {
                reviews.push(self.review_run(run, &history, &reports)?);
            }
        }
        reviews.sort_by_key(|review| review.cluster.is_none());
        // A new plan covers all clusters of a fleet, so its runs end together.
        let ending = |review: &&RunReview| review.verdict == RunFate::End;
        let ended: BTreeSet<RunId> = reviews.iter().filter(ending).map(|it| it.run).collect();
        let fleets = reviews.iter().filter(|review| {
            ending(review) || review.children.iter().any(|run| ended.contains(run))
        });
        let ended: BTreeSet<RunId> =
            fleets.flat_map(|review| review.children.iter().copied().chain([review.run])).collect();
        for review in reviews.iter_mut().filter(|it| ended.contains(&it.run)) {
            if std::mem::replace(&mut review.verdict, RunFate::End) != RunFate::End {
                review.lease.push_str("; another run of the fleet is behind");
            }
        }
        Ok(reviews)
    }

    fn review_run(
        &self,
        run: &OpenRun,
        history: &[Record],
        reports: &ClusterReports,
    ) -> Result<RunReview, Failure> {
        let witnesses = witnesses_of(run);
        let asked: Vec<_> = witnesses.iter().filter_map(|id| reports.get(id)).collect();
        let report = asked.first();
        let positions = report.map(|report| report.positions.as_ref());
        let leases = asked.iter().flat_map(|report| &report.positions);
        let found = leases.filter_map(|positions| positions.get(&run.run).copied());
        let witness = RunPosition::furthest(history, found);
        let hold = hold_of(run);
        let at_hold = hold.map(fate_at_hold);
        let course = RunCourse::of(history, witness);
        let is_fleet = fleet_input(run).is_some();
        let (behind, mut lost): (Vec<_>, Vec<_>) =
            self.clusters_behind(run, reports)?.into_iter().unzip();
        lost.extend(witness.filter(|_| course.lost().is_some()));
        // Not before it is held, so that the hold leaves a later answer its say.
        let is_unwitnessed = is_fleet && hold.is_some() && !can_testify(&asked);
        let (is_behind, mut lease) = match (positions, witness, course.lost()) {
            (_, Some(witness), Some(lost)) if lost == LostEvents::Progress || behind.is_empty() => {
                (
                    lost == LostEvents::Progress,
                    format!("the run {witness}, which the journal lacks"),
                )
            }
            _ if !behind.is_empty() => {
                let clusters = format::count(behind.len(), "cluster");
                let text =
                    format!("the journal lacks progress on {clusters}: {}", behind.join(", "));
                (true, format::one_line(&text, LINE))
            }
            _ if is_unwitnessed => {
                let text = "no cluster that answers has one, so the fleet may have been stopped";
                (true, text.to_owned())
            }
            _ if is_fleet => (false, "no cluster that answers knows more".to_owned()),
            (_, Some(witness), _) => (false, format!("the run {witness}, as in the journal")),
            (Some(Ok(_)), None, _) if course.has_steps => {
                let text = "it has no position of this run, so the run may have gone on";
                (true, text.to_owned())
            }
            (Some(Ok(_)) | None, None, _) => (false, "the run has not started".to_owned()),
            (Some(Err(failure)), None, _) => {
                let text = format!("it is compared before the run goes on, but now {failure}");
                (false, format::one_line(&text, LINE))
            }
        };
        let verdict = if is_behind {
            RunFate::End
        } else if at_hold == Some(RunFate::End) {
            lease.push_str("; the journal was known to be behind when the run was held");
            RunFate::End
        } else if course.pause.is_some()
            || course.lost().is_some()
            || at_hold == Some(RunFate::Pause)
        {
            RunFate::Pause
        } else {
            RunFate::Continue
        };
        Ok(RunReview {
            run: run.run,
            workflow: run.workflow.clone(),
            name: self.run_label(run),
            journal: journal_line(history),
            lease,
            cluster: report.filter(|_| !is_fleet).map(|it| it.state.clone()),
            verdict,
            is_stale: course.is_stale() || !behind.is_empty(),
            has_lost_stop: lost.iter().any(RunPosition::is_stop)
                || is_unwitnessed
                || course.pause.is_some()
                || hold.is_some_and(|hold| hold.was_stopped),
            pause: course.pause,
            listed_pause: report.and_then(|it| self.listed_pause(run, history, it)),
            children: open_children(history),
        })
    }

    fn listed_pause(
        &self,
        run: &OpenRun,
        history: &[Record],
        report: &ClusterReport,
    ) -> Option<Pause> {
        RunWord::of(run.run, history).listed_pause(&report.stops, self.clock_of_run(run).now())
    }

    /// The clusters on which a fleet has come further than the journal knows.
    fn clusters_behind(
        &self,
        fleet: &OpenRun,
        reports: &ClusterReports,
    ) -> Result<Vec<(String, RunPosition)>, Failure> {
        let mut behind = Vec::new();
        let input = fleet_input(fleet);
        for (_, member) in input.iter().flat_map(|input| input.members()) {
            let report = reports.get(&member.id);
            let Some(positions) = report.and_then(|it| it.positions.as_ref().ok()) else {
                continue;
            };
            for child in (1..=MOST_TURNS).map(|turn| child_id(fleet.run, &member.name, turn)) {
                let Some(witness) = positions.get(&child).copied() else {
                    continue;
                };
                let history = self.sound_history(child)?;
                let is_lost = |history: Vec<Record>| {
                    let is_over = history.last().is_some_and(|it| ends_without_recovery(&it.event));
                    let lost = RunCourse::of(&history, Some(witness)).lost();
                    lost == Some(LostEvents::Progress) && !is_over
                };
                if history.is_some_and(is_lost) {
                    behind.push((member.name.clone(), witness));
                    break;
                }
            }
        }
        Ok(behind)
    }

    async fn ask_clusters(&self, runs: &[OpenRun]) -> ClusterReports {
        let mut clusters: BTreeSet<String> = runs.iter().flat_map(witnesses_of).collect();
        for input in runs.iter().filter_map(fleet_input) {
            clusters.extend(input.members().map(|(_, member)| member.id.clone()));
        }
        let mut calls = Vec::new();
        for id in clusters {
            let runner = self.clone();
            calls.push(async move { (id.clone(), runner.ask_cluster(&id).await) });
        }
        in_turns(calls).await.into_iter().collect()
    }

    async fn ask_cluster(&self, id: &str) -> ClusterReport {
        match answered(self.connect_to(id)).await {
            Ok(cluster) => ClusterReport {
                positions: answered(read_positions(&cluster)).await,
                stops: answered(stops_of(&cluster)).await.unwrap_or_default(),
                state: answered(describe(&cluster))
                    .await
                    .unwrap_or_else(|failure| format!("unknown: {failure}")),
            },
            Err(failure) => ClusterReport {
                positions: Err(failure),
                stops: Vec::new(),
                state: "unknown".to_owned(),
            },
        }
    }
}

async fn stops_of(cluster: &Cluster) -> Result<Vec<Stop>, Failure> {
    let list = read_stops(cluster).await;
    Ok(list.map_err(|error| unanswered(&error))?.stops)
}

/// Where the history stood before it was held.
fn journal_line(history: &[Record]) -> String {
    let mut state = history.first().and_then(OpenRun::begin);
    let mut before = state.clone();
    for record in history.iter().skip(1) {
        if let Some(state) = &mut state {
            state.apply(record);
        }
        if state.as_ref().is_some_and(|state| !state.awaits_recovery()) {
            before.clone_from(&state);
        }
    }
    before.map_or_else(String::new, |run| {
        let step = list::step(&run).map(|step| format!(": {step}"));
        format!("it ends {}{}", last_event(&run), step.unwrap_or_default())
    })
}

fn open_children(history: &[Record]) -> Vec<RunId> {
    let Some(mut fleet) = history.first().and_then(FleetHistory::begin) else {
        return Vec::new();
    };
    history.iter().skip(1).for_each(|record| fleet.apply(record));
    let members = fleet.progress.members.iter();
    members.filter_map(MemberProgress::open_run).collect()
}

/// `at 4.16.20, updating to 4.17.11; pool worker is paused`
async fn describe(cluster: &Cluster) -> Result<String, Failure> {
    let version = cluster.get::<ClusterVersion>(None, "version").await;
    let Some(version) = version.map_err(|error| unanswered(&error))? else {
        return Ok("it has no OpenShift version".to_owned());
    };
    let completed = version.completed().map_or("no release", |it| &it.version);
    let mut parts = vec![match version.status.history.first() {
        Some(last) if last.version != completed => {
            format!("at {completed}, updating to {}", last.version)
        }
        Some(_) | None => format!("at {completed}"),
    }];
    // Not every workflow's role may list nodes and pools, and not every cluster has pools.
    let nodes = cluster.list::<Node>(&Query::default()).await;
    for node in nodes.unwrap_or_default() {
        // A lost step may have switched it off.
        if node.holds("Ready").is_none() {
            parts.push(format!("node {} is not ready", node.name()));
        }
    }
    let pools = cluster.list::<MachineConfigPool>(&Query::default()).await;
    for pool in pools.unwrap_or_default() {
        let updated = pool.status.updated_machine_count;
        let all = pool.status.machine_count;
        if pool.spec.paused || updated < all {
            let paused = if pool.spec.paused { "is paused and " } else { "" };
            let name = pool.name();
            parts.push(format!("pool {name} {paused}has {updated} of {all} nodes updated"));
        }
    }
    for marked in marked_changes(cluster).await.unwrap_or_default() {
        if paused_pool(&marked.key).is_none() {
            parts.push(without_command(&marked.text).to_owned());
        }
    }
    Ok(format::one_line(&parts.join("; "), LINE))
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::{FakeApiServer, fixtures};

    use super::*;

    #[tokio::test]
    async fn a_node_that_is_not_ready_is_named() {
        let server = FakeApiServer::healthy();
        let cluster = server.cluster().await;
        let healthy = describe(&cluster).await.unwrap();
        let mut node = Node::clone(fixtures::healthy().nodes.values().next().unwrap());
        node.status.conditions.clear();
        server.put(&node);
        let expected = format!("{healthy}; node {} is not ready", node.name());
        assert_eq!(describe(&cluster).await.unwrap(), expected);
    }

    #[test]
    fn a_hold_remembers_its_verdict_and_a_stop() {
        use RunFate::{Continue, End, Pause};
        for (verdict, has_lost_stop) in
            [(Continue, false), (Pause, true), (End, false), (End, true)]
        {
            let review = RunReview {
                listed_pause: None,
                run: RunId::of_key("test", "run"),
                workflow: String::new(),
                name: String::new(),
                journal: String::new(),
                lease: String::new(),
                cluster: None,
                verdict,
                is_stale: false,
                has_lost_stop,
                pause: None,
                children: Vec::new(),
            };
            let reason = review.hold_reason("a sign");
            let hold = RestoreHold::of(&reason);
            let found = (fate_at_hold(hold), hold.was_stopped);
            assert_eq!(found, (verdict, has_lost_stop), "{reason}");
        }
    }

    #[test]
    fn only_a_lease_that_exists_and_answers_is_a_witness() {
        let used = BTreeMap::from([(RunId::of_key("test", "run"), RunPosition::default())]);
        let answers = [Err(unanswered(&"away")), Ok(BTreeMap::new()), Ok(used)];
        let [away, without, with] = answers.map(|positions| ClusterReport {
            stops: Vec::new(),
            positions,
            state: String::new(),
        });
        assert!(!can_testify(&[&away, &without]));
        assert!(can_testify(&[&away, &without, &with]));
    }
}
