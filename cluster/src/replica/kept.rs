//! The histories of a cluster's last ended runs, in one compressed Secret each.
//!
//! They lack the label of a journal, so they belong to no replica. An earlier release ignores them.

use std::io::{Read as _, Write as _};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use serde_json::{Value, json};
use windlass_engine::replica::{Chunk, ChunkDigest, ReplicaError, events, grow};
use windlass_engine::{Record, RunId};

use super::describe;
use super::secret::{DIGEST, EDITED, MANAGED_BY, ReplicaSecret, TOOL, decoded};
use crate::api::Query;
use crate::client::Cluster;
use crate::lease::NAMESPACE;
use crate::text::hex;
use crate::views::View as _;

const TYPE: &str = "windlass.dev/history";
/// The label with the run's id.
const ENDED_RUN: &str = "windlass.dev/ended-run";
const FORMAT_KEY: &str = "windlass.dev/format";
/// The id of the journal in which the run ended.
const ENDED_IN: &str = "windlass.dev/ended-in";
/// The time of the last event, in microseconds.
const ENDED_AT: &str = "windlass.dev/ended-at";
/// Present if the run has left changes on the cluster.
const UNFINISHED: &str = "windlass.dev/unfinished";
const KEY: &str = "history.jsonl.gz";

/// Bump for any change that this build could not read.
const FORMAT: u32 = 1;

/// So many of the newest histories are always kept.
const NEWEST: usize = 3;
/// With the older ones that have left unfinished work.
const MOST: usize = 10;
/// The API server's limit for a Secret.
const MOST_BYTES: usize = 1 << 20;
const MOST_UNPACKED_BYTES: usize = 64 << 20;

/// The whole history of a run that has ended.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeptHistory {
    /// The id of the journal in which the run ended.
    pub journal: String,
    pub records: Vec<Record>,
}

/// Reads the cluster's histories. One that is damaged, or of a newer format, spoils no other.
pub async fn read_kept(
    cluster: &Cluster,
) -> Result<Vec<Result<KeptHistory, ReplicaError>>, ReplicaError> {
    let secrets = cluster.list::<ReplicaSecret>(&query()).await;
    let secrets = secrets.map_err(|error| describe(&error))?;
    Ok(secrets.iter().map(history_in).collect())
}

/// Stores a history, and deletes those that it displaces. It needs the cluster's lease.
pub async fn keep(
    cluster: &Cluster,
    history: &KeptHistory,
    is_unfinished: bool,
) -> Result<(), ReplicaError> {
    let secret = manifest(history, is_unfinished)?;
    match cluster.create::<ReplicaSecret>(Some(NAMESPACE), &secret).await {
        Err(error) if !error.is_precondition() => return Err(describe(&error)),
        // A run ends only once, so a Secret of that name has the same history.
        Ok(_) | Err(_) => {}
    }
    let all = cluster.list_metadata::<ReplicaSecret>(&query()).await;
    for old in displaced(all.map_err(|error| describe(&error))?) {
        let deleted = cluster.delete::<ReplicaSecret>(Some(NAMESPACE), old.name(), old.uid_text());
        match deleted.await {
            Err(error) if !error.is_not_found() => return Err(describe(&error)),
            Ok(()) | Err(_) => {}
        }
    }
    Ok(())
}

fn query() -> Query {
    Query {
        namespace: Some(NAMESPACE.to_owned()),
        labels: Some(format!("{MANAGED_BY}={TOOL},{ENDED_RUN}")),
        ..Query::default()
    }
}

/// The Secrets beyond the limits. Those of another format are left alone.
fn displaced(mut secrets: Vec<ReplicaSecret>) -> Vec<ReplicaSecret> {
    secrets.retain(|secret| format_of(secret) == Some(FORMAT));
    let ended_at = |secret: &ReplicaSecret| secret.annotation(ENDED_AT)?.parse::<i64>().ok();
    secrets.sort_by_key(|secret| std::cmp::Reverse(ended_at(secret)));
    let mut kept = 0;
    secrets.retain(|secret| {
        let stays = kept < NEWEST || kept < MOST && secret.annotation(UNFINISHED).is_some();
        kept += usize::from(stays);
        !stays
    });
    secrets
}

fn format_of(secret: &ReplicaSecret) -> Option<u32> {
    secret.annotation(FORMAT_KEY)?.parse().ok()
}

fn manifest(history: &KeptHistory, is_unfinished: bool) -> Result<Value, ReplicaError> {
    let empty = || ReplicaError::refused("the history is empty");
    let last = history.records.last().ok_or_else(empty)?;
    let mut chunks = grow(last.run, None, &history.records, usize::MAX)?.new;
    let chunk = chunks.pop().ok_or_else(empty)?;
    let mut gzip = GzEncoder::new(Vec::new(), Compression::default());
    let packed = gzip.write_all(&chunk.text).and_then(|()| gzip.finish());
    let packed = packed.map_err(ReplicaError::trouble)?;
    if packed.len() > MOST_BYTES || chunk.text.len() > MOST_UNPACKED_BYTES {
        return Err(ReplicaError::refused(format!(
            "it is too large: the limit is {} MiB, and {} MiB after compression",
            MOST_UNPACKED_BYTES >> 20,
            MOST_BYTES >> 20
        )));
    }
    let mut annotations = json!({
        FORMAT_KEY: FORMAT.to_string(),
        ENDED_IN: history.journal,
        ENDED_AT: last.at.as_micros().to_string(),
        DIGEST: hex(&chunk.digest()),
    });
    if is_unfinished {
        annotations[UNFINISHED] = json!("true");
    }
    Ok(json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "type": TYPE,
        "metadata": {
            "name": format!("windlass-ended-{}", last.run),
            "labels": {MANAGED_BY: TOOL, ENDED_RUN: last.run},
            "annotations": annotations,
        },
        "data": {KEY: STANDARD.encode(packed)},
    }))
}

