//! Loading a requested release: its signature, its image, and the checks before it is accepted.

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};
use windlass_sim_common::clock::rfc3339;
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::releases::SIGNATURE_STORE;
use windlass_sim_common::releases::objects::is_signed;
use windlass_sim_common::rng::Rng;
use windlass_sim_common::scenario::PayloadFailure;
use windlass_sim_common::store::Preconditions;
use windlass_sim_common::store::resources::{CLUSTEROPERATORS, EVENTS, PODS};
use windlass_sim_common::world::graph::{Release, digest};

use super::UpdateRequest;
use super::preconditions::{check, summary};

const RETRIEVE: &str = "RetrievePayload";
const VERIFY: &str = "VerifyPayloadVersion";
pub(super) const PRECONDITIONS: &str = "PreconditionChecks";

/// How long the operator waits for a pull.
const RETRIEVE_TIMEOUT: TimeDelta = TimeDelta::minutes(4);
/// Seconds that the first pull takes.
const PULL_SECONDS: std::ops::Range<u64> = 15..90;
const SLOW_PULL: TimeDelta = TimeDelta::minutes(3);
const PULL_POD: &str = "version-4kq7d";
const NAMESPACE: &str = "openshift-cluster-version";
const JOB_FAILED: &str = "deadline exceeded, reason: \"DeadlineExceeded\", message: \"Job was \
     active longer than specified deadline\"";

/// A release that is being fetched and checked.
pub(super) struct PayloadLoad {
    /// `None` for an unknown image.
    release: Option<Release>,
    pub(super) request: UpdateRequest,
    /// The pull spec, as requested.
    pub(super) image: String,
    pub(super) since: DateTime<Utc>,
    /// When the current attempt ends, or the next one begins.
    pub(super) due: DateTime<Utc>,
    /// The attempt under way.
    attempt: Option<Fetch>,
    is_first: bool,
}

/// How an attempt to get the payload ends.
enum Fetch {
    Succeeds,
    /// It succeeds, shortly before the timeout.
    Lags,
    Fails(LoadFailure),
    /// It fails only at the timeout.
    Hangs(LoadFailure),
}

/// Why a release is not accepted.
pub(super) struct LoadFailure {
    pub(super) reason: &'static str,
    pub(super) message: String,
    /// What the Event says in addition.
    detail: Option<String>,
}

impl PayloadLoad {
    pub(super) fn new(
        request: UpdateRequest,
        release: Option<Release>,
        now: DateTime<Utc>,
    ) -> Self {
        let offered = release.as_ref().filter(|_| request.image.is_empty());
        Self {
            image: offered.map_or_else(|| request.image.clone(), Release::image),
            release,
            request,
            since: now,
            due: now,
            attempt: None,
            is_first: true,
        }
    }

    /// Whether an attempt is under way. It runs in the sync, which writes no status meanwhile.
    pub(super) fn is_fetching(&self) -> bool {
        self.attempt.is_some()
    }

    /// Whether the attempt keeps the operator from seeing a new spec.
    pub(super) fn hangs(&self) -> bool {
        matches!(self.attempt, Some(Fetch::Hangs(_) | Fetch::Lags))
    }

    /// Begins the next attempt if it is due.
    pub(super) fn begin(&mut self, cx: &mut ReconcileContext<'_>, rng: &mut Rng) {
        if self.is_fetching() || self.due > cx.now {
            return;
        }
        let release = self.release.as_ref();
        let scripted = release.and_then(|r| cx.shared.faults.refusal(&r.version, cx.now));
        let is_first = std::mem::take(&mut self.is_first);
        if let Some(refusal) = self.unverified(cx, scripted) {
            self.attempt = Some(Fetch::Fails(refusal));
            return;
        }
        let fetch = self.pull(cx, scripted);
        if matches!(fetch, Fetch::Hangs(_)) {
            self.due = cx.now + RETRIEVE_TIMEOUT;
        } else if is_first && matches!(fetch, Fetch::Lags) {
            self.due = cx.now + SLOW_PULL;
            cx.create(&PODS, self.pull_pod(cx));
        } else if is_first {
            self.due = cx.in_seconds(rng.range(PULL_SECONDS));
        }
        self.attempt = Some(fetch);
    }

    fn pull_pod(&self, cx: &ReconcileContext<'_>) -> Value {
        let labels = json!({ "k8s-app": "retrieve-openshift-release" });
        json!({
            "metadata": { "name": PULL_POD, "namespace": NAMESPACE, "labels": labels },
            "spec": {
                "nodeName": cx.informer.masters.first(),
                "containers": [{ "name": "payload", "image": self.image }],
                "terminationGracePeriodSeconds": 0,
            },
            "status": { "phase": "Pending" },
        })
    }

    /// Ends the attempt: the release and its accepted risks, or why it is refused.
    pub(super) fn end(
        &mut self,
        cx: &ReconcileContext<'_>,
        version: &Value,
    ) -> Result<(Release, Option<String>), LoadFailure> {
        let always = Preconditions::default();
        if matches!(self.attempt, Some(Fetch::Lags))
            && let Err(error) = cx.store.delete(&PODS, Some(NAMESPACE), PULL_POD, &always)
        {
            tracing::debug!(%error, "the pod of a pull was already gone");
        }
        match (self.attempt.take(), &self.release) {
            (Some(Fetch::Fails(refusal) | Fetch::Hangs(refusal)), _) => Err(refusal),
            (_, None) => Err(self.not_pulled(JOB_FAILED)),
            (_, Some(release)) => Ok((release.clone(), self.verify(cx, version, release)?)),
        }
    }

