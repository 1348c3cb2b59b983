//! The manifests, and `windlass serve` as their pod would run it.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use http::Method;
use serde_json::{Value, json};
use windlass_sim::store::ResourceType;
use windlass_sim::store::resources::CLUSTERVERSIONS;
use windlass_tests::served::{Daemon, Served, poll, try_until};
use windlass_tests::windlass;

use crate::control_plane::{ADMIN, Api, ControlPlane, code};
use crate::objects::definition;

const STATEFUL_SET: &str = "/apis/apps/v1/namespaces/windlass-system/statefulsets/windlass";
const CORE: &str = "/api/v1/namespaces/windlass-system";
const TOKEN: &str = "0123456789abcdef0123456789abcdef";

const MANAGED_CLUSTERS: ResourceType = ResourceType {
    group: "cluster.open-cluster-management.io",
    version: "v1",
    plural: "managedclusters",
    kind: "ManagedCluster",
    status: false,
    ..CLUSTERVERSIONS
};

/// The root directory of a container, and the address of its server.
struct Container {
    root: PathBuf,
    url: String,
}

/// upstream: pod-login, mounted-modes, restricted-v2
#[tokio::test]
async fn the_manifests_give_a_server_that_reads_its_hub_and_refuses_its_own_cluster() -> Result<()>
{
    let scratch = tempfile::tempdir()?;
    let dir = scratch.path();
    let Some(plane) = ControlPlane::start(dir).await? else {
        return Ok(());
    };
    let mut east = Served::new();
    east.simulate(1, &["--nodes", "3+2", "--speed", "200"]);
    let admin = plane.api(ADMIN).await?;
    let own = plane.kubeconfig(ADMIN, None)?;
    apply_manifests(dir, &own)?;
    let spec = admitted_pod(&admin).await?;

    admin.create(&definition(&MANAGED_CLUSTERS)).await?;
    manage(&admin, "east", &east.path("sim/kubeconfig"), json!({})).await?;
    manage(&admin, "hub", &own, json!({"local-cluster": "true"})).await?;
    manage(&admin, "hub-again", &own, json!({})).await?;
    let mut container = Container { root: dir.join("root"), url: String::new() };
    container.mount(&admin, &spec, dir).await?;
    let hub: Value = serde_json::from_slice(&fs::read(&own)?)?;
    let hub = hub["clusters"][0]["cluster"]["server"].as_str();
    let port = hub.and_then(|url| url.rsplit(':').next()).context("a port")?;
    let mut command = container.command(&spec["containers"][0])?;
    command.env("KUBERNETES_SERVICE_HOST", "127.0.0.1");
    command.env("KUBERNETES_SERVICE_PORT", port);
    let mut server = Daemon::spawn(command, &dir.join("pod"));
    server.await_line("://").map_err(anyhow::Error::msg)?;
    let log = server.log();
    let (_, address) = log.split_once("listening on ").context("an address")?;
    container.url = format!("https://{}", address.lines().next().unwrap_or_default());

    for probe in ["startupProbe", "livenessProbe", "readinessProbe"] {
        let path = spec["containers"][0][probe]["httpGet"]["path"].as_str();
        let path = path.context("a path")?;
        try_until(probe, || container.curl(path, &[]));
    }
    try_until("its worker", || container.curl("/readyz", &[]));
    let own_id = admin.get("/api/v1/namespaces/kube-system").await?;
    let own_id = own_id["metadata"]["uid"].as_str().context("a uid")?;
    poll("its id", || server.log().contains(own_id).then_some(()));

    let plan = try_until("a plan for east", || {
        let file = container.curl("/api/v1/files/update.yaml/plan", &["--json", "{}"])?;
        let parsed: Value = serde_json::from_str(&file).map_err(|error| error.to_string())?;
        let plan = parsed["plan"].clone();
        let is_planned = plan["fleet"]["waves"][0]["clusters"][0]["name"] == "east";
        is_planned.then_some(plan).ok_or(file)
    });
    let refusal = format!("cluster {own_id} is the cluster that this pod runs in");
    let blocked = &plan["fleet"]["blocked"];
    assert_eq!(blocked[0]["name"], "hub-again", "{blocked}");
    assert!(blocked[0].to_string().contains(&refusal), "{blocked}");
    assert!(blocked[1].is_null(), "{blocked}");

    // The worker finds the cluster again through the hub.
    let consent = json!({"digest": plan["digest"], "reason": "test", "leave_out_blocked": true});
    let start = ["--json", &consent.to_string()];
    let started = container.curl("/api/v1/files/update.yaml/start", &start);
    started.map_err(anyhow::Error::msg)?;
    try_until("the lease on east", || {
        let mut writes = east.audit(0).into_iter();
        let lease = writes.find(|write| write.to_string().contains("leases"));
        lease.ok_or_else(|| server.log())
    });
    assert!(server.terminate().success());
    Ok(())
}

