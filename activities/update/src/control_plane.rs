//! Requests a control-plane update once, pinned by digest, and waits for it to complete.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_cluster::views::{ClusterVersion, HistoryEntry};
use windlass_cluster::{Cluster, Patch, Snapshot, retry_on_conflict};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits,
};
use windlass_common::condition::{UpdateAcceptance, control_plane_done};
use windlass_common::lasting::LastingWrite;
use windlass_common::meaning::{FieldReading, FieldValue, Meaning, ReleaseStage};
use windlass_common::overtaken::{control_plane_beyond, overtaken};
use windlass_common::rbac::{PATCH_VERSION, Permission, READ_VERSION, WAIT};
use windlass_common::release::Release;
use windlass_common::text::requests::{ASSUMED, patch_line};
use windlass_common::undone::is_foreign;
use windlass_common::wait::{STALL, WaitOptions, wait_for};
use windlass_engine::{ActivityContext, ActivityError, OutcomeCheck, Timestamp};

/// Reads the desired update and latest history entry, the baseline for recognizing a later request.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReadUpdateState {}

/// The desired update and latest history entry before our request.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UpdateState {
    /// The last requested update.
    pub asked: Option<RequestedRelease>,
    /// The newest entry of the history.
    pub head: Option<HistoryHead>,
    /// Counts spec changes.
    pub generation: i64,
}

/// A requested update; either field may be empty.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RequestedRelease {
    pub version: String,
    /// The release image.
    pub image: String,
}

/// The newest entry of a cluster's history.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HistoryHead {
    pub version: String,
    /// The release image.
    pub image: String,
    pub started_at: Option<Timestamp>,
}

impl ClusterActivity for ReadUpdateState {
    card!("read-update-state", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE.finds(|_, seen| {
        let head = seen.head.iter().map(|it| (&it.version, &it.image));
        let both = head.chain(seen.asked.iter().map(|it| (&it.version, &it.image)));
        Some(FieldReading::latest(both.map(|(version, image)| FieldValue::release(version, image))))
    });
    type Output = UpdateState;

    fn summary(&self) -> String {
        "read which update was requested last".to_owned()
    }

    fn permissions() -> Vec<Permission> {
        vec![READ_VERSION]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<UpdateState, ActivityError> {
        Ok(UpdateState::of(&cx.world().must_get(None, "version").await?))
    }
}

impl UpdateState {
    pub fn of(version: &ClusterVersion) -> Self {
        let asked = version.spec.desired_update.as_ref();
        Self {
            asked: asked.map(|asked| RequestedRelease {
                version: asked.version.clone(),
                image: asked.image.clone(),
            }),
            head: version.status.history.first().map(HistoryHead::of),
            generation: version.metadata.generation.unwrap_or_default(),
        }
    }
}

impl UpdateState {
    /// Whether `release` is the requested update.
    pub fn asks_for(&self, release: &Release) -> bool {
        self.asked.as_ref().is_some_and(|asked| asked.image == release.image)
    }
}

impl HistoryHead {
    fn of(entry: &HistoryEntry) -> Self {
        Self {
            version: entry.version.clone(),
            image: entry.image.clone(),
            started_at: entry.started_time.map(Timestamp::from),
        }
    }
}

/// Requests a release by digest, unless another update was requested since `seen`, or the cluster
/// has a newer release.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RequestUpdate {
    pub release: Release,
    /// The state before the request.
    pub seen: UpdateState,
    /// Risks accepted by name, for the record.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accepted_risks: Vec<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UpdateRequested {
    pub release: Release,
    /// The state observed afterwards.
    pub evidence: String,
    /// Whether someone else had requested it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub already: bool,
}

impl ClusterActivity for RequestUpdate {
    card!("request-update", Once, OwnLine);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE
        .moves_release(|step, _| Some(ReleaseStage::Requested.of(None, &step.release)));
    type Output = UpdateRequested;

    fn summary(&self) -> String {
        if self.release.is_named() {
            format!(
                "ask the cluster to update to {} ({})",
                self.release.version,
                self.release.short_digest()
            )
        } else {
            format!("ask the cluster to update to image {}", self.release.image)
        }
    }

    fn requests(&self) -> Vec<String> {
        vec![patch_line::<ClusterVersion>(
            None,
            "version",
            &Patch::Json(self.request(&ClusterVersion::default())),
        )]
    }

    fn lasting_writes(&self) -> Vec<LastingWrite> {
        let advice = "remove it from Git, and don't commit the new release before the run";
        LastingWrite::advising(&self.requests(), advice)
    }

