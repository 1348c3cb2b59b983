//! Commands in containers: from an activity over a WebSocket to the simulated kubelet, in memory
//! and over HTTPS.
//!
//! Catches: stderr is sent on the stdout channel; any exit code is read as 1; a reset after the
//! effect is reported as one before it.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use parking_lot::{Mutex, MutexGuard};
use serde_json::{Value, json};
use windlass_cluster::command::CommandOutput;
use windlass_cluster::exec::{CommandEffect, Exec};
use windlass_cluster::{CallFailure, Cluster, Connection, Settings};
use windlass_engine::{ActivityError, FailureKind};
use windlass_sim::Sim;
use windlass_sim::containers::{Containers, Output};
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::{NODES, PODS};
use windlass_tests::Fixture;

#[derive(Default)]
struct Shell {
    ran: Mutex<Vec<String>>,
}

impl Shell {
    fn ran(&self) -> MutexGuard<'_, Vec<String>> {
        self.ran.lock()
    }
}

impl Containers for Shell {
    fn exec(
        &self,
        pod: Arc<Value>,
        container: String,
        command: Vec<String>,
    ) -> BoxFuture<'static, Option<Output>> {
        self.ran().push(command.join(" "));
        async move {
            match command[0].as_str() {
                "hello" => Some(Output::success(format!(
                    "{}/{container} {}\n",
                    pod["metadata"]["name"], command[1]
                ))),
                "big" => Some(Output::success(vec![b'x'; 200_000])),
                "fail" => Some(Output {
                    stdout: b"some\n".to_vec(),
                    stderr: b"no such server\n".to_vec(),
                    code: 7,
                }),
                "hang" => std::future::pending().await,
                _ => None,
            }
        }
        .boxed()
    }

    fn is_act(&self, command: &[String]) -> bool {
        command[0] != "big"
    }
}

const HELLO: [&str; 2] = ["hello", "a b;c&d=é"];

