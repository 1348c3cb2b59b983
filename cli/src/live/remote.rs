//! Watching a run that another process drives.

use std::path::Path;

use windlass_engine::remote::Remote;
use windlass_engine::{OpenRun, RunId};
use windlass_runner::Failure;

use crate::app::App;
use crate::live::feed::{Feed, RequestSink};
use crate::live::notify::Notifier;
use crate::live::view::{LiveView, WatchEnd};

/// Shows a run until it no longer needs its worker, the worker stops, or the user detaches. Returns
/// its last state, or `None` if the journal has no such run.
///
/// # Errors
/// When no worker holds the journal in `dir`.
pub(crate) async fn watch_remote(
    app: &App,
    dir: &Path,
    run: RunId,
) -> Result<(WatchEnd, Option<OpenRun>), Failure> {
    let cluster = app.runner.view()?.run(run)?.view.state.cluster;
    let clock = app.runner.clock_of(cluster.as_deref());
    let watch = Remote::connect(dir).await?.watch().await?;
    // Fetched after the stream opens; otherwise a wait with no new progress would stay blank.
    let progress = Remote::connect(dir).await?.progress().await?;
    let mut live = LiveView::new(&app.ui, dir, clock.clone(), Some(run))
        .with_progress(progress)
        .notifying(Notifier::following(&app.ui, &app.notify));
    let sink = RequestSink::Remote(app.runner.clone(), clock);
    let ending = live.watch(Feed::Remote(watch), &sink, None).await?;
    live.notified().await;
    Ok((ending, live.view(run).map(|view| view.state.clone())))
}
