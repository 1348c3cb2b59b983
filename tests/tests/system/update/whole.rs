//! An EUS update with everything that a team does around it: operators, alerts, silences, backups
//! and hooks. No person answers anything.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use chrono::{NaiveTime, TimeDelta, Utc};
use serde_json::json;
use windlass_judge::judge;
use windlass_sim::check::{approved_once, operators_sound};
use windlass_sim::shape::OlmOperator::{Anchor, Cargo, Crane, Dredger, Ferry};
use windlass_sim::store::resources::SUBSCRIPTIONS;
use windlass_sim::{AuditRecord, ClusterShape, Sim, SimClock};
use windlass_tests::ledger::ledger_of;
use windlass_tests::{CliHarness, Hooks, Proof, TestCluster, proofs};

/// A chain, two that share their plans, one with a limit, and one with a channel for each release.
fn shape() -> ClusterShape {
    let mut shape = ClusterShape::default().with_pools("worker=2").unwrap();
    shape.workloads_per_node = 0;
    shape.timing.operators_minutes = 5.0;
    shape.timing.write_minutes = 0.3;
    shape.timing.reboot_minutes = 1.0;
    shape.with_operators([Anchor, Cargo, Crane, Dredger, Ferry])
}

fn assert_operators_followed(sim: &Sim) {
    let versions = sim.operator_versions().into_iter();
    let versions: Vec<_> = versions.map(|(name, at)| format!("{name} {at}")).collect();
    let newest = [
        "anchor-operator 1.2.1",
        "cargo-operator 3.2.1",
        "crane-operator 0.7.0",
        "dredger-operator 5.2.0",
        "ferry-operator 4.18.0",
    ];
    assert_eq!(versions, newest);
    let subscriptions = sim.store().list(&SUBSCRIPTIONS);
    let automatic = subscriptions.iter();
    let automatic = automatic.filter(|it| it["spec"]["installPlanApproval"] != "Manual");
    assert_eq!(automatic.count(), 3, "a subscription stays held");
}

/// What holds however a run has ended.
fn assert_nothing_harmed(sim: &Sim, what: &str) {
    let twice = approved_once(&sim.audit().records());
    let violations = [operators_sound(&sim.ledger()), twice].concat();
    assert!(violations.is_empty(), "{what}: {violations:?}");
    // The last step's alerts stay silenced for ten minutes.
    let after_tail = sim.clock().now() + Duration::from_mins(11);
    let silences = sim.monitoring().silences_at(after_tail);
    assert!(silences.is_empty(), "{what}: {silences:?}");
}

const HOOKS_IN_THE_CLUSTER: &str = "
hooks:
- name: dump
  before: hop
  job: {namespace: default, image: registry.example.com/shop/dump, command: [dump]}
- name: balancer
  before: pool
  job: {namespace: default, image: registry.example.com/shop/balancer, command: [leave]}
  undo:
    job: {namespace: default, image: registry.example.com/shop/balancer, command: [join]}
";

fn proof() -> Proof {
    let hooks = windlass_activities::hooks::Hooks::parse(HOOKS_IN_THE_CLUSTER, Path::new("/"));
    let settings = json!({
        "operators": {"update": true},
        "etcd_backup": {},
        "extras": {"alerts": {"mode": "block", "silence": []}, "hooks": hooks.unwrap()},
    });
    let gates = "ack-hop-1 operators-hop-1 ack-hop-2 operators-hop-2 release-pool-worker";
    Proof {
        workflow: "eus-update",
        input: json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 30, "terms": settings}),
        approvals: gates.split(' ').map(str::to_owned).collect(),
        shape: shape(),
        hooks: Hooks {
            effect: once_only,
            after: |cluster| {
                Box::pin(async {
                    assert_operators_followed(&cluster.sim);
                    assert_nothing_harmed(&cluster.sim, "a completed run");
                    let held = cluster.state().map_or_default(|run| run.held);
                    assert_eq!(held.into_keys().collect::<Vec<_>>(), [""; 0]);
                })
            },
            ..Hooks::default()
        },
    }
}

