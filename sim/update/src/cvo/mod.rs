//! The cluster version operator: accepts or rejects a release, and updates every operator to it.

mod history;
mod load;
mod preconditions;
mod rollout;
mod upgradeable;

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};
use windlass_sim_common::controllers::informer::ChangeSet;
use windlass_sim_common::controllers::ledger::Accepted;
use windlass_sim_common::controllers::{Controller, ReconcileContext, earlier};
use windlass_sim_common::disruption::{Cause, Kind};
use windlass_sim_common::releases::{LOCAL_QUERY, SCAN_SECONDS};
use windlass_sim_common::rng::Rng;
use windlass_sim_common::store::resources::{CLUSTEROPERATORS, CLUSTERVERSIONS, CONFIGMAPS};
use windlass_sim_common::world::config::{ADMIN_ACKS, ADMIN_GATES};
use windlass_sim_common::world::graph::{Release, digest, ordinal, parse};
use windlass_sim_common::world::json::{
    ConditionValue, condition, condition_is, drop_condition, name, set_condition, text, time,
};
use windlass_sim_common::world::updates;
use windlass_sim_common::world::version::STATIC_REVISION;

use history::{TurnBack, complete, show_accepted};
use load::{PRECONDITIONS, PayloadLoad};
use rollout::PayloadRollout;

/// Interval between evaluations of `Upgradeable`.
const UPGRADEABLE_EVERY: TimeDelta = TimeDelta::minutes(2);
/// The interval for two minutes after a release fails its preconditions.
const UPGRADEABLE_AFTER_REFUSAL: TimeDelta = TimeDelta::seconds(15);
/// Seconds from a change of the gates or their acknowledgements to the next status.
const ACKNOWLEDGED_SECONDS: std::ops::Range<u64> = 3..16;
/// Seconds from a new spec to the next pass over the payload.
const PASS_SECONDS: std::ops::Range<u64> = 100..241;
/// The time between two attempts to load a refused release.
const RETRY_EVERY: TimeDelta = TimeDelta::seconds(72);
/// How long a degraded operator is tolerated outside an update.
const DEGRADED_AFTER: TimeDelta = TimeDelta::minutes(40);

pub struct Cvo {
    rng: Rng,
    /// When the latest spec is synced.
    sync_at: Option<DateTime<Utc>>,
    /// The generation and the overrides of the spec that was synced last.
    synced: (Value, Value),
    /// When the next pass over the payload starts, which reports that generation as observed.
    pass_at: Option<DateTime<Utc>>,
    /// The channel and upstream of the last retrieval, and the service's counts of changes and of
    /// releases at that time.
    retrieved: Option<([String; 2], [usize; 2])>,
    retrieve_at: Option<DateTime<Utc>>,
    upgradeable_at: Option<DateTime<Utc>>,
    /// When `Upgradeable` was last evaluated; `None` right after the operator starts.
    judged_at: Option<DateTime<Utc>>,
    request: Option<UpdateRequest>,
    load: Option<PayloadLoad>,
    rollout: Option<PayloadRollout>,
    turn_back: Option<TurnBack>,
    revision: u64,
}

/// `spec.desiredUpdate`.
#[derive(Clone, Debug, PartialEq, Eq)]
struct UpdateRequest {
    version: String,
    image: String,
    force: bool,
}

impl Cvo {
    pub fn new(rng: Rng) -> Self {
        Self {
            rng,
            sync_at: None,
            synced: (Value::Null, Value::Null),
            pass_at: None,
            retrieved: None,
            retrieve_at: None,
            upgradeable_at: None,
            judged_at: None,
            request: None,
            load: None,
            rollout: None,
            turn_back: None,
            revision: STATIC_REVISION,
        }
    }
}

