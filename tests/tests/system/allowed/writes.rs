//! The worker checks every step that is not `Observe` before it begins. So an activity gets around
//! that check only if it claims to observe, or to end work. Both are listed here. So are the
//! writes that a runner begins without asking whether people have overtaken them.

use std::collections::BTreeSet;
use std::path::Path;

use windlass_engine::Effect;

const READS: [&str; 3] = ["get", "list", "watch"];

/// A request for a token stores nothing.
const TOKENS: &str = "serviceaccounts/token";

/// These run commands in pods, which only read, or copy a backup out.
const READ_IN_PODS: [&str; 13] = [
    "await-etcd-backup",
    "await-hosted-etcd",
    "await-ovn-members",
    "back-up-ovn-database",
    "check-etcd-replace",
    "check-etcd-restore",
    "check-hosted-etcd",
    "check-ovn-central",
    "copy-etcd-backup",
    "find-backup-host",
    "find-backup-problems",
    "find-central-obstacles",
    "infer-network-step",
];

/// The files that exempt a step from the check.
const EXEMPTING: [&str; 7] = [
    // The default, which is no.
    "activities/common/src/card.rs",
    // Undo actions, and the wait for a Job that has begun.
    "activities/openshift/src/hooks/step.rs",
    // Passes it on for those, and for the run's list of reverts.
    "workflows/src/run/step.rs",
    // These withdraw a request, or close a pool.
    "workflows/src/hosted/rollout/stops.rs",
    "workflows/src/network/steps/request.rs",
    "workflows/src/steps/pools.rs",
    "workflows/src/update/control_plane.rs",
];

/// The files in which a deletion or an irreversible step waits for no window and no freeze.
const FINISHING: [&str; 13] = [
    // etcd has a member that has not started.
    "workflows/src/hosted/etcd_replace.rs",
    // The hosted API is down.
    "workflows/src/hosted/etcd_restore.rs",
    // The same, or a teardown has failed half-way.
    "workflows/src/hosted/relocate.rs",
    "workflows/src/hosted/restore.rs",
    // Pods have no network.
    "workflows/src/network/steps/reboot.rs",
    // The members are half changed.
    "workflows/src/ovn_central/add.rs",
    "workflows/src/ovn_central/central.rs",
    "workflows/src/ovn_central/remove.rs",
    // The stage of a hook waits instead.
    "workflows/src/run/hooks.rs",
    // The test of the default.
    "workflows/src/run/stops/new_write.rs",
    // It reverts a wave's pool.
    "workflows/src/update/canary.rs",
    // Passes it on.
    "workflows/src/run/step.rs",
    // The VM is off.
    "workflows/src/vsphere/node.rs",
];

