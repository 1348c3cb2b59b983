//! Which images the nodes need of a release: the successors of those that they run today. So a pull
//! takes no room that the update would not take.
//!
//! An unprivileged pod prints a release's list. It has the cluster's mirrors and pull secret, and
//! this machine needs neither.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use windlass_cluster::lease::NAMESPACE;
use windlass_cluster::views::{ClusterVersion, Node, Pod, View as _};
use windlass_cluster::{CallError, Cluster, Query};
use windlass_engine::{ActivityContext, ActivityError, Timestamp};

use super::{PAUSE, READ_LIMIT, delete};
pub(super) use windlass_common::helper_pod::DELETE_PODS;
use windlass_common::helper_pod::{ensure_release_pod, release_pod};
use windlass_common::poll::{self, Limit, Look};
use windlass_common::rbac::{Permission, READ_VERSION, on, within};
use windlass_common::release::{Release, present};

/// upstream: release-image-references
const LIST: &str = "/release-manifests/image-references";
/// The API's limit for one set.
const MOST_IMAGES: usize = 500;

pub(super) const READ_LISTS: &[Permission] = &[
    READ_VERSION,
    on("list", "", "nodes"),
    on("list", "", "pods"),
    within(NAMESPACE, "create", "", "pods"),
    within(NAMESPACE, "get", "", "pods"),
    within(NAMESPACE, "get", "", "pods/log"),
    within(NAMESPACE, "delete", "", "pods"),
];

/// A release's images, by component.
type Components = BTreeMap<String, String>;

/// The images that run on the control plane, and those that run on every other node.
type InUse = [BTreeSet<String>; 2];

pub(super) fn requests() -> [String; 2] {
    let pods = Pod::RESOURCE.path(Some(NAMESPACE));
    [
        format!("POST {pods} an unprivileged pod of each release image, which prints {LIST}"),
        format!("DELETE {pods}/… with its uid"),
    ]
}

/// The images for the control plane, and those for the other nodes.
pub(super) async fn needed(
    cx: &ActivityContext<Cluster>,
    releases: &[Release],
) -> Result<[Vec<String>; 2], ActivityError> {
    let until = cx.now().plus(READ_LIMIT);
    let version: ClusterVersion = cx.world().must_get(None, "version").await?;
    let current = read_list(cx, &present(&version)?, until).await?;
    let mut next = Vec::new();
    for release in releases {
        next.push((release.image.clone(), read_list(cx, release, until).await?));
    }
    Ok(choose(&current, &next, &in_use(cx.world()).await?))
}

/// Paused nodes run the DaemonSets of each hop. The operating system is left out: once our sets
/// are gone, the daemon downloads it whether or not the node has it.
///
/// upstream: pinned-system-image
fn choose(current: &Components, next: &[(String, Components)], in_use: &InUse) -> [Vec<String>; 2] {
    let [mut control_plane, mut others] = [Vec::new(), Vec::new()];
    for (release, components) in next {
        let successors = |used: &BTreeSet<String>| -> Vec<String> {
            let running = current.iter().filter(|(_, image)| used.contains(*image));
            running.filter_map(|(name, _)| components.get(name).cloned()).collect()
        };
        control_plane.push(release.clone());
        control_plane.extend(successors(&in_use[0]));
        others.extend(successors(&in_use[1]));
    }
    [control_plane, others].map(|mut images| {
        let mut seen = BTreeSet::new();
        images.retain(|image| image.contains("@sha256:") && seen.insert(image.clone()));
        images.truncate(MOST_IMAGES);
        images
    })
}

async fn in_use(cluster: &Cluster) -> Result<InUse, CallError> {
    let mut control_plane: Vec<Node> = cluster.list_metadata(&Query::default()).await?;
    control_plane.retain(Node::is_control_plane);
    let mut used = InUse::default();
    let mut take = |pod: Pod| {
        let is_there = |node: &Node| pod.spec.node_name.as_deref() == Some(node.name());
        let place = if control_plane.iter().any(is_there) {
            0
        } else if pod.is_owned_by("DaemonSet") {
            1
        } else {
            return;
        };
        let containers = pod.spec.init_containers.into_iter().chain(pod.spec.containers);
        used[place].extend(containers.map(|it| it.image));
    };
    cluster.each(&Query::default(), &mut take).await?;
    Ok(used)
}