/// With all components, and a target that the simulator has.
fn apply_manifests(dir: &Path, kubeconfig: &Path) -> Result<()> {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../packaging/kubernetes");
    let copy = dir.join("kubernetes");
    let copied = Command::new("cp").arg("-r").args([&source, &copy]).status();
    ensure!(copied?.success());
    for (file, from, to) in [
        ("kustomization.yaml", "# - components/", "- components/"),
        ("files/update.yaml", "to: 4.18.5", "to: latest"),
    ] {
        let text = fs::read_to_string(copy.join(file))?;
        ensure!(text.contains(from), "{file} lacks {from}");
        fs::write(copy.join(file), text.replace(from, to))?;
    }
    let mut kubectl = Command::new("kubectl");
    kubectl.env("HOME", dir).env("KUBECONFIG", kubeconfig);
    kubectl.args(["apply", "--server-side", "--warnings-as-errors", "-k"]);
    let applied = kubectl.arg(&copy).output()?;
    ensure!(applied.status.success(), "{applied:?}");
    Ok(())
}

/// Creates the pod as the controller would, and returns its spec.
async fn admitted_pod(admin: &Api) -> Result<Value> {
    let set = admin.get(STATEFUL_SET).await?;
    let mut spec = set["spec"]["template"]["spec"].clone();
    let claim = &set["spec"]["volumeClaimTemplates"][0]["metadata"]["name"];
    let volumes = spec["volumes"].as_array_mut().context("volumes")?;
    volumes.push(json!({"name": claim, "persistentVolumeClaim": {"claimName": claim}}));
    let metadata = json!({"name": "windlass-0", "namespace": "windlass-system"});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec});
    let mut lax = pod.clone();
    lax["spec"]["securityContext"]["runAsNonRoot"] = Value::Null;
    let refused = admin.create(&lax).await.err();
    assert_eq!(refused.as_ref().and_then(code), Some(403), "{refused:?}");
    Ok(admin.create(&pod).await?["spec"].take())
}

/// Lists the cluster of a kubeconfig on the hub, as ACM would.
async fn manage(admin: &Api, name: &str, kubeconfig: &Path, labels: Value) -> Result<()> {
    let login: Value = serde_saphyr::from_str(&fs::read_to_string(kubeconfig)?)?;
    let cluster = &login["clusters"][0]["cluster"];
    let authority = match cluster["certificate-authority"].as_str() {
        Some(path) => BASE64.encode(fs::read(path)?).into(),
        None => cluster["certificate-authority-data"].clone(),
    };
    let config = json!({"url": cluster["server"], "caBundle": authority});
    let available = json!({"type": "ManagedClusterConditionAvailable", "status": "True"});
    for object in [
        json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}),
        json!({
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {"name": "windlass", "namespace": name},
            "stringData": {"token": login["users"][0]["user"]["token"]},
        }),
        json!({
            "apiVersion": "cluster.open-cluster-management.io/v1",
            "kind": "ManagedCluster",
            "metadata": {"name": name, "labels": labels},
            "spec": {"hubAcceptsClient": true, "managedClusterClientConfigs": [config]},
            "status": {"conditions": [available]},
        }),
    ] {
        // A new kind is served a moment after its definition.
        let started = std::time::Instant::now();
        while let Err(error) = admin.create(&object).await {
            let is_early = code(&error) == Some(404) && started.elapsed() < windlass_tests::TIMEOUT;
            ensure!(is_early, "{error}");
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        }
    }
    Ok(())
}

impl Container {
    /// Moves the absolute paths of a text below the root.
    fn rebased(&self, text: &str) -> String {
        let root = self.root.display();
        match text.split_once("=/") {
            Some((option, path)) => format!("{option}={root}/{path}"),
            None if text.starts_with('/') => format!("{root}{text}"),
            None => text.to_owned(),
        }
    }

