//! Finds a fleet's clusters and plans each one. Changes nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt as _;
use tokio::sync::Semaphore;
use windlass_activities::windows::Calendar;
use windlass_history::report::format;
use windlass_runner::rollout::{ClusterSelection, DiscoveredCluster, MOST_CLUSTERS, NamePattern};
use windlass_runner::{EarlierFleet, Failure, FailureClass, LeaseStop, MemberStanding};

use super::file::FleetFile;
use super::yaml::{FilePlace, suggestion};
use crate::application::FileCalendar;
use crate::context::ApplyContext;
use crate::procedure::Procedure;

/// Connections under way or waiting for their plan. Many systems allow 1,024 open files.
const CONNECTING: usize = 128;

/// A plan holds a cluster's pods in memory. A cluster that does not answer takes none of these.
const PLANNING: usize = 8;

/// A login plugin and three calls of 30 s.
const CONNECT_LIMIT: Duration = Duration::from_mins(2);

/// A cluster of 500 nodes is read in under a minute.
const PLAN_LIMIT: Duration = Duration::from_mins(10);

pub struct FleetSurvey {
    pub clusters: Vec<SurveyedCluster>,
    /// The ids of the hubs that the clusters come from.
    pub(crate) hubs: Vec<String>,
}

pub struct SurveyedCluster {
    pub found: DiscoveredCluster,
    /// Its options as a command line.
    pub words: Vec<String>,
    /// Known if it has answered.
    pub id: Option<String>,
    pub standing: Result<MemberStanding, Failure>,
    /// As its options give it.
    pub calendar: Option<Calendar>,
    pub(crate) lease_stop: Option<LeaseStop>,
}

impl FleetSurvey {
    pub(super) fn calendars(&self) -> Vec<FileCalendar> {
        let calendar = |one: &SurveyedCluster| FileCalendar {
            name: one.found.name.clone(),
            id: one.id.clone(),
            calendar: one.calendar.clone(),
        };
        self.clusters.iter().map(calendar).collect()
    }

    pub(super) fn lease_stops(&self) -> BTreeMap<String, LeaseStop> {
        let stop = |one: &SurveyedCluster| one.id.clone().zip(one.lease_stop.clone());
        self.clusters.iter().filter_map(stop).collect()
    }
}

pub async fn survey(
    context: &ApplyContext,
    file: &FleetFile,
    done: &BTreeMap<String, String>,
) -> Result<FleetSurvey, Failure> {
    let (clusters, hubs) = discover(context, file).await?;
    let defaults = (context.read_defaults)()?;
    let mut procedures = BTreeMap::new();
    let mut wanted = Vec::new();
    for cluster in clusters {
        let options = file.options_of(&cluster.name, &cluster.labels);
        let words: Vec<String> = options.iter().flat_map(|one| one.words.clone()).collect();
        if !procedures.contains_key(&words) {
            let procedure = file.procedure.parse(&options, &defaults)?;
            let checked = procedure.input();
            let mut input = checked.map_err(|failure| file.procedure.locate(&options, &failure))?;
            procedures.insert(words.clone(), (procedure, input.calendar_mut().take()));
        }
        wanted.push((cluster, words));
    }
    let count = format::count(wanted.len(), "cluster");
    context.messages.info(&format!("planning {count}"));
    let soaks = file.strategy.min_success_seconds > 0
        || file.waves.iter().any(|(_, wave)| wave.strategy.soak_seconds.is_some());
    let earlier = context.runner.earlier_fleet(&file.name, soaks)?;
    let turns = Semaphore::new(PLANNING);
    let planned = wanted.into_iter().enumerate().map(async |(index, (found, words))| {
        let (procedure, calendar) = &procedures[&words];
        let (id, (standing, lease_stop)) =
            match plan_one(context, &found, procedure, &earlier, done, &turns).await {
                Ok((id, findings)) => (Some(id), findings),
                Err(failure) => (None, (Err(failure), None)),
            };
        (
            index,
            SurveyedCluster { found, words, id, standing, calendar: calendar.clone(), lease_stop },
        )
    });
    let planned = futures::stream::iter(planned).buffer_unordered(CONNECTING);
    let planned: BTreeMap<usize, SurveyedCluster> = planned.collect().await;
    Ok(FleetSurvey { clusters: planned.into_values().collect(), hubs })
}

