//! Estimates the runs that lead to a release which one run can't reach.
//!
//! Only the first run can be planned, since the others start from a cluster that does not exist yet.
//! Their durations depend mostly on pools and windows, which stay. So each is dry-run on today's
//! cluster, at the time when its predecessor is over, and the checks of that dry run are dropped. The
//! exceptions are those that an update does not cure: whether a window fits, and what blocks the
//! migration.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use windlass_activities::network::NetworkPlugin;
use windlass_activities::network::check::{NETWORK_CHECKS, needs_newer_release};
use windlass_activities::network::fit::Stretch;
use windlass_activities::parse;
use windlass_activities::preflight::table::WINDOW;
use windlass_activities::preflight::{Check, PreflightReport, first_release_without};
use windlass_activities::release::{Minor, PINNED_LATER, Release};
use windlass_activities::update::path::{Hop, UpdatePath, Version, has_nodes_behind};
use windlass_activities::update::route::{Leg, runs};
use windlass_activities::update::target::Wanted;
use windlass_activities::windows::Window;
use windlass_cluster::views::{ClusterNetwork, Node};
use windlass_cluster::{Channel, Query, read_once};
use windlass_engine::{Clock, Registry, Timestamp};
use windlass_history::report::format;
use windlass_workflows::network::NetworkMigration;
use windlass_workflows::plan::{Outline, PlanSources, draft_along, outline, plan};
use windlass_workflows::update::{ClusterUpdate, EusUpdate};
use windlass_workflows::{KURYR_TO_OVN, Plan, UpdateSettings};

use super::input::WorkflowInput;
use super::planner::{Planner, plan_with_checks};
use super::preflight::refused_plan;
use super::prepared::PreparedRun;
use super::survey::draft_failure;
use crate::failure::Failure;
use crate::runner::RunnerFuture;

/// The runs from a cluster's release to a target, in order.
#[derive(Debug, Serialize)]
pub struct Route {
    pub from: String,
    pub to: String,
    pub runs: Vec<RouteRun>,
    /// What only the plans of the later runs can check.
    pub unchecked: Vec<String>,
}

/// One run of a route.
#[derive(Debug, Serialize)]
pub struct RouteRun {
    /// What it does: `update to 4.16`.
    pub title: String,
    /// The workflow, and the options that choose its target or method.
    #[serde(skip)]
    pub words: Vec<String>,
    #[serde(flatten)]
    pub estimate: Option<RunEstimate>,
    /// What would keep it from starting, as far as that is known today.
    pub blockers: Vec<String>,
    /// `None` for a migration from Kuryr, whose plan needs the cloud.
    #[serde(skip)]
    input: Option<WorkflowInput>,
}

/// How long a run of a route takes.
#[derive(Debug, Serialize)]
pub struct RunEstimate {
    /// Working time, without the waits for windows.
    pub p50_seconds: u64,
    pub p90_seconds: u64,
    /// In how many windows it works; 0 without any.
    pub windows: u64,
    /// For a live migration: the length of the one window that it needs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub window_seconds: Option<u64>,
    /// Its first work and its end. Both are unknown if it or an earlier run fits no window.
    pub begins: Option<Timestamp>,
    pub ends: Option<Timestamp>,
    /// When the next run can start: after the window in which this one ends.
    #[serde(skip)]
    next: Option<Timestamp>,
}

impl Route {
    /// The first run, if it is an update.
    pub fn first_update(&self) -> Option<&WorkflowInput> {
        let first = self.runs.first()?.input.as_ref();
        first.filter(|input| input.settings().is_some())
    }

    /// Adds to the checks of the first run that it does not reach the target.
    pub fn with_refusal(&self, mut report: PreflightReport) -> PreflightReport {
        let Self { from, to, .. } = self;
        let first = self.runs.first().map_or("", |run| run.title.as_str());
        let finding = format!(
            "no single run leads from {from} to {to}; the other checks are for the first of {}, the \
             {first}",
            self.runs.len()
        );
        let remedy = "start the runs of the route one after another".to_owned();
        let refusal = refused_plan(vec![finding], Some(remedy));
        report.checks.push(refusal);
        report
    }
}

