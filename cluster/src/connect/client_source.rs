//! Gives a kube client to each call or watch.

use std::sync::Arc;

use kube::Client;
use tokio::sync::OnceCell;
use windlass_engine::Timestamp;

use crate::connect::expiry::LoginExpiry;

/// A kube client has a task and a queue of 20 KiB, so a cluster at rest keeps none. The clients of
/// one source share their login and their connections.
#[derive(Clone)]
pub(crate) struct ClientSource {
    make: Arc<dyn Fn() -> Client + Send + Sync>,
    pub(super) expiry: Option<LoginExpiry>,
    /// The server's answer, for an expiry that only it knows.
    pub(super) answered_end: Arc<OnceCell<Option<Timestamp>>>,
}

impl ClientSource {
    pub(super) fn new(make: impl Fn() -> Client + Send + Sync + 'static) -> Self {
        Self { make: Arc::new(make), expiry: None, answered_end: Arc::default() }
    }

    pub(super) fn expiring(self, expiry: Option<LoginExpiry>) -> Self {
        Self { expiry, answered_end: Arc::default(), ..self }
    }

    pub(crate) fn client(&self) -> Client {
        (self.make)()
    }
}

impl From<Client> for ClientSource {
    fn from(client: Client) -> Self {
        Self::new(move || client.clone())
    }
}
