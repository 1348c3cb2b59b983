//! Tells the followers of a log about its commits. A journal may have a follower for each of
//! hundreds of clusters, so a follower can ask to be woken only by the commits that concern it.

use std::collections::{HashMap, HashSet};

use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};

use super::log::Durable;
use crate::event::{Event, NewEvent};
use crate::ids::RunId;

/// What a follower waits for. The start of a run without a cluster wakes every follower.
#[derive(PartialEq, Eq, Hash)]
pub(crate) enum Interest {
    EventOf(RunId),
    StartOn(String),
}

pub(crate) struct Commits {
    durable: watch::Sender<Durable>,
    sleepers: Mutex<Sleepers>,
}

/// Followers are known by their numbers.
#[derive(Default)]
struct Sleepers {
    alarms: HashMap<u64, oneshot::Sender<Durable>>,
    interested: HashMap<Interest, HashSet<u64>>,
}

impl Commits {
    pub(super) fn new(durable: Durable) -> Self {
        Self { durable: watch::Sender::new(durable), sleepers: Mutex::default() }
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<Durable> {
        self.durable.subscribe()
    }

    pub(super) fn has_followers(&self) -> bool {
        !self.durable.is_closed()
    }

    pub(super) fn publish(&self, events: &[NewEvent], durable: Durable) {
        let mut sleepers = self.sleepers.lock();
        let before = self.durable.send_replace(durable);
        for event in events {
            for follower in sleepers.take_interested(event) {
                if let Some(alarm) = sleepers.alarms.remove(&follower) {
                    // The follower may have ended.
                    alarm.send(before).ok();
                }
            }
        }
    }

    /// The alarm gives the end of the log just before the commit that set it off. There is none if
    /// the follower has not read the whole log.
    pub(super) fn set_alarm(
        &self,
        follower: u64,
        read_to: u64,
        interests: Vec<Interest>,
    ) -> Option<oneshot::Receiver<Durable>> {
        let mut sleepers = self.sleepers.lock();
        if read_to < self.durable.borrow().global {
            return None;
        }
        for interest in interests {
            sleepers.interested.entry(interest).or_default().insert(follower);
        }
        let (alarm, rings) = oneshot::channel();
        sleepers.alarms.insert(follower, alarm);
        Some(rings)
    }

    /// For a follower that has ended.
    pub(super) fn forget(&self, follower: u64) {
        let mut sleepers = self.sleepers.lock();
        sleepers.alarms.remove(&follower);
        sleepers.interested.retain(|_, followers| {
            followers.remove(&follower);
            !followers.is_empty()
        });
    }
}

impl Sleepers {
    fn take_interested(&mut self, new: &NewEvent) -> HashSet<u64> {
        let interest = if new.seq > 1 {
            Interest::EventOf(new.run)
        } else if let Event::RunStarted { cluster: Some(cluster), .. } = &new.event {
            Interest::StartOn(cluster.clone())
        } else {
            return self.alarms.keys().copied().collect();
        };
        self.interested.remove(&interest).unwrap_or_default()
    }
}