impl Planner {
    /// The route to the target of an update. `None` if one run reaches it, or none does.
    pub fn route(
        &self,
        asked: WorkflowInput,
        detect_layered: bool,
    ) -> RunnerFuture<'_, Option<Route>> {
        Box::pin(read_once(async move {
            let Some(target) = asked.target() else {
                return Ok(None);
            };
            let from = self.read_version().await?.1.version;
            let here = Minor::of(&from);
            let plugin = self.network_plugin().await;
            let legs_if =
                |behind| runs(here, target, plugin.as_deref().unwrap_or_default(), behind);
            if legs_if(false).len() < 2 {
                return Ok(None);
            }
            // The first plan reports a list that can't be read.
            let nodes = self.cluster.list::<Node>(&Query::default()).await;
            let legs = legs_if(nodes.is_ok_and(|nodes| has_nodes_behind(here, &nodes)));
            let is_kuryr = plugin.as_deref() == Some(NetworkPlugin::Kuryr.name());
            let mut route = Route {
                from: from.to_string(),
                to: target.to_string(),
                runs: Vec::new(),
                unchecked: unchecked(here, target, plugin.is_some(), is_kuryr),
            };
            let (mut start, mut is_dated) = (self.now(), true);
            for (index, leg) in legs.iter().enumerate() {
                let mut run = RouteRun::of(*leg, &asked, index + 1 == legs.len(), is_kuryr);
                let estimated = match run.input.clone() {
                    Some(input) if index == 0 => {
                        Box::pin(self.first_run(input, detect_layered)).await
                    }
                    Some(input) => {
                        Box::pin(self.later_run(*leg, input, start, detect_layered)).await
                    }
                    None => Ok((None, Vec::new())),
                };
                (run.estimate, run.blockers) =
                    estimated.unwrap_or_else(|failure| (None, vec![failure.with_next()]));
                let next = run.estimate.as_ref().and_then(|it| it.next);
                is_dated &= next.is_some();
                start = next.unwrap_or(start);
                if let Some(estimate) = run.estimate.as_mut().filter(|_| !is_dated) {
                    (estimate.begins, estimate.ends) = (None, None);
                }
                route.runs.push(run);
            }
            Ok(Some(route))
        }))
    }

    /// Tells the plan of an update that its last release is also the network plugin's last.
    pub(super) async fn with_plugin_end(&self, mut prepared: PreparedRun) -> PreparedRun {
        let Outline { from, updates, .. } = &prepared.outline;
        let minor = |text: Option<&String>| Some(Minor::of(&parse::version(text?).ok()?));
        let Some((from, to)) = minor(from.as_ref()).zip(minor(updates.last())) else {
            return prepared;
        };
        let ends_here = |plugin: &str| first_release_without(plugin) == Some(to.next());
        let may_end = [NetworkPlugin::OpenShiftSdn, NetworkPlugin::Kuryr]
            .iter()
            .any(|plugin| ends_here(plugin.name()));
        if from < to
            && may_end
            && prepared.outline.hosted_cluster.is_none()
            && let Some(plugin) = self.network_plugin().await.filter(|it| ends_here(it))
        {
            let text = format!(
                "{plugin} ends with {to}; `windlass plan eus-update --to {}` shows the runs after \
                 this one",
                to.next_eus()
            );
            prepared.outline.facts.push(("network".to_owned(), text));
        }
        prepared
    }

    /// `None` if a dump lacks it, or it can't be read. The check `platform` reports that.
    async fn network_plugin(&self) -> Option<String> {
        let network = self.cluster.get::<ClusterNetwork>(None, "cluster").await;
        Some(network.ok()??.status.network_type)
    }

    async fn first_run(&self, input: WorkflowInput, detect_layered: bool) -> Estimated {
        let (input, inventory) = self.resolve(input, detect_layered).await?;
        let (prepared, checks) = Box::pin(plan_with_checks(input, &inventory, self)).await?;
        let PreparedRun { plan, outline, .. } = prepared;
        let fits = schedule_blockers(&plan, &checks).is_empty();
        Ok((Some(RunEstimate::of(&plan, &outline, fits)), plan.blockers))
    }

    async fn later_run(
        &self,
        leg: Leg,
        mut input: WorkflowInput,
        start: Timestamp,
        detect_layered: bool,
    ) -> Estimated {
        let clock: Arc<dyn Clock> =
            Arc::new(LaterClock { ahead: start.since(self.now()), base: self.clock.clone() });
        let later = Self {
            learns_from: self.learns_from.clone(),
            ..Self::without_journal(self.cluster.clone(), clock)
        };
        let used_up = input.calendar_mut().take_if(|it| it.first_from(start).is_err());
        let has_hooks = !input.extras_mut().hooks.is_empty();
        let (input, path) = with_assumed_path(leg, input);
        let (input, inventory) = later.resolve(input, detect_layered).await?;
        let (workflow, json) = (input.workflow(), input.json()?);
        let estimates = input.estimates().cloned().unwrap_or_default();
        let Self { cluster, clock, .. } = &later;
        let draft = draft_along(cluster, clock, workflow, &json, &estimates, path);
        let mut draft = Box::pin(draft).await.map_err(draft_failure)?;
        if let Some(dump) = &self.dump {
            (dump.review)(&mut draft.preflight);
        }
        let sources = PlanSources {
            workflow,
            cluster: &cluster.id().to_string(),
            input: &json,
            draft: &draft,
            inventory: &inventory,
            estimates: &estimates,
            notes: Vec::new(),
            registry: &windlass_workflows::register(Registry::new(), cluster),
        };
        let plan = plan(&sources);
        let window = draft.migration.as_ref().map(|it| Stretch::Live.window(&estimates, &it.pools));
        let mut blockers = schedule_blockers(&plan, &draft.preflight);
        if used_up.is_some() {
            let needs = match window {
                Some(window) => format!("it needs one of {}", format::duration(window)),
                None => format!("each hop takes up to {}", format::duration(draft.hop_needs())),
            };
            blockers.push(format!("no window is left for this run, and {needs}"));
        }
        let estimate = RunEstimate {
            // Hooks add to it, and only the check `window` counts them.
            window_seconds: window.filter(|_| !has_hooks).map(|it| it.as_secs()),
            ..RunEstimate::of(&plan, &outline(&sources, &plan), blockers.is_empty())
        };
        let lasting = draft.preflight.blockers().filter(|it| outlasts_updates(it));
        blockers.extend(lasting.filter(|_| leg == Leg::Migration).map(Check::line));
        Ok((Some(estimate), blockers))
    }
}

