//! What its path says about a file of a must-gather or of `oc adm inspect`.

use std::path::Path;

use crate::store::ResourceType;
use crate::store::resources::loadable;

/// Its lines begin with the times at which the gathering started and ended.
pub(super) const TIMESTAMP: &str = "timestamp";
/// Its first line names the image that gathered.
pub(super) const VERSION: &str = "version";

/// Whether a file is worth reading. Logs and events are most of a dump, and no check uses them.
pub(super) fn is_wanted(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    // macOS adds a file `._NAME` to archives.
    if name.starts_with("._") || path.ends_with("core/events.yaml") {
        return false;
    }
    let extension = path.extension().and_then(|it| it.to_str());
    matches!(extension, Some("yaml" | "yml" | "json")) || name == TIMESTAMP || name == VERSION
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum FilePlace<'a> {
    /// Below `namespaces/NAME/`.
    Namespace(&'a str),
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
