use std::path::Path;

use windlass_engine::ActivityError;
use windlass_engine::control::OVERTAKEN_CHECK;
use windlass_engine::journal::JournalReader;
use windlass_engine::view::RunView;

use super::*;
use crate::run::model::RunModel;
use crate::run::unfinished::{Course, Unfinished};

const EUS: &str = "eus-update-r2-windows-canary-harsh";
const SDN: &str = "sdn-to-ovn-r1-calm";
const CENTRAL: &str = "ovn-central-replace-r1-calm";
const ETCD: &str = "hosted-etcd-restore-r1-calm";
const RESTORE: &str = "hosted-restore-r1-calm";
const VSPHERE: &str = "vsphere-hardware-r1-windows";
const HOSTED: &str = "hosted-update-r1-calm";

/// A released history, up to the first time that it schedules this activity.
fn dying_in(name: &str, activity: &str) -> Vec<Record> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/histories");
    let records = JournalReader::open(&dir.join(name)).unwrap().records();
    let mut history: Vec<Record> = records.map(Result::unwrap).collect();
    let last = history.iter().position(
        |it| matches!(&it.event, Event::ActivityScheduled { activity: own, .. } if own == activity),
    );
    history.truncate(last.expect(activity) + 1);
    history
}

/// `found` is empty if the field can't be read. `is_well` says that every harm is over.
fn is_held(history: &[Record], found: &str, is_well: bool) -> bool {
    let found = (!found.is_empty()).then(|| FieldValue::named(found));
    let run = RunModel::new(RunView::fold(history).unwrap());
    let lasting = lasting_harms(&run, found.as_ref());
    let over = if is_well { lasting.as_slice() } else { &[] };
    let expected = Expectation::of(history);
    expected.judge(found.as_ref(), &[], over, &lasting).is_some()
}

#[test]
fn a_run_is_held_only_for_what_its_history_cannot_explain() {
    let sdn = "OpenShiftSDN";
    let ovn = "OVNKubernetes";
    let two = "172.18.0.3,172.18.0.4";
    let old = &*format!("{two},172.18.0.5");
    let new = &*format!("{two},172.18.0.6");
    for (name, activity, found, is_well, expect) in [
        (EUS, "preflight", "4.18.5", true, false),
        (EUS, "request-update", "4.17.11", true, false),
        (EUS, "await-control-plane", "4.17.12", true, true),
        (EUS, "await-control-plane", "4.18.5", true, true),
        (EUS, "await-control-plane", "", true, false),
        (EUS, "await-pool", "4.18.5", true, false),
        (EUS, "await-pool", "4.17.11", true, true),
        (HOSTED, "request-hosted-release", "4.17.11", true, false),
        (HOSTED, "await-hosted-acceptance", "4.18.5", true, true),
        (SDN, "await-pool", sdn, true, false),
        (SDN, "await-pool", ovn, true, true),
        // A write in doubt may have landed or not.
        (SDN, "switch-network-plugin", sdn, true, false),
        (SDN, "switch-network-plugin", ovn, false, false),
        (SDN, "switch-network-plugin", ovn, true, true),
        (SDN, "await-multus", ovn, false, false),
        (SDN, "await-multus", ovn, true, true),
        (SDN, "await-multus", sdn, false, true),
        (SDN, "arm-reboot", ovn, true, false),
        (CENTRAL, "kick-ovn-server", old, true, false),
        (CENTRAL, "kick-ovn-server", two, false, false),
        (CENTRAL, "await-ovn-members", old, false, false),
        (CENTRAL, "await-ovn-members", old, true, true),
        (CENTRAL, "await-central-rollout", old, false, true),
        (CENTRAL, "await-central-rollout", new, true, true),
        (CENTRAL, "sweep-host-pods", new, true, false),
        (ETCD, "scale-plane-workload", "", true, false),
        (ETCD, "await-plane-stopped", "", false, false),
        (ETCD, "await-plane-stopped", "", true, true),
        (ETCD, "swap-etcd-data", "", true, true),
        (ETCD, "resume-etcd-writer", "", true, false),
        (RESTORE, "tear-down-hosted-cluster", "", true, false),
        (RESTORE, "await-hosted-removed", "", true, true),
        (RESTORE, "unpause-hosted-objects", "", true, false),
    ] {
        let held = is_held(&dying_in(name, activity), found, is_well);
        assert_eq!(held, expect, "{name} in {activity}: {found}, {is_well}");
    }
}

#[test]
fn only_the_unpause_of_a_hold_overrules_it_and_only_what_it_has_named() {
    for (author, found, expect) in [
        (OVERTAKEN_CHECK, "4.17.12", false),
        (OVERTAKEN_CHECK, "4.17.1", true),
        ("ana", "4.17.12", true),
    ] {
        let mut expected = Expectation::of(&dying_in(EUS, "await-control-plane"));
        let reason = "its release is now 4.17.12, which this run has not asked for".to_owned();
        expected.apply(&Event::RunPaused { by: author.to_owned(), reason: reason.clone() });
        expected.apply(&Event::RunUnpaused { by: "ana".to_owned(), reason: Some(reason) });
        let seen = expected.judge(Some(&FieldValue::named(found)), &[], &[], &[]);
        assert_eq!(seen.is_some(), expect, "{author}, {found}");
    }
}