/// The writes that have no premise of their own. An earlier step or the driven field shows what they
/// rely on, or they test it in their own attempt, or they do no harm whatever people have done.
const WITHOUT_PREMISES: &str = "
    acknowledge-gate acknowledge-hosted-gate add-etcd-member add-mirror-rules adopt-wave
    allow-unpause approve-install-plan arm-reboot change-hosted-config check-push
    clear-network-settings close-held-pools configure-network-plugin copy-etcd-database
    copy-release cordon-hosted-node cordon-node create-disk create-node-config-map
    create-node-pool create-velero-backup create-velero-restore create-wave-pool declare-hook
    delete-blocking-pod delete-cloud-object delete-etcd-claim delete-etcd-pod
    delete-gateway-service delete-host-policy delete-hosted-cluster delete-install-plans
    delete-namespace delete-node-pool delete-node-pool-machine delete-pause-policy delete-ports
    delete-wave-pool detach-subnet disarm-etcd-alarm discard-move-copy drain-hosted-nodes
    drain-node end-live-migration end-network-migration enforce-pause extract-requests guard-pools
    guarded-hook halt-node-pool hold-node-pool hold-operator inspect-etcd-volumes install-signatures
    keep-hook-patch kick-ovn-server label-central-node label-wave lift-deletion-pauses lift-guard
    look-at-ovn-directory move-catalog move-extension move-ovn-directory-aside move-ovn-monitor
    once-hook open-round pause-health-check pause-hosted-node-health-check pause-new-pools
    pause-hosted-objects-again pause-node-health-check pause-pool pin-extension pin-images
    power-on-vm
    prepare-network-migration pull-release reboot-server release-operator release-pool
    remove-backup-scratch remove-central-pod remove-etcd-scratch remove-etcd-volume-pods
    remove-forced-update remove-kuryr-finalizers remove-pull-pods remove-sub-ports
    request-hosted-release request-node-pool-release request-update reset-schedules
    restart-hosted-control-plane restart-network-pod restart-ovs-pod restore-template
    resume-etcd-writer resume-health-check resume-hosted-node-health-check resume-move-target
    resume-node-health-check return-pool return-rhel-node revert-etcd-data run-ccoctl run-playbook
    save-etcd-snapshot scale-plane-workload schedule-upgrades seal-disk set-central-members
    set-channel set-database-addresses set-graph-data set-hosted-channel set-hosted-pause
    set-max-unavailable set-node-pool-config set-node-pool-health-check set-operator-channel
    set-upgradeable-to set-upstream settle-pool silence-alerts stage-etcd-data start-etcd-backup
    start-live-migration stop-etcd-repair swap-etcd-data sweep-host-pods
    switch-network-plugin tear-down-hosted-cluster uncordon-hosted-node uncordon-node unlabel-wave
    unpause-hosted-objects unpause-unchanged-node-pool unpin-images upgrade-template
    upload-etcd-backup wake-olm withdraw-hosted-release withdraw-network-migration
    withdraw-source-routes withdraw-update";

#[test]
fn each_write_says_what_it_relies_on() {
    let listed: BTreeSet<&str> = WITHOUT_PREMISES.split_whitespace().collect();
    let mut silent = BTreeSet::new();
    for (&name, card) in windlass_workflows::cards() {
        if card.effect() != Effect::Observe && !card.meaning().has_premises() {
            silent.insert(name);
        }
    }
    let wrong: Vec<_> = silent.symmetric_difference(&listed).collect();
    assert!(
        wrong.is_empty(),
        "each write needs either `relies_on` in its MEANING, or its name in WITHOUT_PREMISES: \
         {wrong:?}"
    );
}

#[test]
fn no_activity_that_observes_has_the_right_to_write() {
    for (&name, card) in windlass_workflows::cards() {
        if card.effect() != Effect::Observe {
            continue;
        }
        for right in card.permissions() {
            let reads_in_pod = right.resource == "pods/exec" && READ_IN_PODS.contains(&name);
            assert!(
                READS.contains(&right.verb) || right.resource == TOKENS || reads_in_pod,
                "{name} is `Observe`, and so would write without the check: {right:?}"
            );
        }
    }
}

fn collect_files(root: &Path, folder: &str, marks: &[&str], found: &mut BTreeSet<String>) {
    for entry in std::fs::read_dir(root.join(folder)).unwrap() {
        let entry = entry.unwrap();
        let name = format!("{folder}/{}", entry.file_name().to_string_lossy());
        if entry.path().is_dir() {
            collect_files(root, &name, marks, found);
            continue;
        }
        let text = String::from_utf8_lossy(&std::fs::read(entry.path()).unwrap()).into_owned();
        if marks.iter().any(|mark| text.contains(mark)) {
            found.insert(name);
        }
    }
}

fn files_with(marks: &[&str]) -> BTreeSet<String> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut found = BTreeSet::new();
    for folder in ["activities", "workflows/src"] {
        collect_files(&root, folder, marks, &mut found);
    }
    found
}

#[test]
fn no_other_step_exempts_itself_from_the_check() {
    let found = files_with(&["fn ends_work", ".reverts()"]);
    assert_eq!(found, BTreeSet::from(EXEMPTING.map(str::to_owned)));
}

#[test]
fn no_other_step_ignores_windows_and_freezes() {
    let found = files_with(&[".finishes()", ".finishing()", ".finish_earlier_work()"]);
    assert_eq!(found, BTreeSet::from(FINISHING.map(str::to_owned)));
}