/// A run's estimate, and its blockers.
type Estimated = Result<(Option<RunEstimate>, Vec<String>), Failure>;

/// The blockers of a plan that come from its windows or its dry run, and not from today's cluster.
fn schedule_blockers(plan: &Plan, checks: &PreflightReport) -> Vec<String> {
    let checks = checks.blockers().filter(|it| it.id != WINDOW.id);
    let of_today: Vec<String> = checks.map(Check::line).collect();
    let blockers = plan.blockers.iter().filter(|it| !of_today.contains(it));
    blockers.cloned().collect()
}

/// Whether a blocker of the migration is about the network itself, and would be there after an update.
fn outlasts_updates(check: &Check) -> bool {
    let is_of_network =
        check.id == NETWORK_CHECKS.row.id || NETWORK_CHECKS.others.contains(&check.id.as_str());
    is_of_network
        && check.id != WINDOW.id
        && !check.evidence.iter().any(|it| needs_newer_release(it))
}

fn unchecked(here: Minor, target: Minor, knows_plugin: bool, is_kuryr: bool) -> Vec<String> {
    let mut lines = vec![
        "the releases, risks and acknowledgements of the later updates".to_owned(),
        "whether the operators, and the APIs in use, exist in those releases".to_owned(),
        "the cluster's health at the start of each later run".to_owned(),
    ];
    if is_kuryr {
        lines.push("the migration, whose plan needs the cloud".to_owned());
    }
    let gone = first_release_without(NetworkPlugin::OpenShiftSdn.name());
    if let Some(gone) = gone.filter(|gone| !knows_plugin && here < *gone && *gone <= target) {
        lines.push(format!("the network plugin; OpenShift SDN needs another run before {gone}"));
    }
    lines
}

/// A later update as an EUS update along its minor releases. One hop of it takes as long as a
/// `cluster-update`, which would look for its release on today's cluster.
fn with_assumed_path(leg: Leg, input: WorkflowInput) -> (WorkflowInput, Option<UpdatePath>) {
    let (Leg::Eus { from, to } | Leg::Minor { from, to }, Some((settings, pause_days))) =
        (leg, update_settings(&input))
    else {
        return (input, None);
    };
    let update = EusUpdate {
        channel: channel_of(to),
        target: to,
        exact: Vec::new(),
        images: Vec::new(),
        pause_days,
        planned: None,
        settings,
    };
    let hops = from.path_to(to).into_iter().map(|minor| Hop { minor, release: None });
    let path = UpdatePath {
        channel: update.channel.clone(),
        from: Release { version: from.first(), image: PINNED_LATER.to_owned() },
        hops: hops.collect(),
        source: String::new(),
        notes: Vec::new(),
    };
    (WorkflowInput::Eus(update), Some(path))
}

/// An update's settings, and how many days its pools may stay paused.
fn update_settings(input: &WorkflowInput) -> Option<(UpdateSettings, u32)> {
    if let WorkflowInput::Eus(EusUpdate { settings, pause_days, .. })
    | WorkflowInput::Cluster(ClusterUpdate { settings, pause_days, .. }) = input
    {
        return Some((settings.clone(), *pause_days));
    }
    None
}

fn channel_of(minor: Minor) -> Channel {
    let kind = if minor.is_eus() { "eus" } else { "stable" };
    Channel::new(format!("{kind}-{minor}"))
}

/// The releases that the user named. They belong to the last run.
#[derive(Default)]
struct Named {
    exact: Vec<Version>,
    images: Vec<String>,
    channel: Option<Channel>,
}