fn history_in(secret: &ReplicaSecret) -> Result<KeptHistory, ReplicaError> {
    let bad = |why: &str| ReplicaError::refused(format!("secret {} {why}", secret.name()));
    if format_of(secret).ok_or_else(|| bad(EDITED))? > FORMAT {
        return Err(bad("was written by a newer windlass"));
    }
    let label = secret.metadata.labels.as_ref().and_then(|labels| labels.get(ENDED_RUN));
    let run = label.and_then(|id| id.parse::<RunId>().ok());
    let mut chunk = Chunk {
        run: run.ok_or_else(|| bad(EDITED))?,
        number: 1,
        before: ChunkDigest::default(),
        text: Vec::new(),
    };
    let packed = decoded(secret, KEY)?;
    let mut text = GzDecoder::new(packed.as_slice()).take(MOST_UNPACKED_BYTES as u64);
    if text.read_to_end(&mut chunk.text).is_err()
        || secret.annotation(DIGEST) != Some(hex(&chunk.digest()).as_str())
    {
        return Err(bad(EDITED));
    }
    let records = events(chunk.run, &[chunk]);
    let records = records.map_err(|error| bad(&format!("can't be used: {error}")))?;
    if !records.last().is_some_and(|last| last.event.ends_run()) {
        return Err(bad("lacks the end of its run"));
    }
    Ok(KeptHistory { journal: secret.annotation(ENDED_IN).unwrap_or_default().to_owned(), records })
}

#[cfg(test)]
mod tests {
    use windlass_engine::{Event, Timestamp};

    use super::*;

    /// A run that has ended at this microsecond, with this error.
    fn history(ended_at: u8, error: String) -> KeptHistory {
        let end = Record {
            global: 0,
            run: RunId::from_bytes([ended_at; 16]),
            seq: 1,
            at: Timestamp::from_micros(ended_at.into()),
            event: Event::RunCancelled { error },
        };
        KeptHistory { journal: "j".to_owned(), records: vec![end] }
    }

    fn secret(manifest: Value) -> ReplicaSecret {
        serde_json::from_value(manifest).unwrap()
    }

    #[test]
    fn a_kept_history_is_read_back_unless_it_was_edited_or_is_newer() {
        let kept = history(7, "ended".to_owned());
        let stored = manifest(&kept, false).unwrap();
        assert_eq!(history_in(&secret(stored.clone())).unwrap(), kept);
        let other = manifest(&history(7, "other".to_owned()), false).unwrap();
        let data = format!("/data/{KEY}");
        for (place, value, refusal) in [
            (data.as_str(), other["data"][KEY].clone(), EDITED),
            (data.as_str(), json!("AAAA"), EDITED),
            ("/metadata/labels/windlass.dev~1ended-run", json!(RunId::from_bytes([8; 16])), EDITED),
            ("/metadata/annotations/windlass.dev~1format", json!("2"), "newer windlass"),
        ] {
            let mut edited = stored.clone();
            *edited.pointer_mut(place).unwrap() = value;
            let error = history_in(&secret(edited)).unwrap_err().to_string();
            assert!(error.contains(refusal), "{place}: {error}");
        }
    }

    /// Catches: a replica, also one of release 0.4, takes the Secret for one of its own.
    #[test]
    fn a_kept_history_has_no_label_of_a_journal() {
        let stored = manifest(&history(7, String::new()), false).unwrap();
        let labels = json!({
            "app.kubernetes.io/managed-by": "windlass",
            "windlass.dev/ended-run": RunId::from_bytes([7; 16]),
        });
        assert_eq!(stored["metadata"]["labels"], labels);
    }

    #[test]
    fn a_history_above_the_limit_of_a_secret_is_refused() {
        let mut noise = vec![0; MOST_BYTES + 1];
        blake3::Hasher::new().finalize_xof().fill(&mut noise);
        let error = manifest(&history(7, STANDARD.encode(noise)), false).unwrap_err();
        assert!(error.to_string().contains("too large"), "{error}");
    }

    #[test]
    fn the_last_three_are_kept_and_unfinished_ones_up_to_ten() {
        // Oldest first: `u` has left unfinished work, and `x` marks what is deleted.
        for (runs, expected) in [
            ("...", "..."),
            (".....", "xx..."),
            ("u.u....", ".x.x..."),
            ("uuuuuuuuu...", "xx.........."),
        ] {
            let stored = |(at, kind): (u8, char)| {
                secret(manifest(&history(at, String::new()), kind == 'u').unwrap())
            };
            let all: Vec<_> = (1..).zip(runs.chars()).map(stored).collect();
            let deleted = displaced(all.clone());
            let mark = |one| if deleted.contains(one) { 'x' } else { '.' };
            assert_eq!(all.iter().map(mark).collect::<String>(), expected, "{runs}");
        }
    }
}