impl Controller for Cvo {
    fn name(&self) -> &'static str {
        "cvo"
    }

    fn concerns(&self, change_set: &ChangeSet) -> bool {
        change_set.of(&CLUSTERVERSIONS)
            || change_set.of(&CLUSTEROPERATORS)
            || change_set.of(&CONFIGMAPS)
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        if let Some(turn) = self.turn_back.take_if(|turn| turn.due <= cx.now) {
            turn.show(cx);
        }
        let version = cx.store.get(&CLUSTERVERSIONS, None, "version")?;
        self.observe(cx, &version);
        let scan = self.retrieve(cx, &version);
        self.try_load(cx);
        if let Some(turn) = &self.turn_back {
            return Some(turn.due);
        }
        self.start_pass(cx);
        self.sync_upgradeable(cx);
        let rollout = self.advance(cx);
        let idle = self.watch_operators(cx);
        let load = self.load.as_ref().map(|l| l.due);
        let hangs = self.load.as_ref().is_some_and(PayloadLoad::hangs);
        let status = earlier(self.pass_at, self.upgradeable_at);
        [
            self.sync_at.filter(|_| !hangs),
            self.retrieve_at,
            scan,
            status.filter(|_| !self.is_syncing()),
            load,
            rollout,
            idle,
        ]
        .into_iter()
        .fold(None, earlier)
    }
}

fn write(cx: &ReconcileContext<'_>, f: impl FnOnce(&mut Value)) {
    cx.modify(&CLUSTERVERSIONS, None, "version", f);
}

/// Like [`write()`], but tries `f` on the conditions first. Most calls change nothing, and then the
/// rest is not copied.
fn write_conditions(cx: &ReconcileContext<'_>, version: &Value, f: impl Fn(&mut Value)) {
    let mut part = Value::Null;
    part["status"]["conditions"] = version["status"]["conditions"].clone();
    f(&mut part);
    if part["status"]["conditions"] != version["status"]["conditions"] {
        write(cx, f);
    }
}

fn request_of(version: &Value) -> Option<UpdateRequest> {
    let desired = version["spec"]["desiredUpdate"].as_object()?;
    let field = |key: &str| desired.get(key).and_then(Value::as_str).unwrap_or_default().to_owned();
    Some(UpdateRequest {
        version: field("version"),
        image: field("image"),
        force: desired.get("force") == Some(&json!(true)),
    })
}

impl Cvo {
    /// Whether a sync is about to begin or is fetching a payload. It writes the status at its end.
    fn is_syncing(&self) -> bool {
        self.sync_at.is_some() || self.load.as_ref().is_some_and(PayloadLoad::is_fetching)
    }

    /// Reports the synced generation, once a pass over the payload starts.
    fn start_pass(&mut self, cx: &ReconcileContext<'_>) {
        if !self.is_syncing() && self.pass_at.take_if(|at| *at <= cx.now).is_some() {
            write(cx, |v| {
                v["status"]["observedGeneration"] = self.synced.0.clone();
            });
        }
    }

    /// Picks up a new spec shortly after it is written.
    fn observe(&mut self, cx: &mut ReconcileContext<'_>, version: &Value) {
        let generation = &version["metadata"]["generation"];
        let spec = (generation.clone(), version["spec"]["overrides"].clone());
        if *generation == version["status"]["observedGeneration"] || *generation == self.synced.0 {
            self.synced = spec;
            self.sync_at = None;
            return;
        }
        let at = *self.sync_at.get_or_insert_with(|| cx.in_seconds(self.rng.range(1..5)));
        if at > cx.now
            || self.turn_back.is_some()
            || self.load.as_ref().is_some_and(PayloadLoad::hangs)
        {
            return;
        }
        self.sync_at = None;
        if spec.1 != self.synced.1 {
            // Other overrides are new work, which starts a pass.
            self.pass_at = Some(cx.now);
        } else if self.pass_at.is_none() {
            self.pass_at = Some(cx.in_seconds(self.rng.range(PASS_SECONDS)));
        }
        self.synced = spec;
        let request = request_of(version);
        if request != self.request {
            self.request.clone_from(&request);
            self.take(cx, version, request);
        }
    }

