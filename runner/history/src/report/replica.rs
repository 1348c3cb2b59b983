//! Replica status, with or without a worker.

use serde_json::{Value, json};
use windlass_engine::Timestamp;

use crate::report::format;
use crate::run::recorded::{cluster_replica_in, replica_in};
use crate::run::replica::{ReplicaStatus, UNKNOWN_REPLICA};

/// A one-line summary.
pub fn text(status: &ReplicaStatus, now: Timestamp) -> String {
    let ReplicaStatus { target, required, state, .. } = status;
    let required = if *required { ", required" } else { "" };
    let error = state.error.as_ref().map_or_default(|error| format!(": {error}"));
    if target == UNKNOWN_REPLICA {
        return format!("{target}{error}");
    }
    let lag = match status.since {
        Some(since) => {
            let records =
                format::count(usize::try_from(status.behind).unwrap_or(usize::MAX), "record");
            format!("{records} behind for {}", format::duration(now.since(since)))
        }
        None => "up to date".to_owned(),
    };
    format!("{target}{required}: {lag}{error}")
}

/// Where an adopted run came from. Its record calls a replica by its former name.
pub fn origin(recorded: &str) -> String {
    match (cluster_replica_in(recorded), replica_in(recorded)) {
        (Some(journal), _) => format!("the cluster's replica of journal {journal}"),
        (None, Some(place)) => format!("replica {place}"),
        (None, None) => recorded.to_owned(),
    }
}

pub fn object(status: &ReplicaStatus) -> Value {
    let ReplicaStatus { target, required, state, .. } = status;
    json!({
        "target": target,
        "required": required,
        "held_to": state.held_to,
        "behind": status.behind,
        "since": status.since.map(format::rfc3339),
        "error": state.error,
        "refused": state.refused,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recorded_origin_is_called_a_replica_and_keeps_its_path() {
        assert_eq!(origin("mirror /mnt/mirror"), "replica /mnt/mirror");
        assert_eq!(origin("mirror cluster of journal 1"), "the cluster's replica of journal 1");
        assert_eq!(origin("journal /mnt/mirror 2"), "journal /mnt/mirror 2");
    }
}
