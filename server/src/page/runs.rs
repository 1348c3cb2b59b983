//! All runs, newest first, with filters in the address.

use std::collections::BTreeSet;
use std::time::Duration;

use maud::{Html, html};
use windlass_engine::{OpenRun, RunStatus};
use windlass_history::report::format::{self, parse_duration};
use windlass_history::report::list;
use windlass_history::report::progress::purpose_of;
use windlass_history::run::labels;
use windlass_runner::{Failure, is_named};

use super::layout::PageContent;
use super::{text, widgets};
use crate::params::Params;
use crate::tracker::{TrackedRun, Tracker};

const PER_PAGE: usize = 100;

const FILTERS: [&str; 5] = ["q", "state", "cluster", "workflow", "since"];

const STATES: [(&str, &str); 10] = [
    ("open", "open"),
    ("needs-person", "needs a person"),
    ("running", "running"),
    ("waiting", "waiting"),
    ("paused", "paused"),
    ("parked", "parked"),
    ("completed", "completed"),
    ("failed", "failed"),
    ("cancelled", "cancelled"),
    ("unreverted", "has changes to revert"),
];

struct RunEntry<'a> {
    state: &'a OpenRun,
    cluster: String,
    /// `None` for a run that has ended.
    tracked: Option<&'a TrackedRun>,
}

struct RunsQuery<'a> {
    words: Option<String>,
    state: Option<&'a str>,
    cluster: Option<&'a str>,
    workflow: Option<&'a str>,
    since: Option<Duration>,
}

pub(super) fn content(tracker: &Tracker, query: &Params) -> Result<PageContent, Failure> {
    let filter = RunsQuery::parse(query)?;
    let open = tracker.open();
    let ended = tracker.ended();
    let open = open.iter().map(|run| RunEntry {
        state: run.state(),
        cluster: run.cluster.clone(),
        tracked: Some(run),
    });
    let ended = ended.iter().map(|state| RunEntry {
        state,
        cluster: tracker.runner().run_label(state),
        tracked: None,
    });
    let mut runs: Vec<RunEntry<'_>> = open.chain(ended).collect();
    let form = filters(query, &runs);
    runs.retain(|run| filter.matches(tracker, run));
    runs.sort_by_key(|run| std::cmp::Reverse((run.state.started_at, run.state.run)));
    let pages = runs.len().div_ceil(PER_PAGE).max(1);
    let page = widgets::number(query, "page")?.unwrap_or(1).clamp(1, pages);
    let link = |page: usize| widgets::address_with(query, &FILTERS, "page", page);
    let links = [
        ("Newer", (page > 1).then(|| link(page - 1))),
        ("Older", (page < pages).then(|| link(page + 1))),
    ];
    let body = html! {
        header.heading { h1 { "Runs" } }
        (form)
        @if runs.is_empty() {
            section.card.empty { h2 { "No run matches" } p { a href="/runs" { "Show all runs" } } }
        } @else {
            ul #runs.card.rows {
                li.headings {
                    @for name in ["Run", "State", "Started", "Now, or when it ended"] { span { (name) } }
                }
                @for run in runs.iter().skip((page - 1) * PER_PAGE).take(PER_PAGE) {
                    @match run.tracked {
                        Some(open) => (widgets::open_line(tracker, open)),
                        None => (widgets::ended_line(tracker, run.state)),
                    }
                }
            }
            (widgets::pager(&format::count(runs.len(), "run"), links))
        }
    };
    Ok(PageContent::new("Runs", body))
}

fn filters(query: &Params, runs: &[RunEntry<'_>]) -> Html {
    let select = |label: &str, name: &str, values: Vec<&str>| {
        let values: BTreeSet<&str> = values.into_iter().chain(query.get(name)).collect();
        let labels: Vec<String> = values.iter().map(|value| text::verbatim(value)).collect();
        let labels = labels.iter().map(String::as_str);
        let choices: Vec<(&str, &str)> = values.into_iter().zip(labels).collect();
        widgets::select(label, name, query, &choices)
    };
    let clusters = runs.iter().map(|run| run.cluster.as_str()).collect();
    let workflows = runs.iter().map(|run| run.state.workflow.as_str()).collect();
    html! {
        form #filters.filters role="search" action="/runs" {
            (widgets::search_field(query))
            (widgets::select("State", "state", query, &STATES))
            (select("Cluster", "cluster", clusters))
            (select("Workflow", "workflow", workflows))
            (select("Active in the last", "since", vec!["12h", "30d", "7d"]))
            button { "Filter" }
        }
    }
}

impl<'a> RunsQuery<'a> {
    fn parse(query: &'a Params) -> Result<Self, Failure> {
        let since = query.get("since").map(parse_duration).transpose();
        Ok(Self {
            words: query.get("q").map(str::to_lowercase),
            state: widgets::choice(query, "state", &STATES)?,
            cluster: query.get("cluster"),
            workflow: query.get("workflow"),
            since: since.map_err(|why| Failure::usage(why, "correct `since` in the address"))?,
        })
    }

    fn matches(&self, tracker: &Tracker, run: &RunEntry<'_>) -> bool {
        let state = run.state;
        let is_recent = |since: Duration| {
            let clock = tracker.runner().clock_of(state.cluster.as_deref());
            clock.now().since(state.last_at) <= since
        };
        let has_words = |words: &String| {
            let step = list::step(state).unwrap_or_default();
            let all = format!(
                "{} {} {} {} {step}",
                state.run,
                run.cluster,
                labels::reason(state).unwrap_or_default(),
                purpose_of(state)
            );
            let all = all.to_lowercase();
            words.split_whitespace().all(|word| all.contains(word))
        };
        self.state.is_none_or(|wanted| run.is_in(tracker, wanted))
            && self.cluster.is_none_or(|cluster| cluster == run.cluster || is_named(state, cluster))
            && self.workflow.is_none_or(|name| name == state.workflow)
            && self.since.is_none_or(is_recent)
            && self.words.as_ref().is_none_or(has_words)
    }
}

impl RunEntry<'_> {
    fn is_in(&self, tracker: &Tracker, wanted: &str) -> bool {
        let is_open = self.tracked.is_some();
        match wanted {
            "open" => is_open,
            "needs-person" => tracker
                .followed(self.state.run)
                .is_some_and(|run| tracker.details(&run).need().is_some()),
            "unreverted" => !self.state.held.is_empty(),
            "paused" => is_open && self.state.paused.is_some(),
            "parked" => is_open && self.state.parked.is_some(),
            status => RunStatus::of(self.state).as_str() == status,
        }
    }
}