    /// Lays out the volumes as the kubelet does under an `fsGroup`.
    async fn mount(&self, admin: &Api, spec: &Value, plane: &Path) -> Result<()> {
        let certificate = fs::read_to_string(plane.join("server.crt"))?;
        let key = fs::read_to_string(plane.join("server.key"))?;
        let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
        for mount in list(&spec["containers"][0]["volumeMounts"]) {
            let mut volumes = list(&spec["volumes"]).into_iter();
            let volume = volumes.find(|volume| volume["name"] == mount["name"]);
            let volume = volume.context("a volume")?;
            // Admission adds the account's volume, which is laid out below.
            if volume["projected"].is_object() {
                continue;
            }
            let source = volume.get("secret").or(volume.get("configMap"));
            let name = source.and_then(|it| it.get("secretName").or(it.get("name")));
            let content = match name.and_then(Value::as_str) {
                Some("windlass-tls") => json!({"tls.crt": certificate, "tls.key": key}),
                Some("windlass-tokens") => json!({"tokens": format!("ana {TOKEN}\n")}),
                Some(name) if source.is_some_and(|it| it["optional"] != true) => {
                    admin.get(&format!("{CORE}/configmaps/{name}")).await?["data"].take()
                }
                Some(_) | None => json!({}),
            };
            let mode = source.and_then(|it| it["defaultMode"].as_u64());
            let path = mount["mountPath"].as_str().context("a path")?;
            self.project(path, &content, u32::try_from(mode.unwrap_or_default())?)?;
        }
        let request = json!({"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest"});
        let tokens = format!("{CORE}/serviceaccounts/windlass/token");
        let issued = admin.send(Method::POST, &tokens, &request).await?;
        let account = json!({"token": issued["status"]["token"], "ca.crt": certificate});
        let path = "/var/run/secrets/kubernetes.io/serviceaccount";
        self.project(path, &account, 0o640)
    }

    /// Each file is a link through `..data` into a hidden directory.
    fn project(&self, path: &str, content: &Value, mode: u32) -> Result<()> {
        let top = PathBuf::from(self.rebased(path));
        let hidden = "..2026_01_01_00_00_00.1";
        fs::create_dir_all(top.join(hidden))?;
        fs::set_permissions(&top, Permissions::from_mode(0o2777))?;
        symlink(hidden, top.join("..data"))?;
        for (name, text) in content.as_object().context("files")? {
            let file = top.join(hidden).join(name);
            fs::write(&file, text.as_str().context("text")?)?;
            fs::set_permissions(file, Permissions::from_mode(mode | 0o440))?;
            symlink(Path::new("..data").join(name), top.join(name))?;
        }
        Ok(())
    }

    /// The manifest's arguments and variables, on a free loopback port.
    fn command(&self, container: &Value) -> Result<Command> {
        let text = |value: &Value| self.rebased(value.as_str().unwrap_or_default());
        let args = container["args"].as_array().context("arguments")?.iter();
        let args = args.map(|arg| text(arg).replace("0.0.0.0:8642", "127.0.0.1:0"));
        let mut args: Vec<String> = args.collect();
        let mut command = Command::new(windlass());
        command.env_clear();
        for variable in container["env"].as_array().context("variables")? {
            let name = text(&variable["name"]);
            let value = text(&variable["value"]);
            for arg in &mut args {
                *arg = arg.replace(&format!("$({name})"), &value);
            }
            command.env(name, value);
        }
        command.args(args);
        Ok(command)
    }

    fn curl(&self, path: &str, options: &[&str]) -> Result<String, String> {
        let mut curl = Command::new("curl");
        curl.args(["-sS", "--fail-with-body", "--noproxy", "*", "--cacert"]);
        curl.arg(self.rebased("/etc/windlass/tls/tls.crt"));
        curl.args(["--oauth2-bearer", TOKEN]).args(options);
        let output = curl.arg(format!("{}{path}", self.url)).output();
        match output.map_err(|error| error.to_string())? {
            done if done.status.success() => Ok(String::from_utf8_lossy(&done.stdout).into_owned()),
            failed => Err(format!("{failed:?}")),
        }
    }
}
