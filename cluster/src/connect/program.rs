//! Points another program at a cluster, without a copy of its login.

use std::path::PathBuf;

use serde_json::json;

use crate::client::Cluster;
use crate::connect::access::ApiAccess;
use crate::connect::kubeconfig::{Connection, Kubeconfig};

/// What a program such as kubectl needs in `KUBECONFIG`.
pub struct ProgramKubeconfig {
    /// The current context.
    pub context: String,
    /// The content of the first file, which sets that context. It holds no secret.
    pub first: String,
    /// The user's own files, which follow it.
    pub files: Vec<PathBuf>,
}

impl Cluster {
    /// If no context leads to this cluster, as with a login from a hub, the current context has no
    /// login. The program then fails, instead of reading another cluster.
    pub fn program_kubeconfig(&self) -> ProgramKubeconfig {
        let connection = self.transport.kubeconfig.as_ref();
        let server = &self.transport.address;
        let own = connection.and_then(|connection| context_of(connection, server));
        let mut first = json!({"apiVersion": "v1", "kind": "Config"});
        let context = own.unwrap_or_else(|| {
            let login = self.transport.hub_login.as_ref();
            let name = login.map_or_else(|| self.id().to_string(), |login| login.name.clone());
            first["clusters"] = json!([{"name": NO_LOGIN, "cluster": {"server": server}}]);
            first["contexts"] = json!([{"name": name, "context": {"cluster": NO_LOGIN}}]);
            name
        });
        first["current-context"] = json!(context);
        let files = connection.map_or_default(Connection::files);
        let whole = |file: PathBuf| std::path::absolute(&file).unwrap_or(file);
        ProgramKubeconfig {
            context,
            first: first.to_string(),
            files: files.into_iter().map(whole).collect(),
        }
    }
}

const NO_LOGIN: &str = "windlass-without-login";

/// A context for this server, the connection's own if possible. The current context may have
/// changed since the connection was made.
fn context_of(connection: &Connection, server: &str) -> Option<String> {
    let kubeconfig = Kubeconfig::read(connection).ok()?;
    let named = connection.context.as_deref().filter(|name| !name.is_empty());
    let own = named.or(kubeconfig.current_context()).map(str::to_owned);
    own.into_iter().chain(kubeconfig.context_names()).find(|name| {
        let access = kubeconfig.target(Some(name)).and_then(ApiAccess::to);
        access.is_ok_and(|access| access.server() == server)
    })
}
