//! Whether a planned run finishes half-done work, so that no freeze will hold it.

use windlass_activities::hosted::etcd::replace::CheckEtcdReplace;
use windlass_activities::hosted::restore::CheckRestore;

use super::Draft;
use super::predicted::{input, predicted, results};
use crate::hosted::etcd_replace::is_half_replaced;
use crate::ovn_central::is_half_changed;

impl Draft {
    /// A dry run keeps no markers, so this asks the workflows' own tests of their first checks.
    pub fn finishes_earlier_work(&self) -> bool {
        let dry_run = &self.dry_run;
        let etcd = predicted(dry_run).find_map(|(asked, _)| input::<CheckEtcdReplace>(asked));
        let etcd = etcd.zip(results::<CheckEtcdReplace>(dry_run).next());
        let restore = results::<CheckRestore>(dry_run).next();
        self.central.as_ref().is_some_and(is_half_changed)
            || etcd.is_some_and(|(it, found)| is_half_replaced(&found.status, &it.member.name))
            || restore.is_some_and(|survey| survey.is_unfinished())
    }
}
