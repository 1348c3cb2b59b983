//! A caller's change of a run's calendar. An operator may make it: more time opens a gate.

use windlass_engine::RunId;
use windlass_runner::{CalendarEdit, ChangeAuthor, Failure};

use super::worker::vouch_for_caller;
use super::{changed, missing, state_digest, within_limit};
use crate::access::{Role, RunRights};
use crate::params::Params;
use crate::tracker::Tracker;

pub(crate) struct CalendarRequest {
    edit: CalendarEdit,
    reason: String,
}

impl CalendarRequest {
    /// A field has one line for each window or blackout.
    pub(crate) fn from_form(form: &Params) -> Result<Self, Failure> {
        let lines = |name| -> Vec<String> {
            let text = form.get(name).unwrap_or_default();
            text.lines().map(str::to_owned).collect()
        };
        let reason = form.get("reason");
        let reason = reason.ok_or_else(|| missing("reschedule", "reason"))?;
        let [windows, blackouts, lifted] = ["window", "blackout", "lift_blackout"].map(lines);
        Ok(Self {
            edit: CalendarEdit::parse(&windows, &blackouts, &lifted)?,
            reason: reason.to_owned(),
        })
    }

    /// `seen` is the [`state_digest`] that the caller saw.
    pub(crate) async fn send(
        &self,
        tracker: &Tracker,
        run: RunId,
        seen: Option<&str>,
    ) -> Result<(), Failure> {
        let deliver = async {
            tracker.refresh().await;
            let current = tracker.run(run)?;
            RunRights::of(tracker, &current).require(Role::Operator)?;
            tracker.refuse_damaged(&current)?;
            if seen.is_some_and(|seen| seen != state_digest(&current)) {
                return Err(changed(&current));
            }
            let author = ChangeAuthor {
                by: &tracker.caller().name,
                reason: Some(&self.reason),
                is_operator: true,
            };
            tracker.runner().refuse_old_copy(run).await?;
            let changed = tracker.runner().reschedule(run, &self.edit, author).await?;
            vouch_for_caller(tracker, run, usize::from(changed.delivery.is_some())).await;
            tracker.refresh().await;
            Ok(())
        };
        within_limit(tracker, deliver).await
    }
}