pub async fn discover(
    context: &ApplyContext,
    file: &FleetFile,
) -> Result<(Vec<DiscoveredCluster>, Vec<String>), Failure> {
    let mut clusters = Vec::new();
    let mut hubs = Vec::new();
    let access = |endpoint| context.connections.to(endpoint);
    for (place, source) in &file.sources {
        let found = context.runner.discover(source, &access).await;
        let found = found.map_err(|failure| place.locate(&failure))?;
        clusters.extend(found.clusters);
        hubs.extend(found.hub);
    }
    // A misspelt name would leave a cluster without its windows, or in the wrong wave.
    let overrides = file.overrides.iter().map(|(place, one, _)| (place, one));
    let waves = file.waves.iter().map(|(place, rule)| (place, &rule.selection));
    for (place, selection) in overrides.chain(waves) {
        refuse_unmatched(place, selection, &clusters)?;
    }
    for (place, pattern) in &file.exclude {
        refuse_unknown(place, pattern, &clusters)?;
    }
    clusters.retain(|one| !file.exclude.iter().any(|(_, name)| name.matches(&one.name)));
    match clusters.len() {
        1..=MOST_CLUSTERS => Ok((clusters, hubs)),
        count => Err(Failure::usage(
            format!("the fleet has {count} clusters; it needs 1 to {MOST_CLUSTERS}"),
            "change its selectors or exclude",
        )),
    }
}

fn refuse_unknown(
    place: &FilePlace,
    pattern: &NamePattern,
    clusters: &[DiscoveredCluster],
) -> Result<(), Failure> {
    let names: Vec<&str> = clusters.iter().map(|one| one.name.as_str()).collect();
    if names.iter().any(|name| pattern.matches(name)) {
        return Ok(());
    }
    let fault = format!("the fleet has no cluster {}", pattern.0);
    Err(place.refuse(fault, suggestion(&pattern.0, &names)))
}

fn refuse_unmatched(
    place: &FilePlace,
    selection: &ClusterSelection,
    clusters: &[DiscoveredCluster],
) -> Result<(), Failure> {
    for pattern in &selection.names {
        refuse_unknown(place, pattern, clusters)?;
    }
    let is_selected = |one: &DiscoveredCluster| selection.matches(&one.name, &one.labels);
    match &selection.selector {
        Some(selector) if !clusters.iter().any(is_selected) => Err(place.refuse(
            format!("no cluster matches {selector}"),
            "correct the selector, or give a source these labels",
        )),
        Some(_) | None => Ok(()),
    }
}

/// Where a cluster stands, and the stop on its lease.
type ClusterFindings = (Result<MemberStanding, Failure>, Option<LeaseStop>);

/// The id of a cluster that answers, and what was found there.
async fn plan_one(
    context: &ApplyContext,
    cluster: &DiscoveredCluster,
    procedure: &Procedure,
    earlier: &EarlierFleet,
    done: &BTreeMap<String, String>,
    turns: &Semaphore,
) -> Result<(String, ClusterFindings), Failure> {
    if let Some(obstacle) = &cluster.obstacle {
        let next = format!("check its {}", cluster.login);
        return Err(Failure::new(FailureClass::Unavailable, obstacle, next));
    }
    let access = context.connections.to(cluster.endpoint.clone());
    let planner = within(CONNECT_LIMIT, context.runner.planner(&access)).await?;
    let id = planner.cluster().id().to_string();
    if let Some(why) = done.get(&id) {
        let standing = context.runner.standing_without_work(earlier, &id, why.clone());
        return Ok((id, (standing, None)));
    }
    // The semaphore is never closed.
    let _turn = turns.acquire().await;
    let findings = async {
        let lease_stop = LeaseStop::read(planner.cluster()).await;
        let standing = procedure.member_standing(&context.runner, planner, &access, earlier);
        Ok(match standing.await {
            done @ Ok(MemberStanding::Done(_)) => (done, None),
            work @ Ok(_) => (work, lease_stop?),
            // Its blocker says more than a lease that can't be read.
            blocked @ Err(_) => (blocked, lease_stop.unwrap_or_default()),
        })
    };
    let findings = within(PLAN_LIMIT, findings).await;
    Ok((id, findings.unwrap_or_else(|failure| (Err(failure), None))))
}

async fn within<T>(
    limit: Duration,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    tokio::time::timeout(limit, work).await.map_err(|_| {
        let message = format!("no answer within {}", format::duration(limit));
        Failure::new(FailureClass::Unavailable, message, "check it, then retry")
    })?
}