    fn assumed(&self) -> Option<UpdateRequested> {
        Some(UpdateRequested {
            release: self.release.clone(),
            evidence: ASSUMED.to_owned(),
            already: false,
        })
    }

    fn permissions() -> Vec<Permission> {
        vec![READ_VERSION, PATCH_VERSION]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<UpdateRequested, ActivityError> {
        let version: ClusterVersion = cx.world().must_get(None, "version").await?;
        let standing = self.standing(&version);
        let already = matches!(standing, UpdateRequestState::Ours(_));
        let evidence = match standing {
            UpdateRequestState::Overtaken(why) => return Err(overtaken(why)),
            UpdateRequestState::Ours(evidence) => evidence,
            UpdateRequestState::Foreign(evidence) => {
                return Err(ActivityError::permanent("retargeted", evidence));
            }
            UpdateRequestState::Untouched(_) => {
                let patch = Patch::Json(self.request(&version));
                let asked: ClusterVersion =
                    cx.world().patch(None, "version", &patch).await.map_err(retry_on_conflict)?;
                format!(
                    "spec.desiredUpdate names it since generation {}{}",
                    UpdateState::of(&asked).generation,
                    self.risks_taken(&version)
                )
            }
        };
        Ok(UpdateRequested { release: self.release, evidence, already })
    }

    async fn check_outcome(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<OutcomeCheck<UpdateRequested>, ActivityError> {
        let version: ClusterVersion = cx.world().must_get(None, "version").await?;
        Ok(match self.standing(&version) {
            UpdateRequestState::Ours(evidence) => {
                let output = UpdateRequested {
                    release: self.release.clone(),
                    evidence: evidence.clone(),
                    already: self.seen.asks_for(&self.release)
                        || (UpdateState::of(&version).asks_for(&self.release)
                            && is_foreign(&version.metadata, "/f:spec/f:desiredUpdate")),
                };
                OutcomeCheck::Happened { output, evidence }
            }
            UpdateRequestState::Untouched(evidence) | UpdateRequestState::Overtaken(evidence) => {
                OutcomeCheck::DidNotHappen(evidence)
            }
            UpdateRequestState::Foreign(evidence) => OutcomeCheck::CannotTell(evidence),
        })
    }
}

/// How the cluster's spec relates to our request.
#[derive(Clone, PartialEq, Eq, Debug)]
enum UpdateRequestState {
    /// It contains our request.
    Ours(String),
    /// Unchanged.
    Untouched(String),
    /// Changed externally.
    Foreign(String),
    /// The cluster has gone on to another release, from which ours may be a downgrade.
    Overtaken(String),
}

impl RequestUpdate {
    /// Of the risks that were accepted for the whole run, those of this release.
    fn risks_taken(&self, version: &ClusterVersion) -> String {
        let updates = version.status.conditional_updates.iter();
        let risks = updates
            .filter(|update| update.release.image == self.release.image)
            .flat_map(|update| &update.risks)
            .filter(|risk| self.accepted_risks.contains(&risk.name));
        match risks.map(|it| it.name.as_str()).collect::<Vec<_>>()[..] {
            [] => String::new(),
            ref names => format!(", with accepted risks {}", names.join(", ")),
        }
    }

    fn standing(&self, version: &ClusterVersion) -> UpdateRequestState {
        let image = &self.release.image;
        let now = UpdateState::of(version);
        if now.asked.as_ref().is_some_and(|asked| asked.image == *image) {
            return UpdateRequestState::Ours(format!("spec.desiredUpdate names {image}"));
        }
        if self.entries_since(version).any(|entry| entry.image == *image) {
            return UpdateRequestState::Ours(format!("the history has {image}"));
        }
        if version.status.desired.image == *image {
            return UpdateRequestState::Ours(format!("status.desired names {image}"));
        }
        if let Some(why) = control_plane_beyond(version, &self.release) {
            return UpdateRequestState::Overtaken(why);
        }
        if !self.release.is_named()
            && let Some((now, seen)) = now.head.as_ref().zip(self.seen.head.as_ref())
            && now.image != seen.image
        {
            return UpdateRequestState::Overtaken(format!(
                "someone else has taken the control plane to {}, and {image} may be older; plan \
                 what is left with `windlass start`",
                now.version
            ));
        }
        if now.asked == self.seen.asked {
            let asked = now.asked.map_or_else(
                || "nothing".to_owned(),
                |asked| format!("{} {}", asked.version, asked.image),
            );
            return UpdateRequestState::Untouched(format!(
                "spec.desiredUpdate names {} as before",
                asked.trim()
            ));
        }
        let shown = |asked: &Option<RequestedRelease>| {
            asked.as_ref().map_or_else(
                || "nothing".to_owned(),
                |asked| format!("{} {}", asked.version, asked.image),
            )
        };
        UpdateRequestState::Foreign(format!(
            "someone else changed the requested update: spec.desiredUpdate was {}, now it is {}; \
             find out who, then plan again",
            shown(&self.seen.asked).trim(),
            shown(&now.asked).trim()
        ))
    }

    /// Updates started since `seen`. An older entry with the same image is an earlier update.
    fn entries_since<'a>(
        &'a self,
        version: &'a ClusterVersion,
    ) -> impl Iterator<Item = &'a HistoryEntry> {
        version
            .status
            .history
            .iter()
            .take_while(|entry| self.seen.head.as_ref() != Some(&HistoryHead::of(entry)))
    }