    /// The signature is checked before the pull. Those of known releases are public.
    fn unverified(
        &self,
        cx: &ReconcileContext<'_>,
        scripted: Option<PayloadFailure>,
    ) -> Option<LoadFailure> {
        let digest = digest(&self.image);
        if self.request.force || is_signed(cx.store, digest) {
            return None;
        }
        let url = format!("{SIGNATURE_STORE}/{}/signature-1", digest.replace(':', "="));
        let why = if cx.shared.shape.disconnected
            || scripted == Some(PayloadFailure::SignatureStoreDown)
        {
            format!("Get \"{url}\": dial tcp 192.0.2.10:443: connect: connection refused")
        } else if self.release.is_none() || scripted == Some(PayloadFailure::SignatureMissing) {
            format!("unable to retrieve signature from {url}: no more signatures to check")
        } else {
            return None;
        };
        let failure = format!(
            "The update cannot be verified: unable to verify {digest} against keyrings: \
             verifier-public-key-redhat"
        );
        Some(LoadFailure {
            detail: Some(format!("{}: {why}", rfc3339(cx.now))),
            ..self.failed(RETRIEVE, "Retrieving", &failure)
        })
    }

    fn pull(&self, cx: &ReconcileContext<'_>, scripted: Option<PayloadFailure>) -> Fetch {
        if cx.pull(&self.image, false).is_err() {
            return Fetch::Fails(self.not_pulled(JOB_FAILED));
        }
        match scripted {
            Some(PayloadFailure::PullHangs) => Fetch::Hangs(
                self.not_pulled("fetching update payload: timed out waiting for the condition"),
            ),
            Some(PayloadFailure::PullSlow) => Fetch::Lags,
            Some(PayloadFailure::RetrievePayload) => Fetch::Fails(self.not_pulled(JOB_FAILED)),
            Some(PayloadFailure::VerifyPayloadVersion) => {
                Fetch::Fails(self.other_version("0.0.1-snapshot"))
            }
            Some(PayloadFailure::LoadPayload) => {
                Fetch::Fails(self.failed("LoadPayload", "Loading", "unable to read manifests"))
            }
            Some(PayloadFailure::SignatureMissing | PayloadFailure::SignatureStoreDown) | None => {
                Fetch::Succeeds
            }
        }
    }

    /// Checks the loaded release against the ClusterVersion's status, however old that is.
    fn verify(
        &self,
        cx: &ReconcileContext<'_>,
        version: &Value,
        release: &Release,
    ) -> Result<Option<String>, LoadFailure> {
        if !self.request.version.is_empty() && self.request.version != release.version {
            return Err(self.other_version(&release.version));
        }
        let etcd = cx.store.get(&CLUSTEROPERATORS, None, "etcd");
        let unmet = check(version, &release.version, etcd.as_deref());
        let described = summary(&unmet);
        match (unmet.iter().any(|unmet| unmet.blocks), self.request.force) {
            _ if unmet.is_empty() => Ok(None),
            (true, false) => Err(LoadFailure {
                reason: PRECONDITIONS,
                message: format!(
                    "Preconditions failed for payload loaded version=\"{}\" image=\"{}\": \
                     {described}",
                    release.version, self.image
                ),
                detail: None,
            }),
            (true, true) => Ok(Some(format!("Forced through blocking failures: {described}"))),
            (false, _) => Ok(Some(described)),
        }
    }

    fn not_pulled(&self, why: &str) -> LoadFailure {
        let failure = format!("Unable to download and prepare the update: {why}");
        self.failed(RETRIEVE, "Retrieving", &failure)
    }

    fn other_version(&self, is: &str) -> LoadFailure {
        let failure = format!(
            "release image version {is} does not match the expected upstream version {}",
            self.request.version
        );
        self.failed(VERIFY, "Verifying", &failure)
    }

    fn failed(&self, reason: &'static str, doing: &str, failure: &str) -> LoadFailure {
        let message = format!(
            "{doing} payload failed version=\"{}\" image=\"{}\" failure={failure}",
            self.request.version, self.image
        );
        LoadFailure { reason, message, detail: None }
    }
}

impl LoadFailure {
    /// Emits its Event, or counts it once more.
    pub(super) fn announce(&self, cx: &ReconcileContext<'_>) {
        let reason = if self.reason == PRECONDITIONS {
            "PreconditionBlock".to_owned()
        } else {
            format!("{}Failed", self.reason)
        };
        let digest = blake3::hash(self.message.as_bytes()).to_hex();
        let name = format!("version.{}", &digest[..16]);
        let at = rfc3339(cx.now);
        if cx.store.get(&EVENTS, Some(NAMESPACE), &name).is_none() {
            let involved = json!({
                "apiVersion": "config.openshift.io/v1",
                "kind": "ClusterVersion",
                "name": "version",
                "namespace": NAMESPACE,
            });
            let event = json!({
                "metadata": { "name": name, "namespace": NAMESPACE },
                "involvedObject": involved,
                "type": "Warning",
                "reason": reason,
                "firstTimestamp": at,
                "source": { "component": NAMESPACE },
            });
            cx.create(&EVENTS, event);
        }
        let message = match &self.detail {
            Some(detail) => format!("{} // {detail}", self.message),
            None => self.message.clone(),
        };
        cx.modify(&EVENTS, Some(NAMESPACE), &name, |event| {
            event["count"] = json!(event["count"].as_u64().unwrap_or(0) + 1);
            event["lastTimestamp"] = json!(at);
            event["message"] = json!(message);
        });
    }
}
