//! Lets one piece of work that only reads, such as a plan, send each of its reads once.
//!
//! The memory belongs to that work's future, not to the connection. So a run on the same connection
//! never gets a remembered answer.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::BoxFuture;
use http::{HeaderValue, Request, Uri, header};
use kube::core::Status;
use parking_lot::Mutex;
use windlass_engine::{Clock, Timestamp};

use crate::error::{ApiCall, CallError, CallFailure};
use crate::transport::ApiTransport;
use crate::views::{Pod, View as _};

/// Later answers are not kept. The nodes of the largest cluster fit.
const MOST_BYTES: usize = 16 << 20;

tokio::task_local! {
    static ANSWERS: Arc<Mutex<Answers>>;
}

#[derive(Default)]
struct Answers {
    by_read: HashMap<ReadKey, Answer>,
    bytes: usize,
}

#[derive(PartialEq, Eq, Hash)]
pub(crate) struct ReadKey {
    /// The transport's place in memory.
    connection: usize,
    uri: Uri,
    accept: Option<HeaderValue>,
}

struct Answer {
    /// The body, or why there is no such object.
    outcome: Result<Vec<u8>, Box<Status>>,
    /// Keeps another transport from taking the place in the key.
    _connection: Weak<ApiTransport>,
}

/// While `work` runs, a repeated read of it gets the first answer. That ends with each of its writes,
/// and each wait on a [`RereadingClock`].
pub fn read_once<F: Future>(work: F) -> impl Future<Output = F::Output> {
    ANSWERS.scope(ANSWERS.try_with(Arc::clone).unwrap_or_default(), work)
}

/// `None` outside of [`read_once`].
fn with_answers<T>(access: impl FnOnce(&mut Answers) -> T) -> Option<T> {
    let all = ANSWERS.try_with(Arc::clone).ok()?;
    let mut answers = all.lock();
    Some(access(&mut answers))
}

fn forget() {
    with_answers(|answers| *answers = Answers::default());
}

impl ReadKey {
    /// Call it before each request. `None` for one whose answer is not kept.
    pub(crate) fn before(
        transport: &Arc<ApiTransport>,
        call: &ApiCall,
        request: &Request<Vec<u8>>,
    ) -> Option<Self> {
        if call.is_write() && !call.stores_nothing() {
            forget();
        }
        // They would leave no room for anything else.
        let lists_pods = call.verb == "list" && call.resource == Pod::RESOURCE.plural;
        if call.is_write() || lists_pods {
            return None;
        }
        with_answers(|_| Self {
            connection: Arc::as_ptr(transport).addr(),
            uri: request.uri().clone(),
            accept: request.headers().get(header::ACCEPT).cloned(),
        })
    }

    pub(crate) fn recall(&self, call: &ApiCall) -> Option<Result<Vec<u8>, CallError>> {
        let outcome = with_answers(|it| it.by_read.get(self).map(|it| it.outcome.clone()))??;
        Some(outcome.map_err(|status| CallError {
            call: call.clone().into(),
            failure: CallFailure::Answered { status, retry_after: None },
        }))
    }

    /// A failure is not kept, unless it says that there is no such object.
    pub(crate) fn keep(self, transport: &Arc<ApiTransport>, answer: &Result<Vec<u8>, CallError>) {
        with_answers(|answers| {
            let outcome = match answer.as_ref().map_err(|error| &error.failure) {
                Ok(body) if answers.bytes + body.len() <= MOST_BYTES => {
                    answers.bytes += body.len();
                    Ok(body.clone())
                }
                Err(CallFailure::Answered { status, .. }) if status.code == 404 => {
                    Err(status.clone())
                }
                Ok(_) | Err(_) => return,
            };
            let answer = Answer { outcome, _connection: Arc::downgrade(transport) };
            answers.by_read.insert(self, answer);
        });
    }
}

/// The clock for activities within [`read_once`]. One that waits wants to see a change.
pub struct RereadingClock(Arc<dyn Clock>);

impl RereadingClock {
    pub fn around(clock: &Arc<dyn Clock>) -> Arc<dyn Clock> {
        Arc::new(Self(clock.clone()))
    }
}

fn then_forget(wait: BoxFuture<'_, ()>) -> BoxFuture<'_, ()> {
    Box::pin(async move {
        wait.await;
        forget();
    })
}

impl Clock for RereadingClock {
    fn now(&self) -> Timestamp {
        self.0.now()
    }

    fn sleep_until(&self, at: Timestamp) -> BoxFuture<'_, ()> {
        then_forget(self.0.sleep_until(at))
    }

    fn sleep(&self, pause: Duration) -> BoxFuture<'_, ()> {
        then_forget(self.0.sleep(pause))
    }

    fn speed(&self) -> f64 {
        self.0.speed()
    }
}

#[cfg(test)]
mod tests {
    use http::Method;
    use serde_json::json;

    use super::*;
    use crate::api::Patch;
    use crate::client::Cluster;
    use crate::testing::{FakeApiServer, Fault, POOLS, clock};
    use crate::views::MachineConfigPool;

    async fn pool(cluster: &Cluster, name: &str) -> Option<MachineConfigPool> {
        cluster.get(None, name).await.unwrap()
    }

    async fn is_paused(cluster: &Cluster) -> bool {
        pool(cluster, "worker").await.unwrap().spec.paused
    }

    #[tokio::test(start_paused = true)]
    async fn an_object_or_its_absence_is_read_once_but_a_failure_is_not_kept() {
        let server = FakeApiServer::healthy();
        let cluster = server.cluster().await;
        let before = server.requests().len();
        read_once(async {
            server.fail_next(&Method::GET, Fault::Code(500));
            let failed = cluster.get::<MachineConfigPool>(None, "worker").await;
            assert!(failed.is_err());
            for _ in 0..3 {
                assert!(pool(&cluster, "worker").await.is_some());
                assert!(read_once(pool(&cluster, "gpu")).await.is_none());
            }
        })
        .await;
        // The server does not list the request that it has failed.
        assert_eq!(server.requests().len() - before, 2);
    }

    #[tokio::test(start_paused = true)]
    async fn other_work_reads_afresh_and_so_does_this_after_a_wait_or_a_write() {
        let server = FakeApiServer::healthy();
        let cluster = server.cluster().await;
        let plan = read_once(async {
            assert!(!is_paused(&cluster).await);
            server.edit(POOLS, "worker", |it| it["spec"]["paused"] = json!(true));
            tokio::time::sleep(Duration::from_secs(2)).await;
            assert!(!is_paused(&cluster).await);
            let clock = RereadingClock::around(&clock());
            clock.sleep(Duration::from_secs(1)).await;
            assert!(is_paused(&cluster).await);
            let patch = Patch::Merge(json!({"spec": {"paused": false}}));
            let written = cluster.patch::<MachineConfigPool>(None, "worker", &patch);
            written.await.unwrap();
            assert!(!is_paused(&cluster).await);
        });
        let run = async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            assert!(is_paused(&cluster).await);
        };
        tokio::join!(plan, run);
    }
}