#[test]
fn a_commit_may_name_the_same_release_in_another_way() {
    let sent = FieldValue::release("4.18.5", "quay.io/release@sha256:aa");
    for (version, image, is_same) in [
        ("4.18.5", "", true),
        ("", "my-mirror:5000/ocp-release@sha256:aa", true),
        ("", "quay.io/release:4.18.5-multi", true),
        ("", "quay.io/release:4.18.6-multi", false),
        ("", "quay.io/release@sha256:bb", false),
    ] {
        let found = FieldValue::release(version, image);
        assert_eq!(sent.matches(&found), is_same, "{found:?}");
    }
}

#[test]
fn a_premise_lasts_until_the_run_may_end_it_itself() {
    for (name, activity, words, is_relied_on) in [
        (EUS, "create-wave-pool", "was deleted", false),
        (EUS, "await-control-plane", "was deleted", true),
        (EUS, "delete-wave-pool", "was deleted", false),
        (EUS, "await-wave-formed", "taken out", true),
        (EUS, "unlabel-wave", "taken out", false),
        (SDN, "await-network-operator", "no longer requested", true),
        (SDN, "end-network-migration", "no longer requested", false),
        (ETCD, "read-plane-replicas", "has recovered", true),
        (ETCD, "await-plane-stopped", "has recovered", false),
        (RESTORE, "await-hosted-removed", "created again", true),
        (RESTORE, "tear-down-hosted-cluster", "runs again", false),
        (RESTORE, "await-plane-stopped", "runs again", true),
        (RESTORE, "await-velero-restore", "created again", false),
        (EUS, "preflight", "was created", true),
        (EUS, "create-wave-pool", "was created", false),
        (EUS, "await-wave-formed", "was cordoned", true),
        (EUS, "await-control-plane", "was cordoned", false),
        (EUS, "await-control-plane", "was paused", false),
        (SDN, "await-pool", "was paused", true),
        (SDN, "check-nodes-prepared", "was paused", false),
        (SDN, "check-nodes-prepared", "no longer requested", true),
        (SDN, "switch-network-plugin", "no longer requested", false),
        (ETCD, "swap-etcd-data", "started again", true),
        (ETCD, "resume-etcd-writer", "started again", false),
        (VSPHERE, "check-health", "was cordoned", true),
        (VSPHERE, "drain-node", "is down", true),
        (VSPHERE, "upgrade-vm", "is down", false),
        (VSPHERE, "upgrade-vm", "was cordoned", false),
        (VSPHERE, "upgrade-vm", "is in service", true),
        (VSPHERE, "await-node-back", "is in service", false),
        (HOSTED, "await-hosted-acceptance", "is rolling out", true),
    ] {
        let expected = Expectation::of(&dying_in(name, activity));
        let all: Vec<&Premise> = expected.premises.all().collect();
        let seen = expected.judge(None, &all, &[], &[]);
        let is_named = seen.is_some_and(|it| it.to_string().contains(words));
        assert_eq!(is_named, is_relied_on, "{name} in {activity}: {words}");
    }
}

#[test]
fn a_run_that_has_named_an_obstacle_is_not_held_for_it() {
    for (code, is_held) in [("timed-out", false), (ActivityError::EXPIRED, true)] {
        let mut expected = Expectation::of(&dying_in(VSPHERE, "check-health"));
        expected.apply(&Event::ActivityFailed {
            command: *expected.open.keys().last().unwrap(),
            attempt: 1,
            error: ActivityError::permanent(code, ""),
        });
        assert_eq!(expected.premises.all().next().is_some(), is_held, "{code}");
    }
}

#[test]
fn the_marks_of_steps_begin_and_end_unfinished_work() {
    let outage = |course| Some((Harm::NetworkOutage, course));
    let restore = Some((Harm::HostedRestore, Course::Lasts));
    for (name, activity, expect) in [
        (SDN, "await-pool", None),
        (SDN, "switch-network-plugin", outage(Course::Lasts)),
        (SDN, "arm-reboot", outage(Course::Lasts)),
        (SDN, "await-reboots", outage(Course::EndsByItself)),
        (SDN, "end-network-migration", None),
        (RESTORE, "check-hosted-restore", None),
        (RESTORE, "await-velero-restore", restore),
        (EUS, "await-control-plane", None),
    ] {
        let run = RunModel::new(RunView::fold(&dying_in(name, activity)).unwrap());
        let worst = Unfinished::of(&run).first().map(|it| (it.harm, it.course));
        assert_eq!(worst, expect, "{name} in {activity}");
    }
}
