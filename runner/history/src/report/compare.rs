//! Two runs side by side.

use std::time::Duration;

use serde::Serialize;
use windlass_engine::view::RunView;
use windlass_engine::{Event, Record};

use crate::local_time;
use crate::report::cause::rough;
use crate::report::cluster_history::ClusterHistory;
use crate::report::columns::columns;
use crate::report::list;

/// The table has the operators of a hop whose times differ most, and by at least this much.
const NOTABLE_OPERATORS: usize = 3;
const NOTABLE_SECONDS: u64 = 5 * 60;

/// The figures of two runs. Its JSON is a public contract.
#[derive(Serialize)]
pub struct Comparison {
    run: String,
    other: String,
    figures: Vec<ComparedFigure>,
}

#[derive(Serialize)]
struct ComparedFigure {
    /// What it is about: `run`, `hop 1`, `pool worker`.
    of: String,
    name: String,
    run: Option<Figure>,
    other: Option<Figure>,
}

#[derive(Clone, Serialize)]
struct Figure {
    text: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    seconds: Option<u64>,
    /// Whether it is the time of one operator.
    #[serde(skip)]
    is_of_operator: bool,
}

/// One run's figures, in order, each with what it is about and its name.
#[derive(Default)]
struct Figures(Vec<(String, String, Figure)>);

impl Comparison {
    /// `None` unless both begin with the start of a run.
    pub fn of(run: &[Record], other: &[Record]) -> Option<Self> {
        let mut figures: Vec<ComparedFigure> = Vec::new();
        for (is_other, records) in [(false, run), (true, other)] {
            for (of, name, figure) in Figures::of(records)?.0 {
                let is_same = |known: &ComparedFigure| known.of == of && known.name == name;
                let index = figures.iter().position(is_same).unwrap_or_else(|| {
                    let last = figures.iter().rposition(|known| known.of == of);
                    let index = last.map_or(figures.len(), |last| last + 1);
                    let empty = ComparedFigure { of, name, run: None, other: None };
                    figures.insert(index, empty);
                    index
                });
                let row = &mut figures[index];
                *(if is_other { &mut row.other } else { &mut row.run }) = Some(figure);
            }
        }
        Some(Self {
            run: run.first()?.run.to_string(),
            other: other.first()?.run.to_string(),
            figures,
        })
    }

    pub fn table(&self) -> String {
        let short = |id: &str| id[id.len().saturating_sub(8)..].to_owned();
        let header = ["", "", &short(&self.run), &short(&self.other), "DIFFERENCE"];
        let mut rows = vec![header.map(str::to_owned)];
        let mut previous = "";
        for row in self.figures.iter().filter(|row| self.is_notable(row)) {
            let is_first = std::mem::replace(&mut previous, &row.of) != row.of;
            let [run, other] = [&row.run, &row.other]
                .map(|figure| figure.as_ref().map_or("-", |figure| &figure.text).to_owned());
            let of = if is_first { &row.of[..] } else { "" };
            rows.push([of.to_owned(), row.name.clone(), run, other, row.difference()]);
        }
        columns(&rows, None)
    }

    fn is_notable(&self, row: &ComparedFigure) -> bool {
        let rivals =
            self.figures.iter().filter(|other| other.of == row.of && other.is_of_operator());
        let ahead = rivals.filter(|other| other.distance() > row.distance());
        !row.is_of_operator()
            || (row.distance() >= NOTABLE_SECONDS && ahead.count() < NOTABLE_OPERATORS)
    }
}

impl ComparedFigure {
    fn is_of_operator(&self) -> bool {
        self.run.iter().chain(&self.other).any(|figure| figure.is_of_operator)
    }

    fn seconds(&self) -> Option<(u64, u64)> {
        Some((self.run.as_ref()?.seconds?, self.other.as_ref()?.seconds?))
    }

    fn distance(&self) -> u64 {
        self.seconds().map_or(0, |(run, other)| run.abs_diff(other))
    }

