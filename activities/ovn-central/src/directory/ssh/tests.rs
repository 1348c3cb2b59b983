use windlass_cluster::hosts::HostAccess;
use windlass_cluster::testing::{FakeApiServer, script};
use windlass_engine::FailureKind;

use super::*;
use crate::OvnNamespace;
use crate::directory::DatabaseDirectory;
use crate::directory::location::DiskLocation;

const RUN: &str = "case $last in *hostname*) echo '172.18.0.5 fd00::5';; *) exit 1;; esac";

async fn opened(body: &str, address: &str, user: &str) -> Result<(), ActivityError> {
    let folder = tempfile::tempdir().unwrap();
    let program = script(folder.path(), "ssh", &format!("for last; do :; done\n{body}"));
    let cluster = FakeApiServer::healthy().cluster_by_ssh(program).await;
    let node = NodeName::new("node-b");
    let address = address.parse().unwrap();
    check(&Ssh::new(&cluster, address, user)?, &node, address).await
}

/// Catches: the host's own addresses are not compared.
#[tokio::test]
async fn wrong_host_is_refused() {
    opened(RUN, "172.18.0.5", "root").await.unwrap();
    opened(RUN, "fd00::5", "core").await.unwrap();
    let bare = "case $last in *hostname*) exit 1;; *) echo '2: eth0    inet 172.18.0.5/16 brd \
         172.18.255.255';; esac";
    opened(bare, "172.18.0.5", "root").await.unwrap();
    let error = opened(RUN, "172.18.0.6", "root").await.unwrap_err();
    assert_eq!((error.kind, error.code.as_str()), (FailureKind::Permanent, "wrong-host"));
    assert_eq!(
        error.message,
        "node node-b is not the host at 172.18.0.6: over ssh it reports these addresses: \
         172.18.0.5, fd00::5; nothing was changed; plan again"
    );
    assert_eq!(opened(RUN, "172.18.0.5", "-oProxyCommand=x y").await.unwrap_err().code, "bad-user");
}

#[tokio::test]
async fn a_host_that_tells_no_address_is_unknown_and_not_wrong() {
    let refusal = "echo 'sudo: a password is required' >&2; exit 1";
    let error = opened(refusal, "172.18.0.5", "core").await.unwrap_err();
    assert_eq!(error.code, "host-unknown");
    assert!(error.message.contains("a password is required"), "{error}");
}

#[test]
fn a_plan_shows_what_is_done_over_ssh() {
    let access = HostAccess::Ssh { user: "root".to_owned() };
    let namespace = &OvnNamespace::default();
    let directory = &DatabaseDirectory::default();
    let place = DiskLocation {
        node: &"a".into(),
        address: "10.0.0.1".parse().unwrap(),
        namespace,
        directory,
    };
    let lines = place.requests(&access, &["mv", "-T", "-n", "x", "y"]);
    assert_eq!(lines, ["ssh root@10.0.0.1 mv -T -n x y"]);
}