    /// Starts loading the requested release, unless it is already being reconciled.
    fn take(
        &mut self,
        cx: &mut ReconcileContext<'_>,
        version: &Value,
        request: Option<UpdateRequest>,
    ) {
        write(cx, |v| drop_condition(v, "Invalid"));
        let current = text(version, "/status/desired/image");
        let target = request.as_ref().map(|r| resolve(cx, version, r));
        match (request, target) {
            (Some(request), Some(Ok(release)))
                if release.as_ref().is_none_or(|r| digest(&r.image()) != digest(current)) =>
            {
                self.load = Some(PayloadLoad::new(request, release, cx.now));
            }
            (Some(_), Some(Err(invalid))) => {
                self.load = None;
                write(cx, |v| {
                    set_condition(
                        v,
                        "Invalid",
                        &ConditionValue::new("True", "InvalidClusterVersion", invalid),
                        cx.now,
                    );
                });
            }
            _ => {
                self.load = None;
                if condition_is(version, "ReleaseAccepted", "True") {
                    return;
                }
                let running = text(version, "/status/desired/version");
                let message = format!("Payload loaded version=\"{running}\" image=\"{current}\"");
                let value = ConditionValue::new("True", "PayloadLoaded", message);
                write(cx, |v| {
                    set_condition(v, "ReleaseAccepted", &value, cx.now);
                });
            }
        }
    }

    /// Accepts the loaded release, or reports why not and retries later.
    fn try_load(&mut self, cx: &mut ReconcileContext<'_>) {
        if let Some(load) = &mut self.load {
            load.begin(cx, &mut self.rng);
        }
        let Some(mut load) = self.load.take_if(|l| l.due <= cx.now) else {
            return;
        };
        let Some(version) = cx.store.get(&CLUSTERVERSIONS, None, "version") else {
            return;
        };
        let is_withdrawn = request_of(&version).as_ref() != Some(&load.request);
        if let Some(sync_at) = self.sync_at
            && is_withdrawn
            && !load.hangs()
        {
            // The real operator may accept it all the same. Here only a slow pull shows that.
            load.due = sync_at;
            self.load = Some(load);
            return;
        }
        match load.end(cx, &version) {
            Ok((release, risks)) if is_withdrawn => {
                self.turn_back = Some(TurnBack::new(cx, &version));
                self.request = None;
                show_accepted(cx, &release, &load.image, !load.request.force, risks);
            }
            Ok((release, risks)) => self.accept(cx, release, &load, risks),
            Err(refusal) => {
                let young =
                    refusal.reason == PRECONDITIONS && cx.now - load.since < UPGRADEABLE_EVERY;
                let pause = if young { UPGRADEABLE_AFTER_REFUSAL } else { RETRY_EVERY };
                refusal.announce(cx);
                let value = ConditionValue::new("False", refusal.reason, refusal.message);
                write(cx, |v| {
                    set_condition(v, "ReleaseAccepted", &value, cx.now);
                });
                load.due = cx.now + pause;
                self.load = Some(load);
            }
        }
    }

    fn accept(
        &mut self,
        cx: &mut ReconcileContext<'_>,
        release: Release,
        load: &PayloadLoad,
        risks: Option<String>,
    ) {
        let PayloadLoad { image, request, .. } = load;
        show_accepted(cx, &release, image, !request.force, risks);
        let update = Kind::Update(release.version.clone());
        cx.store.note_disruption(update, "", "", Cause::Client);
        cx.shared.accepted.push(cx.now);
        cx.shared.ledger().accepted.push(Accepted { version: release.version.clone(), at: cx.now });
        cx.shared.wake("disruptions");
        self.rollout =
            Some(PayloadRollout::new(cx, release, image.clone(), self.revision, &mut self.rng));
        self.revision += 1;
        // The release's own version operator takes over.
        self.pass_at = Some(cx.now);
        self.judged_at = None;
        self.retrieved = None;
        self.retrieve_at = Some(cx.in_seconds(5));
    }

