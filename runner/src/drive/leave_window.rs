//! A command that exits at a gate does not stay until the window closes. So its run leaves the window
//! at once, and no hook of that window stays in force.

use windlass_engine::control::Action;
use windlass_engine::{CommandId, Event, OpenRun};
use windlass_workflows::WINDOW_CLOSE;

use crate::begin::resume::{ResumeOptions, Resumed};
use crate::connect::access::ClusterAccess;
use crate::drive::session::Session;
use crate::failure::Failure;
use crate::replica::ReplicaOptions;
use crate::runner::{Runner, RunnerFuture};
use crate::steer::request::user_request;

impl Runner {
    /// If the run waits at a gate with hooks that are due at the close of its window, brings that
    /// close forward. Drive the session to run them. They run again before its next disruption.
    pub fn leave_window<'a>(
        &'a self,
        access: &'a ClusterAccess,
        run: &'a OpenRun,
    ) -> RunnerFuture<'a, Option<Session>> {
        Box::pin(async move {
            let is_at_gate = run.ended.is_none() && !run.is_suspended() && run.needs_input();
            if !is_at_gate {
                return Ok(None);
            }
            let Some(timer) = self.close_timer(run)? else {
                return Ok(None);
            };
            let options = ResumeOptions {
                run: Some(run.run.to_string()),
                replica: ReplicaOptions { defaults_to_cluster: true, ..ReplicaOptions::default() },
                ..ResumeOptions::default()
            };
            // Otherwise another worker has the run by now.
            let Resumed::Ready(mut session) = self.resume(access, &options).await? else {
                return Ok(None);
            };
            let reason = "no runner stays until the window closes".to_owned();
            let skip = Action::Skip { step: timer.to_string() };
            if let Err(failure) = session.record(&user_request(run.run, Some(reason), skip)) {
                session.close().await?;
                return Err(failure);
            }
            Ok(Some(*session))
        })
    }

    fn close_timer(&self, run: &OpenRun) -> Result<Option<CommandId>, Failure> {
        let journal = self.view()?;
        for record in journal.records_of(run.run).map_while(Result::ok) {
            if let Event::TimerStarted { command, why, .. } = record.event
                && why.as_deref() == Some(WINDOW_CLOSE)
                && run.open.contains_key(&command)
            {
                return Ok(Some(command));
            }
        }
        Ok(None)
    }
}
