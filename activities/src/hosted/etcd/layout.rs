//! Names and paths of a hosted etcd, as the control-plane operator deploys it.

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
pub const WRITERS: [&str; 3] = [
    "kube-apiserver",
    "openshift-apiserver",
    "openshift-oauth-apiserver",
];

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

/// `512 B`, `1.5 GiB`.
pub fn bytes_text(bytes: u64) -> String {
    let units = [(30, "GiB"), (20, "MiB"), (10, "KiB")];
    match units.into_iter().find(|(shift, _)| bytes >> shift > 0) {
        Some((shift, unit)) => {
            let tenths = (u128::from(bytes) * 10) >> shift;
            format!("{}.{} {unit}", tenths / 10, tenths % 10)
        }
        None => format!("{bytes} B"),
    }
}
