//! The step that lists all pods.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, lists_all_pods, minutes,
    slow,
};
use windlass_common::rbac::Permission;
use windlass_common::text::list::and_more;
use windlass_engine::Json;
use windlass_engine::{ActivityContext, ActivityError, Event, FailureKind, Record, Timestamp};

use super::comparison::{Comparison, RoundHold, WorkloadsRead};
use super::nodes::old_nodes;
use super::pod::PATIENCE;
use super::reader::{Place, READ_WORKLOADS, Reader};
use super::report::{Origin, WorkloadStop};
use super::rollouts::find_failed_rollouts;
use super::rule::USUAL_OUTAGE;
use super::tracker::{Tracker, UNREAD};
use super::watch::end_first_look;

const PAUSE: Duration = minutes(1);

/// Compares all workloads and nodes with the baseline, and adds to it the workloads that run now.
/// If it can't read them it only warns, unless namespaces are protected. Its result is `None` in a
/// plan, and if a person has skipped it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindWorkloads {
    pub comparison: Comparison,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub awaits: Option<Awaited>,
    /// Whether a failed read fails the step.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub must_read: bool,
}

/// The young failures that the step follows until they heal or have lasted. A node that is lost
/// meanwhile ends the wait.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Awaited {
    /// Those that are [about to stop](WorkloadStop::Soon) the run.
    Stops,
    /// Those that may stop any disruption.
    Suspects,
    /// The same, and those that may stop a step that can't be undone.
    WayBack,
    /// Any pod that is down, and any updated node.
    All,
}

