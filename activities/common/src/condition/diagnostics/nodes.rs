//! Nodes that do not come back, boot too often, leave, or are cordoned and uncordoned by others.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use windlass_cluster::Snapshot;
use windlass_cluster::views::{Conditions as _, Node, Status, View as _};
use windlass_engine::Timestamp;

use crate::condition::nodes::{CORDONED, configuring, has_foreign_cordon, not_ready, subject};
use crate::condition::recorded::{SubjectKind, Symptom};
use crate::condition::{Concern, Reason, condition_cure, dead_node_remedy, is_scaled_down, moves};
use crate::seen::{Differences, SeenObjects};

/// The boot timeout, as a multiple of the slowest observed boot.
const WAIT_LIMIT: u32 = 3;
/// Minimum time before a node counts as lost: disk or firmware checks can take this long.
const SHORTEST: Duration = Duration::from_mins(10);
/// Maximum time before a node counts as lost, regardless of observed boots.
const LONGEST: Duration = Duration::from_hours(1);
/// Used until a boot is observed: a bare-metal node returns within 18 minutes.
const UNKNOWN: Duration = Duration::from_mins(20);
/// Nine of ten large servers are back by then. Until then, a control-plane node's update, or a new
/// node's first start, is only slow.
const SLOW_BOOT: Duration = Duration::from_mins(30);

/// How long a removed node is reported. By then it was replaced or removed on purpose.
const REMEMBERED: Duration = Duration::from_mins(30);

/// Node state carried between snapshots.
#[derive(Debug, Default)]
pub(super) struct NodeDiagnostics {
    /// A node that was at rest at the first look is left out until it changes.
    known: BTreeMap<String, NodeHistory>,
    seen: SeenObjects<Node>,
    /// Nodes that rebooted more than once.
    often: BTreeSet<String>,
    /// The longest boot observed from start to finish.
    slowest_boot: Option<Duration>,
}

#[derive(Debug, Default)]
struct NodeHistory {
    is_control_plane: bool,
    boot_id: String,
    boots: u32,
    away_since: Option<Timestamp>,
    cordoned_for_drain: bool,
    uncordoned: bool,
    gone_since: Option<Timestamp>,
}

impl NodeDiagnostics {
    pub(super) fn look(&mut self, snapshot: &Snapshot) -> Vec<Reason> {
        // The initial lists may be incomplete; a real cluster has nodes.
        if snapshot.nodes.is_empty() {
            return Vec::new();
        }
        self.compare(snapshot);
        self.known.retain(|_, memory| {
            memory.gone_since.is_none_or(|since| snapshot.now.since(since) < REMEMBERED)
        });
        let limit = self.limit();
        let often = self.often.iter().filter_map(|name| snapshot.nodes.get(name));
        let often = often.map(AsRef::as_ref).filter(|node: &&Node| node.is_at_rest());
        let mut restless: Vec<&Node> = snapshot.restless_nodes().chain(often).collect();
        restless.sort_by_key(|node| node.name());
        let mut found: Vec<Reason> = restless
            .into_iter()
            .flat_map(|node| self.problems(node, snapshot.now, limit))
            .collect();
        let gone = self.known.iter().filter(|(_, memory)| memory.gone_since.is_some());
        found.extend(gone.map(|(name, memory)| {
            let subject = SubjectKind::Node.named(name);
            memory.departure(subject, "has left the cluster").since(memory.gone_since)
        }));
        found
    }

    /// Records nodes that changed or disappeared since the previous snapshot.
    fn compare(&mut self, snapshot: &Snapshot) {
        let now = snapshot.now;
        let Differences { changed, gone } = self.seen.advance_to(&snapshot.nodes);
        for (node, before) in changed {
            if before.is_none() && node.is_at_rest() && !self.known.contains_key(node.name()) {
                continue;
            }
            let memory = self.remember(before.as_deref().unwrap_or(node));
            memory.gone_since = None;
            let boot = memory.note(node, now);
            if memory.boots > 1 {
                self.often.insert(node.name().to_owned());
            }
            self.slowest_boot = self.slowest_boot.max(boot);
        }
        for node in gone {
            if is_scaled_down(&node) {
                self.known.remove(node.name());
            } else {
                self.remember(&node).gone_since.get_or_insert(now);
            }
        }
    }

