//! Catalogs as files, in the format of `opm render`: a stream of JSON objects.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use windlass_sim_common::world::graph::Release;
use windlass_sim_common::world::json::put;
use windlass_sim_common::world::shape::ClusterShape;

use crate::bundle::{Bundle, Package};
use crate::catalog::{indexes, packages};

/// One catalog at one minor release.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RenderedCatalog {
    /// The CatalogSource's name.
    pub name: &'static str,
    /// Such as `4.17`.
    pub release: String,
    pub text: String,
}

impl RenderedCatalog {
    pub fn file_name(&self) -> String {
        format!("{}-v{}.json", self.name, self.release)
    }
}

/// Each of a shape's catalogs, at each minor release of the update graph.
pub fn catalogs(shape: &ClusterShape) -> Vec<RenderedCatalog> {
    let mut all = vec![];
    for index in indexes(&shape.add_ons.olm) {
        let graph = shape.update_graph();
        let versions = graph.releases.iter().map(Release::semver);
        let minors: BTreeSet<_> = versions.map(|one| (one.major, one.minor)).collect();
        for (major, minor) in minors {
            let release = format!("{major}.{minor}");
            let Some(packages) = packages(shape, &index.image(&format!("{release}.0"))) else {
                continue;
            };
            let objects = packages.iter().flat_map(objects);
            let lines: Vec<String> = objects.map(|object| format!("{object:#}\n")).collect();
            all.push(RenderedCatalog { name: index.name, release, text: lines.concat() });
        }
    }
    all
}

fn objects(package: &Package) -> Vec<Value> {
    let mut all = vec![json!({
        "schema": "olm.package",
        "name": package.name,
        "defaultChannel": package.default_channel(),
    })];
    all.extend(package.channels.iter().map(|channel| {
        json!({
            "schema": "olm.channel",
            "name": channel.name,
            "package": package.name,
            "entries": channel.entries.iter().map(entry).collect::<Vec<_>>(),
        })
    }));
    all.extend(package.bundles().map(|bundle| {
        let mut properties = bundle.properties();
        properties.push(json!({
            "type": "olm.csv.metadata",
            "value": { "annotations": bundle.annotations(), "displayName": package.name },
        }));
        json!({
            "schema": "olm.bundle",
            "name": bundle.name,
            "package": package.name,
            "image": bundle.image(),
            "properties": properties,
            "relatedImages": [{ "name": "", "image": bundle.image() }],
        })
    }));
    all
}

fn entry(bundle: &Bundle) -> Value {
    let mut entry = json!({ "name": bundle.name });
    put(&mut entry, "replaces", json!(bundle.replaces));
    put(&mut entry, "skipRange", json!(bundle.skip_range));
    entry
}