fn exec<'a>(words: &'a [&'a str]) -> Exec<'a> {
    let namespace = "default";
    let pod = "one";
    let container = "main";
    Exec {
        namespace,
        pod,
        container,
        words,
        effect: CommandEffect::Write,
        limit: Duration::from_secs(5),
        max_bytes: 1 << 20,
    }
}

fn start() -> Result<(Sim, Arc<Shell>)> {
    let epoch = chrono::DateTime::from_timestamp(1_762_156_800, 0).context("an epoch")?;
    let sim = Fixture::default().beginning_at(epoch).sim();
    let shell = Arc::new(Shell::default());
    sim.service().run_containers(shell.clone());
    let pod = json!({
        "metadata": {"name": "one", "namespace": "default"},
        "status": {"phase": "Running"},
        "spec": {"nodeName": "worker-0", "containers": [{"name": "main", "image": "i"}]},
    });
    sim.store().create(&PODS, pod)?;
    Ok((sim, shell))
}

async fn assert_exec_works(cluster: &Cluster) -> Result<()> {
    let done = |stdout: &str, stderr: &str, code| CommandOutput {
        stdout: stdout.into(),
        stderr: stderr.into(),
        code,
    };
    assert_eq!(cluster.exec(&exec(&HELLO)).await?, done("\"one\"/main a b;c&d=é\n", "", 0));
    assert_eq!(cluster.exec(&exec(&["fail"])).await?, done("some\n", "no such server\n", 7));
    assert_eq!(cluster.exec(&exec(&["big"])).await?.stdout.len(), 200_000);
    Ok(())
}

#[tokio::test]
async fn command_runs_and_its_full_output_is_read() -> Result<()> {
    let (sim, _) = start()?;
    let memory = kube::Client::new(sim.service(), "default");
    assert_exec_works(&Cluster::from_client(memory, Settings::default()).await?).await?;
    let dir = tempfile::tempdir()?;
    let server = sim.serve(dir.path(), 0).await?;
    let connection = Connection { kubeconfig: Some(server.kubeconfig().to_owned()), context: None };
    assert_exec_works(&Cluster::connect_with(&connection, Settings::default()).await?).await?;
    let written: Vec<_> =
        sim.audit().records().into_iter().filter(|line| line.path.contains("/exec?")).collect();
    assert_eq!(written.len(), 4);
    assert!(written.iter().all(|line| line.verb == "create" && line.code == 101), "{written:?}");
    Ok(())
}

#[tokio::test]
async fn distinguishes_a_command_not_run_from_a_lost_response() -> Result<()> {
    let (sim, shell) = start()?;
    let client = kube::Client::new(sim.service(), "default");
    let cluster = Cluster::from_client(client, Settings::default()).await?;
    let failed = async |exec: Exec<'_>| cluster.exec(&exec).await.unwrap_err();
    let other = failed(Exec { container: "other", ..exec(&HELLO) }).await;
    assert_eq!(
        other.to_string(),
        "create pods/exec/one in default: the server answered 400: container other is not valid \
         for pod one"
    );
    assert!(failed(Exec { pod: "two", ..exec(&HELLO) }).await.is_not_found());
    let late = failed(Exec { limit: Duration::from_millis(200), ..exec(&["hang"]) }).await;
    assert!(matches!(late.failure, CallFailure::TimedOut(_)), "{late}");
    let long = failed(Exec { max_bytes: 1000, ..exec(&["big"]) }).await;
    assert!(matches!(long.failure, CallFailure::Unreadable(_)), "{long}");

    let fault = |effect: Value| -> Result<()> {
        let script = json!({
            "api": [{"on": {"resource": "pods/exec"}, "when": {"times": 1}, "effect": effect}],
        });
        sim.faults().add(serde_json::from_value(script)?);
        Ok(())
    };
    shell.ran().clear();
    fault(json!("reset_before"))?;
    let lost = failed(exec(&HELLO)).await;
    assert!(matches!(lost.failure, CallFailure::Lost(_)), "{lost}");
    assert_eq!(shell.ran().len(), 0);
    fault(json!("reset_after"))?;
    let lost = failed(exec(&HELLO)).await;
    assert!(matches!(lost.failure, CallFailure::Lost(_)), "{lost}");
    assert_eq!(shell.ran().len(), 1);
    Ok(())
}

const HOUR: Duration = Duration::from_secs(3600);

/// Runs a write that never exits, and calls `disturb` after a minute. Returns its error and time.
async fn hang(sim: &Sim, disturb: fn(&Sim)) -> Result<(ActivityError, Duration)> {
    let client = kube::Client::new(sim.service(), "default");
    let cluster = Cluster::from_client(client, Settings::default()).await?;
    let began = tokio::time::Instant::now();
    let command = Exec { limit: HOUR, ..exec(&["hang"]) };
    let (outcome, ()) = tokio::join!(cluster.exec(&command), async {
        tokio::time::sleep(Duration::from_secs(60)).await;
        disturb(sim);
    });
    Ok((outcome.unwrap_err().into(), began.elapsed()))
}

fn delete_pod(sim: &Sim) {
    let any = Preconditions::default();
    let deleted = sim.store().delete(&PODS, Some("default"), "one", &any);
    deleted.unwrap();
}

fn end_pod(sim: &Sim) {
    let end = |pod: &mut Value| pod["status"]["phase"] = json!("Failed");
    let changed = sim.store().modify(&PODS, Some("default"), "one", end);
    changed.unwrap();
}

fn silence_node(sim: &Sim) {
    let ready = json!([{"type": "Ready", "status": "Unknown"}]);
    let silence = |node: &mut Value| node["status"]["conditions"] = ready.clone();
    sim.store().modify(&NODES, None, "worker-0", silence).unwrap();
}

/// Catches: a command whose node was reset hangs until its limit.
#[tokio::test(start_paused = true)]
async fn a_long_write_is_unknown_once_its_pod_has_ended_or_its_node_is_silent() -> Result<()> {
    let cases = [
        (delete_pod as fn(&Sim), "pod one is gone"),
        (end_pod, "pod one has ended"),
        (silence_node, "node worker-0 is silent"),
    ];
    for (disturb, cause) in cases {
        let (error, took) = hang(&start()?.0, disturb).await?;
        assert_eq!(error.kind, FailureKind::Unknown);
        assert!(error.message.ends_with(cause), "{error}");
        assert!((60..=120).contains(&took.as_secs()), "{cause}: {took:?}");
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_login_that_may_not_look_waits_for_the_limit() -> Result<()> {
    let cases = [("pods", end_pod as fn(&Sim)), ("nodes", silence_node)];
    for (resource, disturb) in cases {
        let (sim, _) = start()?;
        let script = json!({"api": [{"on": {"resource": resource}, "effect": "forbidden"}]});
        sim.faults().add(serde_json::from_value(script)?);
        let (error, took) = hang(&sim, disturb).await?;
        assert_eq!((&*error.code, took >= HOUR), ("timeout", true), "{error}");
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_short_command_costs_no_further_request() -> Result<()> {
    let (sim, _) = start()?;
    let client = kube::Client::new(sim.service(), "default");
    let cluster = Cluster::from_client(client, Settings::default()).await?;
    cluster.exec(&exec(&HELLO)).await?;
    tokio::time::sleep(Duration::from_secs(60)).await;
    let accesses = sim.audit().accesses();
    assert!(accesses.iter().all(|it| it.verb != "list"), "{accesses:?}");
    Ok(())
}
