//! `hosted-backup --etcd-only`.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use serde_json::Value;
use windlass_activities::hosted::etcd::EtcdFile;
use windlass_sim::hosted::etcd::EtcdState;

use super::support::{
    BACKUP, assert_reverted, assert_says, cluster, etcd, question, result, snapshot_input, start,
    unattended,
};

#[tokio::test(start_paused = true)]
async fn a_snapshot_is_private_verified_and_taken_from_a_follower() {
    let cluster = cluster(BACKUP, unattended(EtcdState::Healthy));
    start(&cluster, &snapshot_input(), &[]).await;
    let result = result(&cluster);
    let path = result["backup"].as_str().unwrap();
    let file = EtcdFile::examine(Path::new(path)).unwrap();
    assert!(file.has_checksum);
    let key = "Secret clusters/shop-etcd-encryption-key";
    assert_says(&result["evidence"].to_string(), &[&file.sha256, key]);
    let sidecar = format!("{path}.json");
    for path in [path, &sidecar] {
        assert_eq!(std::fs::metadata(path).unwrap().permissions().mode() & 0o777, 0o600);
    }
    let origin: Value = serde_json::from_slice(&std::fs::read(sidecar).unwrap()).unwrap();
    let members = etcd(&cluster.sim).members();
    let source = members.iter().find(|it| origin["member"] == it.name).unwrap();
    assert_ne!(source.leader, Some(source.id));
    assert_eq!(origin["revision"], source.revision);
    assert_says(&cluster.effects().join("\n"), &["command=save", "command=rm"]);
    let accesses = cluster.sim.audit().accesses();
    assert!(accesses.iter().all(|access| access.resource != "secrets"));
    assert_reverted(&cluster);
}

#[tokio::test(start_paused = true)]
async fn no_snapshot_is_taken_of_members_that_may_have_the_wrong_data() {
    for (state, why) in [
        (EtcdState::RestoredAlone, "different data"),
        (EtcdState::Split, "etcd is split"),
        (EtcdState::QuorumLost, "etcd-0 has no leader"),
    ] {
        let cluster = cluster(BACKUP, unattended(state));
        start(&cluster, &snapshot_input(), &[]).await;
        assert_says(&question(&cluster, "retry-snapshot"), &[why, "hosted-etcd-restore"]);
        assert_eq!(cluster.effects(), [""; 0]);
    }
}
