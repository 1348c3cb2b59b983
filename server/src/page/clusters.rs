//! All clusters, by version.

use std::cmp::Reverse;

use maud::{Html, html};
use windlass_engine::RunId;
use windlass_history::report::{format, list};
use windlass_history::run::kind::is_watch;
use windlass_runner::Failure;

use super::fleet::colour;
use super::glance::StateLabel;
use super::layout::PageContent;
use super::times::ClusterTime;
use super::widgets::{self, NAME_WIDTH};
use super::{freezes, text};
use crate::clusters::{self, KnownCluster};
use crate::params::Params;
use crate::tracker::Tracker;

const PER_PAGE: usize = 100;
const TEXT_WIDTH: usize = 160;
const FILTERS: [&str; 3] = ["q", "state", "version"];
const UNKNOWN: &str = "unknown";

const STATES: [(&str, &str); 3] =
    [("needs-person", "needs a person"), ("open", "has an open run"), ("idle", "has no open run")];

pub(super) fn content(tracker: &Tracker, query: &Params) -> Result<PageContent, Failure> {
    let state = widgets::choice(query, "state", &STATES)?;
    let mut all = clusters::all(tracker);
    all.sort_by_cached_key(|one| (Reverse(order(one.release())), version(one).to_owned()));
    let waiting = all.iter().filter(|one| one.needs_person()).count();
    let found: Vec<&KnownCluster> = all.iter().filter(|one| matches(one, state, query)).collect();
    let pages = found.len().div_ceil(PER_PAGE).max(1);
    let page = widgets::number(query, "page")?.unwrap_or(1).clamp(1, pages);
    let shown = found.chunks(PER_PAGE).nth(page - 1).unwrap_or_default();
    let link = |page: usize| widgets::address_with(query, &FILTERS, "page", page);
    let links = [
        ("Previous", (page > 1).then(|| link(page - 1))),
        ("Next", (page < pages).then(|| link(page + 1))),
    ];
    let body = html! {
        header #heading.heading {
            h1 { "Clusters" }
            @if waiting > 0 {
                a.state.amber href="/clusters?state=needs-person" {
                    (waiting) @if waiting == 1 { " needs a person" } @else { " need a person" }
                }
            }
        }
        @if all.is_empty() {
            section.card.empty {
                h2 { "No cluster is known yet" }
                p { "A cluster appears here with its first run, or with a fleet that includes it." }
            }
        } @else {
            (filters(&all, query))
            @for group in shown.chunk_by(|a, b| a.release() == b.release()) {
                (section(tracker, group))
            }
            (widgets::pager(&format::count(found.len(), "cluster"), links))
            p.more { "A version is what the cluster's runs last saw." }
        }
    };
    Ok(PageContent::new("Clusters", body))
}

fn version(cluster: &KnownCluster) -> &str {
    cluster.release().unwrap_or(UNKNOWN)
}

/// Puts 4.9 before 4.10.
fn order(release: Option<&str>) -> Option<Vec<u64>> {
    let numbers = release?.split(['.', '-']).map_while(|part| part.parse().ok());
    Some(numbers.collect())
}

fn matches(cluster: &KnownCluster, state: Option<&str>, query: &Params) -> bool {
    let has_words = |words: &str| {
        let all = [cluster.title(), cluster.name(), &cluster.id, version(cluster)];
        let all = all.join(" ").to_lowercase();
        words.to_lowercase().split_whitespace().all(|word| all.contains(word))
    };
    let is_in = |state| match state {
        "needs-person" => cluster.needs_person(),
        _ => cluster.open.is_some() == (state == "open"),
    };
    state.is_none_or(is_in)
        && query.get("version").is_none_or(|wanted| wanted == version(cluster))
        && query.get("q").is_none_or(has_words)
}

