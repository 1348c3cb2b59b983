//! Each kind of hook through crashes, cancellations and failures.

use std::time::Duration;

use tempfile::TempDir;
use windlass_engine::control::Action;
use windlass_sim::Scenario;
use windlass_sim::faults::{ApiFault, FaultEffect, FaultScript, FaultTrigger, Match};
use windlass_sim::store::resources::{CONFIGMAPS, JOBS, MACHINECONFIGPOOLS};

use super::*;

/// The last hook before the run fails, so the procedure never starts. The simulator answers the
/// HTTP calls.
const FILE: &str = r#"
hooks:
- name: once
  before: run
  command: &log
    program: sh
    args: [-c, 'echo "$WINDLASS_KEY $WINDLASS_HOOK $WINDLASS_POINT" >>log']
    check: {program: sh, args: [-c, 'grep -qs "^$WINDLASS_KEY " log']}
  undo: {command: *log}
- name: call
  before: run
  optional: true
  http:
    url: http://127.0.0.1:0/api/v1/namespaces/default/configmaps
    body: {apiVersion: v1, kind: ConfigMap, metadata: {name: "call-{{key}}"}}
- name: job
  before: run
  job: {namespace: default, image: tools, command: [sh, -c, "echo dumped"]}
  undo: {job: {namespace: default, image: tools, command: ["true"]}}
- name: quiet
  before: run
  patch: {api_version: v1, resource: configmaps, namespace: default, name: shop,
          set: {data: {mode: quiet, banner: "on"}}}
- name: is-quiet
  before: run
  wait: {api_version: v1, resource: configmaps, namespace: default, name: shop,
         until: {data: {mode: quiet}}}
- {name: stop, before: run, command: {program: test, args: [-e, fixed], idempotent: true}}
- {name: page, on: failure, command: *log}
"#;

const STOP: &str = "retry-hook-stop";

struct HookTrial {
    cluster: TestCluster,
    input: Value,
    folder: TempDir,
}

impl HookTrial {
    fn new(file: &str) -> Self {
        let folder = tempfile::tempdir().expect("a folder can be made");
        let cluster = TestCluster::new("cluster-update", small_cluster(1), Scenario::default());
        let metadata = json!({"name": "shop", "namespace": "default"});
        let shop = json!({"metadata": metadata, "data": {"mode": "busy"}});
        let created = cluster.sim.store().create(&CONFIGMAPS, shop);
        created.expect("it is new");
        let settings = json!({"extras": extras(file, folder.path())});
        Self {
            cluster,
            input: json!({"wanted": "newest", "pause_days": 14, "terms": settings}),
            folder,
        }
    }

    async fn start(&self, crash_after: Option<u64>) {
        let started = self.cluster.start(&self.input, &[], crash_after, None);
        started.await.expect("the worker runs");
    }

    async fn resume(&self, crash_after: Option<u64>) {
        let journal = self.cluster.journal.reopen();
        if let Some(appends) = crash_after {
            journal.fail_after(appends);
        }
        let resumed = self.cluster.drive(Box::new(journal), None, None);
        resumed.await.expect("the worker runs");
    }

    fn send(&self, what: Action) {
        let sent = self.cluster.send(what).expect("it is recorded");
        sent.expect("it is accepted");
    }

    fn reject(&self, gate: &str) {
        assert_eq!(self.cluster.ending(), at_gate(gate));
        let gate = gate.to_owned();
        self.send(Action::Reject { gate });
    }

    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.folder.path().join(file)).unwrap_or_default()
    }

    /// The lines of the log, without their keys.
    fn commands(&self) -> Vec<String> {
        let log = self.read("log");
        let lines = log.lines().filter_map(|line| line.split_once(' '));
        lines.map(|(_, rest)| rest.to_owned()).collect()
    }

    fn posts(&self, resource: &str) -> usize {
        let requests = self.cluster.sim.audit().records().into_iter();
        let is_post = |verb: &str, path: &str| verb == "create" && path.contains(resource);
        requests.filter(|it| is_post(&it.verb, &it.path)).count()
    }

    fn shop(&self) -> Value {
        let shop = self.cluster.sim.store().get(&CONFIGMAPS, Some("default"), "shop");
        shop.expect("it stays")["data"].clone()
    }

    fn error(&self) -> String {
        let ending = self.cluster.ending();
        let RunOutcome::Failed(error) = ending else {
            unreachable!("it has not failed: {ending:?}");
        };
        error
    }

    fn assert_undone(&self, what: &str) {
        assert_eq!(held(&self.cluster), [""; 0], "{what}: {}", self.error());
        assert_eq!(self.shop(), json!({"mode": "busy"}), "{what}");
        assert!(self.posts("/configmaps") <= 1, "{what}");
        for job in self.cluster.sim.store().list_in(&JOBS, "default") {
            assert!(job["metadata"]["finalizers"][0].is_null(), "{what}");
            assert_eq!(job["status"]["succeeded"], 1, "{what}");
        }
    }

    fn assert_each_ran_once(&self, what: &str) {
        self.assert_undone(what);
        let expected = ["once before", "once undo", "page failure"];
        assert_eq!(self.commands(), expected, "{what}");
        assert_eq!(self.posts("/jobs"), 2, "{what}");
    }
}

