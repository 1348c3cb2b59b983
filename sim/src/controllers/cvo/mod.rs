//! The cluster version operator: accepts or rejects a release, and updates every operator to it.

mod preconditions;
mod rollout;
mod signatures;
pub(crate) mod updates;
mod upgradeable;

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};

use super::informer::ChangeSet;
use super::ledger::Accepted;
use super::{Controller, ReconcileContext, earlier};
use crate::clock::rfc3339;
use crate::disruption::{Cause, Kind};
use crate::rng::Rng;
use crate::scenario::PayloadFailure;
use crate::store::resources::{CLUSTEROPERATORS, CLUSTERVERSIONS, CONFIGMAPS};
use crate::world::graph::{Release, digest, ordinal, parse};
use crate::world::json::{
    ConditionValue, condition, condition_is, drop_condition, name, set_condition, text, time,
};
use crate::world::version::{STATIC_REVISION, payload_loaded, version_hash};
use preconditions::{check, summary};
use rollout::PayloadRollout;

/// Interval between evaluations of `Upgradeable`.
const UPGRADEABLE_EVERY: TimeDelta = TimeDelta::minutes(2);
/// The interval for two minutes after a release fails its preconditions.
const UPGRADEABLE_AFTER_REFUSAL: TimeDelta = TimeDelta::seconds(15);
/// How long a degraded operator is tolerated outside an update.
const DEGRADED_AFTER: TimeDelta = TimeDelta::minutes(40);

pub(super) struct Cvo {
    rng: Rng,
    /// When the latest spec is synced.
    sync_at: Option<DateTime<Utc>>,
    /// The channel and upstream of the last retrieval, and the service's change count at that time.
    retrieved: Option<([String; 2], usize)>,
    retrieve_at: Option<DateTime<Utc>>,
    upgradeable_at: Option<DateTime<Utc>>,
    /// When `Upgradeable` was last evaluated; `None` right after the operator starts.
    judged_at: Option<DateTime<Utc>>,
    request: Option<UpdateRequest>,
    load: Option<PayloadLoad>,
    rollout: Option<PayloadRollout>,
    revision: u64,
}

/// `spec.desiredUpdate`.
#[derive(Clone, Debug, PartialEq, Eq)]
struct UpdateRequest {
    version: String,
    image: String,
    force: bool,
}

/// A release that is being fetched and checked.
struct PayloadLoad {
    release: Option<Release>,
    request: UpdateRequest,
    since: DateTime<Utc>,
    due: DateTime<Utc>,
}

