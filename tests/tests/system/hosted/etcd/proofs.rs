//! The generic proofs for the snapshot, the replacement and the restore.

use futures::FutureExt as _;
use windlass_sim::hosted::etcd::EtcdState;
use windlass_tests::{Hooks, Proof, RunOutcome, TestCluster, proofs};

use super::support::{
    BACKUP, MEMBERS, REPLACE, REPLACE_GATES, RESTORE, RESTORE_GATES, assert_healthy,
    assert_reverted, changes_left, names, replace_input, restore_input, run_directories, shape,
    snapshot_input, unattended,
};

/// Our own pods and files may be made again. Renames, deletions and new members must not repeat.
fn lasting(effect: &str) -> Option<String> {
    let Some((path, command)) = effect.split_once("/exec?") else {
        let is_ours = effect.contains("windlass-disk-");
        let is_delete = effect.starts_with("delete ");
        let target = effect.split(['?', '{']).next().filter(|_| is_delete);
        return (!is_ours).then(|| target.unwrap_or(effect).to_owned());
    };
    let words: Vec<&str> =
        command.split(['&', ' ']).filter_map(|word| word.strip_prefix("command=")).collect();
    match words[..] {
        ["mv", ..] => Some(format!("{path} {}", words.join(" "))),
        ["etcdctl", "member", "add", member, ..] => Some(format!("add {member}")),
        _ => None,
    }
}

fn hooks() -> Hooks {
    Hooks {
        after: |cluster| {
            async {
                assert_healthy(&cluster.sim);
                assert_reverted(cluster);
            }
            .boxed_local()
        },
        effect: lasting,
        ..Hooks::default()
    }
}

fn snapshot() -> Proof {
    Proof {
        workflow: BACKUP,
        input: snapshot_input(),
        approvals: Vec::new(),
        shape: shape(unattended(EtcdState::Healthy)),
        hooks: hooks(),
    }
}

/// With the member missing from the list, the run has every step.
fn replace() -> Proof {
    Proof {
        workflow: REPLACE,
        input: replace_input("etcd-2"),
        approvals: names(&REPLACE_GATES),
        shape: shape(unattended(EtcdState::MemberMissing)),
        hooks: hooks(),
    }
}

fn restore() -> Proof {
    Proof {
        workflow: RESTORE,
        input: restore_input(None),
        approvals: names(&RESTORE_GATES),
        shape: shape(unattended(EtcdState::QuorumLost)),
        hooks: Hooks {
            after: |cluster| {
                async {
                    (hooks().after)(cluster).await;
                    for member in MEMBERS {
                        assert_eq!(run_directories(&cluster.sim, member), ["data"]);
                    }
                }
                .boxed_local()
            },
            ..hooks()
        },
    }
}

proofs!(snapshot, snapshot(), assert_left_on_record);
proofs!(@tests paused_replace, replace(), finish_in_a_pause("delete-etcd-claim"));
proofs!(replace, replace(), assert_left_on_record);
proofs!(@tests paused_restore, restore(), finish_in_a_pause("resume-etcd-writer"));

// A restore that stops puts the old data back, or names it.
proofs!(restore, restore(), |cluster, what| {
    assert_left_on_record(cluster, what);
    let found = MEMBERS.map(|member| run_directories(&cluster.sim, member));
    let ending = format!("{:?}", cluster.ending());
    if cluster.ending() == RunOutcome::Completed || ending.contains("restored and in use") {
        assert_eq!(found, [["data"]; 3], "{what}");
        assert!(ending == "Completed" || ending.contains("/var/lib/data."), "{what}");
    } else {
        assert_eq!(found, [[""; 0]; 3], "{what}: {ending}");
        assert_reverted(cluster);
    }
});

fn assert_left_on_record(cluster: &TestCluster, what: &str) {
    let held = cluster.state().unwrap().held;
    for key in changes_left(&cluster.sim) {
        assert!(held.contains_key(&key), "{what}: {key} is not on record");
    }
}

#[test]
fn the_judge_sees_the_outage_and_the_restored_data_going_live() {
    windlass_tests::assert_judge_sees(
        &restore(),
        &["the stop of the hosted API", "the start of the API servers"],
    );
}

#[test]
fn the_judge_sees_the_deletion_of_a_member() {
    windlass_tests::assert_judge_sees(&replace(), &["the deletion of the volume of etcd-2"]);
}

#[test]
fn the_plans_are_as_recorded() {
    crate::recorded::assert_plan("hosted_etcd_replace", &replace());
    crate::recorded::assert_plan("hosted_etcd_restore", &restore());
}