/// The appends until the gate, and from its rejection to the end.
async fn undisturbed() -> (u64, u64) {
    let trial = HookTrial::new(FILE);
    trial.start(None).await;
    let first = trial.cluster.journal.appends();
    assert_eq!(trial.shop(), json!({"mode": "quiet", "banner": "on"}));
    trial.reject(STOP);
    let rejected = trial.cluster.journal.appends();
    trial.resume(None).await;
    trial.assert_each_ran_once("undisturbed");
    assert_eq!(trial.posts("/configmaps"), 1);
    assert!(format!("{:?}", trial.cluster.history()).contains(r#""printed":"dumped""#));
    (first, trial.cluster.journal.appends() - rejected)
}

#[tokio::test(start_paused = true)]
async fn each_kind_runs_once_wherever_the_worker_dies() {
    let (first, second) = undisturbed().await;
    for append in 1..first.max(second) {
        let trial = HookTrial::new(FILE);
        trial.start(Some(append)).await;
        trial.resume(None).await;
        trial.reject(STOP);
        trial.resume(Some(append)).await;
        trial.resume(None).await;
        trial.assert_each_ran_once(&format!("crashes at append {append}"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_cancellation_undoes_exactly_the_hooks_that_ran() {
    let (first, second) = undisturbed().await;
    for append in windlass_tests::sample_unless_soaking(8, 1..first) {
        let what = format!("a cancellation at append {append}");
        let trial = HookTrial::new(FILE);
        trial.start(Some(append)).await;
        trial.send(Action::Cancel);
        trial.resume(None).await;
        trial.assert_undone(&what);
        assert!(trial.error().starts_with("cancelled"), "{what}");
        let commands = trial.commands();
        assert_eq!(commands, ["once before", "once undo", "page failure"], "{what}");
        assert!(matches!(trial.posts("/jobs"), 0 | 2), "{what}");
    }
    for append in windlass_tests::sample_unless_soaking(6, 0..second - 1) {
        let trial = HookTrial::new(FILE);
        trial.start(None).await;
        trial.reject(STOP);
        trial.resume(Some(append)).await;
        trial.send(Action::Cancel);
        trial.resume(None).await;
        trial.assert_each_ran_once(&format!("a cancellation at append {append} of the ending"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_hook_that_is_undone_as_a_pause_arrives_is_off_the_record() {
    let file = "hooks:\n\
        - {name: quiet, before: run, patch: {api_version: v1, resource: configmaps, \
           namespace: default, name: shop, set: {data: {mode: quiet}}}}\n\
        - {name: stop, before: run, command: {program: 'false'}}";
    let trial = HookTrial::new(file);
    let cluster = &trial.cluster;
    trial.start(None).await;
    trial.reject(STOP);
    let slow = ApiFault {
        on: Match {
            verbs: vec![windlass_sim::api::Verb::Patch],
            name: Some("shop".to_owned()),
            ..Match::default()
        },
        when: FaultTrigger::default(),
        effect: FaultEffect::Delay { seconds: 20.0 },
    };
    cluster.sim.faults().add(FaultScript { api: vec![slow] });
    tokio::join!(trial.resume(None), async {
        tokio::time::sleep(Duration::from_secs(10)).await;
        let sent = cluster.send_with_reason(Action::Pause, "INC-1").await;
        sent.expect("it is recorded").expect("it is accepted");
        assert_eq!(trial.shop(), json!({"mode": "quiet"}), "the undo is under way");
        assert_eq!(held(cluster).len(), 1);
    });
    assert_eq!(trial.shop(), json!({"mode": "busy"}));
    assert_eq!(held(cluster), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn an_undo_in_doubt_parks_and_a_cancellation_does_not_repeat_it() {
    let file = "hooks:\n\
        - {name: x, before: run, command: {program: 'true', idempotent: true},\n   \
           undo: {command: {program: sh, args: [-c, 'echo key undo >>log']}}}\n\
        - {name: stop, before: run, command: {program: 'false'}}";
    let mut parked = 0;
    for append in 1..4 {
        let trial = HookTrial::new(file);
        trial.start(None).await;
        trial.reject(STOP);
        trial.resume(Some(append)).await;
        trial.resume(None).await;
        if let RunOutcome::Parked(why) = trial.cluster.ending() {
            assert!(why.contains("the hook has no check"), "{why}");
            trial.send(Action::Cancel);
            trial.resume(None).await;
            assert!(trial.error().contains("may not have taken effect"));
            assert_eq!(held(&trial.cluster), ["hook/x/run"]);
            parked += 1;
        }
        assert_eq!(trial.commands(), ["undo"]);
    }
    assert_eq!(parked, 1);
}

#[tokio::test(start_paused = true)]
async fn a_retry_is_a_new_job_and_no_later_failure_hides_the_first() {
    let trial = HookTrial::new(
        r#"
hooks:
- name: quiet
  before: run
  patch: {api_version: v1, resource: configmaps, namespace: default, name: shop,
          set: {data: {mode: quiet, banner: "on"}}}
- {name: slow, before: run, optional: true, timeout: 1s, command: {program: sleep, args: ["60"]}}
- name: dump
  before: run
  job: {namespace: default, image: tools, command: [sh, -c, "echo disk full; exit 3"]}
  undo: {command: {program: "false"}}
- {name: page, on: failure, command: {program: sh, args: [-c, "cat >told; echo no pager; exit 1"]}}
"#,
    );
    let cluster = &trial.cluster;
    trial.start(None).await;
    assert!(cluster.gate_text("retry-hook-dump").contains("\n| disk full"));
    cluster.approve("retry-hook-dump").await.unwrap();
    assert_eq!(cluster.sim.store().list_in(&JOBS, "default").len(), 2);
    let by_hand = |shop: &mut Value| shop["data"]["mode"] = json!("closed");
    let store = cluster.sim.store();
    store.modify(&CONFIGMAPS, Some("default"), "shop", by_hand).unwrap();
    trial.reject("retry-hook-dump");
    trial.resume(None).await;

    assert_eq!(trial.shop(), json!({"mode": "closed"}));
    assert_eq!(held(cluster), ["hook/dump/run", "hook/quiet/run"]);
    let error = trial.error();
    assert!(error.starts_with("hook dump before run: wait for its Job"), "{error}");
    for later in ["was killed", "changed .data.mode", "run false", "| no pager"] {
        assert!(error.contains(later), "{later}: {error}");
    }
    let told: Value = serde_json::from_str(&trial.read("told")).unwrap();
    assert_eq!(told["workflow"], "cluster-update");
    assert!(told["error"].as_str().unwrap().contains("disk full"));
}

/// Catches: Argo CD thaws, and unpauses the pools that a cancelled run has left behind.
#[tokio::test(start_paused = true)]
async fn a_patch_for_the_run_stays_while_pools_stay_paused() {
    let trial = HookTrial::new(
        r#"
hooks:
- name: freeze
  before: run
  patch: {api_version: v1, resource: configmaps, namespace: default, name: shop,
          set: {data: {mode: frozen}}}
- {name: page, on: failure, command: {program: sh, args: [-c, 'echo "$WINDLASS_ERROR" >told']}}
"#,
    );
    trial.start(None).await;
    assert_eq!(trial.cluster.ending(), at_gate("release-pool-worker"));
    trial.send(Action::Cancel);
    trial.resume(None).await;
    assert_eq!(trial.shop(), json!({"mode": "frozen"}));
    assert_eq!(held(&trial.cluster), ["hook/freeze/run", "pool/worker/paused"]);
    assert!(trial.error().contains("hook freeze stays in force"));
    assert_eq!(trial.read("told"), "cancelled\n");
}

/// Catches: a run that continues takes over the record of a patch, and never reverts it.
#[tokio::test(start_paused = true)]
async fn a_patch_that_was_in_force_already_is_not_recorded() {
    let trial = HookTrial::new(
        "hooks:\n- {name: x, before: run, patch: {api_version: v1, resource: configmaps, \
         namespace: default, name: shop, set: {data: {mode: busy}}}}\n\
         - {name: stop, before: run, command: {program: 'false'}}",
    );
    trial.start(None).await;
    assert_eq!(held(&trial.cluster), [""; 0]);
    trial.reject(STOP);
    trial.resume(None).await;
    assert!(trial.error().contains("had these values already"));
}

/// Catches: the pools are listed with the checks, and not after the hooks.
#[tokio::test(start_paused = true)]
async fn a_pool_that_is_created_during_the_hooks_of_a_hop_is_paused() {
    let trial = HookTrial::new(
        "hooks: [{name: tell, before: hop, job: {namespace: default, image: tools}}]",
    );
    let sim = &trial.cluster.sim;
    let create_pool = async {
        sim.audit().next_write(|it| it.path.contains("/jobs")).await;
        let roles = json!({"machineconfiguration.openshift.io/role": "worker"});
        let pool = json!({"metadata": {"name": "gpu"}, "spec": {
            "machineConfigSelector": {"matchLabels": roles},
            "nodeSelector": {"matchLabels": {"node-role.kubernetes.io/gpu": ""}},
        }});
        sim.store().create(&MACHINECONFIGPOOLS, pool).unwrap();
    };
    tokio::join!(trial.start(None), create_pool);
    assert_eq!(trial.cluster.ending(), at_gate("release-pool-worker"));
    let pool = sim.store().get(&MACHINECONFIGPOOLS, None, "gpu").unwrap();
    assert_eq!(pool["spec"]["paused"], true);
}