    /// How much longer the first run took.
    fn difference(&self) -> String {
        let seconds = self.seconds().filter(|(run, other)| run != other);
        seconds.map_or_else(String::new, |(run, other)| {
            let sign = if run > other { '+' } else { '-' };
            format!("{sign}{}", rough(Duration::from_secs(self.distance())))
        })
    }
}

impl Figures {
    fn of(records: &[Record]) -> Option<Self> {
        let view = RunView::fold(records)?;
        let state = &view.state;
        let history = ClusterHistory::of(records);
        let has_failed = |record: &&Record| {
            matches!(
                record.event,
                Event::ActivityRetryScheduled { .. } | Event::ActivityFailed { .. }
            )
        };
        let mut figures = Self::default();
        figures.text("run", "workflow", list::subject(state));
        figures.text("run", "state", view.status().as_str());
        figures.text("run", "started", local_time::moment(state.started_at));
        let took = view.ended_at.map(|end| end.since(state.started_at));
        figures.length("run", "took", took);
        let failures = records.iter().filter(has_failed).count();
        figures.text("run", "failed attempts", failures.to_string());
        figures.add_hops(&history);
        figures.add_pools(&history);
        Some(figures)
    }

    fn add_hops(&mut self, history: &ClusterHistory) {
        for (number, hop) in (1..).zip(&history.hops) {
            let of = &format!("hop {number}");
            self.text(of, "versions", hop.title());
            self.length(of, "took", hop.took());
            if let Some((slowest, took)) = hop.slowest() {
                let text = format!("{} ({})", rough(took), slowest.operator);
                self.ranked(of, "slowest operator", text, took, hop.among_timed());
            }
            for one in &hop.operators {
                let Some(took) = one.took() else { continue };
                let figure = Figure {
                    text: rough(took),
                    seconds: Some(took.as_secs()),
                    is_of_operator: true,
                };
                self.0.push((of.clone(), format!("operator {}", one.operator), figure));
            }
        }
    }

    fn add_pools(&mut self, history: &ClusterHistory) {
        for (index, pool) in history.pools.iter().enumerate() {
            let before = history.pools[..index].iter();
            let of = &match before.filter(|other| other.pool == pool.pool).count() {
                0 => format!("pool {}", pool.pool),
                earlier => format!("pool {} ({})", pool.pool, earlier + 1),
            };
            self.text(of, "nodes", history.size_of(pool).to_string());
            self.length(of, "took", pool.took());
            let timed = history.timed_nodes(pool);
            let among = history.among_timed(pool);
            if let Some((_, took)) = timed.get(timed.len() / 2) {
                self.ranked(of, "median node", rough(*took), *took, among.clone());
            }
            if let Some((slowest, took)) = timed.last() {
                let text = format!("{} ({})", rough(*took), slowest.node);
                self.ranked(of, "slowest node", text, *took, among);
            }
            let nodes = || history.nodes_of(pool);
            let held = nodes().filter(|one| !one.holds.is_empty()).count();
            let watched = nodes().filter(|one| one.was_watched()).count();
            if watched == nodes().count() {
                self.text(of, "nodes held up", held.to_string());
            } else if watched > 0 {
                self.text(of, "nodes held up", format!("{held} of the {watched} watched"));
            }
        }
    }

    fn text(&mut self, of: &str, name: &str, text: impl Into<String>) {
        self.add(of, name, text.into(), None);
    }

    fn length(&mut self, of: &str, name: &str, length: Option<Duration>) {
        if let Some(known) = length {
            self.add(of, name, rough(known), length);
        }
    }

    /// A median or a maximum. One of only some operators or nodes says so, and is not compared.
    fn ranked(
        &mut self,
        of: &str,
        name: &str,
        text: String,
        took: Duration,
        among: Option<String>,
    ) {
        match among {
            Some(among) => self.text(of, name, text + &among),
            None => self.add(of, name, text, Some(took)),
        }
    }

    fn add(&mut self, of: &str, name: &str, text: String, length: Option<Duration>) {
        let seconds = length.map(|length| length.as_secs());
        self.0.push((
            of.to_owned(),
            name.to_owned(),
            Figure { text, seconds, is_of_operator: false },
        ));
    }
}
