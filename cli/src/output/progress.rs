//! A transient terminal line that shows the current read.

use std::sync::{Arc, Mutex, PoisonError};

use console::{Term, truncate_str};
use windlass_cluster::Cluster;

use crate::output::ui::Ui;

/// Shows each cluster read until dropped. Silent unless stderr is a terminal.
#[must_use]
pub(crate) struct ReadProgress {
    line: Arc<Mutex<Option<Term>>>,
}

impl ReadProgress {
    pub(crate) fn of(cluster: &Cluster, ui: &Ui) -> Self {
        let line = Arc::new(Mutex::new(ui.draws.then(Term::stderr)));
        let shown = line.clone();
        cluster.on_call(move |call| {
            if let Some(term) = &*shown.lock().unwrap_or_else(PoisonError::into_inner) {
                let text = format!("reading {}", call.resource);
                let width = usize::from(term.size().1).saturating_sub(1);
                // Ignore a closed terminal.
                let _ = term
                    .clear_line()
                    .and_then(|()| term.write_str(&truncate_str(&text, width, "…")));
            }
        });
        Self { line }
    }
}

impl Drop for ReadProgress {
    fn drop(&mut self) {
        if let Some(term) = self
            .line
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take()
        {
            let _ = term.clear_line();
        }
    }
}