    /// The node's history, which begins with this state if it has none.
    fn remember(&mut self, node: &Node) -> &mut NodeHistory {
        self.known.entry(node.name().to_owned()).or_insert_with(|| NodeHistory {
            is_control_plane: node.is_control_plane(),
            boot_id: node.status.node_info.boot_id.clone(),
            ..NodeHistory::default()
        })
    }

    fn limit(&self) -> Duration {
        self.slowest_boot.map_or(UNKNOWN, |boot| (boot * WAIT_LIMIT).clamp(SHORTEST, LONGEST))
    }

    fn problems(&self, node: &Node, now: Timestamp, limit: Duration) -> Vec<Reason> {
        let Some(memory) = self.known.get(node.name()) else {
            return Vec::new();
        };
        let limit = if is_scaled_down(node) { LONGEST } else { limit };
        let lost = memory
            .away_since
            .filter(|since| now.since(*since) >= limit && not_ready(node).is_some());
        let lost = lost.map(|since| {
            let may_be_slow = node.is_joining() || node.is_control_plane() && moves(node);
            let concern = if may_be_slow && now.since(since) < SLOW_BOOT {
                Concern::Slow
            } else {
                Concern::Broken
            };
            Reason::waiting(subject(node), self.lost(node))
                .since(Some(since))
                .graded(concern)
                .remedy(condition_cure(node).unwrap_or_else(|| dead_node_remedy(node)))
        });
        let leaving = node
            .metadata
            .deletion_timestamp
            .is_some()
            .then(|| memory.departure(subject(node), "is being deleted"));
        let broken = configuring(node).filter(|reason| reason.concern == Concern::Broken);
        [lost, leaving, broken, odd_boots(node, memory), cordoned(node), uncordoned(node, memory)]
            .into_iter()
            .flatten()
            .collect()
    }

    fn lost(&self, node: &Node) -> String {
        if node.is_joining() {
            return "has not finished joining: it is not ready, and has no configuration yet; check \
                    its console, or delete its machine"
                .to_owned();
        }
        let measure = match self.slowest_boot {
            Some(boot) => format!("others were back within {} min", boot.as_secs().div_ceil(60)),
            None => format!("{} min is long for a boot", UNKNOWN.as_secs() / 60),
        };
        format!(
            "{} ({measure}); check its console, then restart or replace it by hand",
            Symptom::NotBack
        )
    }
}

impl NodeHistory {
    /// Workers come and go, and one that has gone holds nothing up.
    fn departure(&self, subject: String, what: &str) -> Reason {
        if self.is_control_plane {
            let what = format!("{what}; find out who deleted its machine");
            return Reason::waiting(subject, what).graded(Concern::Broken);
        }
        Reason::waiting(subject, what).graded(Concern::Odd)
    }

    /// Records the node's state; returns the boot duration if a boot just finished.
    fn note(&mut self, node: &Node, now: Timestamp) -> Option<Duration> {
        let boot_id = &node.status.node_info.boot_id;
        let booted = !boot_id.is_empty() && !self.boot_id.is_empty() && *boot_id != self.boot_id;
        if !boot_id.is_empty() {
            self.boot_id.clone_from(boot_id);
        }
        self.boots += u32::from(booted);
        if node.is_draining() {
            self.uncordoned |= self.cordoned_for_drain && !node.spec.unschedulable;
            self.cordoned_for_drain |= node.spec.unschedulable;
        } else {
            (self.uncordoned, self.cordoned_for_drain) = (false, false);
        }
        let ready = node.condition("Ready");
        if ready.is_some_and(|ready| ready.status == Status::True) {
            // A brief kubelet outage must not count as a boot time.
            return self.away_since.take().filter(|_| booted).map(|since| now.since(since));
        }
        let since = ready.and_then(windlass_cluster::views::Condition::since).unwrap_or(now);
        self.away_since.get_or_insert(since);
        None
    }
}

fn odd_boots(node: &Node, memory: &NodeHistory) -> Option<Reason> {
    (memory.boots > 1).then(|| {
        let what = format!("was rebooted {} times instead of once", memory.boots);
        Reason::waiting(subject(node), what).graded(Concern::Odd)
    })
}