    /// A minimal patch, conditional on the spec that was read, so a retry fails rather than undoing
    /// an external change.
    fn request(&self, version: &ClusterVersion) -> Value {
        let mut operations = vec![json!({
            "op": "test", "path": "/metadata/generation", "value": version.metadata.generation,
        })];
        let mut wish = if self.release.is_named() {
            json!({"version": self.release.version, "image": self.release.image})
        } else {
            json!({"image": self.release.image})
        };
        if let Some(asked) = version.spec.desired_update.as_ref() {
            let (field, value) = if asked.image.is_empty() {
                ("version", &asked.version)
            } else {
                ("image", &asked.image)
            };
            // A `desiredUpdate` with only accepted risks names no update.
            if !value.is_empty() {
                operations.push(json!({
                    "op": "test",
                    "path": format!("/spec/desiredUpdate/{field}"),
                    "value": value,
                }));
            }
            if !asked.accept_risks.is_empty() {
                wish["acceptRisks"] = json!(asked.accept_risks);
            }
        }
        operations.push(json!({"op": "add", "path": "/spec/desiredUpdate", "value": wish}));
        Value::Array(operations)
    }
}

/// Waits until the control plane is fully at a release, explaining delays. Fails if the update is
/// rejected or superseded.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitControlPlane {
    pub release: Release,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ControlPlaneUpdated {
    pub release: Release,
    pub started_at: Option<Timestamp>,
    pub completed_at: Option<Timestamp>,
    pub evidence: String,
}

impl ClusterActivity for AwaitControlPlane {
    card!("await-control-plane", Observe, KeyRead, OwnLine, Unstoppable, RebootsControlPlane);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE
        .moves_release(|step, _| Some(ReleaseStage::Awaited.of(None, &step.release)));
    type Output = ControlPlaneUpdated;

    fn summary(&self) -> String {
        format!("wait until the control plane is at {}", self.release.title())
    }

    fn assumed(&self) -> Option<ControlPlaneUpdated> {
        Some(ControlPlaneUpdated {
            release: self.release.clone(),
            started_at: None,
            completed_at: None,
            evidence: ASSUMED.to_owned(),
        })
    }

    fn permissions() -> Vec<Permission> {
        WAIT.to_vec()
    }

    fn duration(&self, plan: &PlanState) -> Spread {
        plan.hop
    }

    /// Measured updates: P50 81 minutes, P90 under 15 hours. With the retries, that is when the run
    /// parks.
    fn limits(&self) -> ActivityOptions {
        waits(minutes(4 * 60))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<ControlPlaneUpdated, ActivityError> {
        let mut take_up = UpdateAcceptance::new(STALL.mul_f64(cx.world().clock_speed()));
        let judge = |snapshot: &Snapshot| {
            take_up
                .late(snapshot, &self.release)
                .unwrap_or_else(|| control_plane_done(snapshot, &self.release))
        };
        let seen = wait_for(&cx, WaitOptions::default(), judge).await?;
        let entry = seen.snapshot.version().and_then(|version| version.status.history.first());
        // The cluster now knows the version of an image requested by digest only.
        let requested =
            entry.and_then(|entry| entry.version.parse().ok()).filter(|_| !self.release.is_named());
        let version = requested.unwrap_or(self.release.version);
        Ok(ControlPlaneUpdated {
            started_at: entry.and_then(|entry| entry.started_time).map(Timestamp::from),
            completed_at: entry.and_then(|entry| entry.completion_time).map(Timestamp::from),
            evidence: seen.evidence,
            release: Release { version, image: self.release.image },
        })
    }
}

#[cfg(test)]
mod tests;