    /// Advances the rollout and reports progress in the status.
    fn advance(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        let rollout = self.rollout.as_mut()?;
        let due = rollout.step(cx, &mut self.rng);
        let waiting = rollout.waiting(cx);
        let release = rollout.release.clone();
        let done = rollout.is_done();
        write(cx, |v| {
            if done {
                complete(v, &release, cx.now);
            } else {
                let progress = ConditionValue::new(
                    "True",
                    waiting.reason(),
                    waiting.message(&release.version),
                );
                set_condition(v, "Progressing", &progress, cx.now);
                set_condition(v, "Failing", &waiting.failing(), cx.now);
            }
        });
        if done {
            self.rollout = None;
            // The status changes all through an update, so the last verdict is always recent.
            self.judged_at = Some(cx.now);
            cx.shared.wake("cvo");
        }
        due
    }

    /// Queries the update service again when the channel, release or response changes.
    /// Returns when to look at a service that changes by itself.
    fn retrieve(&mut self, cx: &ReconcileContext<'_>, version: &Value) -> Option<DateTime<Utc>> {
        let service = ["/spec/channel", "/spec/upstream"].map(|at| text(version, at).to_owned());
        let mirror = cx.shared.backends.mirror.as_ref();
        let mirror = mirror.filter(|_| service[1].ends_with(LOCAL_QUERY));
        let local = mirror.map(|it| it.local_graph(&cx.shared.graph));
        let graph = local.as_ref().unwrap_or(&cx.shared.graph);
        let wanted = (service, [cx.shared.graph_changes, graph.releases.len()]);
        if self.retrieved.as_ref() != Some(&wanted)
            && self.retrieve_at.is_none()
            && self.sync_at.is_none()
        {
            // A new channel is queried immediately; changes in the service show up minutes later.
            let same_service =
                self.retrieved.as_ref().is_some_and(|(service, _)| *service == wanted.0);
            let pause = if same_service { self.rng.range(60..240) } else { self.rng.range(1..4) };
            self.retrieve_at = Some(cx.in_seconds(pause));
        }
        if self.retrieve_at.is_some_and(|at| at <= cx.now) {
            self.retrieve_at = None;
            self.retrieved = Some(wanted);
            let disconnected = cx.shared.shape.disconnected;
            write(cx, |v| updates::retrieve(v, graph, disconnected, cx.now));
        }
        mirror.map(|_| cx.now + TimeDelta::seconds(SCAN_SECONDS))
    }

    /// Updates `Upgradeable`. The gates and a change of the ClusterVersion prompt that; an operator's
    /// change waits for the next round, here always for the longest time.
    fn sync_upgradeable(&mut self, cx: &mut ReconcileContext<'_>) {
        let Some(version) = cx.store.get(&CLUSTERVERSIONS, None, "version") else {
            return;
        };
        let pause = pause_of_verdict(&version, cx.now);
        let changes = cx.change_set;
        let of_gates = changes
            .keys(&CONFIGMAPS)
            .any(|(ns, map)| [ADMIN_ACKS, ADMIN_GATES].contains(&(ns.as_str(), map.as_str())));
        let allowed = self.judged_at.map_or(cx.now, |at| at + pause);
        let prompts = [
            (self.judged_at.is_none() || changes.of(&CLUSTERVERSIONS)).then_some(allowed),
            changes.of(&CLUSTEROPERATORS).then(|| cx.now + pause),
            of_gates.then(|| cx.in_seconds(self.rng.range(ACKNOWLEDGED_SECONDS))),
        ];
        self.upgradeable_at = prompts.into_iter().fold(self.upgradeable_at, earlier);
        if self.is_syncing() || self.upgradeable_at.is_none_or(|at| at > cx.now) {
            return;
        }
        // What the other controllers report at the start counts as long known.
        let is_start = self.judged_at.is_none() && cx.shared.accepted.is_empty();
        self.upgradeable_at = is_start.then(|| cx.in_seconds(1));
        self.judged_at = Some(cx.now);
        let conditions = upgradeable::conditions(cx, &version);
        write_conditions(cx, &version, |v| upgradeable::write(v, &conditions, cx.now));
    }

