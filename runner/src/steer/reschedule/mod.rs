//! Changes the calendar of an open run, or of all clusters of a fleet.
//!
//! An open run gets a signal, and its workflow asks for approval if that adds time. A fleet records
//! the newest calendar of each cluster, for the runs that it has yet to start.

mod edit;
mod outcome;
mod present;

use std::collections::BTreeMap;

use serde::Serialize;
use windlass_activities::windows::Calendar;
use windlass_engine::control::{Action, Refusal, Request};
use windlass_engine::{OpenRun, RunId, Timestamp};
use windlass_history::run::calendar::{adds_time, calendar_in, calendar_of};
use windlass_history::run::kind::RunKind;
use windlass_history::run::plan_signal::FILE_SIGNAL;
use windlass_workflows::fleet::{
    AppliedFile, CALENDARS_SIGNAL, FleetCalendars, FleetMember, MemberState,
};

use self::present::{Origin, applied_calendar_in, calendar_signal_from};
use crate::approval::awaits_hold;
use crate::failure::Failure;
use crate::fleet::{FleetWord, awaits_plan};
use crate::inspect::labels::RunLabels;
use crate::journal::StartLock;
use crate::plan::always_open;
use crate::runner::{Runner, RunnerFuture};
use crate::steer::request::{SentRequest, user_request};

pub use edit::CalendarEdit;
pub use outcome::Rescheduled;
pub use present::under_way;
pub(crate) use present::{calendar_signal, inherited_calendar};

/// A cluster on which a run or its fleet has work left.
#[derive(Clone, Debug)]
pub struct ClusterCalendar {
    pub name: String,
    pub id: String,
    /// `None` if its turn has not come.
    pub run: Option<OpenRun>,
    /// The newest; `None` means any time.
    pub calendar: Option<Calendar>,
    /// The one that its plan was made with.
    pub planned: Option<Calendar>,
    /// Those that its fleet has recorded for its next run.
    recorded: Vec<Calendar>,
}

/// Who changes a calendar, and why.
#[derive(Clone, Copy)]
pub struct ChangeAuthor<'a> {
    pub by: &'a str,
    pub reason: Option<&'a str>,
    /// Whether a server has checked this person's role.
    pub is_operator: bool,
}

/// By cluster id.
type NewCalendars = BTreeMap<String, Calendar>;

impl Runner {
    /// The clusters of an open run or fleet.
    pub fn calendars(&self, run: RunId) -> Result<Vec<ClusterCalendar>, Failure> {
        let state = self.state_of(run)?;
        if state.ended.is_some() {
            return Err(Refusal::RunEnded { run }.into());
        }
        if state.cancelling {
            let message = format!("run {run:#} is being cancelled, and starts no more work");
            return Err(Failure::usage(message, "give the next run its calendar"));
        }
        if !takes_signals(&state) {
            let message = format!("the start of run {run:#} is not complete");
            return Err(Failure::usage(message, "retry"));
        }
        if RunKind::of(&state) != RunKind::Fleet {
            let name = self.run_label(&state);
            return Ok(vec![ClusterCalendar::of_run(name, state)]);
        }
        let word = self.fleet_word(run)?;
        let read = self.view()?.open_runs();
        let going_on = read.runs.into_iter();
        let going_on = going_on.filter(|one| !one.cancelling && takes_signals(one));
        let mut open: BTreeMap<RunId, OpenRun> = going_on.map(|one| (one.run, one)).collect();
        let progress = &word.history.progress;
        let mut clusters = Vec::new();
        for ((_, planned), member) in progress.input.members().zip(&progress.members) {
            let name = planned.name.clone();
            if let Some(child) = member.run.and_then(|child| open.remove(&child)) {
                clusters.push(ClusterCalendar::of_run(name, child));
            } else if member.state != MemberState::Done {
                clusters.push(ClusterCalendar {
                    name,
                    id: planned.id.clone(),
                    run: None,
                    calendar: recorded_calendar(&word, planned),
                    planned: calendar_in(&planned.input.to_value()),
                    recorded: word.history.calendars_of(&planned.name).to_vec(),
                });
            }
        }
        Ok(clusters)
    }

