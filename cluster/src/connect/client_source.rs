//! Gives a kube client to each call or watch.

use std::sync::Arc;

use kube::Client;

/// A kube client has a task and a queue of 20 KiB, so a cluster at rest keeps none. The clients of
/// one source share their login and their connections.
#[derive(Clone)]
pub(crate) struct ClientSource(Arc<dyn Fn() -> Client + Send + Sync>);

impl ClientSource {
    pub(super) fn new(make: impl Fn() -> Client + Send + Sync + 'static) -> Self {
        Self(Arc::new(make))
    }

    pub(crate) fn client(&self) -> Client {
        (self.0)()
    }
}

impl From<Client> for ClientSource {
    fn from(client: Client) -> Self {
        Self::new(move || client.clone())
    }
}
