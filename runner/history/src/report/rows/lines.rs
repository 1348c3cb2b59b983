//! A history with one line a row, where the logbook has one for a step's start and one for its end.

use std::collections::BTreeMap;

use windlass_engine::view::RunView;
use windlass_engine::{CommandId, Event, Record};

use super::activities::changed_configs;
use super::fold::rows;
use super::row::Row;
use super::waits::Waits;
use crate::report::cause::rough;
use crate::report::format;
use crate::report::logbook::{DONE, HistoryLine, Logbook, STARTED, Tone, ended_step};

/// A history, with what its lines are made from.
pub(super) struct FoldedHistory<'a> {
    pub(super) records: &'a [Record],
    pub(super) view: RunView,
    pub(super) rows: Vec<Row>,
    pub(super) waits: Waits,
}

/// Each row stands where it started. Failures and what people did keep lines of their own.
pub fn step_lines<'a>(logbook: &mut Logbook, records: &'a [Record]) -> Vec<HistoryLine<'a>> {
    FoldedHistory::of(records).map_or_else(Vec::new, |history| history.lines(logbook))
}

impl<'a> FoldedHistory<'a> {
    pub(super) fn of(records: &'a [Record]) -> Option<Self> {
        let view = RunView::fold(records)?;
        Some(Self {
            records,
            rows: rows(&view, records, view.state.last_at),
            waits: Waits::of(records),
            view,
        })
    }

    pub(super) fn lines(&self, logbook: &mut Logbook) -> Vec<HistoryLine<'a>> {
        let mut lines: BTreeMap<u64, HistoryLine<'a>> = BTreeMap::new();
        let mut starts: BTreeMap<CommandId, u64> = BTreeMap::new();
        for record in self.records {
            let ended = ended_step(&record.event);
            let summary = ended.map(|step| logbook.summary(step.0).to_owned());
            let start = ended.and_then(|step| lines.remove(starts.get(&step)?));
            // A step whose end is not worth a line has none.
            let Some(mut line) = logbook.line(record) else {
                continue;
            };
            line.text = self.extended(record, line.text);
            if let Some(step) = started_step(&record.event) {
                starts.insert(step, record.seq);
                line.until = None;
            } else if let Some((mut start, summary)) = start.zip(summary) {
                start.until = line.until;
                if matches!(line.tone, Tone::Bad | Tone::Person) {
                    lines.insert(start.record.seq, start);
                } else {
                    line = joined(&start, line, &summary);
                }
            }
            lines.insert(line.record.seq, line);
        }
        for rounds in self.rows.iter().filter(|row| row.is_rounds) {
            let steps = rounds.steps.iter();
            let folded = steps.filter_map(|step| lines.remove(starts.get(step)?));
            if let Some(mut line) = folded.min_by_key(|line| line.record.seq) {
                line.until = Some(rounds.ended_at);
                line.tone = Tone::Good;
                line.text = describe(rounds);
                lines.insert(line.record.seq, line);
            }
        }
        lines.into_values().collect()
    }

    /// Adds a gate's number, the time to answer it or to resume the run, and what a pool changes.
    fn extended(&self, record: &Record, text: String) -> String {
        match (&record.event, self.waits.at(record).map(rough)) {
            (Event::GateOpened { command, .. }, None) => format!("{command} {text}"),
            (Event::GateOpened { command, .. }, Some(waited)) => {
                format!("{command} {text}\nthe run waited {waited} for an answer")
            }
            (Event::RunResumed { .. }, Some(waited)) => {
                format!("{text}, after waiting up to {waited} for a runner")
            }
            (Event::ActivityCompleted { output, .. }, _) => match changed_configs(output) {
                Some(configs) => format!("{text}\n{configs}"),
                None => text,
            },
            _ => text,
        }
    }
}

fn describe(rounds: &Row) -> String {
    let steps = match &rounds.steps[..] {
        [first, .., last] => format!("{first} to {last}"),
        _ => rounds.first_step().to_string(),
    };
    let took = format::duration(rounds.took());
    let line = format!("{steps} {} ({took})", rounds.summary);
    [&[line], &rounds.delays[..]].concat().join("\n")
}

/// The start has the step's class, and the end how it went.
fn joined<'a>(start: &HistoryLine<'a>, end: HistoryLine<'a>, summary: &str) -> HistoryLine<'a> {
    let outcome = end.text.strip_prefix(&format!("{DONE}{summary}"));
    let text = match outcome {
        Some(outcome) if start.text.starts_with(STARTED) => {
            format!("{}{outcome}", &start.text[STARTED.len()..])
        }
        Some(outcome) => format!("{summary}{outcome}"),
        None => end.text,
    };
    HistoryLine { tone: end.tone, text, ..*start }
}

fn started_step(event: &Event) -> Option<CommandId> {
    let waits = matches!(
        event,
        Event::ActivityScheduled { .. } | Event::TimerStarted { .. } | Event::SignalAwaited { .. }
    );
    event.asked().filter(|_| waits)
}
