//! A drain that the run is about to unblock is slow, and needs no person.

use std::collections::BTreeMap;
use std::time::Duration;

use windlass_cluster::NodeName;
use windlass_engine::{Observer, Timestamp};

use super::drains::DrainTracker;
use crate::condition::{Concern, Reason};

/// For the pod to end, and for the drain's controller to look again.
const TAKES_EFFECT: Duration = Duration::from_mins(10);

/// What `--delete-blocking-pods` does about a pod that blocks a drain.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum PodFate {
    Deleted,
    /// Its PDB has fewer healthy pods than it expects.
    Needed,
    /// For this reason, the run deletes no pod now.
    HeldBack(String),
}

/// By node and pod: what was last announced, and when. It is kept in the run's memory.
#[derive(Default)]
struct Announcements(BTreeMap<NodeName, BTreeMap<String, (PodFate, Timestamp)>>);

/// Tells the run's waits about the pod `namespace/name`. That lapses unless it is repeated.
pub fn announce_fate(node: &NodeName, pod: String, fate: PodFate, now: Timestamp) {
    if let Some(observer) = Observer::current() {
        observer.with_memory(|all: &mut Announcements| all.add(node, pod, fate, now));
    }
}

pub(super) fn regrade(reasons: &mut [Reason], drains: &DrainTracker, now: Timestamp) {
    let Some(observer) = Observer::current() else {
        return;
    };
    observer.with_memory(|all: &mut Announcements| {
        all.lapse(now);
        for reason in reasons {
            if let Concern::BlockedDrain(node) = reason.concern.clone() {
                all.regrade(reason, &node, drains.blockers(&node));
            }
        }
    });
}

impl Announcements {
    fn add(&mut self, node: &NodeName, pod: String, fate: PodFate, now: Timestamp) {
        self.lapse(now);
        let pods = self.0.entry(node.clone()).or_default();
        // The successor of a deleted pod gets some time to start.
        if fate != PodFate::Needed || !matches!(pods.get(&pod), Some((PodFate::Deleted, _))) {
            pods.insert(pod, (fate, now));
        }
    }

    fn lapse(&mut self, now: Timestamp) {
        self.0.retain(|_, pods| {
            pods.retain(|_, (_, at)| now.since(*at) < TAKES_EFFECT);
            !pods.is_empty()
        });
    }

    /// `blockers` are all pods that are known to block the node.
    fn regrade(&self, reason: &mut Reason, node: &NodeName, blockers: &[String]) {
        let Some(pods) = self.0.get(node) else {
            return;
        };
        let is_deleted = |pod: &String| matches!(pods.get(pod), Some((PodFate::Deleted, _)));
        let kept = blockers.iter().find_map(|pod| match &pods.get(pod)?.0 {
            PodFate::Deleted => None,
            PodFate::Needed => Some((pod, "its PDB has fewer healthy pods than it expects")),
            PodFate::HeldBack(why) => Some((pod, why.as_str())),
        });
        let remark = if let Some((pod, why)) = kept {
            format!("does not delete {pod}, because {why}")
        } else if blockers.iter().all(is_deleted) && pods.keys().any(is_deleted) {
            reason.concern = Concern::Slow;
            "applies to this drain".to_owned()
        } else {
            return;
        };
        reason.what = format!("{}; --delete-blocking-pods {remark}", reason.what);
    }
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::at;

    use super::*;

    #[test]
    fn a_drain_is_slow_only_if_deletions_clear_all_that_blocks_it() {
        let node = NodeName::new("worker-0");
        let check = |later: PodFate, minute: i64, blockers: &[&str], is_slow: bool, end: &str| {
            let mut all = Announcements::default();
            all.add(&node, "shop/a".to_owned(), PodFate::Deleted, at(0));
            all.add(&node, "shop/a".to_owned(), later, at(minute));
            let blockers: Vec<String> = blockers.iter().map(ToString::to_string).collect();
            let mut reason =
                Reason::waiting("node", "hangs").graded(Concern::BlockedDrain(node.clone()));
            all.regrade(&mut reason, &node, &blockers);
            assert_eq!(reason.concern == Concern::Slow, is_slow, "{reason}");
            assert!(reason.what.ends_with(end), "{reason}");
        };
        check(PodFate::Deleted, 1, &["shop/a"], true, "this drain");
        check(PodFate::Deleted, 1, &[], true, "this drain");
        check(PodFate::Deleted, 1, &["shop/a", "mail/b"], false, "hangs");
        check(PodFate::Deleted, 1, &["mail/b"], false, "hangs");
        check(PodFate::Needed, 9, &["shop/a"], true, "this drain");
        check(PodFate::Needed, 10, &["shop/a"], false, "than it expects");
        let held = PodFate::HeldBack("a probe fails".to_owned());
        check(held, 1, &["shop/a"], false, "shop/a, because a probe fails");
    }
}
