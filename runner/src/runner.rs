//! The entry point. Each operation is in the file of its name.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::{Arc, Mutex, Once};

use windlass_cluster::lease::HeldLeases;
use windlass_engine::Clock;
use windlass_engine::journal::{JournalError, private};

use crate::access::ClusterAccess;
use crate::contexts::KnownContext;
use crate::event::RunnerEvent;
use crate::failure::Failure;
use crate::journal::JournalView;

/// Boxed, so that callers neither compile these large futures again nor keep them on the stack.
pub type RunnerFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, Failure>> + Send + 'a>>;

pub(crate) type ClusterLocator =
    Arc<dyn Fn(&str, Option<&KnownContext>) -> Vec<ClusterAccess> + Send + Sync>;

/// Operates on the runs of one journal. It holds no lock and is cheap to clone.
#[derive(Clone)]
pub struct Runner {
    dir: Option<PathBuf>,
    on_event: Arc<dyn Fn(RunnerEvent<'_>) + Send + Sync>,
    permissions_checked: Arc<Once>,
    pub(crate) locator: Option<ClusterLocator>,
    pub(crate) leases: HeldLeases,
    /// By cluster id.
    pub(crate) clocks: Arc<Mutex<BTreeMap<String, Arc<dyn Clock>>>>,
}

impl Runner {
    /// Touches neither disk nor network. Without a journal directory it can only connect and plan.
    pub fn new(
        journal_dir: Option<PathBuf>,
        on_event: impl Fn(RunnerEvent<'_>) + Send + Sync + 'static,
    ) -> Self {
        Self {
            dir: journal_dir,
            on_event: Arc::new(on_event),
            permissions_checked: Arc::new(Once::new()),
            locator: None,
            leases: HeldLeases::default(),
            clocks: Arc::default(),
        }
    }

    /// Lets it drive clusters other than the one that an operation is given. `locator` gets a
    /// cluster's id and the context last used for it, and returns the ways to try, best first.
    #[must_use]
    pub fn locating(
        self,
        locator: impl Fn(&str, Option<&KnownContext>) -> Vec<ClusterAccess> + Send + Sync + 'static,
    ) -> Self {
        Self {
            locator: Some(Arc::new(locator)),
            ..self
        }
    }

    pub(crate) fn reporting_to(
        &self,
        on_event: impl Fn(RunnerEvent<'_>) + Send + Sync + 'static,
    ) -> Self {
        Self {
            on_event: Arc::new(on_event),
            ..self.clone()
        }
    }

    /// The first call reports a directory that other users have access to.
    pub fn journal_dir(&self) -> Result<&Path, Failure> {
        let dir = self.unchecked_dir()?;
        // Reading a colleague's journal is allowed; writing to it is refused when it is opened.
        self.permissions_checked
            .call_once(|| match private::check(dir) {
                Ok(true) => self.report(RunnerEvent::JournalReadableByOthers { dir }),
                Err(JournalError::Io { path, source, .. }) if dir.join("log").exists() => {
                    self.report(RunnerEvent::JournalNotPrivate {
                        path: &path,
                        error: &source,
                    });
                }
                Ok(false) | Err(_) => {}
            });
        Ok(dir)
    }

    /// Opens the journal for reading, without its lock.
    pub fn view(&self) -> Result<JournalView, Failure> {
        JournalView::open(self.journal_dir()?)
    }

    pub(crate) fn unchecked_dir(&self) -> Result<&Path, Failure> {
        self.dir.as_deref().ok_or_else(|| {
            Failure::usage(
                "there is no home directory to keep the journal in",
                "name a directory with --journal DIR",
            )
        })
    }

    pub(crate) fn report(&self, event: RunnerEvent<'_>) {
        (self.on_event)(event);
    }
}
