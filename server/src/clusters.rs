//! Every cluster that the journal knows, from its runs alone. No cluster is asked.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value, json};
use windlass_activities::update::goal::FindReached;
use windlass_activities::update::watch::Stage;
use windlass_activities::windows::{Calendar, Window};
use windlass_engine::{Clock as _, Json, OpenRun, RunEnd, SystemClock, Timestamp};
use windlass_history::report::explain::explain;
use windlass_history::report::fleet::FleetRow;
use windlass_history::report::format::rfc3339;
use windlass_history::report::result::release_reached;
use windlass_history::report::schedule::RunSchedule;
use windlass_history::report::unfinished::Alarm;
use windlass_history::report::{change, progress};
use windlass_history::run::calendar::{calendar_in, calendar_of};
use windlass_history::run::kind::is_watch;
use windlass_history::run::labels;
use windlass_runner::hosted_name;
use windlass_workflows::fleet::FleetInput;
use windlass_workflows::hosted::hosted_cluster;

use crate::tracker::{TrackedRun, Tracker};

/// A cluster's id, and the hosted cluster on it.
type ClusterKey = (String, Option<String>);
type KnownClusters = BTreeMap<ClusterKey, KnownCluster>;

/// The input of a fleet is large, so only this many ended ones are read.
const FLEETS: usize = 10;

/// How many of a cluster's ended runs are read. The latest may say nothing of its version.
const RUNS: usize = 4;

#[derive(Default)]
pub(crate) struct KnownCluster {
    pub(crate) id: String,
    /// For a hosted cluster, that of its management cluster.
    name: Option<String>,
    pub(crate) hosted: Option<String>,
    /// The release that a run last found it at or brought it to, and when.
    pub(crate) version: Option<(String, Timestamp)>,
    /// The release of an update that has not completed since.
    pub(crate) target: Option<String>,
    pub(crate) open: Option<Arc<TrackedRun>>,
    /// Its last run that has ended.
    pub(crate) last: Option<OpenRun>,
    /// An open fleet that includes it, and its place there.
    pub(crate) fleet: Option<(Arc<TrackedRun>, FleetRow)>,
    /// What any of its ended runs has left unfinished.
    alarm: Option<Alarm>,
    /// The windows of its latest run or fleet.
    calendar: Option<Calendar>,
}

/// Sorted by name.
pub(crate) fn all(tracker: &Tracker) -> Vec<KnownCluster> {
    let mut clusters: KnownClusters = BTreeMap::new();
    let mut ended = tracker.ended();
    tracker.runner().add_names(&mut ended);
    for run in latest(ended) {
        if let Some(cluster) = learn(&mut clusters, &run) {
            // A watch must not hide what an earlier run has left to revert.
            if !is_watch(&run) || cluster.last.as_ref().is_none_or(|last| last.held.is_empty()) {
                cluster.last = Some(run);
            }
        } else if let Ok(input) = run.input.to() {
            add_members(&mut clusters, &run, &input);
        }
    }
    let open = tracker.open();
    for fleet in &open {
        add_open_fleet(&mut clusters, tracker, fleet);
    }
    for run in open {
        if let Some(cluster) = learn(&mut clusters, run.state()) {
            if is_watch(run.state()) {
                cluster.learn_watch(tracker, run);
            } else {
                cluster.open = Some(run);
            }
        }
    }
    for run in [tracker.left(), tracker.open()].concat() {
        let reached = progress::release_reached(&run.watched.view);
        if let Some((id, (release, at))) = run.state().cluster.clone().zip(reached) {
            entry(&mut clusters, (id, hosted_name(run.state()))).saw(release, at);
        }
    }
    for run in tracker.unfinished() {
        if let Some(id) = run.state().cluster.clone() {
            let cluster = entry(&mut clusters, (id, hosted_name(run.state())));
            cluster.alarm = Alarm::of(&run.watched, run.now()).into_iter().next();
        }
    }
    let mut clusters: Vec<KnownCluster> = clusters.into_values().collect();
    clusters.sort_by(|a, b| a.title().cmp(b.title()));
    let namesakes = clusters.chunk_by(|a, b| a.title() == b.title());
    let is_gone = namesakes
        .flat_map(|all| all.iter().map(|one| all.iter().any(|new| one.is_rebuilt_as(new))));
    let is_gone: Vec<bool> = is_gone.collect();
    let kept = clusters.into_iter().zip(is_gone).filter(|(_, is_gone)| !is_gone);
    kept.map(|(cluster, _)| cluster).collect()
}

/// The runs that matter, oldest first.
fn latest(mut runs: Vec<OpenRun>) -> Vec<OpenRun> {
    runs.sort_by_key(|run| Reverse((run.started_at, run.run)));
    let mut counts = BTreeMap::<_, usize>::new();
    runs.retain(|run| {
        let count = counts.entry((run.cluster.clone(), hosted_name(run))).or_default();
        *count += 1;
        *count <= if run.cluster.is_some() { RUNS } else { FLEETS }
    });
    runs.reverse();
    runs
}