/// Wakes and the commands of a backup may be repeated, and OLM names its plans at random.
fn once_only(effect: &str) -> Option<String> {
    if let Some((namespace, _)) = effect.split_once("/installplans/") {
        return effect.contains("approved").then(|| namespace.to_owned());
    }
    let may_repeat = ["/exec", "windlass.dev/wake"];
    (!may_repeat.iter().any(|word| effect.contains(word))).then(|| effect.to_owned())
}

proofs!(everything, proof().quick_on("worker=1"), |cluster: &TestCluster, what| {
    assert_nothing_harmed(&cluster.sim, what);
});

/// Catches: the run starts a day after its plan, and takes what the catalogs have by then.
#[tokio::test(start_paused = true)]
async fn a_run_whose_operators_would_go_elsewhere_than_planned_changes_nothing() {
    let mut proof = proof();
    let planned = "anchor-system/anchor-operator: channel stable, 1.0.x";
    proof.input["terms"]["planned"] = json!({"operators at 4.17": planned});
    let cluster = proof.run().await;
    let ending = format!("{:?}", cluster.ending());
    assert!(ending.contains(&format!("the plan has [{planned}]")), "{ending}");
    assert_eq!(cluster.effects(), [""; 0]);
}

/// Each hook writes one line, and its check looks for it.
fn local_hooks() -> String {
    let log = json!({
        "program": "sh",
        "args": ["-c", "echo $WINDLASS_KEY $WINDLASS_POINT $WINDLASS_STEP >> log"],
        "check": {"program": "sh", "args": ["-c", "grep -qs \"^$WINDLASS_KEY \" log"]},
    });
    let hooks = json!({"hooks": [
        {"name": "open-ticket", "before": "run", "command": log},
        {"name": "announce", "before": "window", "command": log},
        {"name": "balancer", "before": "hop", "command": log},
        {"name": "smoke-test", "after": "step", "command": log},
        {"name": "close-ticket", "after": "run", "command": log},
    ]});
    hooks.to_string()
}

/// Simulated seconds per second. The checks before a step must hold for a few requests.
const SPEED: f64 = 600.0;

/// The window is 20:00 to 04:00. In between, the laptop is off.
const DAY: Range<NaiveTime> = time(4, 10)..time(19, 55);

const fn time(hour: u32, minute: u32) -> NaiveTime {
    NaiveTime::from_hms_opt(hour, minute, 0).unwrap()
}

/// Catches: a step that a crash repeats, or leaves half done; a gate that `--yes` does not cover.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_command_does_it_all_over_several_nights_with_a_kill_at_every_write() {
    let clock = SimClock::new(Utc::now().with_time(DAY.end).unwrap(), SPEED);
    let mut harness = CliHarness::of(shape(), clock).await;
    let path = |name: &str| harness.beside(name).display().to_string();
    std::fs::write(path("hooks.yaml"), local_hooks()).unwrap();
    let line = format!(
        "--operators update --alerts block --silence --etcd-backup {} --hooks {} --expect-hop 30m",
        path("backups"),
        path("hooks.yaml")
    );
    harness.options = line.split(' ').map(str::to_owned).collect();
    harness.options.extend(["--window", "daily 20:00-04:00 UTC"].map(str::to_owned));

    let kills = Box::pin(run_with_kills(&harness)).await;

    let sim = harness.sim();
    let history = harness.records();
    assert!(kills > 40, "only {kills} kills");
    harness.verify("after the kills", &[]);
    assert_eq!(judge(sim, &ledger_of([&history])).violations, [""; 0]);
    assert_operators_followed(sim);
    assert_nothing_harmed(sim, "after the kills");
    assert!(!sim.monitoring().silences().is_empty());
    let started = history.first().map(|record| format!("{:?}", record.event));
    assert!(started.unwrap().contains("operators at 4.18"), "the ranges are pinned");
    assert_each_hook_ran_once(&hook_log(&harness));
    let backups = std::fs::read_dir(harness.beside("backups")).unwrap();
    assert!(backups.count() >= 3, "one before each hop, and one at the end");
}

fn hook_log(harness: &CliHarness) -> String {
    std::fs::read_to_string(harness.beside("log")).unwrap_or_default()
}