fn filters(all: &[KnownCluster], query: &Params) -> Html {
    let chosen = query.get("version");
    let address = |version: &str| {
        let mut address = form_urlencoded::Serializer::new(String::new());
        format!("/clusters?{}", address.append_pair("version", version).finish())
    };
    html! {
        nav #versions.versions aria-label="Versions" {
            a.button href="/clusters" aria-current=[chosen.is_none().then_some("true")] {
                "all" small { (all.len()) }
            }
            @for group in all.chunk_by(|a, b| a.release() == b.release()) {
                @let version = version(&group[0]);
                a.button href=(address(version)) aria-current=[(chosen == Some(version)).then_some("true")] {
                    (text::line(version, 20)) small { (group.len()) }
                }
            }
        }
        form #filters.filters role="search" action="/clusters" {
            (widgets::search_field(query))
            (widgets::select("State", "state", query, &STATES))
            @if let Some(version) = chosen { input type="hidden" name="version" value=(version); }
            button { "Filter" }
        }
    }
}

/// The clusters of one version.
fn section(tracker: &Tracker, group: &[&KnownCluster]) -> Html {
    html! {
        section {
            h2 { "Version " (text::line(version(group[0]), NAME_WIDTH)) }
            ul.card.rows {
                li.member.names aria-hidden="true" {
                    @for name in ["Cluster", "State", "Run", "Next window", "Version seen"] { span { (name) } }
                }
                @for cluster in group { (row(tracker, cluster)) }
            }
        }
    }
}

fn row(tracker: &Tracker, cluster: &KnownCluster) -> Html {
    let idle = || ClusterTime::at(cluster.now());
    let time = cluster.active().map_or_else(idle, ClusterTime::of);
    let (run, state, doing) = activity(tracker, cluster);
    html! {
        li.member {
            a href=[run.map(|run| format!("/runs/{run}"))] data-nav {
                (text::line(cluster.title(), NAME_WIDTH))
                @if cluster.hosted.is_some() { small { "on " (text::line(cluster.name(), NAME_WIDTH)) } }
            }
            (state)
            p {
                (text::line(&doing, TEXT_WIDTH))
                @if let Some(need) = cluster.need(tracker) { br; b { (text::line(&need, TEXT_WIDTH)) } }
                @if cluster.open.as_ref().is_none_or(|run| is_watch(run.state())) {
                    @for freeze in freezes::seen_on(tracker, &cluster.id) { br; b { (freeze) } }
                }
            }
            small data-label="Window:" { (window(cluster, &time)) }
            small data-label="Version seen" {
                @if let Some((_, at)) = &cluster.version { (time.age(*at)) " ago" }
            }
        }
    }
}

/// The run to look at, its state, and what it is about.
fn activity(tracker: &Tracker, cluster: &KnownCluster) -> (Option<RunId>, Html, String) {
    let to = cluster.target.as_ref().map(|target| format!(" to {target}"));
    let to = to.unwrap_or_default();
    match (&cluster.open, &cluster.fleet, &cluster.last) {
        (Some(open), ..) => {
            let run = open.state();
            let step = list::step_in(&open.watched.view).filter(|_| !cluster.needs_person());
            let step = step.map_or_default(|step| format!(": {step}"));
            (
                Some(run.run),
                html! { (StateLabel::of_details(&tracker.details(open))) },
                format!("{}{to}{step}", run.workflow),
            )
        }
        (None, Some((fleet, row)), _) => (
            Some(fleet.state().run),
            html! { span class={ "state " (colour(row.state)) } { (row.state.as_str()) } },
            format!("in fleet {}, wave {}", fleet.cluster, row.wave),
        ),
        (None, None, Some(last)) => (
            Some(last.run),
            html! { (StateLabel::of_any(tracker, last)) },
            format!("last run: {}{to}", last.workflow),
        ),
        (None, None, None) => (None, html! { span {} }, "no run yet".to_owned()),
    }
}

fn window(cluster: &KnownCluster, time: &ClusterTime) -> Html {
    html! {
        @match cluster.next_window() {
            Some((_, window)) if window.is_endless(time.now) => { "any time" }
            Some((_, window)) if window.begins <= time.now => {
                "open, ends in " (time.countdown(window.ends))
            }
            Some((calendar, window)) => {
                time datetime=(window.begins) { (text::shown(&calendar.local_text(window.begins))) }
            }
            None => { @if cluster.active().is_some_and(|run| !is_watch(run.state())) { "any time" } }
        }
    }
}