async fn read_list(
    cx: &ActivityContext<Cluster>,
    release: &Release,
    until: Timestamp,
) -> Result<Components, ActivityError> {
    let cluster = cx.world();
    let digest = release.short_digest().replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    let name = format!("windlass-images-{digest}");
    let unread = |why: &str| {
        let message = format!("the image list of {} can't be read: {why}", release.title());
        ActivityError::permanent("no-image-list", message)
    };
    let manifest = release_pod(&name, &release.image, &["cat", LIST], READ_LIMIT);
    let pod = poll::until(cx, PAUSE, Limit::At(until), || async {
        let pod = ensure_release_pod(cluster, &name, &manifest).await?;
        if pod.has_ended() {
            return Ok(Look::Done(pod));
        }
        let statuses = pod.status.containers.iter();
        let mut waiting = statuses.filter_map(|it| it.state.waiting.as_ref());
        let why = waiting.next().map_or(String::new(), |it| format!(" ({})", it.reason));
        let late = format!("a pod of {} did not start{why}", release.image);
        Ok(Look::NotYet {
            why: format!("reading the image list of {}{why}", release.title()),
            at_limit: Err(unread(&late)),
        })
    })
    .await?;
    let path = format!("{}/{name}/log", Pod::RESOURCE.path(Some(NAMESPACE)));
    let log = cluster.get_path("pods/log", path).await;
    let log = log.map_err(|error| ActivityError::transient("no-image-list", error))?;
    delete(cluster, &pod).await?;
    parse(&log).ok_or_else(|| unread(&format!("a pod of {} did not print {LIST}", release.image)))
}

fn parse(list: &[u8]) -> Option<Components> {
    let list: Value = serde_json::from_slice(list).ok()?;
    let component = |tag: &Value| {
        let name = tag["name"].as_str()?;
        let image = tag["from"]["name"].as_str()?;
        Some((name.to_owned(), image.to_owned()))
    };
    Some(list["spec"]["tags"].as_array()?.iter().filter_map(component).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn image(name: &str, release: u32) -> String {
        format!("r@sha256:{name}{release}")
    }

    fn release(number: u32, names: &[&str]) -> (String, Components) {
        let tag = |name: &&str| json!({"name": name, "from": {"name": image(name, number)}});
        let list = json!({"spec": {"tags": names.iter().map(tag).collect::<Vec<_>>()}});
        (image("release", number), parse(list.to_string().as_bytes()).unwrap())
    }

    /// upstream: pinned-system-image
    #[test]
    fn nodes_get_the_successors_of_what_they_run() {
        let names = ["etcd", "dns", "unused", "rhel-coreos"];
        let in_use = [
            [image("etcd", 0), image("dns", 0)].into(),
            [image("dns", 0), "shop:latest".to_owned()].into(),
        ];
        let next = [release(1, &names), release(2, &names[1..])];
        let chosen = choose(&release(0, &names).1, &next, &in_use);
        assert_eq!(
            chosen.map(|images| images.join(" ").replace("r@sha256:", "")),
            ["release1 dns1 etcd1 release2 dns2", "dns1 dns2"]
        );
    }

    #[test]
    fn a_set_has_at_most_500_distinct_digests_of_the_nearest_hops() {
        let names: Vec<String> = (0..300).map(|n| format!("c{n}-")).collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let current = release(0, &names).1;
        let in_use = [current.values().cloned().collect(), BTreeSet::new()];
        let by_tag = ("r:4.21".to_owned(), release(1, &names).1);
        let next = [by_tag, release(1, &names), release(2, &names)];
        let [images, _] = choose(&current, &next, &in_use);
        assert_eq!(BTreeSet::from_iter(&images).len(), 500);
        assert_eq!(images.len(), 500);
        assert!(images[..301].iter().all(|it| it.ends_with('1') && it.contains('@')));
    }
}
