//! The lines of a view that can't be redrawn.

use windlass_engine::{Progress, Record};
use windlass_history::local_time;
use windlass_history::report::logbook::Tone;
use windlass_history::report::rows::run_log::{QUICK, is_routine, node_lines, passed_gate};

use super::LiveView;
use crate::live::printed::Printed;

impl LiveView<'_> {
    pub(super) fn prints_log(&self) -> bool {
        self.screen.is_none() && self.paced_at.is_none()
    }

    pub(super) fn log_record(&mut self, record: &Record) {
        let board = self.boards.get(&record.run);
        let Some((board, logbook)) = board.zip(self.logbooks.get_mut(&record.run)) else {
            return;
        };
        let mut texts = Vec::from_iter(logbook.line(record).map(|it| (it.tone, it.text)));
        if self.quiet {
            return;
        }
        if !self.ui.verbose() {
            texts.retain(|(_, text)| !is_routine(&board.view, record, text));
            if let Some(line) = passed_gate(&board.view, record) {
                texts = vec![(Tone::Person, line)];
            }
        }
        texts.extend(node_lines(board).into_iter().map(|it| (Tone::Plain, it)));
        for (tone, text) in texts {
            let entry = logbook.lay_out(record.at, tone, &text);
            for line in logbook.dated(entry).to_string().lines() {
                self.ui.info(line);
            }
        }
    }

    /// A report that came too early for the log may be a wait's last for hours.
    pub(super) fn log_waits(&mut self) {
        let reports = self.boards.values().flat_map(|it| it.progress.clone());
        for progress in reports.collect::<Vec<_>>() {
            self.log_progress(&progress);
        }
    }

    pub(super) fn log_progress(&mut self, progress: &Progress) {
        if !self.prints_log() {
            return;
        }
        let now = self.clock.now();
        let key = (progress.run, progress.command);
        let new = Printed::new(progress, now, self.ui.verbose());
        let step = self.view(progress.run).and_then(|it| it.step(progress.command));
        let is_due = match self.printed.get(&key) {
            Some(known) => new.is_news_after(known),
            None => !new.is_routine || step.is_some_and(|it| now.since(it.started_at) >= QUICK),
        };
        if is_due && !new.lines.is_empty() {
            for line in &new.lines {
                if !self.ui.verbose() && !self.recent.insert(progress.run, line, now) {
                    continue;
                }
                self.ui.info(&format!("{}              … {line}", local_time::clock(now)));
            }
            self.printed.insert(key, new);
        }
    }
}
