//! The real kubectl against the simulated API server over HTTP; skipped, loudly, where there is no
//! kubectl.

mod objects;

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use chrono::DateTime;
use serde_json::{Value, json};
use tempfile::TempDir;
use windlass_sim::scenario::Scenario;
use windlass_sim::store::resources::{
    CLUSTERVERSIONS, CONFIGMAPS, DEPLOYMENTS, MACHINECONFIGPOOLS, NODES, PODS,
};
use windlass_sim::{ApiService, ClusterShape, Sim, SimClock, SimServer, Store};

use self::objects::{conditions, populate};

/// Virtual seconds per second, so a 30-second grace period passes almost instantly.
const SPEED: f64 = 600.0;

/// The real kubectl, and an API server without a cluster's controllers.
struct Kubectl {
    store: Store,
    service: ApiService,
    server: SimServer,
    home: TempDir,
}

/// The output of a successful kubectl call.
struct CommandOutput {
    stdout: String,
    stderr: String,
}

impl Kubectl {
    async fn start() -> Result<Option<Self>> {
        if Command::new("kubectl").args(["version", "--client"]).output().is_err() {
            eprintln!("kubectl not found, skipped");
            return Ok(None);
        }
        let clock =
            SimClock::new(DateTime::from_timestamp(1_750_000_000, 0).context("an epoch")?, SPEED);
        let store = Store::new(clock, 1);
        populate(&store)?;
        let ending = store.clone();
        tokio::spawn(async move { ending.end_pods(|_, _| false).await });
        let service = ApiService::new(store.clone());
        // Some kubectls are dispatchers that run the kubectl of the server's version.
        service.set_version("v1.32.4");
        let home = tempfile::tempdir()?;
        let server = SimServer::start(service.clone(), &home.path().join("sim"), 0).await?;
        Ok(Some(Self { store, service, server, home }))
    }

    fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new("kubectl");
        command
            .args(args)
            .arg("--request-timeout=30s")
            .env("KUBECONFIG", self.server.kubeconfig())
            .env("HOME", self.home.path());
        command.env("KUBECACHEDIR", self.home.path().join("cache")).stdin(Stdio::null());
        command
    }

    fn run(&self, args: &[&str]) -> Result<Output> {
        self.command(args).output().with_context(|| format!("kubectl {args:?}"))
    }

    fn ok(&self, args: &[&str]) -> Result<CommandOutput> {
        let output = self.run(args)?;
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        ensure!(output.status.success(), "kubectl {args:?}: {stderr}");
        Ok(CommandOutput { stdout: String::from_utf8_lossy(&output.stdout).into_owned(), stderr })
    }

    fn stdout(&self, args: &[&str]) -> Result<String> {
        Ok(self.ok(args)?.stdout)
    }

    fn refused(&self, args: &[&str]) -> Result<String> {
        let output = self.run(args)?;
        ensure!(
            !output.status.success(),
            "kubectl {args:?} should have failed: {}",
            String::from_utf8_lossy(&output.stdout)
        );
        Ok(String::from_utf8_lossy(&output.stderr).into_owned())
    }

    /// Waits until this many pool watches have started.
    async fn watched(&self, watches: u64) -> Result<()> {
        let started = || self.service.audit().read_count("watch", &MACHINECONFIGPOOLS.qualified());
        let mut reading = self.service.audit().reading();
        let until = reading.wait_for(|_| started() >= watches);
        let reached = tokio::time::timeout(Duration::from_secs(30), until).await;
        reached
            .with_context(|| format!("{} of {watches} watches", started()))?
            .map(drop)
            .context("the audit is gone")
    }

    fn feed(&self, args: &[&str], manifest: &Value) -> Result<Output> {
        let mut child = self
            .command(args)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        child.stdin.take().context("stdin")?.write_all(manifest.to_string().as_bytes())?;
        Ok(child.wait_with_output()?)
    }

    fn feed_ok(&self, args: &[&str], manifest: &Value) -> Result<String> {
        let output = self.feed(args, manifest)?;
        ensure!(
            output.status.success(),
            "kubectl {args:?}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }
}

/// A kubectl that runs until dropped.
struct Follower(Child, BufReader<std::process::ChildStdout>);

impl Follower {
    fn start(kubectl: &Kubectl, args: &[&str]) -> Result<Self> {
        let mut child =
            kubectl.command(args).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
        let stdout = child.stdout.take().context("stdout")?;
        Ok(Self(child, BufReader::new(stdout)))
    }

    fn line(&mut self) -> Result<String> {
        let mut line = String::new();
        self.1.read_line(&mut line)?;
        if line.is_empty() {
            bail!("kubectl ended");
        }
        Ok(squeeze(&line))
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

/// Collapses runs of spaces, so that column widths don't matter.
fn squeeze(text: &str) -> String {
    let lines: Vec<String> =
        text.lines().map(|l| l.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
    lines.join("\n")
}

#[tokio::test(flavor = "multi_thread")]
async fn tables_and_other_outputs() -> Result<()> {
    let Some(kubectl) = Kubectl::start().await? else {
        return Ok(());
    };
    check_tables(&kubectl)?;
    let json: Value =
        serde_json::from_str(&kubectl.stdout(&["get", "node", "worker-0", "-o", "json"])?)?;
    ensure!(
        json["kind"] == "Node" && json["status"]["nodeInfo"]["kubeletVersion"] == "v1.29.6",
        "{json}"
    );
    let path = "jsonpath={.status.conditions[?(@.type==\"Updated\")].status}";
    ensure!(kubectl.stdout(&["get", "mcp", "worker", "-o", path])? == "True");
    let raw: Value = serde_json::from_str(&kubectl.stdout(&[
        "get",
        "--raw",
        "/apis/config.openshift.io/v1/clusterversions/version",
    ])?)?;
    ensure!(raw["spec"]["channel"] == "eus-4.16", "{raw}");
    ensure!(kubectl.stdout(&["version"])?.contains("Server Version: v1.32.4"));
    ensure!(kubectl.stdout(&["auth", "can-i", "patch", "nodes"])?.trim() == "yes");
    ensure!(
        kubectl
            .refused(&["get", "mcp", "nothing"])?
            .contains("machineconfigpools.machineconfiguration.openshift.io \"nothing\" not found")
    );
    ensure!(
        kubectl
            .stdout(&["api-resources", "--api-group=config.openshift.io", "-o", "name"])?
            .contains("clusteroperators.config.openshift.io")
    );
    Ok(())
}

fn check_tables(kubectl: &Kubectl) -> Result<()> {
    let columns = "NAME CONFIG UPDATED UPDATING DEGRADED MACHINECOUNT READYMACHINECOUNT \
         UPDATEDMACHINECOUNT DEGRADEDMACHINECOUNT AGE";
    let pools = squeeze(&kubectl.stdout(&["get", "mcp"])?);
    ensure!(
        pools.starts_with(&format!("{columns}\nmaster rendered-1 True False False 3 3 3 0 ")),
        "{pools}"
    );
    let operators = squeeze(&kubectl.stdout(&["get", "co"])?);
    ensure!(
        operators.starts_with(
            "NAME VERSION AVAILABLE PROGRESSING DEGRADED SINCE MESSAGE\netcd 4.16.3 True False \
             False "
        ),
        "{operators}"
    );
    let version = squeeze(&kubectl.stdout(&["get", "clusterversion"])?);
    ensure!(
        version.starts_with(
            "NAME VERSION AVAILABLE PROGRESSING SINCE STATUS\nversion 4.16.3 True False "
        ),
        "{version}"
    );
    let nodes = squeeze(&kubectl.stdout(&["get", "nodes", "-o", "wide"])?);
    ensure!(
        nodes.starts_with("NAME STATUS ROLES AGE VERSION INTERNAL-IP EXTERNAL-IP OS-IMAGE"),
        "{nodes}"
    );
    ensure!(nodes.contains("worker-0 Ready worker "), "{nodes}");
    let pods = squeeze(&kubectl.stdout(&[
        "get",
        "pods",
        "-A",
        "-l",
        "app=web",
        "--field-selector",
        "spec.nodeName=worker-1",
    ])?);
    ensure!(
        pods.starts_with("NAMESPACE NAME READY STATUS RESTARTS AGE\nshop web-1 1/1 Running 0 "),
        "{pods}"
    );
    let budgets = squeeze(&kubectl.stdout(&["get", "pdb", "-n", "shop"])?);
    ensure!(
        budgets.starts_with(
            "NAME MIN AVAILABLE MAX UNAVAILABLE ALLOWED DISRUPTIONS AGE\nweb 1 N/A 1 "
        ),
        "{budgets}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn patches_labels_and_annotations() -> Result<()> {
    let Some(kubectl) = Kubectl::start().await? else {
        return Ok(());
    };
    kubectl.ok(&["patch", "mcp", "worker", "--type=merge", "-p", r#"{"spec":{"paused":true}}"#])?;
    kubectl.ok(&[
        "patch",
        "clusterversion",
        "version",
        "--type=json",
        "-p",
        r#"[{"op":"replace","path":"/spec/channel","value":"eus-4.18"}]"#,
    ])?;
    kubectl.ok(&[
        "patch",
        "node",
        "worker-0",
        "-p",
        r#"{"spec":{"taints":[{"key":"a","effect":"NoSchedule"}]}}"#,
    ])?;
    kubectl.ok(&["label", "node", "worker-0", "zone=a"])?;
    kubectl.ok(&["annotate", "mcp", "worker", "note=held"])?;
    kubectl.ok(&["cordon", "worker-0"])?;
    let cordoned = kubectl.store.get(&NODES, None, "worker-0").context("node")?;
    ensure!(
        cordoned["spec"]["unschedulable"] == true && cordoned["spec"]["taints"][0]["key"] == "a",
        "{cordoned}"
    );
    ensure!(cordoned["metadata"]["labels"]["zone"] == "a");
    kubectl.ok(&["uncordon", "worker-0"])?;
    let node = kubectl.store.get(&NODES, None, "worker-0").context("node")?;
    ensure!(node["spec"].get("unschedulable").is_none_or(|u| u == false), "{node}");
    let pool = kubectl.store.get(&MACHINECONFIGPOOLS, None, "worker").context("pool")?;
    ensure!(
        pool["spec"]["paused"] == true && pool["metadata"]["annotations"]["note"] == "held",
        "{pool}"
    );
    ensure!(pool["metadata"]["generation"] == 2, "{pool}");
    let version = kubectl.store.get(&CLUSTERVERSIONS, None, "version").context("version")?;
    ensure!(version["spec"]["channel"] == "eus-4.18");
    check_invalid_patches_are_refused(&kubectl)?;
    check_dry_run_changes_nothing(&kubectl)?;
    check_patches_are_audited(&kubectl)?;
    Ok(())
}

fn check_invalid_patches_are_refused(kubectl: &Kubectl) -> Result<()> {
    let wrong = kubectl.refused(&[
        "patch",
        "mcp",
        "worker",
        "--type=merge",
        "-p",
        r#"{"spec":{"paused":"yes"}}"#,
    ])?;
    ensure!(wrong.contains("spec.paused in body must be of type boolean"), "{wrong}");
    let strategic =
        kubectl.refused(&["patch", "mcp", "worker", "-p", r#"{"spec":{"paused":true}}"#])?;
    ensure!(strategic.contains("media types"), "{strategic}");
    Ok(())
}

fn check_dry_run_changes_nothing(kubectl: &Kubectl) -> Result<()> {
    let ack = r#"{"data":{"ack-4.16-x":"true"}}"#;
    kubectl.ok(&[
        "patch",
        "cm",
        "admin-acks",
        "-n",
        "openshift-config",
        "--type=merge",
        "-p",
        ack,
        "--dry-run=server",
    ])?;
    ensure!(
        kubectl.store.get(&CONFIGMAPS, Some("openshift-config"), "admin-acks").context("acks")?["data"]
            == json!({})
    );
    Ok(())
}

fn check_patches_are_audited(kubectl: &Kubectl) -> Result<()> {
    let agents: Vec<String> = kubectl
        .service
        .audit()
        .records()
        .into_iter()
        .map(|r| format!("{} {}", r.verb, r.code))
        .collect();
    ensure!(
        agents.contains(&"patch 200".to_owned()) && agents.contains(&"patch 422".to_owned()),
        "{agents:?}"
    );
    let file = std::fs::read_to_string(kubectl.home.path().join("sim/audit.jsonl"))?;
    ensure!(
        file.lines().count() == kubectl.service.audit().records().len()
            && file.contains("kubectl/v1"),
        "{file}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn watches_and_waits() -> Result<()> {
    let Some(kubectl) = Kubectl::start().await? else {
        return Ok(());
    };
    let mut follower = Follower::start(&kubectl, &["get", "mcp", "worker", "-w"])?;
    ensure!(follower.line()?.starts_with("NAME CONFIG UPDATED"));
    ensure!(follower.line()?.starts_with("worker rendered-1 True"));
    let update = |name: &str, status: &str| {
        kubectl.store.modify(&MACHINECONFIGPOOLS, None, name, |pool| {
            pool["status"]["conditions"] =
                conditions(&[("Updated", status), ("Updating", "True"), ("Degraded", "False")]);
        })
    };
    // kubectl shows the first event of a watch on one object only if the object changed after the
    // watch began.
    kubectl.watched(1).await?;
    update("master", "False")?;
    update("worker", "False")?;
    let changed = follower.line()?;
    ensure!(changed.starts_with("worker rendered-1 False True False"), "{changed}");
    drop(follower);

    let waiting = Follower::start(
        &kubectl,
        &["wait", "--for=condition=Updated", "mcp/worker", "--timeout=30s"],
    )?;
    let other = Follower::start(
        &kubectl,
        &["wait", "--for=jsonpath={.spec.paused}=true", "mcp/worker", "--timeout=30s"],
    )?;
    kubectl.watched(3).await?;
    update("worker", "True")?;
    kubectl.store.modify(&MACHINECONFIGPOOLS, None, "worker", |pool| {
        pool["spec"]["paused"] = json!(true);
    })?;
    for mut waiter in [waiting, other] {
        ensure!(
            waiter.line()?
                == "machineconfigpool.machineconfiguration.openshift.io/worker condition met"
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn client_side_and_server_side_apply() -> Result<()> {
    let Some(kubectl) = Kubectl::start().await? else {
        return Ok(());
    };
    check_client_side_apply(&kubectl)?;
    check_server_side_apply(&kubectl)?;
    kubectl.ok(&["create", "configmap", "typed", "-n", "shop", "--from-literal=a=b"])?;
    ensure!(
        kubectl.store.get(&CONFIGMAPS, Some("shop"), "typed").context("created")?["data"]
            == json!({ "a": "b" })
    );
    kubectl.ok(&["create", "namespace", "more"])?;
    ensure!(
        kubectl
            .stdout(&["scale", "deployment/web", "-n", "shop", "--replicas=5"])?
            .contains("scaled")
    );
    ensure!(
        kubectl.stdout(&[
            "get",
            "deployment",
            "web",
            "-n",
            "shop",
            "-o",
            "jsonpath={.spec.replicas}"
        ])? == "5"
    );
    Ok(())
}

fn check_client_side_apply(kubectl: &Kubectl) -> Result<()> {
    let deployment = |image: &str, env: Value| {
        json!({
            "apiVersion": "apps/v1",
            "kind": "Deployment",
            "metadata": { "name": "web", "namespace": "shop" },
            "spec": {
                "replicas": 2,
                "selector": { "matchLabels": { "app": "web" } },
                "template": {
                    "metadata": { "labels": { "app": "web" } },
                    "spec": { "containers": [{ "name": "web", "image": image, "env": env }] },
                },
            },
        })
    };
    let apply = ["apply", "-f", "-"];
    ensure!(
        kubectl
            .feed_ok(
                &apply,
                &deployment(
                    "web:1",
                    json!([{ "name": "A", "value": "1" }, { "name": "B", "value": "2" }])
                )
            )?
            .contains("created")
    );
    kubectl.store.modify(&DEPLOYMENTS, Some("shop"), "web", |d| {
        d["spec"]["template"]["spec"]["containers"][0]["stdin"] = json!(true);
    })?;
    ensure!(
        kubectl
            .feed_ok(&apply, &deployment("web:2", json!([{ "name": "B", "value": "3" }])))?
            .contains("configured")
    );
    let container = kubectl
        .store
        .get(&DEPLOYMENTS, Some("shop"), "web")
        .context("deployment")?["spec"]["template"]["spec"]["containers"][0]
        .clone();
    ensure!(container["stdin"] == true && container["image"] == "web:2", "{container}");
    ensure!(container["env"] == json!([{ "name": "B", "value": "3" }]), "{container}");
    let pool = |paused: bool| {
        json!({ "apiVersion": "machineconfiguration.openshift.io/v1", "kind": "MachineConfigPool",
        "metadata": { "name": "infra" }, "spec": { "paused": paused } })
    };
    kubectl.feed_ok(&apply, &pool(false))?;
    ensure!(kubectl.feed_ok(&apply, &pool(true))?.contains("configured"));
    ensure!(kubectl.feed_ok(&apply, &pool(true))?.contains("unchanged"));

    Ok(())
}

fn check_server_side_apply(kubectl: &Kubectl) -> Result<()> {
    let acks = |value: &str| {
        json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": { "name": "mine", "namespace": "openshift-config" },
            "data": { "a": value },
        })
    };
    let side = ["apply", "--server-side", "-f", "-", "--field-manager=one"];
    ensure!(kubectl.feed_ok(&side, &acks("1"))?.contains("serverside-applied"));
    let other = ["apply", "--server-side", "-f", "-", "--field-manager=two"];
    let conflict = kubectl.feed(&other, &acks("2"))?;
    let stderr = String::from_utf8_lossy(&conflict.stderr).into_owned();
    ensure!(!conflict.status.success() && stderr.contains("conflict with \"one\""), "{stderr}");
    kubectl.feed_ok(&[other.as_slice(), &["--force-conflicts"]].concat(), &acks("2"))?;
    ensure!(
        kubectl.store.get(&CONFIGMAPS, Some("openshift-config"), "mine").context("applied")?["data"]
            ["a"]
            == "2"
    );
    ensure!(
        kubectl.stdout(&["delete", "cm", "mine", "-n", "openshift-config"])?.contains("deleted")
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drain_waits_for_the_budget() -> Result<()> {
    let Some(kubectl) = Kubectl::start().await? else {
        return Ok(());
    };
    // One of two pods is not ready, so the budget of one leaves nothing to evict.
    let ready = |status: &str| {
        kubectl.store.modify(&PODS, Some("shop"), "web-1", |p| {
            p["status"]["conditions"] = conditions(&[("Ready", status)]);
        })
    };
    ready("False")?;
    let drain = ["drain", "worker-0", "--ignore-daemonsets", "--force", "--delete-emptydir-data"];
    let blocked = kubectl.refused(&[drain.as_slice(), &["--timeout=2s"]].concat())?;
    ensure!(
        blocked.contains("Cannot evict pod as it would violate the pod's disruption budget"),
        "{blocked}"
    );
    ready("True")?;
    let drained = kubectl.ok(&[drain.as_slice(), &["--timeout=25s"]].concat())?;
    ensure!(
        drained.stdout.contains("node/worker-0 drained"),
        "{} {}",
        drained.stdout,
        drained.stderr
    );
    ensure!(kubectl.store.get(&PODS, Some("shop"), "web-0").is_none());
    ensure!(
        kubectl.store.get(&NODES, None, "worker-0").context("node")?["spec"]["unschedulable"]
            == true
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_token_is_refused() -> Result<()> {
    let Some(kubectl) = Kubectl::start().await? else {
        return Ok(());
    };
    let output = kubectl.refused(&["get", "nodes", "--token=wrong"])?;
    ensure!(output.contains("Unauthorized") || output.contains("provide credentials"), "{output}");
    let mode = |path: &Path| {
        use std::os::unix::fs::PermissionsExt;
        std::fs::metadata(path).map(|m| m.permissions().mode() & 0o777)
    };
    ensure!(mode(kubectl.server.kubeconfig())? == 0o600);
    ensure!(mode(&kubectl.home.path().join("sim/audit.jsonl"))? == 0o600);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_default_cluster_looks_realistic() -> Result<()> {
    let Some(kubectl) = Kubectl::start().await? else {
        return Ok(());
    };
    let clock =
        SimClock::new(DateTime::from_timestamp(1_750_000_000, 0).context("an epoch")?, SPEED);
    let sim = Sim::start(ClusterShape::default(), Scenario::default(), clock)?;
    let server = sim.serve(&kubectl.home.path().join("default"), 0).await?;
    let kubeconfig = format!("--kubeconfig={}", server.kubeconfig().display());
    let rows = |resource: &str| -> Result<usize> {
        Ok(kubectl.stdout(&[&kubeconfig, "get", resource, "--no-headers"])?.lines().count())
    };
    ensure!(rows("nodes")? == sim.store().list(&NODES).len() && rows("nodes")? == 9);
    ensure!(rows("co")? == 33);
    ensure!(rows("mcp")? == 3);
    let updated = kubectl.stdout(&[
        &kubeconfig,
        "wait",
        "mcp",
        "--all",
        "--for=condition=Updated",
        "--timeout=20s",
    ])?;
    ensure!(updated.lines().count() == 3, "{updated}");
    let channel = kubectl.stdout(&[
        &kubeconfig,
        "get",
        "clusterversion",
        "version",
        "-o",
        "jsonpath={.spec.channel}",
    ])?;
    ensure!(channel.contains("4.1"), "{channel}");
    Ok(())
}
