//! Detects a stalled update.

use std::time::Duration;

use windlass_cluster::Snapshot;
use windlass_cluster::views::{ClusterVersion, Conditions as _, View as _};
use windlass_engine::Timestamp;

use crate::condition::recorded::UPDATE;
use crate::condition::{Concern, Reason};

/// The cluster-version operator reports failure after 40 minutes on one task, and for some tasks
/// never.
const STANDSTILL: Duration = Duration::from_mins(40);

/// A fingerprint of the update's progress, and when it last changed.
#[derive(Debug, Default)]
pub(super) struct UpdateProgress {
    last: Option<(String, Timestamp)>,
}

impl UpdateProgress {
    pub(super) fn look(&mut self, snapshot: &Snapshot) -> Option<Reason> {
        let progressing = snapshot.version().and_then(|version| version.holds("Progressing"));
        let (Some(progressing), Some(version)) = (progressing, snapshot.version()) else {
            self.last = None;
            return None;
        };
        let now = fingerprint(version, snapshot);
        let since = match &self.last {
            Some((before, since)) if *before == now => *since,
            Some(_) | None => snapshot.now,
        };
        self.last = Some((now, since));
        let still = snapshot.now.since(since) >= STANDSTILL;
        let what = format!(
            "has made no progress for {} min: {}",
            STANDSTILL.as_secs() / 60,
            progressing.explanation()
        );
        still.then(|| Reason::waiting(UPDATE, what).since(Some(since)).graded(Concern::Broken))
    }
}

/// The message alone can stay the same for an hour while control-plane nodes reboot in turn.
fn fingerprint(version: &ClusterVersion, snapshot: &Snapshot) -> String {
    let progressing =
        version.condition("Progressing").map_or_default(|condition| condition.message.as_str());
    let mut parts = vec![version.status.desired.image.clone(), progressing.to_owned()];
    parts.extend(
        snapshot
            .operators
            .values()
            .map(|operator| operator.rolled_out().unwrap_or_default().to_owned()),
    );
    let masters = snapshot.nodes.values().filter(|node| node.is_control_plane());
    parts.extend(masters.map(|node| {
        let info = &node.status.node_info;
        let ready = node.says("Ready");
        format!(
            "{} {} {} {} {ready:?}",
            node.name(),
            node.current_config(),
            node.config_state(),
            info.boot_id
        )
    }));
    parts.join("\n")
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::{at, condition, healthy, node, operator, version};
    use windlass_cluster::views::Status;

    use super::*;

    fn moving(message: &str) -> Snapshot {
        let mut snapshot = healthy();
        version(&mut snapshot, |version| {
            version.status.conditions.retain(|condition| condition.kind != "Progressing");
            version.status.conditions.push(condition("Progressing", Status::True, message));
        });
        snapshot
    }

    #[test]
    fn update_is_stalled_when_control_plane_does_not_change() {
        let check = |edit: &dyn Fn(&mut Snapshot), expect: &[&str]| {
            let mut progress = UpdateProgress::default();
            let mut snapshot = moving("Working towards 4.17.9: 300 of 900 done, waiting on etcd");
            assert_eq!(progress.look(&snapshot), None);
            snapshot.now = at(30);
            edit(&mut snapshot);
            assert_eq!(progress.look(&snapshot), None);
            snapshot.now = at(41);
            assert_eq!(
                progress.look(&snapshot).iter().map(ToString::to_string).collect::<Vec<_>>(),
                expect
            );
        };
        let still = "!! the update has made no progress for 40 min: Working towards 4.17.9: 300 \
             of 900 done, waiting on etcd (since 2026-03-01 12:00:00Z)";
        check(&|_| {}, &[still]);
        check(
            &|snapshot| {
                *snapshot =
                    Snapshot { now: at(30), ..moving("Working towards 4.17.9: 301 of 900 done") }
            },
            &[],
        );
        check(
            &|snapshot| {
                node(snapshot, "master-1", |node| {
                    node.status.node_info.boot_id = "b1".to_owned();
                });
            },
            &[],
        );
        check(
            &|snapshot| {
                operator(snapshot, "etcd", |etcd| {
                    etcd.status.versions[0].version = "4.17.9".to_owned();
                });
            },
            &[],
        );
        check(
            &|snapshot| {
                node(snapshot, "worker-1", |node| {
                    node.status.node_info.boot_id = "b1".to_owned();
                });
            },
            &[still],
        );
        check(&|snapshot| *snapshot = Snapshot { now: at(30), ..healthy() }, &[]);
    }
}
