//! Fits a snapshot's release and channel to a generated update graph.

use serde_json::{Value, json};

use super::SnapshotFile;
use crate::world::graph::{self, Edge, Release, UpdateGraph};
use crate::world::json::{drop_condition, text};

impl SnapshotFile {
    pub(super) fn version_field(&self, at: &str) -> &str {
        self.one("ClusterVersion").map_or("", |it| text(it, at))
    }

    /// The channel to use, if a generated graph has nothing in the cluster's own.
    pub(super) fn substitute_channel(&self) -> Option<String> {
        if self.graph.is_some() {
            return None;
        }
        let version = self.version_field("/status/desired/version");
        let own = self.version_field("/spec/channel");
        let generated = UpdateGraph::eus(version);
        let is_known = generated.release(version)?.channels.iter().any(|it| it == own);
        let version = graph::parse(version);
        (!is_known).then(|| format!("stable-{}.{}", version.major, version.minor))
    }

    /// The release before an update of which only the control plane's part is left. The simulated
    /// operators can't start in the middle of that.
    pub(super) fn repeats_from(&self) -> Option<&str> {
        let previous = self.version_field("/status/history/1/version");
        let from = graph::release(previous)?;
        let to = graph::release(self.version_field("/status/desired/version"))?;
        let repeats = self.graph.is_none()
            && from < to
            && self.is_updating()
            && self.unfinished_pools().is_empty();
        repeats.then_some(previous)
    }

    /// Takes the cluster back to that release, with a graph that offers the update.
    pub(super) fn take_back(&mut self, previous: &str) {
        let target = self.version_field("/status/desired/version").to_owned();
        self.graph = Some(graph_through(previous, &target));
        self.repeated = Some(target);
        for object in &mut self.objects {
            match object["kind"].as_str() {
                Some("ClusterVersion") => forget_update(&mut object["status"]),
                // The cluster had accepted the update.
                Some("ClusterOperator") => drop_condition(object, "Upgradeable"),
                Some("Node") => {
                    if let Some(Value::Object(info)) = object.pointer_mut("/status/nodeInfo") {
                        info.retain(|key, _| key == "architecture");
                    }
                }
                _ => {}
            }
        }
    }
}

fn forget_update(status: &mut Value) {
    let Some(history) = status["history"].as_array_mut() else {
        return;
    };
    history.remove(0);
    let installed = &mut history[0];
    installed["state"] = json!("Completed");
    let desired = json!({ "version": installed["version"], "image": installed["image"] });
    status["desired"] = desired;
}

/// The graph around `target`. `previous` leads there, and to the same releases within one minor.
fn graph_through(previous: &str, target: &str) -> UpdateGraph {
    let mut generated = UpdateGraph::eus(target);
    let mut start = Release::unlisted(previous);
    start.channels = generated.release(target).map_or_default(|it| it.channels.clone());
    generated.releases.retain(|it| it.version != previous);
    generated.edges.retain(|it| it.from != previous);
    let mut edges = generated.edges.clone();
    edges.retain(|it| {
        it.from == target && Release::unlisted(&it.to).ordinal() <= start.ordinal() + 1
    });
    for edge in &mut edges {
        previous.clone_into(&mut edge.from);
    }
    edges.push(Edge { from: previous.to_owned(), to: target.to_owned(), risks: vec![] });
    generated.edges.extend(edges);
    generated.releases.push(start);
    generated.releases.sort_by_key(Release::semver);
    generated
}
