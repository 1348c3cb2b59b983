//! How the clusters of a journal are reached: the kubeconfig context that was last used for each.

use std::fs;
use std::io::{self, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use windlass_cluster::Connection;
use windlass_engine::journal::private;

use crate::failure::Failure;

/// Subdirectory of the journal, with a file for each cluster.
const DIRECTORY: &str = "contexts";

/// A reference to a login; it holds no secret. It is a hint: each connection checks the cluster's
/// id.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct KnownContext {
    pub cluster: String,
    pub kubeconfig: PathBuf,
    pub context: String,
    pub server: String,
}

impl KnownContext {
    /// The ways to reach a cluster. The recorded login comes first, because the run was checked with
    /// it. `own` is the command's connection: it counts if it leads to the same server, or if nothing
    /// better is known.
    pub fn candidates(known: Option<&Self>, own: &Connection) -> Vec<Connection> {
        let Some(known) = known else {
            return vec![own.clone()];
        };
        let by_name = Connection {
            context: Some(known.context.clone()),
            ..own.clone()
        };
        let recorded = Connection {
            kubeconfig: Some(known.kubeconfig.clone()),
            ..by_name.clone()
        };
        let mut found: Vec<(Connection, Connection)> = Vec::new();
        for connection in [&recorded, own, &by_name] {
            let is_likely =
                |(_, server): &(_, String)| *server == known.server || *connection == recorded;
            let Some((pinned, _)) = connection.pinned().filter(is_likely) else {
                continue;
            };
            match found.iter_mut().find(|(_, other)| *other == pinned) {
                // Callers recognize their own connection by its spelling.
                Some((same, _)) if *same == recorded => *same = connection.clone(),
                Some(_) => {}
                None => found.push((connection.clone(), pinned)),
            }
        }
        if found.is_empty() {
            // The file has moved, for instance into a container.
            let moved = by_name.pinned().map(|_| by_name);
            return moved.into_iter().chain([own.clone()]).collect();
        }
        found
            .into_iter()
            .map(|(connection, _)| connection)
            .collect()
    }

    /// The context's name. Those that the installer and `oc login` choose say nothing, or too much,
    /// so the server's name stands in for them.
    pub fn label(&self) -> String {
        let is_generated = ["admin", "default"].contains(&self.context.as_str())
            || self.context.contains(['/', '@']);
        if !is_generated {
            return self.context.clone();
        }
        let address = self.server.rsplit("://").next().unwrap_or_default();
        let host = address.split('/').next().unwrap_or_default();
        let host = host.trim_start_matches("api.").trim_end_matches(":6443");
        host.to_owned()
    }

    /// `None` also if the file is unreadable: the next `start` or `resume` replaces it.
    pub(crate) fn read(journal: &Path, cluster: &str) -> Option<Self> {
        serde_json::from_slice(&fs::read(path(journal, cluster)).ok()?).ok()
    }

    pub(crate) fn remember(
        journal: &Path,
        cluster: &str,
        connection: &Connection,
    ) -> Result<(), Failure> {
        let Some((pinned, server)) = connection.pinned() else {
            return Ok(());
        };
        let known = Self {
            cluster: cluster.to_owned(),
            kubeconfig: pinned.kubeconfig.unwrap_or_default(),
            context: pinned.context.unwrap_or_default(),
            server: without_login(&server),
        };
        if Self::read(journal, cluster).as_ref() == Some(&known) {
            return Ok(());
        }
        let path = path(journal, cluster);
        known
            .write(&journal.join(DIRECTORY), &path)
            .map_err(|error| Failure::io("writing", &path, &error))
    }

    fn write(&self, directory: &Path, path: &Path) -> io::Result<()> {
        let mut builder = fs::DirBuilder::new();
        builder.recursive(true).mode(0o700).create(directory)?;
        let new = path.with_extension(format!("{}.new", std::process::id()));
        let mut file = private::create(&new)?;
        file.write_all(&serde_json::to_vec(self)?)?;
        file.sync_all()?;
        fs::rename(&new, path)
    }
}

/// The id comes from the cluster, so it is hashed before it names a file.
fn path(journal: &Path, cluster: &str) -> PathBuf {
    let name = &blake3::hash(cluster.as_bytes()).to_hex()[..16];
    journal.join(DIRECTORY).join(format!("{name}.json"))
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
    fn a_generated_context_name_gives_way_to_the_server() {
        let check = |context: &str, expect: &str| {
            let known = KnownContext {
                cluster: "id".to_owned(),
                kubeconfig: PathBuf::new(),
                context: context.to_owned(),
                server: without_login("https://me:secret@api.harbour.example.com:6443"),
            };
            assert_eq!(known.label(), expect);
        };
        check("harbour", "harbour");
        check("admin", "harbour.example.com");
        check(
            "default/api-harbour-example-com:6443/kube:admin",
            "harbour.example.com",
        );
    }
}
