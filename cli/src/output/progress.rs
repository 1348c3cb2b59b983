//! Shows what is being read from a cluster, and what is retried.

use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use console::{Term, truncate_str};
use parking_lot::Mutex;
use windlass_cluster::{ApiCall, CallEvent, Cluster};
use windlass_engine::secrets::scrub;

use crate::output::ui::Ui;

/// On a terminal, a read shows its duration after this long.
const NOTICEABLE: Duration = Duration::from_secs(3);

/// Elsewhere, a read gets a line each time that it has taken this much longer.
const LINE_EVERY: Duration = Duration::from_secs(15);

/// Shows each cluster read until dropped: in a transient line on a terminal, and elsewhere only if
/// it takes long.
#[must_use]
pub(crate) struct ReadProgress {
    screen: Arc<Mutex<Option<ReadScreen>>>,
    /// The ticker ends with it.
    _alive: mpsc::Sender<()>,
}

impl ReadProgress {
    pub(crate) fn of(cluster: &Cluster, ui: &Ui) -> Self {
        let screen =
            Arc::new(Mutex::new(Some(ReadScreen { ui: ui.clone(), state: ReadState::default() })));
        let shown = screen.clone();
        cluster.on_call(move |call, event| {
            if let Some(screen) = &mut *shown.lock() {
                screen.on_event(call, event);
            }
        });
        let (alive, ended) = mpsc::channel();
        let shown = screen.clone();
        // A thread, because a rehearsal's timers run on virtual time.
        std::thread::spawn(move || {
            while ended.recv_timeout(Duration::from_secs(1)) == Err(RecvTimeoutError::Timeout) {
                if let Some(screen) = &mut *shown.lock() {
                    screen.refresh();
                }
            }
        });
        Self { screen, _alive: alive }
    }
}

impl Drop for ReadProgress {
    fn drop(&mut self) {
        if let Some(screen) = self.screen.lock().take() {
            screen.draw("");
        }
    }
}

struct ReadScreen {
    ui: Ui,
    state: ReadState,
}

impl ReadScreen {
    fn on_event(&mut self, call: &ApiCall, event: CallEvent<'_>) {
        if let Some(retry) = self.state.on_event(call, event, Instant::now()) {
            self.draw("");
            self.ui.info(&scrub(&retry));
        }
        self.refresh();
    }

    fn refresh(&mut self) {
        let Some(read) = self.state.current.as_mut().filter(|read| read.is_open) else {
            return;
        };
        let now = Instant::now();
        if self.ui.draws {
            let text = read.summary(now);
            self.draw(&text);
        } else if let Some(line) = read.due_line(now) {
            self.ui.info(&line);
        }
    }

    fn draw(&self, text: &str) {
        if self.ui.draws {
            let term = Term::stderr();
            let width = usize::from(term.size().1).saturating_sub(1);
            // Ignore a closed terminal.
            let _ =
                term.clear_line().and_then(|()| term.write_str(&truncate_str(text, width, "…")));
        }
    }
}

#[derive(Default)]
struct ReadState {
    current: Option<CurrentRead>,
    /// The last call that may pass on a second try, and its error.
    failed: Option<(ApiCall, String)>,
}

/// A call, or the pages of a list.
struct CurrentRead {
    call: ApiCall,
    since: Instant,
    /// When it last got a line of its own, or else started.
    reported: Instant,
    is_open: bool,
    /// How many objects have arrived.
    count: Option<String>,
}

impl ReadState {
    /// Returns a line if the call repeats one that failed.
    fn on_event(&mut self, call: &ApiCall, event: CallEvent<'_>, now: Instant) -> Option<String> {
        let current = self.current.as_mut().filter(|read| read.call == *call);
        match (event, current) {
            (CallEvent::Sent, Some(read)) if read.is_open => {}
            (CallEvent::Sent, _) => {
                self.current = Some(CurrentRead {
                    call: call.clone(),
                    since: now,
                    reported: now,
                    is_open: true,
                    count: None,
                });
                let (_, error) = self.failed.take_if(|(failed, _)| failed == call)?;
                return Some(format!("retrying after: {error}"));
            }
            (CallEvent::Listed { read, total }, Some(list)) => {
                let total = total.map_or("so far".to_owned(), |total| format!("of {total}"));
                list.count = Some(format!("{read} {total}"));
                list.is_open = true;
            }
            (CallEvent::Answered, Some(read)) => read.is_open = false,
            (CallEvent::Failed(error), read) => {
                if let Some(read) = read {
                    read.is_open = false;
                }
                if error.is_outage() {
                    self.failed = Some((call.clone(), error.to_string()));
                }
            }
            (CallEvent::Listed { .. } | CallEvent::Answered, None) => {}
        }
        None
    }
}

impl CurrentRead {
    fn summary(&self, now: Instant) -> String {
        let count = self.count.as_ref().map(|count| format!(": {count}"));
        let time = now - self.since;
        let time = (time >= NOTICEABLE).then(|| format!(" ({} s)", time.as_secs()));
        let details = count.unwrap_or_default() + &time.unwrap_or_default();
        format!("reading {}{details}", self.call.resource)
    }

    fn due_line(&mut self, now: Instant) -> Option<String> {
        (now - self.reported >= LINE_EVERY).then(|| {
            self.reported = now;
            format!("still {}", self.summary(now))
        })
    }
}

#[cfg(test)]
mod tests {
    use windlass_cluster::{CallError, CallFailure};

    use super::*;

    fn list(resource: &str) -> ApiCall {
        ApiCall {
            verb: "list",
            group: String::new(),
            resource: resource.to_owned(),
            namespace: None,
            name: None,
        }
    }

    #[test]
    fn a_long_list_shows_its_count_and_the_time_since_its_first_page() {
        let zero = Instant::now();
        let at = |seconds| zero + Duration::from_secs(seconds);
        let mut state = ReadState::default();
        let pods = list("pods");
        state.on_event(&pods, CallEvent::Sent, at(0));
        let read = state.current.as_ref().unwrap();
        assert_eq!(read.summary(at(2)), "reading pods");
        let page = CallEvent::Listed { read: 500, total: Some(3000) };
        for event in [CallEvent::Answered, page, CallEvent::Sent] {
            assert_eq!(state.on_event(&pods, event, at(5)), None);
        }
        let read = state.current.as_mut().unwrap();
        assert_eq!(read.due_line(at(14)), None);
        let line = read.due_line(at(15)).unwrap();
        assert_eq!(line, "still reading pods: 500 of 3000 (15 s)");
        assert_eq!(read.due_line(at(29)), None);

        state.on_event(&pods, CallEvent::Answered, at(30));
        state.on_event(&pods, CallEvent::Sent, at(40));
        assert_eq!(state.current.unwrap().summary(at(41)), "reading pods");
    }

    #[test]
    fn a_failure_is_named_once_when_its_call_is_repeated() {
        let mut state = ReadState::default();
        let mut report = |call: &ApiCall, event| state.on_event(call, event, Instant::now());
        let pods = list("pods");
        let error = CallError {
            call: pods.clone().into(),
            failure: CallFailure::TimedOut(Duration::from_secs(30)),
        };
        report(&pods, CallEvent::Sent);
        assert_eq!(report(&pods, CallEvent::Failed(&error)), None);
        assert_eq!(report(&list("nodes"), CallEvent::Sent), None);
        assert_eq!(
            report(&pods, CallEvent::Sent).unwrap(),
            "retrying after: list pods: no answer within 30 s"
        );
        report(&pods, CallEvent::Answered);
        assert_eq!(report(&pods, CallEvent::Sent), None);
    }
}
