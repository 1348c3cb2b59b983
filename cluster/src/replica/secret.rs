//! Encodes and decodes a replica's Secrets.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_engine::replica::{Chunk, ChunkDigest, ChunkError, ReplicaError, events};
use windlass_engine::{Record, RunId};

use crate::text::hex;
use crate::views::{View as _, view};

/// The type of all replica Secrets.
const TYPE: &str = "windlass.dev/mirror";
pub(super) const MANAGED_BY: &str = "app.kubernetes.io/managed-by";
pub(super) const TOOL: &str = "windlass";
/// The journal whose records they hold.
const JOURNAL: &str = "windlass.dev/journal";
const RUN: &str = "windlass.dev/run";
const CHUNK: &str = "windlass.dev/chunk";
/// A hex digest of contents and position, to detect edits.
pub(super) const DIGEST: &str = "windlass.dev/digest";
/// The data key.
const KEY: &str = "records";
const ABOUT_KEY: &str = "about";

/// Bump for any change that this build could not read.
const FORMAT: u32 = 1;

/// The Secret fields that a replica needs.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct ReplicaSecret {
    pub(super) metadata: ObjectMeta,
    #[serde(rename = "type")]
    kind: String,
    #[serde(deserialize_with = "crate::views::nullable")]
    data: BTreeMap<String, String>,
}
view! { ReplicaSecret: "v1", "secrets", Namespaced, kind = "Secret" }

/// A replica's index.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct ReplicaDescriptor {
    pub(super) format: u32,
    /// Whether each intent was replicated before its external change.
    pub(super) required: bool,
    /// Chunk count per run. Chunks beyond it were never acknowledged.
    pub(super) chunks: BTreeMap<RunId, u32>,
    /// Ended runs; nothing else is kept for them.
    pub(super) let_go: BTreeSet<RunId>,
}

impl Default for ReplicaDescriptor {
    fn default() -> Self {
        Self { format: FORMAT, required: false, chunks: BTreeMap::new(), let_go: BTreeSet::new() }
    }
}

impl ReplicaDescriptor {
    /// The chunk count across all runs.
    pub(super) fn total(&self) -> u32 {
        self.chunks.values().sum()
    }
}

/// A Secret's contents and its last observed state.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct StoredInSecret<T> {
    pub(super) what: T,
    pub(super) place: SecretLocation,
}

/// Identifies a Secret.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct SecretLocation {
    pub(super) name: String,
    pub(super) uid: String,
    pub(super) version: String,
}

impl SecretLocation {
    pub(super) fn of(secret: &ReplicaSecret) -> Self {
        let name = secret.name();
        let uid = secret.uid_text();
        let version = secret.meta_version();
        Self { name: name.to_owned(), uid: uid.to_owned(), version: version.to_owned() }
    }
}

/// The label selector for one replica or all.
pub(super) fn labels(journal: Option<&str>) -> String {
    journal.map_or_else(
        || format!("{MANAGED_BY}={TOOL},{JOURNAL}"),
        |id| format!("{MANAGED_BY}={TOOL},{JOURNAL}={id}"),
    )
}

/// The journal whose records a Secret holds.
pub(super) fn journal_of(secret: &ReplicaSecret) -> &str {
    secret
        .metadata
        .labels
        .as_ref()
        .and_then(|labels| labels.get(JOURNAL))
        .map_or_default(String::as_str)
}

/// The name of a replica's index Secret.
pub(super) fn about_name(journal: &str) -> String {
    format!("windlass-{}", short(journal))
}

pub(super) fn chunk_name(journal: &str, run: RunId, number: u32) -> String {
    format!("windlass-{}-{}-{number}", short(journal), short(&run.to_string()))
}

/// The tail of an ID. The head is a timestamp, which several may share.
fn short(id: &str) -> String {
    let plain: Vec<char> =
        id.chars().filter(char::is_ascii_alphanumeric).map(|c| c.to_ascii_lowercase()).collect();
    plain[plain.len().saturating_sub(12)..].iter().collect()
}

/// The parts of a Secret that depend on its contents.
pub(super) trait Content {
    fn parts(&self, journal: &str) -> Result<Value, ReplicaError>;
    fn name(&self, journal: &str) -> String;
}

impl Content for Chunk {
    fn parts(&self, _journal: &str) -> Result<Value, ReplicaError> {
        let annotations = json!({
            RUN: self.run, CHUNK: self.number.to_string(), DIGEST: hex(&self.digest()),
        });
        Ok(json!({
            "metadata": {"annotations": annotations},
            "data": {KEY: STANDARD.encode(&self.text)},
        }))
    }

    fn name(&self, journal: &str) -> String {
        chunk_name(journal, self.run, self.number)
    }
}

impl Content for ReplicaDescriptor {
    fn parts(&self, journal: &str) -> Result<Value, ReplicaError> {
        let text = serde_json::to_vec(self).map_err(ReplicaError::trouble)?;
        let digest = about_digest(journal, &text);
        Ok(json!({
            "metadata": {"annotations": {DIGEST: digest}},
            "data": {ABOUT_KEY: STANDARD.encode(&text)},
        }))
    }

    fn name(&self, journal: &str) -> String {
        about_name(journal)
    }
}

