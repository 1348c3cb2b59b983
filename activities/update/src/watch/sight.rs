//! Notices the times in which a watch saw nothing.
//!
//! A killed process can't record its end, and a heartbeat in the history would grow with the hours.
//! So the time of the last look is kept in a small file beside the journal.

use std::fs::{self, DirBuilder, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use windlass_cluster::Cluster;
use windlass_cluster::views::ClusterVersion;
use windlass_common::recorder::HopState;
use windlass_common::wait::stale_after;
use windlass_engine::{ActivityContext, RunId, Timestamp};

use super::{Gap, GapCause};

/// A wait looks at least once a minute, and far more often in a rollout.
const SAVE_INTERVAL: Duration = Duration::from_secs(30);

/// When a watch last saw its cluster, if that was on this machine. `files` is [`Cluster::files`].
pub fn last_look(files: &Path, run: RunId) -> Option<Timestamp> {
    let text = fs::read_to_string(path(files, run)).ok()?;
    Some(Timestamp::from_micros(text.trim().parse().ok()?))
}

/// What this process knows of its own looks.
#[derive(Default)]
pub(super) struct Sight {
    looked_at: Option<Timestamp>,
    saved_at: Option<Timestamp>,
}

impl Sight {
    /// Notes a look, and returns the gap that it ends. `known` is a look that is on record.
    pub(super) fn look(
        &mut self,
        cx: &ActivityContext<Cluster>,
        cluster: &ClusterVersion,
        known: Timestamp,
        now: Timestamp,
    ) -> Option<Gap> {
        let mut is_restart = false;
        let (from, cause) = if let Some(at) = self.looked_at.replace(now) {
            (at, GapCause::NoConnection)
        } else {
            let files = cx.world().files().ok();
            let saved = files.and_then(|files| last_look(files, cx.attempt().run));
            is_restart = saved.is_some_and(|at| at < now);
            (saved.unwrap_or(known).max(known), GapCause::NotRunning)
        };
        (is_restart || now.since(from) > stale_after(cx.world())).then(|| Gap {
            from,
            to: now,
            cause,
            hops: hops_ended_since(cluster, from),
        })
    }

    pub(super) fn save(&mut self, cx: &ActivityContext<Cluster>, now: Timestamp) -> io::Result<()> {
        if self.saved_at.is_some_and(|at| now.since(at) < SAVE_INTERVAL) {
            return Ok(());
        }
        let files = cx.world().files().map_err(io::Error::other)?;
        DirBuilder::new().recursive(true).mode(0o700).create(files)?;
        // One write of a fixed length over the old one, so that a kill leaves no empty file.
        let mut options = OpenOptions::new();
        options.write(true).create(true).truncate(false).mode(0o600);
        let mut file = options.open(path(files, cx.attempt().run))?;
        file.write_all(format!("{:20}\n", now.as_micros()).as_bytes())?;
        self.saved_at = Some(now);
        Ok(())
    }
}

fn path(files: &Path, run: RunId) -> PathBuf {
    files.join(format!("watch-{run}"))
}

fn hops_ended_since(cluster: &ClusterVersion, since: Timestamp) -> Vec<HopState> {
    let history = &cluster.status.history;
    let oldest_first = (0..history.len()).rev();
    let hops = oldest_first.filter_map(|index| HopState::of(&history[index..]));
    hops.filter(|hop| hop.completed_at >= Some(since)).collect()
}