fn entry(clusters: &mut KnownClusters, key: ClusterKey) -> &mut KnownCluster {
    clusters.entry(key).or_insert_with_key(|(id, hosted)| KnownCluster {
        id: id.clone(),
        hosted: hosted.clone(),
        ..KnownCluster::default()
    })
}

/// Notes what a run says of its cluster. `None` if it has none.
fn learn<'a>(clusters: &'a mut KnownClusters, run: &OpenRun) -> Option<&'a mut KnownCluster> {
    let cluster = entry(clusters, (run.cluster.clone()?, hosted_name(run)));
    if let Some(name) = labels::cluster(run) {
        cluster.name = Some(name.to_owned());
    }
    if is_watch(run) {
        if let Some(RunEnd::Completed(output)) = &run.ended
            && let Some(version) = output.to_value()["version"].as_str()
        {
            cluster.saw(version.to_owned(), run.last_at);
            cluster.target = None;
        } else if let Some(version) = labels::version(run) {
            cluster.saw(version.to_owned(), run.started_at);
        }
        return Some(cluster);
    }
    cluster.learn_input(&run.input, run.started_at);
    cluster.calendar = calendar_of(run);
    if let Some(version) = labels::version(run) {
        cluster.saw(version.to_owned(), run.started_at);
        cluster.target = labels::target(run).map(str::to_owned);
    }
    if let Some(RunEnd::Completed(output)) = &run.ended
        && run.workflow.ends_with("-update")
    {
        // Runs of earlier builds have no labels.
        if let Some(version) = cluster.target.take().or_else(|| release_reached(output)) {
            cluster.saw(version, run.last_at);
        }
    }
    Some(cluster)
}

/// Adds the clusters of a fleet, which may have no run.
fn add_members(clusters: &mut KnownClusters, fleet: &OpenRun, input: &FleetInput) {
    for (_, member) in input.members() {
        let hosted = hosted_cluster(&member.input).map(String::from);
        let cluster = entry(clusters, (member.id.clone(), hosted));
        cluster.name.get_or_insert_with(|| member.name.clone());
        cluster.learn_input(&member.input, fleet.started_at);
        if let Some(version) = member.forecast.as_ref().and_then(|it| it.from.clone()) {
            cluster.saw(version, fleet.started_at);
        }
    }
    // What a fleet found at the target may be a hosted cluster, which its id does not tell.
    let done = input.waves.iter().flat_map(|wave| &wave.done);
    for done in done.filter(|_| !input.workflow.starts_with("hosted-")) {
        let cluster = entry(clusters, (done.id.clone(), None));
        cluster.name.get_or_insert_with(|| done.name.clone());
        if let Some(version) = FindReached::release_in(&done.why) {
            cluster.saw(version.to_owned(), fleet.started_at);
            cluster.target = None;
        }
    }
}

fn add_open_fleet(clusters: &mut KnownClusters, tracker: &Tracker, fleet: &Arc<TrackedRun>) {
    let Some((history, table)) = fleet.watched.fleet.as_ref().zip(tracker.fleet_table(fleet))
    else {
        return;
    };
    let input = &history.progress.input;
    add_members(clusters, fleet.state(), input);
    let members = input.members().map(|(_, member)| (&member.id, &member.input));
    let inputs: BTreeMap<_, _> = members.collect();
    for row in table.clusters {
        let hosted = inputs.get(&row.cluster_id).and_then(|input| hosted_cluster(input));
        let key = (row.cluster_id.clone(), hosted.map(String::from));
        if let Some(cluster) = clusters.get_mut(&key) {
            if let Some(changed) = history.calendars_of(&row.cluster).last() {
                cluster.calendar = Some(changed.clone());
            }
            cluster.fleet = Some((fleet.clone(), row));
        }
    }
}

impl KnownCluster {
    /// The input of an update has the release that it starts from.
    fn learn_input(&mut self, input: &Json, at: Timestamp) {
        let input = input.to_value();
        if let Some(version) = input.pointer("/planned/from/version").and_then(Value::as_str) {
            self.saw(version.to_owned(), at);
        }
        self.calendar = calendar_in(&input);
    }

    /// A run that changes the cluster says more than a watch beside it.
    fn learn_watch(&mut self, tracker: &Tracker, run: Arc<TrackedRun>) {
        if let Some(watch) = tracker.details(&run).watch_status()
            && let Some(stage) = &watch.log.stage
            && !matches!(stage, Stage::ControlPlane { .. })
        {
            self.saw(stage.version().to_owned(), watch.last_seen_at());
        }
        if self.open.is_none() && self.need_without_run().is_none() {
            self.target = None;
            self.open = Some(run);
        }
    }

    fn saw(&mut self, version: String, at: Timestamp) {
        if self.version.as_ref().is_none_or(|(_, known)| *known <= at) {
            self.version = Some((version, at));
        }
    }