    /// Edits the calendar of each cluster. Safe to repeat.
    pub fn reschedule<'a>(
        &'a self,
        run: RunId,
        edit: &'a CalendarEdit,
        author: ChangeAuthor<'a>,
    ) -> RunnerFuture<'a, Rescheduled> {
        Box::pin(self.change_calendars(run, author, Origin::Other, move |clusters| {
            edit.refuse_past(self.clock_of_run(&self.state_of(run)?).now())?;
            edit.check(clusters.iter().filter_map(|one| one.calendar.as_ref()))?;
            let mut wanted = NewCalendars::new();
            for cluster in clusters {
                let calendar = edit.applied_to(cluster.calendar.as_ref())?;
                wanted.extend(calendar.map(|calendar| (cluster.id.clone(), calendar)));
            }
            Ok(wanted)
        }))
    }

    /// Gives these clusters, by id, the calendars of their file. Safe to repeat.
    pub fn set_calendars<'a>(
        &'a self,
        run: RunId,
        wanted: BTreeMap<String, Calendar>,
        author: ChangeAuthor<'a>,
    ) -> RunnerFuture<'a, Rescheduled> {
        Box::pin(self.change_calendars(run, author, Origin::File, move |_| Ok(wanted)))
    }

    /// Whether a cluster's run is to get `stated`, the calendar of its file; `None` means any time.
    /// What a person has given the run stays for as long as the file's calendar is unchanged.
    pub fn takes_file_calendar(
        &self,
        cluster: &ClusterCalendar,
        stated: Option<&Calendar>,
    ) -> Result<bool, Failure> {
        let Some(applied) = self.applied_calendar(cluster)? else {
            return Ok(stated != cluster.planned.as_ref());
        };
        let is_unchanged = match stated {
            Some(stated) => *stated == applied,
            None => always_open(&applied.zone)? == applied,
        };
        // Setting it again repeats the check for work inside its blackouts.
        Ok(!is_unchanged || cluster.calendar == Some(applied))
    }

    /// The last calendar that a cluster's run has got from its file since its start.
    fn applied_calendar(&self, cluster: &ClusterCalendar) -> Result<Option<Calendar>, Failure> {
        let Some(run) = &cluster.run else {
            return Ok(None);
        };
        let mut last = None;
        for record in self.view()?.records_of(run.run) {
            last = applied_calendar_in(&record?).or(last);
        }
        Ok(last)
    }

    /// Records that an open run has the calendars of this version of its file.
    pub fn record_file<'a>(
        &'a self,
        run: RunId,
        file: &'a AppliedFile,
        by: &'a str,
    ) -> RunnerFuture<'a, ()> {
        #[derive(Serialize)]
        struct AppliedAgain<'a> {
            file: &'a AppliedFile,
            #[serde(flatten)]
            labels: RunLabels,
        }
        Box::pin(async move {
            let labels = RunLabels::applied_again();
            let signal = present::signal(FILE_SIGNAL, &AppliedAgain { file, labels })?;
            let state = self.state_of(run)?;
            self.send_as(by, &state, signal).await.map(drop)
        })
    }

    async fn change_calendars(
        &self,
        run: RunId,
        author: ChangeAuthor<'_>,
        origin: Origin,
        choose: impl FnOnce(&[ClusterCalendar]) -> Result<NewCalendars, Failure>,
    ) -> Result<Rescheduled, Failure> {
        if self.etcd()?.is_none() {
            // Before the lock, which would add a file to it.
            windlass_engine::journal::refuse_newer(self.journal_dir()?)?;
        }
        // Of two changes at once, the second must start from the result of the first.
        let _turn = StartLock::take(self.journal_dir()?).await?;
        let _shared_turn = self.claim_start().await?;
        let before = self.calendars(run)?;
        let wanted = choose(&before)?;
        let state = self.state_of(run)?;
        let is_freeze = before.iter().all(|one| {
            let new = wanted.get(&one.id);
            new.is_none_or(|new| one.is_only_blacked_out_by(new))
        });
        // A freeze is a stop, and so never waits for a token.
        let mut operator = None;
        if !is_freeze && !author.is_operator {
            operator = self.operator_under_rule(&state)?;
        }
        let by = operator.as_deref().unwrap_or(author.by);
        let author = ChangeAuthor { by, ..author };
        // The open runs come first, since they are the nearest to a disruption.
        let mut sent = self.send_calendars(&before, &wanted, author, origin).await?;
        for (fleet, word) in self.fleets_of(&state)? {
            let mut changes =
                FleetCalendars { groups: Vec::new(), reason: author.reason.map(str::to_owned) };
            for (_, member) in word.history.progress.input.members() {
                if let Some(calendar) = wanted.get(&member.id)
                    && recorded_calendar(&word, member).as_ref() != Some(calendar)
                {
                    changes.add(&member.name, calendar);
                }
            }
            if !changes.groups.is_empty() {
                let signal = present::signal(CALENDARS_SIGNAL, &changes)?;
                sent.push(self.send_as(author.by, &fleet, signal).await?);
            }
        }
        // A fleet on another machine may have started a run in the meantime.
        let mut clusters = self.calendars(run)?;
        clusters.retain(|one| wanted.contains_key(&one.id));
        sent.extend(self.send_calendars(&clusters, &wanted, author, origin).await?);
        for cluster in &mut clusters {
            cluster.calendar = wanted.get(&cluster.id).cloned();
        }
        self.confirm_decisions(&sent).await;
        let deliveries: Vec<_> = sent.iter().map(|request| request.delivery).collect();
        self.rescheduled(&state, clusters, &deliveries)
    }

    async fn send_calendars(
        &self,
        clusters: &[ClusterCalendar],
        wanted: &NewCalendars,
        author: ChangeAuthor<'_>,
        origin: Origin,
    ) -> Result<Vec<SentRequest>, Failure> {
        let mut sent = Vec::new();
        for cluster in clusters {
            let Some((run, calendar)) = cluster.run.as_ref().zip(wanted.get(&cluster.id)) else {
                continue;
            };
            let mut is_known = cluster.calendar.as_ref() == Some(calendar);
            // A calendar that was given by hand, and then copied into the file, becomes the file's.
            if is_known && origin == Origin::File {
                let applied = self.applied_calendar(cluster)?;
                is_known = applied.as_ref().or(cluster.planned.as_ref()) == Some(calendar);
            }
            if is_known {
                continue;
            }
            let signal = calendar_signal_from(origin, calendar, author.reason)?;
            match self.send_as(author.by, run, signal).await {
                Ok(request) => sent.push(request),
                Err(failure) if self.state_of(run.run)?.ended.is_none() => return Err(failure),
                // It has just ended.
                Err(_) => {}
            }
        }
        Ok(sent)
    }

    /// The run itself if it is a fleet, and else the open fleets that wait for it. They would
    /// otherwise start the cluster's next run with the old calendar.
    fn fleets_of(&self, run: &OpenRun) -> Result<Vec<(OpenRun, FleetWord)>, Failure> {
        if RunKind::of(run) == RunKind::Fleet {
            return Ok(vec![(run.clone(), self.fleet_word(run.run)?)]);
        }
        let mut fleets = Vec::new();
        for fleet in self.view()?.open_runs().runs {
            if RunKind::of(&fleet) == RunKind::Fleet && !fleet.cancelling && takes_signals(&fleet) {
                let word = self.fleet_word(fleet.run)?;
                if word.member_of(run.run).is_some() {
                    fleets.push((fleet, word));
                }
            }
        }
        Ok(fleets)
    }

    fn fleet_word(&self, fleet: RunId) -> Result<FleetWord, Failure> {
        let word = FleetWord::read(self.view()?.records_of(fleet).map_while(Result::ok));
        word.ok_or_else(|| {
            Failure::usage(
                format!("the input of fleet {fleet:#} can't be read"),
                "use the build that started it",
            )
        })
    }

    async fn send_as(&self, by: &str, run: &OpenRun, what: Action) -> Result<SentRequest, Failure> {
        let request = Request { by: by.to_owned(), ..user_request(run.run, None, what) };
        self.send_unconfirmed(request, &self.clock_of_run(run)).await
    }
}

