//! Names and paths of a hosted etcd, as the control-plane operator deploys it.

pub use windlass_common::text::bytes::bytes_text;

pub const STATEFUL_SET: &str = "etcd";
pub(super) const CONTAINER: &str = "etcd";
pub(super) const POD_SELECTOR: &str = "app=etcd";
pub(super) const RECOVERY_JOB: &str = "etcd-recovery";
/// The init container that loads `restoreSnapshotURL` into an empty volume.
pub(super) const URL_LOADER: &str = "etcd-init";

/// Where a member's volume is mounted.
pub(super) const VOLUME: &str = "/var/lib";
/// On the node's disk, and writable in every release.
pub(super) const SCRATCH: &str = "/tmp";

/// The Deployments that write to etcd.
pub const WRITERS: [&str; 3] =
    ["kube-apiserver", "openshift-apiserver", "openshift-oauth-apiserver"];

pub fn claim_name(member: &str) -> String {
    format!("data-{member}")
}

pub(super) fn peer_url(namespace: &str, member: &str) -> String {
    format!("https://{member}.etcd-discovery.{namespace}.svc:2380")
}

/// The first label of the host name.
pub(super) fn member_of_peer_url(url: &str) -> &str {
    let host = url.split_once("://").map_or(url, |(_, host)| host);
    host.split(['.', ':']).next().unwrap_or(host)
}
