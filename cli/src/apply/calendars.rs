//! A file's calendars, for the runs that are open already.

use std::collections::BTreeMap;

use windlass_activities::windows::Calendar;
use windlass_engine::RunId;
use windlass_runner::{ChangeAuthor, ClusterCalendar, Failure, always_open};

use crate::app::App;
use crate::steer;

const CALENDAR_OPTIONS: [&str; 3] = ["options.window", "options.windows", "options.blackout"];

/// What a file says about one cluster; `None` means any time.
#[derive(Clone)]
pub(crate) struct FileCalendar {
    pub(crate) name: String,
    /// Known if it has answered.
    pub(crate) id: Option<String>,
    pub(crate) calendar: Option<Calendar>,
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
    (stated.iter().find(by_id)).or_else(|| stated.iter().find(by_name))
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
    app: &App,
    run: RunId,
    wanted: NewCalendars,
    author: ChangeAuthor<'_>,
) -> Result<(), Failure> {
    if wanted.is_empty() {
        return Ok(());
    }
    let outcome = app.runner.set_calendars(run, wanted, author).await?;
    steer::print_calendars(app, run, &outcome);
    outcome.refuse_breaches()
}

/// For the runs that outlast their fleet. One whose calendar the file has not changed keeps what a
/// person has given it since.
pub(super) async fn send_to_lasting(
    app: &App,
    run: RunId,
    stated: &[FileCalendar],
    author: ChangeAuthor<'_>,
) -> Result<(), Failure> {
    let state = app.runner.view()?.run(run)?.view.state;
    if state.ended.is_some() || state.cancelling {
        return Ok(());
    }
    let mut lasting = Vec::new();
    for cluster in app.runner.calendars(run)? {
        if let Some(open) = &cluster.run
            && let Some(FileCalendar { calendar, .. }) = stated_for(stated, &cluster)
            && (open.run == run || app.runner.has_changed_cluster(open.run)?)
            && app
                .runner
                .takes_file_calendar(&cluster, calendar.as_ref())?
        {
            lasting.push(cluster);
        }
    }
    send(app, run, wanted(stated, &lasting)?, author).await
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