    /// Reports operators that are not available, or stay degraded, outside an update.
    fn watch_operators(&self, cx: &ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        if self.rollout.is_some() {
            return None;
        }
        let mut due = None;
        let mut failing = vec![];
        let operators = cx.store.list(&CLUSTEROPERATORS);
        let unavailable = operators.iter().find(|o| condition_is(o, "Available", "False"));
        for operator in operators.iter().filter(|o| condition_is(o, "Degraded", "True")) {
            let conditions = operator["status"]["conditions"].as_array().into_iter().flatten();
            let since = conditions
                .filter(|c| c["type"] == "Degraded")
                .find_map(|c| time(c, "/lastTransitionTime"));
            let at = since.unwrap_or(cx.now) + DEGRADED_AFTER;
            if at > cx.now {
                due = earlier(due, Some(at));
            } else {
                failing.push(name(operator).to_owned());
            }
        }
        let object = cx.store.get(&CLUSTERVERSIONS, None, "version")?;
        write_conditions(cx, &object, |v| {
            let version = text(&object, "/status/desired/version");
            let (fails, progress) = match (unavailable, failing.as_slice()) {
                (Some(operator), _) => {
                    let operator = name(operator);
                    let message = format!(
                        "Error while reconciling {version}: the cluster operator {operator} is not \
                         available"
                    );
                    (
                        rollout::not_available(operator),
                        ConditionValue::new("False", rollout::NOT_AVAILABLE, message),
                    )
                }
                (None, []) => (
                    ConditionValue::no(),
                    ConditionValue::new("False", "", format!("Cluster version is {version}")),
                ),
                (None, all) => {
                    let list = all.join(", ");
                    let reason = if all.len() == 1 {
                        "ClusterOperatorDegraded"
                    } else {
                        "ClusterOperatorsDegraded"
                    };
                    let message = format!(
                        "Error while reconciling {version}: the cluster operator {list} is \
                         degraded"
                    );
                    (
                        ConditionValue::new(
                            "True",
                            reason,
                            format!("Cluster operator {list} is degraded"),
                        ),
                        ConditionValue::new("False", reason, message),
                    )
                }
            };
            set_condition(v, "Failing", &fails, cx.now);
            set_condition(v, "Progressing", &progress, cx.now);
        });
        due
    }
}

/// The requested release. The image wins; a bare version must be on offer. `None` means an unknown
/// image.
fn resolve(
    cx: &ReconcileContext<'_>,
    version: &Value,
    request: &UpdateRequest,
) -> Result<Option<Release>, String> {
    if !request.image.is_empty() {
        return Ok(cx.shared.graph.by_image(&request.image).cloned());
    }
    let listed = |list: &Value, at: &str| {
        list.as_array().is_some_and(|all| all.iter().any(|u| text(u, at) == request.version))
    };
    let status = &version["status"];
    let known = listed(&status["availableUpdates"], "/version")
        || listed(&status["conditionalUpdates"], "/release/version")
        || listed(&status["history"], "/version");
    if known {
        return Ok(cx.shared.graph.release(&request.version).cloned());
    }
    Err(format!(
        "The cluster version is invalid: spec.desiredUpdate.version: Invalid value: \"{}\": when \
         image is empty the update must be a previous version or an available update",
        request.version
    ))
}

/// The evaluation interval of `Upgradeable`; temporarily shorter after it blocks a release.
fn pause_of_verdict(version: &Value, now: DateTime<Utc>) -> TimeDelta {
    if ordinal(&parse(text(version, "/status/desired/version"))) >= upgradeable::RISKS_SINCE {
        return TimeDelta::zero();
    }
    let refused = condition(version, "ReleaseAccepted")
        .filter(|c| c["status"] == "False" && c["reason"] == PRECONDITIONS);
    let since = refused.and_then(|c| time(c, "/lastTransitionTime"));
    if since.is_some_and(|since| now < since + UPGRADEABLE_EVERY) {
        UPGRADEABLE_AFTER_REFUSAL
    } else {
        UPGRADEABLE_EVERY
    }
}