impl Named {
    fn of(asked: &WorkflowInput) -> Self {
        let mut named = Self::default();
        if let WorkflowInput::Eus(update) = asked {
            named.exact.clone_from(&update.exact);
            named.images.clone_from(&update.images);
            let is_default = update.channel.as_str() == format!("eus-{}", update.target);
            named.channel = (!is_default).then(|| update.channel.clone());
        } else if let WorkflowInput::Cluster(update) = asked
            && let Wanted::Version(version) = &update.wanted
        {
            named.exact.push(version.clone());
            named.channel.clone_from(&update.channel);
        }
        named
    }
}

impl RouteRun {
    /// The run of a leg, with those settings of the asked update that apply to it.
    fn of(leg: Leg, asked: &WorkflowInput, is_last: bool, is_kuryr: bool) -> Self {
        let (mut settings, pause_days) = update_settings(asked).unwrap_or_default();
        let mut named = Named::of(asked);
        if !is_last {
            named = Named::default();
            settings.accepted_risks.clear();
        }
        let (title, options, input) = match leg {
            Leg::Migration if is_kuryr => {
                let title = "migration to OVN-Kubernetes, with an outage".to_owned();
                (title, Vec::new(), None)
            }
            Leg::Migration => {
                let migration = NetworkMigration {
                    live: true,
                    windows: settings.windows,
                    estimates: settings.estimates,
                    max_unavailable: settings.max_unavailable,
                    etcd_backup: settings.etcd_backup,
                    extras: settings.extras,
                    ..NetworkMigration::default()
                };
                let title = "live migration to OVN-Kubernetes, without an outage".to_owned();
                let input = WorkflowInput::ToOvn(migration);
                (title, vec!["--live".to_owned()], Some(input))
            }
            Leg::Eus { to, .. } => {
                let update = EusUpdate {
                    channel: named.channel.clone().unwrap_or_else(|| channel_of(to)),
                    target: to,
                    exact: named.exact,
                    images: named.images,
                    pause_days,
                    planned: None,
                    settings,
                };
                let mut options = update.release_options();
                if let Some(channel) = named.channel {
                    options.extend(["--channel".to_owned(), channel.to_string()]);
                }
                let input = WorkflowInput::Eus(update);
                (format!("update to {to}"), options, Some(input))
            }
            Leg::Minor { to, .. } => {
                let exact = named.exact.into_iter().find(|it| to.has(it));
                let channel = named.channel.unwrap_or_else(|| channel_of(to));
                let release = exact.as_ref().map_or("latest".to_owned(), Version::to_string);
                let options = ["--to", release.as_str(), "--channel", channel.as_str()];
                let options = options.map(str::to_owned).to_vec();
                let input = WorkflowInput::Cluster(ClusterUpdate {
                    channel: Some(channel),
                    wanted: exact.map_or(Wanted::Newest, Wanted::Version),
                    pause_days,
                    planned: None,
                    settings,
                });
                (format!("update to {to}"), options, Some(input))
            }
        };
        let workflow = input.as_ref().map_or(KURYR_TO_OVN, WorkflowInput::workflow);
        Self {
            title,
            words: [vec![workflow.to_owned()], options].concat(),
            estimate: None,
            blockers: Vec::new(),
            input,
        }
    }
}

impl RunEstimate {
    /// A run that does not fit its windows has no dates.
    fn of(plan: &Plan, outline: &Outline, fits: bool) -> Self {
        let first_window = plan.placements.first().map(|it| it.placement.begin_at);
        let begins = first_window.or_else(|| plan.steps.first()?.expected_at);
        let ends = outline.ends.filter(|_| fits);
        let calendar = plan.calendar.as_ref().filter(|it| !it.is_always_open());
        let after_window = |ends: Timestamp| {
            let window = calendar.and_then(|it| it.first_from(ends).ok());
            // A window of several days has room for the next run.
            let is_one_night = |it: &Window| it.begins <= ends && it.ends.since(ends) < DAY;
            window.filter(is_one_night).map_or(ends, |it| it.ends)
        };
        Self {
            p50_seconds: outline.p50_seconds,
            p90_seconds: outline.p90_seconds,
            windows: if fits { outline.windows } else { 0 },
            window_seconds: None,
            begins,
            ends,
            next: ends.map(after_window),
        }
    }
}

const DAY: Duration = Duration::from_hours(24);

/// A clock that is ahead of another by a fixed time.
struct LaterClock {
    base: Arc<dyn Clock>,
    ahead: Duration,
}

impl Clock for LaterClock {
    fn now(&self) -> Timestamp {
        self.base.now().plus(self.ahead)
    }

    fn sleep_until(&self, at: Timestamp) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        self.base.sleep(at.since(self.now()))
    }

    fn speed(&self) -> f64 {
        self.base.speed()
    }
}
