//! Which worker drives a run: this server's own, or another of a shared journal.

use windlass_engine::OpenRun;
use windlass_engine::journal::LockOwner;
use windlass_runner::JournalMember;

pub(crate) struct RunDrivers {
    pub(crate) own: LockOwner,
    pub(crate) member: Option<JournalMember>,
}

impl RunDrivers {
    pub(crate) fn of(&self, run: &OpenRun) -> Option<LockOwner> {
        match &self.member {
            Some(member) => member.driver_of(run),
            None => Some(self.own.clone()),
        }
    }

    pub(crate) fn is_own(&self, run: &OpenRun) -> bool {
        self.member.as_ref().is_none_or(|member| member.holds(run))
    }

    pub(crate) fn is_stalled(&self) -> bool {
        self.member
            .as_ref()
            .and_then(JournalMember::outage)
            .is_some()
    }
}
