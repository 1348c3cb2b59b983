//! A drain that the run is about to unblock is slow, and needs no person.

use std::collections::BTreeMap;
use std::time::Duration;

use windlass_cluster::NodeName;
use windlass_engine::{Observer, Timestamp};

use crate::condition::{Concern, Reason};

/// For the pod to end, and for the drain's controller to look again.
const TAKES_EFFECT: Duration = Duration::from_secs(10 * 60);

/// When each node last had a pod that waited for its deletion. It is kept in the run's memory.
#[derive(Default)]
struct Unblocking(BTreeMap<NodeName, Timestamp>);

/// Tells the run's waits that it will delete a pod on this node. That lapses unless it is repeated.
pub fn announce_deletion(node: &NodeName, now: Timestamp) {
    if let Some(observer) = Observer::current() {
        observer.with_memory(|nodes: &mut Unblocking| nodes.0.insert(node.clone(), now));
    }
}

pub(super) fn regrade(reasons: &mut [Reason], now: Timestamp) {
    let Some(observer) = Observer::current() else {
        return;
    };
    observer.with_memory(|nodes: &mut Unblocking| {
        nodes.0.retain(|_, at| now.since(*at) < TAKES_EFFECT);
        for reason in reasons {
            if matches!(&reason.concern, Concern::BlockedDrain(it) if nodes.0.contains_key(it)) {
                reason.concern = Concern::Slow;
                reason
                    .what
                    .push_str("; --delete-blocking-pods applies to this drain");
            }
        }
    });
}