/// The full manifest of a new Secret.
pub(super) fn created(journal: &str, content: &impl Content) -> Result<Value, ReplicaError> {
    let mut object = content.parts(journal)?;
    object["apiVersion"] = json!("v1");
    object["kind"] = json!("Secret");
    object["type"] = json!(TYPE);
    object["metadata"]["name"] = json!(content.name(journal));
    object["metadata"]["labels"] = json!({MANAGED_BY: TOOL, JOURNAL: journal});
    Ok(object)
}

/// A patch that fails on concurrent modification.
pub(super) fn changed(
    journal: &str,
    content: &impl Content,
    place: &SecretLocation,
) -> Result<Value, ReplicaError> {
    let mut parts = content.parts(journal)?;
    parts["metadata"]["resourceVersion"] = json!(place.version);
    Ok(parts)
}

/// The parsed Secrets of one journal's replica.
pub(super) struct ReplicaSecrets {
    /// The index; `None` if there is no replica.
    pub(super) about: Option<StoredInSecret<ReplicaDescriptor>>,
    /// All chunks of each run.
    pub(super) runs: BTreeMap<RunId, Vec<StoredInSecret<Chunk>>>,
    /// Secrets left by an interrupted write.
    pub(super) leftovers: Vec<SecretLocation>,
}

impl ReplicaSecrets {
    /// Classifies a journal's Secrets, and reports missing or modified ones.
    pub(super) fn of(journal: &str, secrets: &[ReplicaSecret]) -> Result<Self, ReplicaError> {
        let name = about_name(journal);
        let mut by_name: BTreeMap<&str, &ReplicaSecret> =
            secrets.iter().map(|secret| (secret.name(), secret)).collect();
        let Some(secret) = by_name.remove(name.as_str()) else {
            return match by_name.keys().next() {
                None => Ok(Self { about: None, runs: BTreeMap::new(), leftovers: Vec::new() }),
                Some(other) => Err(ReplicaError::refused(format!(
                    "secret {name} is missing, though {other} is there"
                ))),
            };
        };
        let about = about(journal, secret)?;
        let mut runs = BTreeMap::new();
        for (run, count) in &about.chunks {
            let mut chunks: Vec<StoredInSecret<Chunk>> = Vec::new();
            for number in 1..=*count {
                let name = chunk_name(journal, *run, number);
                let Some(secret) = by_name.remove(name.as_str()) else {
                    return Err(ReplicaError::refused(format!("secret {name} is missing")));
                };
                let before =
                    chunks.last().map_or(ChunkDigest::default(), |last| last.what.digest());
                let chunk = chunk(secret, *run, number, before)?;
                chunks.push(StoredInSecret { what: chunk, place: SecretLocation::of(secret) });
            }
            runs.insert(*run, chunks);
        }
        // Any other Secret with the journal's label belongs to a user.
        let ours = format!("{name}-");
        let leftovers = by_name
            .into_values()
            .filter(|secret| secret.name().starts_with(&ours))
            .map(SecretLocation::of)
            .collect();
        Ok(Self {
            about: Some(StoredInSecret { what: about, place: SecretLocation::of(secret) }),
            runs,
            leftovers,
        })
    }

    /// The events of all retained runs, ordered within each run.
    pub(super) fn records(&self, journal: &str) -> Result<Vec<Record>, ReplicaError> {
        let mut records = Vec::new();
        for (run, chunks) in &self.runs {
            let chunks: Vec<Chunk> = chunks.iter().map(|kept| kept.what.clone()).collect();
            records.extend(events(*run, &chunks).map_err(|ChunkError { number, detail }| {
                ReplicaError::refused(format!(
                    "secret {} can't be used: {detail}",
                    chunk_name(journal, *run, number)
                ))
            })?);
        }
        Ok(records)
    }
}

fn about(journal: &str, secret: &ReplicaSecret) -> Result<ReplicaDescriptor, ReplicaError> {
    let bad = |why: &str| ReplicaError::refused(format!("secret {} {why}", secret.name()));
    let text = decoded(secret, ABOUT_KEY)?;
    if secret.annotation(DIGEST) != Some(about_digest(journal, &text).as_str()) {
        return Err(bad(EDITED));
    }
    let format =
        serde_json::from_slice::<Value>(&text).ok().and_then(|about| about["format"].as_u64());
    if format.is_some_and(|format| format > u64::from(FORMAT)) {
        return Err(bad("was written by a newer windlass"));
    }
    serde_json::from_slice(&text).map_err(|error| bad(&format!("can't be parsed: {error}")))
}

fn chunk(
    secret: &ReplicaSecret,
    run: RunId,
    number: u32,
    before: ChunkDigest,
) -> Result<Chunk, ReplicaError> {
    let chunk = Chunk { run, number, before, text: decoded(secret, KEY)? };
    if secret.annotation(DIGEST) == Some(hex(&chunk.digest()).as_str()) {
        return Ok(chunk);
    }
    Err(ReplicaError::refused(format!("secret {} {EDITED}", secret.name())))
}

/// The message for a digest mismatch.
pub(super) const EDITED: &str = "was edited or moved";

pub(super) fn decoded(secret: &ReplicaSecret, key: &str) -> Result<Vec<u8>, ReplicaError> {
    let text = secret.data.get(key).map_or_default(String::as_str);
    STANDARD
        .decode(text)
        .map_err(|_| ReplicaError::refused(format!("secret {} {EDITED}", secret.name())))
}

fn about_digest(journal: &str, text: &[u8]) -> String {
    hex(blake3::Hasher::new().update(journal.as_bytes()).update(text).finalize().as_bytes())
}
