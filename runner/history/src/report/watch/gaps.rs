//! The times in which a watch saw nothing.

use windlass_activities::update::watch::WatchLog;

use crate::local_time;
use crate::report::cause::rough;

/// A laptop that sleeps each night leaves many.
const LATEST: usize = 3;

/// A line for each, oldest first.
pub fn unseen(log: &WatchLog) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(at) = log.joined_at {
        let at = local_time::moment(at);
        lines.push(format!("before {at}: the update began before the watch"));
    }
    for gap in &log.gaps {
        let from = local_time::minute(gap.from);
        let to = local_time::moment(gap.to);
        let to = to.trim_start_matches(&local_time::day(gap.from)).trim_start();
        let length = rough(gap.to.since(gap.from));
        lines.push(format!("{from} to {to} ({length}): {}", gap.cause));
    }
    lines
}

/// The last few lines of [`unseen`], after a count of the others.
pub fn latest_unseen(log: &WatchLog) -> Vec<String> {
    let mut lines = unseen(log);
    let earlier = lines.len().saturating_sub(LATEST);
    if earlier > 1 {
        let count = format!("{earlier} earlier times are in the history of the nodes");
        lines.splice(..earlier, [count]);
    }
    lines
}