impl Cvo {
    pub(super) fn new(rng: Rng) -> Self {
        Self {
            rng,
            sync_at: None,
            retrieved: None,
            retrieve_at: None,
            upgradeable_at: None,
            judged_at: None,
            request: None,
            load: None,
            rollout: None,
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
        let version = cx.store.get(&CLUSTERVERSIONS, None, "version")?;
        self.observe(cx, &version);
        self.retrieve(cx, &version);
        self.sync_upgradeable(cx, &version);
        self.try_load(cx);
        let rollout = self.advance(cx);
        let idle = self.watch_operators(cx);
        let load = self.load.as_ref().map(|l| l.due);
        [
            self.sync_at,
            self.retrieve_at,
            self.upgradeable_at,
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

fn request_of(version: &Value) -> Option<UpdateRequest> {
    let desired = version["spec"]["desiredUpdate"].as_object()?;
    let field = |key: &str| {
        desired
            .get(key)
            .and_then(Value::as_str)
            .unwrap_or_default()
            .to_owned()
    };
    Some(UpdateRequest {
        version: field("version"),
        image: field("image"),
        force: desired.get("force") == Some(&json!(true)),
    })
}

impl Cvo {
    /// Picks up a new spec shortly after it is written.
    fn observe(&mut self, cx: &mut ReconcileContext<'_>, version: &Value) {
        if version["metadata"]["generation"] == version["status"]["observedGeneration"] {
            self.sync_at = None;
            return;
        }
        let at = *self
            .sync_at
            .get_or_insert_with(|| cx.in_seconds(self.rng.range(1..5)));
        if at > cx.now {
            return;
        }
        self.sync_at = None;
        let generation = version["metadata"]["generation"].clone();
        write(cx, |v| v["status"]["observedGeneration"] = generation);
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
                if release
                    .as_ref()
                    .is_none_or(|r| digest(&r.image()) != digest(current)) =>
            {
                self.begin_load(cx, request, release);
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
                let known = cx.shared.graph.by_image(current).cloned();
                let release = known
                    .unwrap_or_else(|| Release::unlisted(text(version, "/status/desired/version")));
                let reported =
                    ConditionValue::new("True", "PayloadLoaded", payload_loaded(&release));
                write(cx, |v| {
                    set_condition(v, "ReleaseAccepted", &reported, cx.now);
                });
            }
        }
    }

    fn begin_load(
        &mut self,
        cx: &mut ReconcileContext<'_>,
        request: UpdateRequest,
        release: Option<Release>,
    ) {
        let image = release
            .as_ref()
            .map_or_else(|| request.image.clone(), Release::image);
        let message = format!(
            "Retrieving and verifying payload version=\"{}\" image=\"{image}\"",
            request.version
        );
        write(cx, |v| {
            set_condition(
                v,
                "ReleaseAccepted",
                &ConditionValue::new("Unknown", "RetrievePayload", message),
                cx.now,
            );
        });
        let due = cx.in_seconds(self.rng.range(15..90));
        self.load = Some(PayloadLoad {
            release,
            request,
            since: cx.now,
            due,
        });
    }

    /// Accepts the loaded release, or reports why not and retries later.
    fn try_load(&mut self, cx: &mut ReconcileContext<'_>) {
        let Some(load) = self.load.take_if(|l| l.due <= cx.now) else {
            return;
        };
        let Some(version) = cx.store.get(&CLUSTERVERSIONS, None, "version") else {
            return;
        };
        if let Some(sync_at) = self.sync_at
            && request_of(&version).as_ref() != Some(&load.request)
        {
            // Withdrawn during the load. The real operator may accept it, but turns back at once.
            self.load = Some(PayloadLoad {
                due: sync_at,
                ..load
            });
            return;
        }
        match verify_release(cx, &version, &load) {
            Ok((release, risks)) => self.accept(cx, release, &load.request, risks),
            Err((reason, message)) => {
                let young = reason == PRECONDITIONS && cx.now - load.since < UPGRADEABLE_EVERY;
                let due = if young {
                    cx.now + UPGRADEABLE_AFTER_REFUSAL
                } else {
                    cx.in_seconds(self.rng.range(120..240))
                };
                write(cx, |v| {
                    set_condition(
                        v,
                        "ReleaseAccepted",
                        &ConditionValue::new("False", reason, message),
                        cx.now,
                    );
                });
                self.load = Some(PayloadLoad { due, ..load });
            }
        }
    }

    fn accept(
        &mut self,
        cx: &mut ReconcileContext<'_>,
        release: Release,
        request: &UpdateRequest,
        risks: Option<String>,
    ) {
        // Keep a mirror's pull spec as requested.
        let image = if request.image.is_empty() {
            release.image()
        } else {
            request.image.clone()
        };
        let mut entry = json!({
            "state": "Partial",
            "startedTime": rfc3339(cx.now),
            "completionTime": null,
            "version": release.version,
            "image": image,
            "verified": !request.force,
        });
        if let Some(risks) = risks {
            entry["acceptedRisks"] = json!(risks);
        }
        write(cx, |v| {
            v["status"]["desired"] = release.reported_by(release.ordinal());
            v["status"]["desired"]["image"] = json!(image);
            if let Some(history) = v["status"]["history"].as_array_mut() {
                if let Some(open) = history
                    .first_mut()
                    .filter(|h| h["completionTime"].is_null())
                {
                    open["completionTime"] = json!(rfc3339(cx.now));
                }
                history.insert(0, entry);
                history.truncate(100);
            }
            set_condition(
                v,
                "ReleaseAccepted",
                &ConditionValue::new("True", "PayloadLoaded", payload_loaded(&release)),
                cx.now,
            );
            set_condition(
                v,
                "Progressing",
                &ConditionValue::new("True", "", format!("Working towards {}", release.version)),
                cx.now,
            );
            set_condition(v, "Failing", &ConditionValue::no(), cx.now);
        });
        let update = Kind::Update(release.version.clone());
        cx.store.note_disruption(update, "", "", Cause::Client);
        cx.shared.accepted.push(cx.now);
        cx.shared.ledger().accepted.push(Accepted {
            version: release.version.clone(),
            at: cx.now,
        });
        cx.shared.wake("disruptions");
        self.rollout = Some(PayloadRollout::new(
            cx,
            release,
            self.revision,
            &mut self.rng,
        ));
        self.revision += 1;
        // The release's own version operator takes over.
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
            cx.shared.wake("cvo");
        }
        due
    }

    /// Queries the update service again when the channel, release or response changes.
    fn retrieve(&mut self, cx: &mut ReconcileContext<'_>, version: &Value) {
        let service = ["/spec/channel", "/spec/upstream"].map(|at| text(version, at).to_owned());
        let wanted = (service, cx.shared.graph_changes);
        let seen = version["metadata"]["generation"] == version["status"]["observedGeneration"];
        if self.retrieved.as_ref() != Some(&wanted)
            && self.retrieve_at.is_none()
            && (seen || self.sync_at.is_none())
        {
            // A new channel is queried immediately; changes in the service show up minutes later.
            let same_service = self
                .retrieved
                .as_ref()
                .is_some_and(|(service, _)| *service == wanted.0);
            let pause = if same_service {
                self.rng.range(60..240)
            } else {
                self.rng.range(1..4)
            };
            self.retrieve_at = Some(cx.in_seconds(pause));
        }
        if self.retrieve_at.is_some_and(|at| at <= cx.now) {
            self.retrieve_at = None;
            self.retrieved = Some(wanted);
            let disconnected = cx.shared.shape.disconnected;
            write(cx, |v| {
                updates::retrieve(v, &cx.shared.graph, disconnected, cx.now);
            });
        }
    }

    /// Updates `Upgradeable`: immediately for ConfigMaps, otherwise within two minutes of the last
    /// evaluation.
    fn sync_upgradeable(&mut self, cx: &mut ReconcileContext<'_>, version: &Value) {
        if cx.change_set.of(&CLUSTERVERSIONS)
            || cx.change_set.of(&CLUSTEROPERATORS)
            || self.judged_at.is_none()
        {
            let next = self
                .judged_at
                .map_or(cx.now, |at| at + pause_of_verdict(version, cx.now));
            self.upgradeable_at = Some(self.upgradeable_at.map_or(next, |at| at.min(next)));
        }
        if cx.change_set.of(&CONFIGMAPS) || self.upgradeable_at.is_some_and(|at| at <= cx.now) {
            self.upgradeable_at = None;
            self.judged_at = Some(cx.now);
            let conditions = upgradeable::conditions(cx, version);
            write(cx, |v| upgradeable::write(v, &conditions, cx.now));
        }
    }

    /// Reports operators that stay degraded outside an update.
    fn watch_operators(&self, cx: &ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        if self.rollout.is_some() {
            return None;
        }
        let mut due = None;
        let mut failing = vec![];
        for operator in cx
            .store
            .list(&CLUSTEROPERATORS)
            .iter()
            .filter(|o| condition_is(o, "Degraded", "True"))
        {
            let conditions = operator["status"]["conditions"]
                .as_array()
                .into_iter()
                .flatten();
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
        write(cx, |v| {
            let version = text(v, "/status/desired/version").to_owned();
            let (fails, progress) = match failing.as_slice() {
                [] => (
                    ConditionValue::no(),
                    ConditionValue::new("False", "", format!("Cluster version is {version}")),
                ),
                all => {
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
        list.as_array()
            .is_some_and(|all| all.iter().any(|u| text(u, at) == request.version))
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

/// The loaded release and its accepted risks, or the reason and message for rejecting it.
fn verify_release(
    cx: &mut ReconcileContext<'_>,
    version: &Value,
    load: &PayloadLoad,
) -> Result<(Release, Option<String>), (&'static str, String)> {
    let request = &load.request;
    if let Some(message) = signatures::objection(cx, request, load.release.as_ref()) {
        return Err((RETRIEVE, message));
    }
    let Some(release) = &load.release else {
        return Err((RETRIEVE, retrieval_failed(request, &request.image)));
    };
    let image = release.image();
    if let Some(scripted) = cx.shared.faults.refusal(&release.version, cx.now) {
        let asked = &request.version;
        return Err(match scripted {
            PayloadFailure::RetrievePayload => (RETRIEVE, retrieval_failed(request, &image)),
            PayloadFailure::VerifyPayloadVersion => {
                (VERIFY, verification_failed(&image, asked, "0.0.1-snapshot"))
            }
            PayloadFailure::LoadPayload => (
                "LoadPayload",
                format!(
                    "Loading payload failed version=\"{asked}\" image=\"{image}\" failure=unable \
                     to read manifests"
                ),
            ),
        });
    }
    if !request.version.is_empty() && request.version != release.version {
        return Err((
            VERIFY,
            verification_failed(&image, &request.version, &release.version),
        ));
    }
    let unmet = check(
        version,
        &release.version,
        cx.store.get(&CLUSTEROPERATORS, None, "etcd").as_deref(),
    );
    let blocks = unmet.iter().any(|unmet| unmet.blocks);
    let version = &release.version;
    let described = summary(&unmet);
    match (blocks, request.force) {
        _ if unmet.is_empty() => Ok((release.clone(), None)),
        (true, false) => Err((
            PRECONDITIONS,
            format!(
                "Preconditions failed for payload loaded version=\"{version}\" image=\"{image}\": \
                 {described}"
            ),
        )),
        (true, true) => Ok((
            release.clone(),
            Some(format!("Forced through blocking failures: {described}")),
        )),
        (false, _) => Ok((release.clone(), Some(described))),
    }
}

const RETRIEVE: &str = "RetrievePayload";
const VERIFY: &str = "VerifyPayloadVersion";
const PRECONDITIONS: &str = "PreconditionChecks";

fn retrieval_failed(request: &UpdateRequest, image: &str) -> String {
    format!(
        "Retrieving payload failed version=\"{}\" image=\"{image}\" failure=Unable to download \
         and prepare the update: deadline exceeded, reason: \"DeadlineExceeded\", message: \"Job \
         was active longer than specified deadline\"",
        request.version
    )
}

fn verification_failed(image: &str, asked: &str, is: &str) -> String {
    format!(
        "Verifying payload failed version=\"{asked}\" image=\"{image}\" failure=release image \
         version {is} does not match the expected upstream version {asked}"
    )
}

fn complete(version: &mut Value, release: &Release, now: DateTime<Utc>) {
    if let Some(entry) = version["status"]["history"]
        .as_array_mut()
        .and_then(|h| h.first_mut())
    {
        entry["state"] = json!("Completed");
        entry["completionTime"] = json!(rfc3339(now));
    }
    version["status"]["versionHash"] = json!(version_hash(release));
    set_condition(
        version,
        "Available",
        &ConditionValue::new("True", "", format!("Done applying {}", release.version)),
        now,
    );
    set_condition(
        version,
        "Progressing",
        &ConditionValue::new(
            "False",
            "",
            format!("Cluster version is {}", release.version),
        ),
        now,
    );
    set_condition(version, "Failing", &ConditionValue::no(), now);
}