fn cordoned(node: &Node) -> Option<Reason> {
    has_foreign_cordon(node).then(|| {
        let what = format!("{CORDONED}: it counts as unavailable and may hold up others");
        Reason::waiting(subject(node), what).since(node.cordoned_at()).graded(Concern::Odd)
    })
}

fn uncordoned(node: &Node, memory: &NodeHistory) -> Option<Reason> {
    let what =
        "was uncordoned during its drain; pods may come back until the operator cordons it again";
    memory.uncordoned.then(|| Reason::waiting(subject(node), what).graded(Concern::Odd))
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::{at, healthy, node};

    use super::*;

    fn ready(minute: i64, status: Status) -> impl Fn(&mut Node) {
        move |node| {
            node.status.conditions[0].status = status;
            node.status.conditions[0].last_transition_time = Some(at(minute).to_datetime());
        }
    }

    fn annotate(node: &mut Node, key: &str, value: &str) {
        let annotations = node.metadata.annotations.get_or_insert_default();
        annotations.insert(format!("machineconfiguration.openshift.io/{key}"), value.to_owned());
    }

    type Picture<'a> = (i64, &'a dyn Fn(&mut Snapshot));

    /// Feeds in the snapshots in order; returns the findings for the last.
    fn problems(snapshots: &[Picture<'_>]) -> Vec<String> {
        let mut nodes = NodeDiagnostics::default();
        let mut last = Vec::new();
        let mut snapshot = healthy();
        for (minute, edit) in snapshots {
            snapshot.now = at(*minute);
            edit(&mut snapshot);
            last = nodes.look(&snapshot);
        }
        last.iter().map(ToString::to_string).collect()
    }

    fn on(name: &'static str, edit: impl Fn(&mut Node)) -> impl Fn(&mut Snapshot) {
        move |snapshot| node(snapshot, name, &edit)
    }

    #[test]
    fn lost_node_timeout_follows_observed_boot_times() {
        let away = on("worker-0", ready(0, Status::Unknown));
        let lost = "!! node worker-0 has not come back (20 min is long for a boot); check its \
             console, then restart or replace it by hand (since 2026-03-01 12:00:00Z)";
        assert_eq!(problems(&[(0, &away), (19, &|_| {})]), [""; 0]);
        assert_eq!(problems(&[(0, &away), (20, &|_| {})]), [lost]);
        // Another node boots in five minutes, so the timeout is three times that.
        let begins = on("worker-1", ready(0, Status::False));
        let back = on("worker-1", |node| {
            ready(5, Status::True)(node);
            node.status.node_info.boot_id = "b1".to_owned();
        });
        let away = on("worker-0", ready(10, Status::Unknown));
        let measured = "!! node worker-0 has not come back (others were back within 5 min); check \
             its console, then restart or replace it by hand (since 2026-03-01 12:10:00Z)";
        assert_eq!(problems(&[(0, &begins), (5, &back), (10, &away), (24, &|_| {})]), [""; 0]);
        assert_eq!(problems(&[(0, &begins), (5, &back), (10, &away), (25, &|_| {})]), [measured]);
        let returns = on("worker-0", ready(26, Status::True));
        assert_eq!(
            problems(&[(0, &begins), (5, &back), (10, &away), (25, &|_| {}), (26, &returns)]),
            [""; 0]
        );
    }

    #[test]
    fn a_second_boot_is_noted() {
        let boot = |id: &'static str| {
            on("master-0", move |node| {
                node.status.node_info.boot_id = id.to_owned();
            })
        };
        let first = boot("b1");
        let second = boot("b2");
        assert_eq!(problems(&[(0, &|_| {}), (1, &first)]), [""; 0]);
        assert_eq!(
            problems(&[(0, &|_| {}), (1, &first), (2, &second)]),
            ["note: node master-0 was rebooted 2 times instead of once"]
        );
    }

    #[test]
    fn cordon_is_reported_unless_operator_is_draining_or_uncordoning() {
        let cordoned = "note: node worker-0 is cordoned, and not by the update: it counts as \
             unavailable and may hold up others";
        let check = |wished: &'static str, applied: &'static str, expect: &[&str]| {
            let edit = on("worker-0", move |node| {
                node.spec.unschedulable = true;
                annotate(node, "state", "Working");
                annotate(node, "desiredDrain", wished);
                annotate(node, "lastAppliedDrain", applied);
            });
            assert_eq!(problems(&[(0, &edit)]), expect);
        };
        check("uncordon-r0", "uncordon-r0", &[cordoned]);
        check("drain-r1", "uncordon-r0", &[]);
        check("drain-r1", "drain-r1", &[]);
        check("uncordon-r1", "drain-r1", &[]);
    }

    #[test]
    fn uncordon_during_drain_is_reported_until_the_drain_ends() {
        let draining = |unschedulable: bool| {
            on("worker-0", move |node| {
                node.spec.unschedulable = unschedulable;
                annotate(node, "state", "Working");
                annotate(node, "desiredDrain", "drain-r1");
            })
        };
        let cordoned = draining(true);
        let free = draining(false);
        let note = "note: node worker-0 was uncordoned during its drain; pods may come back until \
             the operator cordons it again";
        assert_eq!(problems(&[(0, &free)]), [""; 0]);
        assert_eq!(problems(&[(0, &free), (1, &cordoned), (2, &free)]), [note]);
        assert_eq!(problems(&[(0, &cordoned), (1, &free), (2, &cordoned)]), [note]);
        let done = on("worker-0", |node| {
            annotate(node, "lastAppliedDrain", "drain-r1");
        });
        assert_eq!(problems(&[(0, &cordoned), (1, &free), (2, &cordoned), (3, &done)]), [""; 0]);
    }

    #[test]
    fn a_node_that_leaves_or_fails_is_named_with_the_reason() {
        let leaves = |snapshot: &mut Snapshot| {
            drop(std::sync::Arc::make_mut(&mut snapshot.nodes).remove("worker-1"));
        };
        let gone = "note: node worker-1 has left the cluster (since 2026-03-01 12:01:00Z)";
        assert_eq!(problems(&[(0, &|_| {}), (1, &leaves)]), [gone]);
        assert_eq!(problems(&[(0, &|_| {}), (1, &leaves), (30, &|_| {})]), [gone]);
        assert_eq!(problems(&[(0, &|_| {}), (1, &leaves), (31, &|_| {})]), [""; 0]);
        assert_eq!(problems(&[(0, &leaves)]), [""; 0]);
        let failing = on("worker-0", |node| {
            annotate(node, "state", "Degraded");
            annotate(node, "reason", "unexpected on-disk state");
        });
        assert_eq!(
            problems(&[(0, &failing)]),
            ["!! node worker-0 cannot apply its configuration: unexpected on-disk state"]
        );
        let deleted = on("master-0", |node| {
            node.metadata.deletion_timestamp =
                Some(serde_json::from_value(serde_json::json!("2026-03-01T12:00:00Z")).unwrap());
        });
        let problems = problems(&[(0, &deleted)]);
        assert!(problems[0].starts_with("!! node master-0 is being deleted;"), "{problems:?}");
    }

    /// upstream: scale-down-taint
    #[test]
    fn a_scale_down_is_no_news_unless_it_hangs() {
        let cordoned = on("worker-0", crate::testing::scale_down);
        let off = on("worker-0", ready(1, Status::Unknown));
        let gone = |snapshot: &mut Snapshot| {
            std::sync::Arc::make_mut(&mut snapshot.nodes).remove("worker-0");
        };
        let story: [Picture<'_>; 3] = [(0, &cordoned), (25, &off), (26, &gone)];
        for length in 1..=story.len() {
            assert_eq!(problems(&story[..length]), [""; 0]);
        }
        assert!(problems(&[(0, &cordoned), (61, &off)])[0].starts_with("!! "));
    }

    #[test]
    fn an_updating_master_and_a_new_node_are_slow_before_they_are_lost() {
        for (name, key, value, minute, mark) in [
            ("master-0", "state", "Working", 29, "slow: "),
            ("master-0", "state", "Working", 30, "!! "),
            ("master-0", "state", "Done", 20, "!! "),
            ("worker-0", "currentConfig", "", 29, "slow: "),
            ("worker-0", "currentConfig", "", 30, "!! "),
        ] {
            let away = on(name, move |node| {
                ready(0, Status::Unknown)(node);
                annotate(node, key, value);
            });
            let found = problems(&[(minute, &away)]);
            assert!(found[0].starts_with(mark), "{found:?}");
        }
    }
}
