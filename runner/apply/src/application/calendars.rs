//! A file's calendars, for the runs that are open already.

use std::collections::BTreeMap;

use windlass_activities::windows::Calendar;
use windlass_engine::RunId;
use windlass_runner::{ChangeAuthor, ClusterCalendar, Failure, Rescheduled, always_open};

use crate::context::ApplyContext;

const CALENDAR_OPTIONS: [&str; 3] = ["options.window", "options.windows", "options.blackout"];

/// What a file says about one cluster; `None` means any time.
#[derive(Clone)]
pub struct FileCalendar {
    pub name: String,
    /// Known if it has answered.
    pub id: Option<String>,
    pub calendar: Option<Calendar>,
}

/// By cluster id.
pub(super) type NewCalendars = BTreeMap<String, Calendar>;

/// `None` if the file no longer has the cluster.
pub(super) fn stated_for<'a>(
    stated: &'a [FileCalendar],
    cluster: &ClusterCalendar,
) -> Option<&'a FileCalendar> {
    let by_id = |one: &&FileCalendar| one.id.as_ref() == Some(&cluster.id);
    let by_name = |one: &&FileCalendar| one.id.is_none() && one.name == cluster.name;
    stated.iter().find(by_id).or_else(|| stated.iter().find(by_name))
}

/// The calendars that make these clusters work as the file says.
pub(super) fn wanted(
    stated: &[FileCalendar],
    clusters: &[ClusterCalendar],
) -> Result<NewCalendars, Failure> {
    let mut wanted = NewCalendars::new();
    for cluster in clusters {
        let Some(of_file) = stated_for(stated, cluster) else {
            continue;
        };
        let calendar = match (&of_file.calendar, &cluster.calendar) {
            (Some(calendar), _) => calendar.clone(),
            (None, Some(present)) => always_open(&present.zone)?,
            (None, None) => continue,
        };
        wanted.insert(cluster.id.clone(), calendar);
    }
    Ok(wanted)
}

/// Fails if a cluster may still work inside one of the blackouts.
pub(super) async fn send(
    context: &ApplyContext,
    run: RunId,
    wanted: NewCalendars,
    author: ChangeAuthor<'_>,
) -> Result<(), Failure> {
    if wanted.is_empty() {
        return Ok(());
    }
    let outcome = context.runner.set_calendars(run, wanted, author).await?;
    print_calendars(context, run, &outcome);
    outcome.refuse_breaches()
}

/// Says what holds after a change of calendars.
pub fn print_calendars(context: &ApplyContext, run: RunId, outcome: &Rescheduled) {
    let done = match outcome.delivery {
        Some(_) => "calendar changed",
        None => "it has this calendar already",
    };
    let title = context.runner.run_title(run);
    context.messages.info(&format!("{title}: {done}"));
    for line in &outcome.lines {
        context.messages.info(line);
    }
    let hints = context.runner.hints_by_id(run);
    for notice in &outcome.notices {
        context.messages.notice(&hints.complete(notice));
    }
}

/// For the runs that outlast their fleet. One whose calendar the file has not changed keeps what a
/// person has given it since.
pub(super) async fn send_to_lasting(
    context: &ApplyContext,
    run: RunId,
    stated: &[FileCalendar],
    author: ChangeAuthor<'_>,
) -> Result<(), Failure> {
    let state = context.runner.view()?.run(run)?.view.state;
    if state.ended.is_some() || state.cancelling {
        return Ok(());
    }
    let mut lasting = Vec::new();
    for cluster in context.runner.calendars(run)? {
        if let Some(open) = &cluster.run
            && let Some(FileCalendar { calendar, .. }) = stated_for(stated, &cluster)
            && (open.run == run || context.runner.has_changed_cluster(open.run)?)
            && context.runner.takes_file_calendar(&cluster, calendar.as_ref())?
        {
            lasting.push(cluster);
        }
    }
    send(context, run, wanted(stated, &lasting)?, author).await
}

/// A file's lines without its calendars, and without the overrides that set nothing else.
pub(super) fn other_lines(lines: &[String]) -> Vec<&str> {
    let is_calendar = |line: &str| {
        let path = line.split(':').next().unwrap_or_default();
        CALENDAR_OPTIONS.iter().any(|option| path.ends_with(option))
    };
    let lines = lines.iter().map(String::as_str);
    let others: Vec<&str> = lines.filter(|line| !is_calendar(line)).collect();
    let is_idle_override = |line: &str| {
        let entry = line.split('.').next().unwrap_or_default();
        let options = format!("{entry}.options.");
        entry.starts_with("overrides") && !others.iter().any(|one| one.starts_with(&options))
    };
    let rest = others.iter().copied();
    rest.filter(|line| !is_idle_override(line)).collect()
}
