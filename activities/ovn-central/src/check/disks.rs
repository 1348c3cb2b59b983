//! Nodes whose disk is nearly full. ovn-central tolerates their taint, so nothing else notices.

use windlass_cluster::views::{Conditions as _, View as _};

use super::lists::named;
use super::{CentralReport, DISK_PRESSURE};
use crate::observe::CentralObservation;

impl CentralReport {
    /// A full disk never keeps its own member from leaving.
    ///
    /// upstream: central-full-disk
    pub(super) fn check_disks(&mut self, look: &CentralObservation) {
        for address in self.members_afterwards() {
            let node = named(address, look).filter(|it| it.holds("DiskPressure").is_some());
            let Some(node) = node else { continue };
            let line = format!(
                "node {} has disk pressure: a database on a full disk stops, and may not start \
                 again; free space there first",
                node.name()
            );
            self.check_ids.insert(line.clone(), DISK_PRESSURE.to_owned());
            self.blockers.push(line);
        }
    }
}