impl ClusterActivity for FindWorkloads {
    card!("find-workloads", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Option<WorkloadsRead>;

    fn summary(&self) -> String {
        match self.comparison.baseline {
            None if self.is_only_for_rollouts() => "check the pods that this run has rolled out",
            None => "record which workloads run",
            Some(_) => "compare the workloads with those before",
        }
        .to_owned()
    }

    fn assumed(&self) -> Option<Self::Output> {
        Some(None)
    }

    fn permissions() -> Vec<Permission> {
        READ_WORKLOADS.to_vec()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::ZERO
    }

    fn limits(&self) -> ActivityOptions {
        slow(lists_all_pods().timeout + USUAL_OUTAGE + minutes(5))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Self::Output, ActivityError> {
        let mut tracker = Tracker::load(&self.comparison);
        let read = Box::pin(self.read(&cx, &mut tracker)).await;
        tracker.store();
        end_first_look();
        read.map(Some)
    }
}

impl FindWorkloads {
    /// Whether it ends a run that has no baseline, such as a repair.
    pub fn is_only_for_rollouts(&self) -> bool {
        self.comparison.baseline.is_none() && !self.comparison.own_rollouts.is_empty()
    }

    /// The last such step of a history, with what it has found. `None` if there is none.
    pub fn last_in(history: &[Record]) -> Option<Self> {
        let mut last = None;
        for Record { event, .. } in history {
            if let Event::ActivityScheduled { command, activity, input, .. } = event
                && activity == Self::NAME.as_str()
            {
                last = Some((*command, input, None));
            } else if let Event::ActivityCompleted { command, output, .. } = event
                && let Some((open, _, found)) = &mut last
                && open == command
            {
                *found = Some(output);
            }
        }
        let (_, input, output) = last?;
        let mut step: Self = input.to().ok()?;
        if let Some(Ok(Some(read))) = output.map(Json::to::<Option<WorkloadsRead>>) {
            step.comparison.take_in(read);
        }
        Some(step).filter(|it| !it.is_only_for_rollouts())
    }

    /// For the cluster of a run that has ended: what would stop that run now if all its nodes were
    /// canaries, and no one has accepted. One line for each.
    pub async fn find_canary_faults(
        mut self,
        cx: &ActivityContext<Cluster>,
    ) -> Result<Vec<String>, ActivityError> {
        self.awaits = None;
        self.comparison.own_rollouts.clear();
        self.comparison.is_canary_cluster = true;
        // The memory is that of another run, which checks many clusters.
        let mut tracker = Tracker::of_history(&self.comparison);
        let read = self.read(cx, &mut tracker).await?;
        let Comparison { mut worse, accepted, .. } = self.comparison;
        worse.apply(read.changes);
        worse.flapping.clear();
        worse.rollouts.clear();
        worse.nodes.retain(|it| !accepted.contains(&it.key()));
        worse.workloads.retain(|it| {
            let is_accepted = accepted.contains(&it.key()) || accepted.contains(&it.way_back_key());
            (it.asks() || it.needs_way_back) && !is_accepted
        });
        Ok(worse.lines())
    }

    async fn read(
        &self,
        cx: &ActivityContext<Cluster>,
        tracker: &mut Tracker,
    ) -> Result<WorkloadsRead, ActivityError> {
        let rollouts = match Box::pin(find_failed_rollouts(cx, &self.comparison)).await {
            Err(error) if error.kind == FailureKind::Permanent => {
                let text = format!("the run's own rollouts are not checked: {}", error.message);
                tracker.warnings.insert("rollouts".to_owned(), text);
                Vec::new()
            }
            found => found?,
        };
        let mut read = WorkloadsRead::default();
        if !self.is_only_for_rollouts()
            && let Err(error) = Box::pin(self.list_and_wait(cx, tracker, &mut read)).await
        {
            // The engine would outwait a hosted cluster's outage, which may be what the run is for.
            let is_hosted = matches!(self.comparison.place, Place::Hosted { .. });
            if self.must_read || (error.kind != FailureKind::Permanent && !is_hosted) {
                return Err(error);
            }
            let text = format!("workloads are not compared: {}", error.message);
            tracker.warnings.insert(UNREAD.to_owned(), text);
        }
        read.changes = tracker.changes(&self.comparison, true);
        read.changes.found.rollouts = rollouts;
        Ok(read)
    }

    /// Fills in `read` as far as it gets.
    async fn list_and_wait(
        &self,
        cx: &ActivityContext<Cluster>,
        tracker: &mut Tracker,
        read: &mut WorkloadsRead,
    ) -> Result<(), ActivityError> {
        let cluster = cx.world();
        let mut comparison = self.comparison.clone();
        let mut reader = Reader::connect(cluster, &comparison.place).await?;
        let nodes = reader.nodes(comparison.by_pools).await?;
        let now = cluster.time();
        read.at = Some(now);
        if comparison.baseline.is_none() {
            read.old_nodes = old_nodes(&nodes, &comparison);
            comparison.take_in(read.clone());
        }
        tracker.see_nodes(&nodes, &comparison, now);
        drop(nodes);
        if comparison.settings.reads() {
            let listed = tracker.read_all(&reader, &comparison, now).await?;
            (read.added, read.removed) = (listed.added, listed.removed);
            read.restless = listed.restless;
        }
        comparison.take_in(read.clone());

        let Some(awaited) = self.awaits else {
            return Ok(());
        };
        let began = cluster.time();
        let limit = match awaited {
            Awaited::Stops => comparison.hold_left(began),
            Awaited::Suspects | Awaited::All => PATIENCE,
            Awaited::WayBack => USUAL_OUTAGE,
        };
        while let Some(waiting_for) = undecided(tracker, awaited, &comparison, began)
            && cluster.time().since(began) < limit
        {
            if tracker.nodes.has_new_loss(&self.comparison.worse) {
                read.is_cut_short = true;
                break;
            }
            cx.progress(format!("waiting to see whether these recover: {waiting_for}"));
            reader.subscribe(&comparison.place);
            cx.sleep(PAUSE).await;
            let nodes = reader.nodes(comparison.by_pools).await?;
            let now = cluster.time();
            tracker.see_nodes(&nodes, &comparison, now);
            tracker.read_due(&reader, &comparison, now).await?;
        }
        if awaited == Awaited::Stops {
            let now = cluster.time();
            let seconds = now.since(began).as_secs();
            read.hold = Some(RoundHold { at: now, seconds });
            comparison.holds.extend(read.hold);
            tracker.judge(&comparison, now);
        }
        Ok(())
    }
}

/// Names what is too young to judge; `None` if nothing is. A large cluster always has a new failure,
/// so those from after the wait `began` don't count.
fn undecided(
    tracker: &Tracker,
    awaited: Awaited,
    comparison: &Comparison,
    began: Timestamp,
) -> Option<String> {
    if awaited != Awaited::All && !comparison.settings.blocks() {
        return None;
    }
    let workloads = tracker.workloads.values();
    let workloads = workloads.filter(|it| it.origin != Origin::Later && it.since <= began);
    let workloads = workloads.filter(|it| {
        let is_suspect =
            !it.has_lasted && (it.fails_on_updated_nodes() || it.fails_in_wave(comparison));
        match awaited {
            Awaited::Stops => it.stop == Some(WorkloadStop::Soon),
            Awaited::Suspects => is_suspect,
            Awaited::WayBack => is_suspect || (it.is_wholly_down() && !it.needs_way_back),
            Awaited::All => !it.has_lasted,
        }
    });
    let mut names: Vec<String> = workloads.map(|it| it.name.to_string()).collect();
    if matches!(awaited, Awaited::WayBack | Awaited::All) {
        names.extend(tracker.starting.values().map(|(name, _)| name.to_string()));
    }
    if awaited != Awaited::Stops && tracker.nodes.has_undecided() {
        names.push("a node that is not ready".to_owned());
    }
    (!names.is_empty()).then(|| and_more(&names, 3))
}
