//! Where the clusters of a fleet come from.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use windlass_cluster::views::LabelQuery;
use windlass_cluster::{Connection, HubEntry, HubInventory, Query};
use windlass_input::files_in;

use super::selection::{Labels, NamePattern};
use crate::connect::access::{ClusterAccess, ClusterEndpoint};
use crate::connect::contexts::KnownContext;
use crate::failure::Failure;
use crate::runner::Runner;

/// The input of a fleet is one event, with about 2 KiB for each cluster.
pub const MOST_CLUSTERS: usize = 1000;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClusterSource {
    pub kind: SourceKind,
    /// Added to those that a hub knows.
    pub labels: Labels,
    /// Put before each name.
    pub prefix: String,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SourceKind {
    Contexts {
        kubeconfig: Option<PathBuf>,
        names: Vec<NamePattern>,
    },
    /// The current context of each file.
    Folder(PathBuf),
    Hub {
        hub: Connection,
        inventory: HubInventory,
        namespace: Option<String>,
        selector: Option<LabelQuery>,
    },
}

#[derive(Clone)]
pub struct DiscoveredCluster {
    pub name: String,
    pub labels: Labels,
    pub endpoint: ClusterEndpoint,
    /// Where its login comes from, for people.
    pub login: String,
    /// Why its hub thinks that it can't be used now.
    pub obstacle: Option<String>,
}

#[derive(Clone, Default)]
pub struct Discovery {
    pub clusters: Vec<DiscoveredCluster>,
    /// The id of the hub that listed them.
    pub hub: Option<String>,
}

impl Runner {
    /// Lets any worker find a cluster of a fleet when its turn comes.
    pub fn remember_endpoint(&self, id: &str, endpoint: &ClusterEndpoint) -> Result<(), Failure> {
        let known = KnownContext::of(id, endpoint).ok_or_else(|| {
            let message = format!("the kubeconfig of cluster {id} has changed since the plan");
            Failure::usage(message, "plan again")
        })?;
        self.remember_context(&known)
    }

    /// Lists a source's clusters without contacting them. A source without any is an error.
    pub async fn discover(
        &self,
        source: &ClusterSource,
        access: &(dyn Fn(ClusterEndpoint) -> ClusterAccess + Sync),
    ) -> Result<Discovery, Failure> {
        let mut found = Discovery::default();
        match &source.kind {
            SourceKind::Contexts { kubeconfig, names } => {
                found.clusters = contexts(kubeconfig.as_deref(), names)?;
            }
            SourceKind::Folder(folder) => found.clusters = files(folder)?,
            SourceKind::Hub { hub, inventory, namespace, selector } => {
                let access = access(ClusterEndpoint::Kubeconfig(hub.clone()));
                let cluster = self.connect(&access).await?;
                let query = Query {
                    namespace: namespace.clone(),
                    labels: selector.as_ref().map(ToString::to_string),
                    fields: None,
                };
                let entries = cluster.hub_entries(inventory, &query).await?;
                let entries = refuse_none(entries, inventory)?;
                found.clusters = listed(hub, cluster.id().as_str(), &entries);
                found.hub = Some(cluster.id().to_string());
            }
        }
        for cluster in &mut found.clusters {
            cluster.name.insert_str(0, &source.prefix);
            cluster.labels.extend(source.labels.clone());
        }
        Ok(found)
    }
}

fn direct(name: String, connection: Connection, login: String) -> DiscoveredCluster {
    DiscoveredCluster {
        name,
        labels: Labels::new(),
        endpoint: ClusterEndpoint::Kubeconfig(connection),
        login,
        obstacle: None,
    }
}

fn contexts(
    kubeconfig: Option<&Path>,
    patterns: &[NamePattern],
) -> Result<Vec<DiscoveredCluster>, Failure> {
    let connection = |context: Option<&String>| Connection {
        kubeconfig: kubeconfig.map(Path::to_owned),
        context: context.cloned(),
    };
    let all = connection(None).contexts();
    let mut seen = BTreeSet::new();
    let mut clusters = Vec::new();
    for pattern in patterns {
        if !all.iter().any(|name| pattern.matches(name)) {
            let file = kubeconfig.map(|path| format!(" {}", path.display()));
            let file = file.unwrap_or_default();
            let message = match all.len() {
                0 => format!("the kubeconfig{file} can't be read, or has no contexts"),
                _ => format!("the kubeconfig{file} has no context {}", pattern.0),
            };
            return Err(Failure::usage(message, "`oc config get-contexts` lists them"));
        }
        for name in all.iter().filter(|name| pattern.matches(name)) {
            if seen.insert(name) {
                let login = format!("context {name}");
                clusters.push(direct(name.clone(), connection(Some(name)), login));
            }
        }
    }
    Ok(clusters)
}

/// A file's name is its cluster's name. So is a directory's, if the installer left a login in it.
fn files(folder: &Path) -> Result<Vec<DiscoveredCluster>, Failure> {
    let failed = |error| Failure::io("reading the kubeconfigs in", folder, &error);
    let mut clusters = Vec::new();
    for path in files_in(folder, &|_| true).map_err(failed)? {
        let name = path.file_name().unwrap_or_default().display().to_string();
        let places = [path.join("auth/kubeconfig"), path.join("kubeconfig"), path];
        let file = places.into_iter().find(|place| place.is_file());
        let Some(file) = file.filter(|_| !name.starts_with('.') && !name.ends_with('~')) else {
            continue;
        };
        let endings = [".yaml", ".yml", ".json", ".conf", ".config", ".kubeconfig"];
        let stem = endings.iter().find_map(|ending| name.strip_suffix(ending));
        let login = file.display().to_string();
        let connection = Connection { kubeconfig: Some(file), context: None };
        clusters.push(direct(stem.unwrap_or(&name).to_owned(), connection, login));
    }
    if clusters.is_empty() {
        let message = format!("there is no kubeconfig in {}", folder.display());
        return Err(Failure::usage(message, "correct the folder's path"));
    }
    clusters.sort_by(|a, b| (&a.name, &a.login).cmp(&(&b.name, &b.login)));
    Ok(clusters)
}

fn refuse_none(
    entries: Option<Vec<HubEntry>>,
    inventory: &HubInventory,
) -> Result<Vec<HubEntry>, Failure> {
    let kind = inventory.kind();
    match entries {
        Some(entries) if !entries.is_empty() => Ok(entries),
        Some(_) => Err(Failure::usage(
            format!("the hub has no {kind} that matches"),
            "correct the selector or the namespace",
        )),
        None => Err(Failure::usage(
            format!("this cluster does not serve the kind {kind}"),
            "name the hub's context",
        )),
    }
}

fn listed(hub: &Connection, hub_id: &str, entries: &[HubEntry]) -> Vec<DiscoveredCluster> {
    let context = hub.context.as_deref().unwrap_or_default();
    let discovered = |entry: &HubEntry| {
        let login = &entry.login;
        let namesakes = entries.iter().filter(|one| one.login.name == login.name);
        let name = match namesakes.count() {
            1 => login.name.clone(),
            _ => format!("{}/{}", login.namespace, login.name),
        };
        let labels = entry.labels.clone();
        // The hub's own update must not depend on a login that it hands out.
        if entry.id.as_deref() == Some(hub_id) {
            let own = direct(name, hub.clone(), format!("context {context}"));
            return DiscoveredCluster { labels, ..own };
        }
        let obstacle = entry.obstacle.as_ref();
        DiscoveredCluster {
            name,
            labels,
            endpoint: ClusterEndpoint::Hub(hub.clone(), login.clone()),
            login: format!("{login} on {context}"),
            obstacle: obstacle.map(|state| format!("its hub reports it as {state}")),
        }
    };
    let mut clusters: Vec<_> = entries.iter().map(discovered).collect();
    clusters.sort_by(|a, b| a.name.cmp(&b.name));
    clusters
}
