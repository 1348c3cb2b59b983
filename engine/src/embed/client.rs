//! Starting and finding runs.

use std::collections::BTreeMap;
use std::future::IntoFuture;
use std::marker::PhantomData;
use std::path::Path;
use std::sync::Arc;

use futures::future::BoxFuture;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::call::JournalQuery;
use super::directory::DirectoryClient;
use super::running::RunningWorker;
use super::{ClientCall, EngineError, Filter, RunHandle, RunSummary};
use crate::def::WorkflowDef;
use crate::ids::RunId;
use crate::journal::{Codec, JournalReader, Pruned};
use crate::json::Json;
use crate::origin::{NewRun, Origin};
use crate::program::own_name;
use crate::time::Timestamp;

/// Runs read per batch before the worker returns to driving.
const SEARCH_PAGE: usize = 128;

/// Starts, finds and prunes runs; cheap to clone. An [`Engine`](crate::Engine) is one, and other
/// processes [open](Self::open) theirs.
///
/// ```no_run
/// # use windlass_engine::*;
/// # const ORDER: WorkflowDef<u32, ()> = WorkflowDef::new("order", 1);
/// # async fn desk() -> Result<(), EngineError> {
/// let client = Client::open("shop.journal").await?;
/// if let Some(order) = client.find(&ORDER, "order-7").await? {
///     order.approve("ship", "the desk").await?;
/// }
/// # Ok(()) }
/// ```
#[derive(Clone)]
pub struct Client {
    pub(super) route: ClientBackend,
    /// The requester recorded in the history.
    pub(super) program: Arc<str>,
}

#[derive(Clone)]
pub(super) enum ClientBackend {
    Worker(Arc<RunningWorker>),
    Directory(DirectoryClient),
}

impl Client {
    /// Opens a journal that exists, from another process of the same user on the same machine.
    ///
    /// Each call goes to the engine that runs on it. If none does, the call locks the journal for a
    /// moment and records the request there, for the next engine to act on.
    #[expect(clippy::unused_async, reason = "it is called as Engine::open is")]
    pub async fn open(dir: impl AsRef<Path>) -> Result<Self, EngineError> {
        JournalReader::open(dir.as_ref())?;
        Ok(Self {
            route: ClientBackend::Directory(DirectoryClient {
                path: dir.as_ref().to_owned(),
                codec: None,
            }),
            program: own_name().into(),
        })
    }

    /// The engine's [codec](crate::EngineBuilder::codec), needed while no engine runs. Default:
    /// none.
    #[must_use]
    pub fn codec(mut self, codec: impl Codec) -> Self {
        if let ClientBackend::Directory(directory) = &mut self.route {
            directory.codec = Some(Arc::new(codec));
        }
        self
    }

    /// Starts a run; awaiting it gives its [`RunHandle`] once the start is durable.
    ///
    /// **The same key is the same run.** If the workflow has a run with this key, open or ended,
    /// you get that one and `input` is ignored. So a start may be repeated after any crash or lost
    /// reply, until the run is [pruned](Self::prune).
    pub fn start<I: Serialize, O>(&self, def: &WorkflowDef<I, O>, key: &str, input: I) -> Start<O> {
        let origin = Origin {
            by: self.program.to_string(),
            key: Some(key.to_owned()),
            labels: BTreeMap::new(),
            parent: None,
        };
        let new = Json::of(&input).map(|input| NewRun {
            workflow: def.name().to_owned(),
            revision: def.revision(),
            input,
            origin,
        });
        Start {
            client: self.clone(),
            run: RunId::of_key(def.name(), key),
            new,
            again: false,
            output: PhantomData,
        }
    }

    /// The run of a workflow with this key, open or ended.
    pub async fn find<I, O>(
        &self,
        def: &WorkflowDef<I, O>,
        key: &str,
    ) -> Result<Option<RunHandle<O>>, EngineError> {
        let run = RunId::of_key(def.name(), key);
        Ok(self
            .summaries(&[run], &Filter::new())
            .await?
            .first()
            .map(|_| RunHandle::new(self.clone(), run, false)))
    }

    /// A handle for the run with this id, whatever its workflow. Its calls are refused if there is
    /// no such run.
    pub fn run(&self, id: RunId) -> RunHandle<Json> {
        RunHandle::new(self.clone(), id, false)
    }

    /// The matching runs, newest first. There is no index: it scans until the filter's limit is
    /// reached, skipping ended runs if only open ones can match.
    pub async fn search(&self, filter: Filter) -> Result<Vec<RunSummary>, EngineError> {
        let runs: Vec<RunId> =
            self.call(ClientCall::Read(JournalQuery::Runs { only_open: filter.only_open })).await?;
        let limit = filter.limit.unwrap_or(usize::MAX);
        let mut found = Vec::new();
        for page in runs.chunks(SEARCH_PAGE) {
            if found.len() < limit {
                found.extend(self.summaries(page, &filter).await?);
            }
        }
        found.truncate(limit);
        Ok(found)
    }

    /// Deletes runs that ended before the given time, which frees their keys. Runs that still
    /// [hold](crate::WorkflowContext::hold) a change are kept. All runs stall while the journal is
    /// rewritten.
    pub async fn prune(&self, ended_before: Timestamp) -> Result<Pruned, EngineError> {
        self.call(ClientCall::Prune(ended_before)).await
    }

    pub(super) async fn summaries(
        &self,
        runs: &[RunId],
        filter: &Filter,
    ) -> Result<Vec<RunSummary>, EngineError> {
        self.call(ClientCall::Read(JournalQuery::Summaries {
            runs: runs.to_vec(),
            filter: filter.clone(),
        }))
        .await
    }

    pub(super) async fn call<T: DeserializeOwned>(
        &self,
        call: ClientCall,
    ) -> Result<T, EngineError> {
        let answer = match &self.route {
            ClientBackend::Worker(running) => running.call(call).await,
            ClientBackend::Directory(directory) => directory.call(call).await,
        };
        Ok(answer?.to()?)
    }
}

impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Client").field("program", &self.program).finish_non_exhaustive()
    }
}

/// A run that is about to [start](Client::start); await it.
#[must_use = "a run starts only when this is awaited"]
pub struct Start<O> {
    client: Client,
    run: RunId,
    new: serde_json::Result<NewRun>,
    pub(super) again: bool,
    output: PhantomData<fn() -> O>,
}

impl<O> Start<O> {
    /// Adds a label to [search](Client::search) by. Labels can't be changed later.
    pub fn label(mut self, name: &str, value: &str) -> Self {
        if let Ok(new) = &mut self.new {
            new.origin.labels.insert(name.to_owned(), value.to_owned());
        }
        self
    }
}

impl<O: 'static> IntoFuture for Start<O> {
    type Output = Result<RunHandle<O>, EngineError>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let Self { client, run, new, again, .. } = self;
        Box::pin(async move {
            let is_new = client.call(ClientCall::Start { run, new: new?, again }).await?;
            Ok(RunHandle::new(client, run, is_new))
        })
    }
}
