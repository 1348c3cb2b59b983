//! Whether etcd takes a worker's events, from memory.

use std::time::{Duration, Instant};

use windlass_etcd::ServerReport;

use super::member::JournalMember;
use super::outage::JournalOutage;
use crate::failure::Failure;

/// Longer than the election of a leader takes.
const LONGEST_SILENCE: Duration = Duration::from_secs(5);

/// How often an idle worker asks whether etcd is full. Each question is a sync of etcd's log.
const SPACE_INTERVAL: Duration = Duration::from_secs(5);

const SIZE_INTERVAL: Duration = Duration::from_secs(60);

impl JournalMember {
    pub fn outage(&self) -> Option<JournalOutage> {
        let health = self.0.health.lock();
        let is_append_stuck = self.store().waiting() > Some(LONGEST_SILENCE);
        if health.answered_at.elapsed() > LONGEST_SILENCE {
            Some(JournalOutage::Away)
        } else if health.is_full {
            Some(JournalOutage::Full)
        } else {
            is_append_stuck.then_some(JournalOutage::Away)
        }
    }

    /// The [`outage`](Self::outage), with its remedy.
    pub fn outage_failure(&self) -> Option<Failure> {
        Some(self.outage()?.failure(self.store().address()))
    }

    /// What etcd last said about itself.
    pub fn server_report(&self) -> ServerReport {
        self.0.health.lock().server.clone()
    }

    /// Call it after etcd has answered. It asks what is due.
    pub(super) fn check_health(&self) -> Result<(), Failure> {
        let health = || self.0.health.lock();
        let is_in_doubt = health().is_full || self.store().waiting() > Some(Duration::from_secs(1));
        if is_in_doubt || health().space_checked_at.elapsed() >= SPACE_INTERVAL {
            let is_full = self.store().is_full()?;
            health().is_full = is_full;
            health().space_checked_at = Instant::now();
        }
        health().answered_at = Instant::now();
        if health().server_asked_at.elapsed() >= SIZE_INTERVAL {
            let server = self.store().server_report()?;
            health().server = server;
            health().server_asked_at = Instant::now();
        }
        Ok(())
    }
}
