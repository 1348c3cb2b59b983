//! Reads the files, and leaves out those that a caller may not see.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use windlass_engine::OpenRun;
use windlass_history::run::labels;
use windlass_runner::{Failure, on_own_thread_with};

use super::model::MaintenanceFile;
use super::on_disk::FilesOnDisk;
use super::outcome::as_refusal;
use super::view::FileView;
use super::{FileWork, ServedFiles};
use crate::access::{Caller, Role};
use crate::tracker::Tracker;

/// A page is fetched up to once a second, and a hub's list rarely changes.
const CLUSTERS_AGE: Duration = Duration::from_secs(60);

/// A page waits for it.
const LOOKUP_LIMIT: Duration = Duration::from_secs(5);

/// The clusters of a file with this text; `None` if they could not be found.
#[derive(Clone)]
pub(super) struct KnownClusters {
    text: String,
    at: Instant,
    names: Option<Vec<String>>,
}

pub(super) fn served(tracker: &Tracker) -> Result<&Arc<ServedFiles>, Failure> {
    tracker.files.as_ref().ok_or_else(|| {
        Failure::not_found(
            "this server was given no maintenance files",
            "start it with --files PATH",
        )
    })
}

pub(crate) async fn find(tracker: &Tracker, id: &str) -> Result<FileView, Failure> {
    let mut files = list(tracker).await?.into_iter();
    files.find(|view| view.file.id == id).ok_or_else(|| {
        Failure::not_found(format!("there is no file {id}"), "take a name from the list of files")
    })
}

pub(crate) async fn list(tracker: &Tracker) -> Result<Vec<FileView>, Failure> {
    let served = served(tracker)?;
    let caller = tracker.caller();
    // No hub is asked where the answer can't matter.
    let is_limited = !caller.may(Role::Operator, "*")
        && (!caller.sees_all() || caller.may_somewhere(Role::Operator));
    let mut known = served.clusters.lock().await;
    let source = served.source.clone();
    let before = known.clone();
    let reading = on_own_thread_with("files", move || async move {
        let mut files = source.list();
        for file in &mut files {
            file.summary = file.summary.clone().map_err(as_refusal);
        }
        let after = if is_limited { look_up(&source, &files, before).await } else { before };
        (files, after)
    });
    let (files, after) = reading?.await;
    *known = after;
    let is_listed = |id: &String| files.iter().any(|file| file.id == *id);
    served.work().retain(|id, work| work.job.is_some() || is_listed(id));
    let runs = latest_runs(tracker);
    let sees = |names: &[String]| names.iter().all(|name| caller.sees(name));
    let view = |file: &MaintenanceFile| {
        let clusters = known.get(&file.id).filter(|known| known.text == file.text);
        let clusters = clusters.and_then(|known| known.names.clone());
        if !caller.sees_all() && !clusters.as_deref().is_some_and(sees) {
            return None;
        }
        let run = name_of(file).and_then(|name| runs.get(name));
        let FileWork { job, last } = served.work().get(&file.id).cloned().unwrap_or_default();
        let last = last.filter(|last| last.is_current(file, run));
        let last = last.map(|last| last.seen_by(caller));
        let namesakes = files.iter().filter(|one| name_of(one) == name_of(file));
        let is_only = namesakes.count() == 1;
        Some(FileView {
            file: file.clone(),
            clusters,
            run: run.filter(|run| is_only && tracker.shows(run)).cloned(),
            job,
            last: last.filter(|last| last.plan.as_ref().is_none_or(|plan| sees(&plan.clusters))),
        })
    };
    Ok(files.iter().filter_map(view).collect())
}

pub(super) fn name_of(file: &MaintenanceFile) -> Option<&str> {
    Some(&file.summary.as_ref().ok()?.name)
}

/// By the name in their file, for any caller. An open run comes before one that has ended.
pub(super) fn latest_runs(tracker: &Tracker) -> BTreeMap<String, OpenRun> {
    let all = tracker.seen_by(Arc::new(Caller::unlimited(String::new())));
    let open = all.open();
    let open = open.iter().map(|run| run.state().clone());
    let runs = all.ended().into_iter().chain(open);
    runs.filter_map(|run| Some((labels::file(&run)?, run))).collect()
}

/// While a hub is away, its last answer stands.
async fn look_up(
    source: &FilesOnDisk,
    files: &[MaintenanceFile],
    before: BTreeMap<String, KnownClusters>,
) -> BTreeMap<String, KnownClusters> {
    let of = async |file: &MaintenanceFile| {
        let last = before.get(&file.id).filter(|last| last.text == file.text);
        if let Some(last) = last.filter(|last| last.at.elapsed() < CLUSTERS_AGE) {
            return (file.id.clone(), last.clone());
        }
        // Planning the file reports why.
        let found = tokio::time::timeout(LOOKUP_LIMIT, source.clusters(file)).await;
        let known = KnownClusters {
            text: file.text.clone(),
            at: Instant::now(),
            names: found.ok().and_then(Result::ok).or_else(|| last?.names.clone()),
        };
        (file.id.clone(), known)
    };
    let found = join_all(files.iter().map(of)).await;
    found.into_iter().collect()
}
