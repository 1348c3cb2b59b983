//! Moves a cluster from a server that is cut off from it to one that is not.
//!
//! The holder publishes that it is cut off. The others then try the cluster, and publish that they
//! have reached it. In an outage of the cluster itself none does, and the holder stays.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::sync::watch;

use super::board::Reachability;
use super::member::JournalMember;

impl JournalMember {
    /// Whether the unit's holder has published that it can't reach the cluster.
    pub(crate) fn is_holder_cut_off(&self, unit: &str) -> bool {
        self.others_say(|said| said.cut_off.contains(unit))
    }

    pub(crate) fn set_reached(&self, unit: &str, is_reached: bool) {
        set(&mut self.0.reachability.lock().reached, unit, is_reached);
    }

    /// Completes once this worker has been cut off for `grace` while another reached the cluster.
    pub(crate) async fn replaceable(
        self,
        unit: String,
        mut is_cut_off: watch::Receiver<bool>,
        grace: Duration,
    ) {
        let is_reached = || self.others_say(|said| said.reached.contains(&unit));
        loop {
            let is_away = *is_cut_off.borrow_and_update();
            set(&mut self.0.reachability.lock().cut_off, &unit, is_away);
            let was_reached = is_away && is_reached();
            tokio::select! {
                biased;
                Ok(()) = is_cut_off.changed() => {}
                () = tokio::time::sleep(grace), if is_away => if was_reached && is_reached() {
                    return;
                },
                else => std::future::pending().await,
            }
        }
    }

    /// What is to be published now.
    pub(super) fn reachability(&self) -> Reachability {
        let mut own = self.0.reachability.lock();
        own.cut_off.retain(|unit| self.held(unit).is_some());
        own.reached.retain(|unit| self.is_holder_cut_off(unit));
        own.clone()
    }

    fn others_say(&self, says: impl Fn(&Reachability) -> bool) -> bool {
        let own = self.notice_key();
        let board = self.0.board.borrow();
        let mut others = board.notices.iter().filter(|(key, _)| **key != own);
        others.any(|(_, notice)| notice.is_server && says(&notice.reachability))
    }
}

fn set(units: &mut BTreeSet<String>, unit: &str, is_among: bool) {
    if is_among {
        units.insert(unit.to_owned());
    } else {
        units.remove(unit);
    }
}
