//! Schedules. Each is an internal run that sleeps, starts a child and continues as new.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Client, EngineError};
use crate::context::{Either, WorkflowContext};
use crate::control::Refusal;
use crate::def::WorkflowDef;
use crate::ids::RunId;
use crate::json::Json;
use crate::time::Timestamp;
use crate::workflow_error::{WorkflowError, WorkflowResult};

pub(super) const SCHEDULE: WorkflowDef<Scheduled, ()> = WorkflowDef::new("engine/schedule", 1);

/// The signal with a schedule's new settings.
const CHANGE: &str = "change";

/// When a [scheduled](Client::schedule) workflow starts. All times are UTC.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Schedule(Times);

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Times {
    Every(Duration),
    Daily {
        hour: u8,
        minute: u8,
    },
    #[cfg(feature = "cron")]
    Cron(String),
}

impl Schedule {
    /// At each multiple of a period since 1970, so an hour means on the hour. The shortest period
    /// is a millisecond.
    pub fn every(period: Duration) -> Self {
        Self(Times::Every(period))
    }

    /// Once a day.
    pub fn daily_at(hour: u8, minute: u8) -> Self {
        Self(Times::Daily { hour, minute })
    }

    /// By a cron expression such as `30 2 * * MON-FRI`. It needs the feature `cron`.
    #[cfg(feature = "cron")]
    pub fn cron(expression: &str) -> Self {
        Self(Times::Cron(expression.to_owned()))
    }

    fn next_after(&self, now: Timestamp) -> Result<Timestamp, String> {
        const MINUTE: i64 = 60_000_000;
        let on_grid = |period: i64, offset: i64| {
            let last = now.as_micros() - (now.as_micros() - offset).rem_euclid(period);
            Ok(Timestamp::from_micros(last.saturating_add(period)))
        };
        match self.0 {
            Times::Every(period) if period.as_millis() == 0 => {
                Err("its period is shorter than a millisecond".to_owned())
            }
            Times::Every(period) => {
                on_grid(i64::try_from(period.as_micros()).unwrap_or(i64::MAX), 0)
            }
            Times::Daily { hour: hour @ 0..24, minute: minute @ 0..60 } => {
                on_grid(24 * 60 * MINUTE, (i64::from(hour) * 60 + i64::from(minute)) * MINUTE)
            }
            Times::Daily { hour, minute } => {
                Err(format!("{hour}:{minute:02} is not a time of day"))
            }
            #[cfg(feature = "cron")]
            Times::Cron(ref expression) => {
                let second = chrono::SubsecRound::trunc_subsecs(now.to_datetime(), 0);
                let next = expression
                    .parse::<croner::Cron>()
                    .and_then(|cron| cron.find_next_occurrence(&second, false));
                next.map(Timestamp::from).map_err(|error| format!("cron {expression}: {error}"))
            }
        }
    }
}

/// The input of a schedule's run.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Scheduled {
    name: String,
    times: Schedule,
    workflow: String,
    input: Json,
}

impl Client {
    /// Creates or updates the named schedule, so call it at every program start. It is durable, and
    /// lasts until you [unschedule](Self::unschedule) it.
    ///
    /// Each run has the key `NAME@TIME` and the label `schedule`. Runs don't overlap: occurrences
    /// are skipped while one is open or parked. Of those missed while no engine runs, the first is
    /// caught up. A failed run does not end the schedule. A [search](Self::search) shows the
    /// schedule itself as a run of the workflow `engine/schedule`.
    pub async fn schedule<I: Serialize, O>(
        &self,
        def: &WorkflowDef<I, O>,
        name: &str,
        times: Schedule,
        input: I,
    ) -> Result<(), EngineError> {
        times
            .next_after(Timestamp::default())
            .map_err(|why| EngineError::Setup(format!("schedule {name}: {why}")))?;
        let scheduled = Scheduled {
            name: name.to_owned(),
            times,
            workflow: def.name().to_owned(),
            input: Json::of(&input)?,
        };
        loop {
            let mut start = self.start(&SCHEDULE, name, scheduled.clone()).label("schedule", name);
            start.again = true;
            if start.await?.is_new() || self.change(name, Some(&scheduled)).await? {
                return Ok(());
            }
        }
    }

    /// Removes a schedule and returns whether it existed. Its open run continues.
    pub async fn unschedule(&self, name: &str) -> Result<bool, EngineError> {
        self.change(name, None).await
    }

    async fn change(&self, name: &str, wanted: Option<&Scheduled>) -> Result<bool, EngineError> {
        match self.run(RunId::of_key(SCHEDULE.name(), name)).signal(CHANGE, &wanted).await {
            Err(EngineError::Refused(Refusal::NoSuchRun { .. } | Refusal::RunEnded { .. })) => {
                Ok(false)
            }
            reported => reported.map(|()| true),
        }
    }
}

pub(super) async fn follow(ctx: WorkflowContext, scheduled: Scheduled) -> WorkflowResult<()> {
    let due = scheduled.times.next_after(ctx.now()).map_err(WorkflowError::Failed)?;
    let mut wanted = Some(scheduled.clone());
    // Changes may have queued up; the last one wins.
    loop {
        let until = if wanted.as_ref() == Some(&scheduled) { due } else { ctx.now() };
        match ctx.race(ctx.signal(CHANGE), ctx.sleep_until(until)).await {
            Either::First(change) => wanted = change?,
            Either::Second(slept) => break slept?,
        }
    }
    let Some(wanted) = wanted else { return Ok(()) };
    if wanted == scheduled {
        let key = format!("{}@{due}", scheduled.name);
        // A failure is recorded in the child's history, and a cancellation keeps this run from
        // continuing.
        let _ = ctx.child_named::<Json>(&scheduled.workflow, &key, &scheduled.input).await;
    }
    ctx.continue_as_new(&SCHEDULE, wanted).await
}