impl ClusterCalendar {
    fn of_run(name: String, run: OpenRun) -> Self {
        Self {
            name,
            id: run.cluster.clone().unwrap_or_default(),
            calendar: calendar_of(&run),
            planned: calendar_in(&run.input.to_value()),
            run: Some(run),
            recorded: Vec::new(),
        }
    }

    /// Whether the newest calendar differs from the planned one in more than its blackouts.
    pub fn has_new_windows(&self) -> bool {
        windows_of(self.calendar.as_ref()) != windows_of(self.planned.as_ref())
    }

    /// Whether `other` is the newest calendar, at most with more blackouts.
    fn is_only_blacked_out_by(&self, other: &Calendar) -> bool {
        let mut blackouts = self.calendar.iter().flat_map(|it| &it.blackouts);
        windows_of(self.calendar.as_ref()) == windows_of(Some(other))
            && blackouts.all(|it| other.blackouts.contains(it))
    }

    /// Whether `other` allows work at some time at which the newest calendar does not.
    pub fn gains_time(&self, other: &Calendar, now: Timestamp) -> bool {
        adds_time(other, self.calendar.as_ref(), now)
    }
}

/// `None` for a calendar that names no windows.
fn windows_of(calendar: Option<&Calendar>) -> Option<Calendar> {
    let calendar = calendar.filter(|it| !it.has_only_blackouts())?;
    Some(Calendar { blackouts: Vec::new(), ..calendar.clone() })
}

/// Workers tell an incomplete start by its number of events.
fn takes_signals(run: &OpenRun) -> bool {
    !awaits_plan(run) && !awaits_hold(run)
}

fn recorded_calendar(word: &FleetWord, member: &FleetMember) -> Option<Calendar> {
    let changed = word.history.calendars_of(&member.name).last().cloned();
    changed.or_else(|| calendar_in(&member.input.to_value()))
}
