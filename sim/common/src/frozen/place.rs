//! What its path says about a file of a must-gather or of `oc adm inspect`.

use std::path::{Path, PathBuf};

use crate::store::ResourceType;
use crate::store::resources::loadable;

/// Its lines begin with the times at which the gathering started and ended.
pub(super) const TIMESTAMP: &str = "timestamp";
/// Its first line names the image that gathered.
pub(super) const VERSION: &str = "version";

/// In these directories, must-gathers and Insights keep logs and the output of programs. The
/// archives in `insights-data` have older copies of the must-gather's own objects.
const TOOL_DIRECTORIES: [&str; 12] = [
    ".git",
    "audit_logs",
    "config",
    "etcd_info",
    "host_service_logs",
    "ingress_controllers",
    "insights-data",
    "monitoring",
    "network_logs",
    "nodes",
    "pods",
    "static-pods",
];

/// Whether a file is read, or else named. Logs and events are most of a dump, and no check uses
/// them.
pub(super) fn is_wanted(path: &Path) -> bool {
    let path = without_compression(path);
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    // macOS adds a file `._NAME` to archives.
    if name.starts_with("._") || path.ends_with("core/events.yaml") {
        return false;
    }
    let extension = path.extension().and_then(|it| it.to_str());
    let is_log = matches!(extension, Some("html" | "log" | "logs" | "stderr"));
    let mut directories = path.iter().rev().skip(1);
    let is_of_tool = directories.any(|it| TOOL_DIRECTORIES.iter().any(|known| it == *known));
    has_known_name(&path) || !(is_log || is_of_tool)
}

pub(super) fn has_known_name(path: &Path) -> bool {
    let extension = path.extension().and_then(|it| it.to_str());
    matches!(extension, Some("yaml" | "yml" | "json"))
        || path.ends_with(TIMESTAMP)
        || path.ends_with(VERSION)
}

/// `pods.json` for `pods.json.gz`.
pub(super) fn without_compression(path: &Path) -> PathBuf {
    match path.extension().and_then(|it| it.to_str()) {
        Some("bz2" | "gz" | "xz" | "zst") => path.with_extension(""),
        Some(_) | None => path.to_owned(),
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum FilePlace<'a> {
    /// Below `namespaces/NAME/`.
    Namespace(&'a str),
    /// `namespaces/NAME/GROUP/PLURAL/OBJECT.yaml`: an object that was asked for by itself.
    Requested,
    /// Below `cluster-scoped-resources/`.
    Cluster,
    /// Anywhere else, as with the output of `oc get`.
    Loose,
}

impl<'a> FilePlace<'a> {
    pub(super) fn of(path: &'a Path) -> Self {
        let mut directories = path.parent().unwrap_or(path).iter();
        while let Some(directory) = directories.next() {
            if directory == "cluster-scoped-resources" {
                return Self::Cluster;
            }
            if directory == "namespaces"
                && let Some(name) = directories.next().and_then(|it| it.to_str())
            {
                // An inspected namespace has each pod again, beside its logs.
                let is_group = directories.next().is_some_and(|it| it != "pods");
                if is_group && directories.next().is_some() {
                    return Self::Requested;
                }
                return Self::Namespace(name);
            }
        }
        Self::Loose
    }
}

/// The resources that a file may be of: it is `PLURAL.yaml` or `PLURAL/NAME.yaml`.
pub(super) fn resources_of(path: &Path) -> Vec<&'static ResourceType> {
    let names = [path.file_stem(), path.parent().and_then(Path::file_name)];
    loadable()
        .filter(|resource| names.iter().flatten().any(|name| *name == resource.plural))
        .collect()
}
