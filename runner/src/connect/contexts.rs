//! How the clusters of a journal are reached: the kubeconfig context that was last used for each.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use windlass_cluster::{Connection, HubLogin};
use windlass_workflows::WATCH;

use crate::connect::access::ClusterEndpoint;
use crate::documents::{Document, Documents};
use crate::failure::Failure;

/// Subdirectory of the journal, with a file for each cluster.
pub(crate) const DIRECTORY: &str = "contexts";

/// Takes the place of a cluster's id where the context of its watch is recorded.
pub(crate) fn watch_context(cluster: &str) -> String {
    format!("{WATCH}/{cluster}")
}

/// A reference to a login; it holds no secret. It is a hint: each connection checks the cluster's
/// id.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct KnownContext {
    pub cluster: String,
    pub kubeconfig: PathBuf,
    pub context: String,
    pub server: String,
    /// With it, the other fields describe the hub that keeps the cluster's login.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hub: Option<HubLogin>,
}

impl KnownContext {
    /// `None` if the endpoint is no context of a kubeconfig.
    pub(crate) fn of(cluster: &str, endpoint: &ClusterEndpoint) -> Option<Self> {
        let (connection, hub) = match endpoint {
            ClusterEndpoint::Kubeconfig(connection) => (connection, None),
            ClusterEndpoint::Hub(connection, login) => (connection, Some(login.clone())),
            ClusterEndpoint::Client(_) | ClusterEndpoint::None => return None,
        };
        let (pinned, server) = connection.pinned()?;
        Some(Self {
            cluster: cluster.to_owned(),
            kubeconfig: pinned.kubeconfig.unwrap_or_default(),
            context: pinned.context.unwrap_or_default(),
            server: without_login(&server),
            hub,
        })
    }

    /// The server that a connection leads to, in the form that is recorded.
    pub(crate) fn server_of(connection: &Connection) -> Option<String> {
        let (_, server) = connection.pinned()?;
        Some(without_login(&server))
    }

    /// The [`candidates`](Self::candidates), each as the way to the hub if there is one.
    pub fn endpoints(known: Option<&Self>, own: &Connection) -> Vec<ClusterEndpoint> {
        let endpoint = |connection| match known.and_then(|known| known.hub.clone()) {
            Some(login) => ClusterEndpoint::Hub(connection, login),
            None => ClusterEndpoint::Kubeconfig(connection),
        };
        Self::candidates(known, own).into_iter().map(endpoint).collect()
    }

    /// The ways to reach a cluster. The recorded login comes first, because the run was checked with
    /// it. `own` is the command's connection: it counts if it leads to the same server, or if nothing
    /// better is known. Failing both, any of its kubeconfig's contexts with that server counts.
    pub fn candidates(known: Option<&Self>, own: &Connection) -> Vec<Connection> {
        let Some(known) = known else {
            return vec![own.clone()];
        };
        let by_name = Connection { context: Some(known.context.clone()), ..own.clone() };
        let recorded = Connection { kubeconfig: Some(known.kubeconfig.clone()), ..by_name.clone() };
        let mut found: Vec<(Connection, Connection)> = Vec::new();
        let mut has_server = false;
        for connection in [&recorded, own, &by_name] {
            let is_likely =
                |(_, server): &(_, String)| *server == known.server || *connection == recorded;
            let Some((pinned, server)) = connection.pinned().filter(is_likely) else {
                continue;
            };
            has_server |= server == known.server;
            match found.iter_mut().find(|(_, other)| *other == pinned) {
                // Callers recognize their own connection by its spelling.
                Some((same, _)) if *same == recorded => *same = connection.clone(),
                Some(_) => {}
                None => found.push((connection.clone(), pinned)),
            }
        }
        // The recorded name may be unknown here, or lead elsewhere: many are called `admin`.
        if !has_server {
            let names = own.contexts_at(|server| without_login(server) == known.server);
            let others =
                names.into_iter().map(|name| Connection { context: Some(name), ..own.clone() });
            found.splice(..0, others.map(|other| (other.clone(), other)));
        }
        if found.is_empty() {
            // The file has moved, for instance into a container.
            let moved = by_name.pinned().map(|_| by_name);
            return moved.into_iter().chain([own.clone()]).collect();
        }
        found.into_iter().map(|(connection, _)| connection).collect()
    }

    /// The context's name. Those that the installer and `oc login` choose say nothing, or too much,
    /// so the server's name stands in for them.
    pub fn label(&self) -> String {
        self.given_name().map_or_else(|| self.host(), str::to_owned)
    }

    /// The name that a person chose, if any.
    pub(crate) fn given_name(&self) -> Option<&str> {
        if let Some(login) = &self.hub {
            return Some(&login.name);
        }
        (!is_generated(&self.context)).then_some(&self.context)
    }

    /// `prod.example.com` for `https://api.prod.example.com:6443`.
    pub(crate) fn host(&self) -> String {
        let address = self.server.rsplit("://").next().unwrap_or_default();
        let host = address.split('/').next().unwrap_or_default();
        let host = host.trim_start_matches("api.").trim_end_matches(":6443");
        host.to_owned()
    }

    /// `None` also if the file is unreadable: the next `start` or `resume` replaces it.
    pub(crate) fn read(journal: &Path, cluster: &str) -> Option<Self> {
        Documents::in_directory(journal).read(&context_of(cluster)).ok()?
    }

    pub(crate) fn save(&self, journal: &Path) -> Result<(), Failure> {
        if Self::read(journal, &self.cluster).as_ref() == Some(self) {
            return Ok(());
        }
        Documents::in_directory(journal).write(&context_of(&self.cluster), self)
    }
}

/// Whether the installer or `oc login` chose a context's name.
pub(crate) fn is_generated(context: &str) -> bool {
    ["admin", "default"].contains(&context) || context.contains(['/', '@'])
}

/// The id comes from the cluster, so it is hashed before it names a file.
pub(crate) fn context_of(cluster: &str) -> Document<KnownContext> {
    let hash = &blake3::hash(cluster.as_bytes()).to_hex()[..16];
    let key = format!("{DIRECTORY}/{hash}");
    let remedy = "`windlass resume RUN --context NAME` records it again";
    Document::named(&format!("{key}.json"), &key, remedy)
}

fn without_login(server: &str) -> String {
    match server.split_once("://").zip(server.rsplit_once('@')) {
        Some(((scheme, _), (_, host))) => format!("{scheme}://{host}"),
        None => server.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_context_is_stored_as_released() {
        let dir = tempfile::tempdir().unwrap();
        let text = r#"{"cluster":"","kubeconfig":"/k","context":"c","server":"s"}"#;
        let known: KnownContext = serde_json::from_str(text).unwrap();
        known.save(dir.path()).unwrap();
        let file = dir.path().join("contexts/af1349b9f5f9a1a6.json");
        assert_eq!(std::fs::read_to_string(file).unwrap(), text);
        assert_eq!(context_of("").key(), "contexts/af1349b9f5f9a1a6");
    }

    #[test]
    fn a_generated_context_name_gives_way_to_the_server() {
        let check = |context: &str, expect: &str| {
            let known = KnownContext {
                cluster: "id".to_owned(),
                kubeconfig: PathBuf::new(),
                context: context.to_owned(),
                server: without_login("https://me:secret@api.harbour.example.com:6443"),
                hub: None,
            };
            assert_eq!(known.label(), expect);
        };
        check("harbour", "harbour");
        check("admin", "harbour.example.com");
        check("default/api-harbour-example-com:6443/kube:admin", "harbour.example.com");
    }
}