    fn is_rebuilt_as(&self, new: &Self) -> bool {
        let newest = new.open.as_ref().map(|run| run.state()).or(new.last.as_ref());
        let runs = self.last.as_ref().zip(newest);
        self.open.is_none() && runs.is_some_and(|(old, new)| labels::is_rebuilt_as(old, new))
    }

    /// The name of the cluster that its runs are bound to, or else the id.
    pub(crate) fn name(&self) -> &str {
        self.name.as_ref().unwrap_or(&self.id)
    }

    pub(crate) fn title(&self) -> &str {
        self.hosted.as_deref().unwrap_or_else(|| self.name())
    }

    pub(crate) fn release(&self) -> Option<&str> {
        self.version.as_ref().map(|(version, _)| version.as_str())
    }

    /// The run whose clock counts. A simulated cluster has a faster one.
    pub(crate) fn active(&self) -> Option<&TrackedRun> {
        let fleet = self.fleet.as_ref().map(|(fleet, _)| &**fleet);
        self.open.as_deref().or(fleet)
    }

    pub(crate) fn now(&self) -> Timestamp {
        let last = self.last.as_ref().map(|run| run.last_at);
        let idle = || SystemClock.now().max(last.unwrap_or_default());
        self.active().map_or_else(idle, TrackedRun::now)
    }

    /// The window that is open, or else the next one.
    pub(crate) fn next_window(&self) -> Option<(&Calendar, Window)> {
        let now = self.now();
        let calendar = self.calendar.as_ref().filter(|one| !one.has_only_blackouts())?;
        // The step that waits may not fit into the rest of an open window.
        let schedule = self.open.as_ref().map(|run| RunSchedule::of(&run.watched.view));
        let chosen = schedule.and_then(|schedule| schedule.next_placement(now));
        let window = chosen.map(|placement| placement.window);
        Some((calendar, window.or_else(|| calendar.first_from(now).ok())?))
    }

    /// As in `status`, changes that an ended run has left call no one.
    pub(crate) fn needs_person(&self) -> bool {
        let of_runs = match &self.open {
            Some(run) => run.need().is_some(),
            None => self.fleet.as_ref().is_some_and(|(_, row)| row.need().is_some()),
        };
        of_runs || self.alarm.is_some()
    }

    /// What a person has to look at, if anything.
    pub(crate) fn need(&self, tracker: &Tracker) -> Option<String> {
        match (&self.open, &self.alarm) {
            (Some(run), _) if run.need().is_some() => {
                Some(explain(&tracker.details(run), None).headline)
            }
            (_, Some(alarm)) => Some(alarm.line()),
            (Some(_), None) => None,
            (None, None) => self.need_without_run(),
        }
    }

    fn need_without_run(&self) -> Option<String> {
        let of_row = self.fleet.as_ref().and_then(|(_, row)| row.need());
        of_row.map(str::to_owned).or_else(|| {
            let groups = change::groups_of_ended(self.last.as_ref()?);
            let lines = groups.iter().map(|group| {
                let changes: Vec<&str> =
                    group.changes.iter().map(|it| change::headline(it)).collect();
                format!("{}: {}", group.title, changes.join(", "))
            });
            lines.reduce(|all, line| format!("{all}; {line}"))
        })
    }
}

/// The JSON form; a public contract.
pub(crate) fn objects(tracker: &Tracker) -> Vec<Value> {
    let item = |run: &OpenRun| tracker.item(run, None);
    let object = |cluster: &KnownCluster| {
        let window = |(_, window): (&Calendar, Window)| json!({"begins": rfc3339(window.begins), "ends": rfc3339(window.ends)});
        let place = |(fleet, row): &(Arc<TrackedRun>, FleetRow)| json!({"run": fleet.state().run, "name": fleet.cluster, "state": row.state});
        json!({
            // Its id; for a hosted cluster, that of its management cluster.
            "cluster": cluster.id,
            // Its name; for a hosted cluster, that of its management cluster.
            "cluster_name": cluster.name,
            // `NAMESPACE/NAME`. In a route, write the `/` as `%2F`.
            "hosted_cluster": cluster.hosted,
            // The release that a run last saw.
            "version": cluster.release(),
            // When a run saw that release.
            "version_at": cluster.version.as_ref().map(|(_, at)| rfc3339(*at)),
            // The goal of an unfinished update.
            "target": cluster.target,
            // As in the list of runs.
            "open_run": cluster.open.as_ref().map(|run| item(run.state())),
            // As in the list of runs.
            "last_run": cluster.last.as_ref().map(item),
            // `run` and `name` of its open fleet, and its `state` there.
            "fleet": cluster.fleet.as_ref().map(place),
            // What a person has to look at.
            "needs_person": cluster.need(tracker),
            // `begins` and `ends` of the current or next window.
            "next_window": cluster.next_window().map(window),
        })
    };
    all(tracker).iter().map(object).collect()
}