/// How many windows a run needs depends on the machine's speed.
fn assert_each_hook_ran_once(log: &str) {
    let mut times: BTreeMap<&str, usize> = BTreeMap::new();
    for (_, occasion) in log.lines().filter_map(|line| line.split_once(' ')) {
        *times.entry(occasion).or_default() += 1;
    }
    assert!(times.values().all(|times| *times == 1), "{log}");
    assert!(times.contains_key("before window-2"), "{log}");
    times.retain(|occasion, _| !occasion.contains("window"));
    let expected = [
        "after hop-1",
        "after hop-2",
        "after operators-hop-1",
        "after operators-hop-2",
        "after pool-worker",
        "after run",
        "before hop-1",
        "before hop-2",
        "before run",
    ];
    assert_eq!(times.into_keys().collect::<Vec<_>>(), expected);
}

/// Everything that the run has done so far. A write that it makes again, such as the pause of a
/// health check after a delay or another silence, is nothing new: killing it each time could keep it
/// from ever starting.
fn writes(harness: &CliHarness) -> (BTreeSet<String>, usize) {
    let audit = harness.sim().audit().records();
    let requests = audit.iter().filter_map(maintenance).collect();
    (requests, hooks_and_silences(harness))
}

/// A write without its preconditions; `None` if it is no maintenance.
fn maintenance(write: &AuditRecord) -> Option<String> {
    let path = &write.path;
    if write.code >= 300 || path.contains("/namespaces/windlass/") || path.contains("review") {
        return None;
    }
    let mut body = write.body.clone();
    if let Some(operations) = body.as_array_mut() {
        operations.retain(|operation| operation["op"] != "test");
    } else if let Some(metadata) = body.get_mut("metadata") {
        metadata["resourceVersion"].take();
    }
    if path.contains("/exec?") {
        return Some(without_attempt(path));
    }
    let mut body = body.to_string();
    // A ticket has another expiry each time.
    if path.contains("/windlass-tickets") {
        body.retain(|it| !it.is_ascii_digit());
    }
    // A wake has another value each time.
    let lasting = body.split("windlass.dev/wake").next()?;
    Some(format!("{path} {lasting}"))
}

/// A backup's directory and unit end in `STEP-ATTEMPT`, so each attempt would look new.
fn without_attempt(command: &str) -> String {
    let is_digit = |it: char| it.is_ascii_digit();
    let mut is_after_number = false;
    let parts = command.split('-').map(|part| {
        if std::mem::replace(&mut is_after_number, part.ends_with(is_digit)) {
            part.trim_start_matches(is_digit)
        } else {
            part
        }
    });
    parts.collect()
}

/// These are not in the audit.
fn hooks_and_silences(harness: &CliHarness) -> usize {
    let silences = harness.sim().monitoring().silences().len().min(5);
    silences + hook_log(harness).lines().count()
}

fn is_day(harness: &CliHarness) -> bool {
    DAY.contains(&harness.sim().clock().now().time())
}

/// Returns once the run has done anything new, or the night is over.
async fn next_write(harness: &CliHarness, before: (BTreeSet<String>, usize)) {
    let is_new = |write: &AuditRecord| maintenance(write).is_some_and(|it| !before.0.contains(&it));
    let others = async {
        // A write may have come before the audit was watched.
        if writes(harness) != before {
            return;
        }
        while hooks_and_silences(harness) == before.1 && !is_day(harness) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::select! {
        biased;
        () = harness.sim().audit().next_write(is_new) => {}
        () = others => {}
    }
}

/// Moves the cluster's clock, and the one in its kubeconfig.
fn skip_to_the_evening(harness: &CliHarness) {
    let clock = harness.sim().clock();
    let millis = (DAY.end - clock.now().time()).num_milliseconds();
    let millis = millis.rem_euclid(24 * 3600 * 1000);
    harness.skip_to(clock.now() + TimeDelta::milliseconds(millis));
}

/// Each new write costs the worker its life. Returns the number of kills.
async fn run_with_kills(harness: &CliHarness) -> usize {
    let mut has_slept = false;
    let cue = |_| {
        // Once, the laptop stays dead for the rest of the night.
        let is_off = !has_slept && hook_log(harness).contains("after hop-1");
        has_slept |= is_off;
        if is_off || is_day(harness) {
            skip_to_the_evening(harness);
        }
        next_write(harness, writes(harness))
    };
    harness.run().complete_with_kills(cue).await
}

#[test]
fn the_plan_is_as_recorded() {
    crate::recorded::assert_plan("eus_update_whole", &proof());
}
