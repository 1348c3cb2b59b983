//! Resolves the effective replica settings from options and saved state.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use windlass_cluster::Cluster;
use windlass_cluster::replica::ClusterReplica;
use windlass_engine::Clock;
use windlass_engine::replica::{Directory, ReplicaTarget};
use windlass_history::run::replica::{GIVE_UP_REPLICA, IN_CLUSTER};

use super::options::ReplicaOptions;
use super::saved::{LastKnownReplica, NONE, SavedReplica};
use crate::failure::{Failure, FailureClass};

/// The journal and cluster that a replica belongs to.
pub(super) struct ReplicaSetup<'a> {
    pub(super) dir: &'a Path,
    pub(super) id: &'a str,
    pub(super) cluster: &'a Arc<Cluster>,
    pub(super) clock: &'a Arc<dyn Clock>,
}

impl ReplicaSetup<'_> {
    pub(super) fn open(&self, target: &str) -> Box<dyn ReplicaTarget> {
        if target == IN_CLUSTER {
            return Box::new(ClusterReplica::new(self.cluster, self.id));
        }
        Box::new(Directory::new(Path::new(target), self.id, self.clock.clone()))
    }

    /// Saves the effective settings before they are used.
    pub(super) async fn configure(
        &self,
        options: &ReplicaOptions,
    ) -> Result<Option<SavedReplica>, Failure> {
        let known = SavedReplica::read(self.dir)?;
        let named = options.target.as_deref().map(absolute).transpose()?;
        let Some(target) =
            named.clone().or_else(|| known.as_ref().map(|known| known.target.clone()))
        else {
            return if options.required {
                Err(nothing_to_require())
            } else if options.defaults_to_cluster {
                self.configure_default().await
            } else {
                Ok(None)
            };
        };
        if target == NONE && options.required {
            return Err(nothing_to_require());
        }
        let (was_required, same, elsewhere) = match known {
            Some(known) => {
                let was_required = known.target == target && known.required;
                let (same, elsewhere) =
                    self.switch_to(known, &target, options.lost.is_some()).await?;
                (was_required, same, elsewhere)
            }
            None => Default::default(),
        };
        let required = options.required || (named.is_none() && was_required);
        let vouches = required || same.as_ref().is_some_and(|last_known| last_known.vouches);
        // A replica specified again may start over; a saved one must still have its records.
        let state = same.filter(|_| named.is_none()).map_or_default(|last_known| last_known.state);
        let cluster = (target == IN_CLUSTER).then(|| self.cluster.id().to_string());
        let now = SavedReplica {
            target,
            required,
            vouches,
            state,
            cluster,
            elsewhere,
            is_default: false,
        };
        now.persist(self.dir)?;
        Ok(Some(now).filter(|now| now.target != NONE))
    }

    async fn configure_default(&self) -> Result<Option<SavedReplica>, Failure> {
        let (same, elsewhere) = match SavedReplica::read_default(self.dir)? {
            Some(known) if known.target == NONE => return Ok(None),
            Some(known) => self.switch_to(known, IN_CLUSTER, false).await?,
            None => Default::default(),
        };
        let mut state = same.unwrap_or_default().state;
        // It starts over if its Secrets were deleted.
        state.runs = 0;
        let now = SavedReplica {
            target: IN_CLUSTER.to_owned(),
            required: false,
            vouches: false,
            state,
            cluster: Some(self.cluster.id().to_string()),
            elsewhere,
            is_default: true,
        };
        now.persist(self.dir)?;
        Ok(Some(now))
    }

    /// Switches to `target`. Returns its last known state and the replicas in other clusters. An
    /// old replica still marked as required for this cluster is unmarked first, unless it `is_lost`.
    async fn switch_to(
        &self,
        known: SavedReplica,
        target: &str,
        is_lost: bool,
    ) -> Result<(Option<LastKnownReplica>, BTreeMap<String, LastKnownReplica>), Failure> {
        let SavedReplica { target: was, vouches, state, cluster, mut elsewhere, .. } = known;
        let last_known = LastKnownReplica { vouches, state };
        let here = self.cluster.id().as_str();
        let mut same = None;
        match cluster {
            // Irrelevant to this cluster's runs, and unreachable from here.
            Some(other) if other != here => drop(elsewhere.insert(other, last_known)),
            Some(_) => drop(elsewhere.insert(here.to_owned(), last_known)),
            None if was == target => same = Some(last_known),
            None if last_known.vouches => self.withdraw(&was, is_lost).await?,
            None => {}
        }
        match elsewhere.remove(here) {
            Some(last_known) if target == IN_CLUSTER => same = Some(last_known),
            Some(last_known) if last_known.vouches => self.withdraw(IN_CLUSTER, is_lost).await?,
            Some(_) | None => {}
        }
        Ok((same, elsewhere))
    }

    /// Clears the required mark of a replica that will no longer receive every record.
    async fn withdraw(&self, from: &str, is_lost: bool) -> Result<(), Failure> {
        let mut target = self.open(from);
        let why = tokio::select! {
            opened = target.open(false) => match opened {
                Ok(_) => return Ok(()),
                Err(error) => error.to_string(),
            },
            () = sleep_real_time(self.clock, RESPONSE_TIMEOUT) => "it does not answer".to_owned(),
        };
        if is_lost {
            tracing::warn!(replica = from, %why, "the lost replica stays marked as required");
            return Ok(());
        }
        let message = format!(
            "the replica {from} is still marked as required, and that can't be changed: {why}"
        );
        Err(Failure::new(
            FailureClass::Failed,
            message,
            format!("make {from} reachable, then retry; if it is lost: {GIVE_UP_REPLICA}"),
        ))
    }
}

fn nothing_to_require() -> Failure {
    Failure::usage(
        "--replica-required needs a replica",
        "name one with --replica DIR, or --replica cluster",
    )
}

fn absolute(named: &str) -> Result<String, Failure> {
    if named == NONE || named == IN_CLUSTER {
        return Ok(named.to_owned());
    }
    let path = std::path::absolute(named)
        .map_err(|error| Failure::io("finding", Path::new(named), &error))?;
    Ok(path.display().to_string())
}

/// Timeout for the replica's first and last response.
pub(super) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn sleep_real_time(clock: &Arc<dyn Clock>, pause: Duration) {
    clock.sleep(pause.mul_f64(clock.speed())).await;
}
