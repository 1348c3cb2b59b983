//! etcd, kube-apiserver, the controller manager and the scheduler, on loopback.

use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use http::Method;
use kube::config::{KubeConfigOptions, Kubeconfig};
use serde_json::{Value, json};
use windlass_activities::openshift::guard::policy::CONTROLLER;
use windlass_sim::SimClock;
use windlass_sim::serve::{CLOCK_EXTENSION, random_id};
use windlass_tests::TIMEOUT;
use windlass_tests::etcd::EtcdMembers;
use windlass_tests::served::{Daemon, try_until};

use crate::audit::{self, STAND_IN, WINDLASS};
use crate::kubelet;

const PROGRAMS: [&str; 3] = ["kube-apiserver", "kube-controller-manager", "kube-scheduler"];

/// The login of the tests, the controller manager and the scheduler.
pub const ADMIN: &str = "admin";

/// A second maintainer's login, without roles until a test grants them.
pub const COLLEAGUE: &str = "ben";

/// Another program can take a port between our look and the server's start.
const STARTS: usize = 5;

/// Fewer garbage collections save processor time. With `GOMAXPROCS=1`, a server on a busy machine
/// would get too small a share of it.
const GO_SETTINGS: [(&str, &str); 1] = [("GOGC", "400")];

const SERVER_OPTIONS: [&str; 17] = [
    "--bind-address=127.0.0.1",
    "--advertise-address=127.0.0.1",
    "--endpoint-reconciler-type=none",
    "--tls-cert-file=server.crt",
    "--tls-private-key-file=server.key",
    "--token-auth-file=tokens.csv",
    "--authorization-mode=RBAC",
    "--audit-policy-file=audit-policy.json",
    "--audit-log-path=audit.jsonl",
    "--service-account-key-file=server.crt",
    "--service-account-signing-key-file=server.key",
    "--service-account-issuer=https://127.0.0.1",
    "--service-cluster-ip-range=172.30.0.0/16",
    "--allow-privileged",
    "--enable-priority-and-fairness=false",
    // What OpenShift enables beyond the defaults of Kubernetes.
    "--enable-admission-plugins=NodeRestriction,OwnerReferencesPermissionEnforcement,\
     PodNodeSelector,PodTolerationRestriction",
    // The stand-in's kubelet speaks no SPDY.
    "--feature-gates=TranslateStreamCloseWebsocketRequests=false",
];

/// etcd names a Unix socket like a host and a port, and creates it in its working directory.
const ETCD_URL: &str = "unix://client:0";

/// Its data need not outlast it.
const ETCD_OPTIONS: [&str; 5] = [
    "--data-dir=etcd-data",
    "--listen-peer-urls=unix://peer:0",
    "--unsafe-no-fsync",
    "--logger=zap",
    "--log-level=warn",
];

/// Dropping it kills its processes.
pub struct ControlPlane {
    daemons: Vec<Daemon>,
    dir: PathBuf,
    port: u16,
    secret: String,
}

impl ControlPlane {
    /// False, with a message, if its programs are not installed and not required.
    pub fn is_installed() -> Result<bool> {
        let is_missing = |name: &&str| which::which(name).is_err();
        if let Some(name) = PROGRAMS.into_iter().chain(["etcd"]).find(is_missing) {
            let is_required = std::env::var_os("WINDLASS_REAL_API").is_some();
            ensure!(!is_required, "{name} is not on the PATH");
            eprintln!("skipped: {name} is not on the PATH");
            return Ok(false);
        }
        Ok(true)
    }

    /// Starts etcd and the API server. `None` if the test is skipped.
    pub async fn start(dir: &Path) -> Result<Option<Self>> {
        if !Self::is_installed()? {
            return Ok(None);
        }
        let mut plane = Self::prepare(dir)?;
        plane.start_etcd()?;
        plane.start_on_free_port(ETCD_URL).await?;
        Ok(Some(plane))
    }

    /// Starts the API server on the test's own etcd.
    pub async fn start_on(dir: &Path, etcd: &EtcdMembers) -> Result<Self> {
        let mut plane = Self::prepare(dir)?;
        let url = format!("http://{}", etcd.addresses()[0]);
        plane.start_on_free_port(&url).await?;
        Ok(plane)
    }

    fn prepare(dir: &Path) -> Result<Self> {
        let plane = Self {
            daemons: Vec::new(),
            dir: dir.to_owned(),
            port: 0,
            secret: random_id()?.to_string(),
        };
        plane.write_files()?;
        Ok(plane)
    }

    fn start_etcd(&mut self) -> Result<()> {
        let chosen = std::env::var_os("WINDLASS_ETCD_DIR");
        let chosen = chosen.map(|dir| std::path::absolute(Path::new(&dir).join("etcd")));
        let mut command = Command::new(chosen.transpose()?.unwrap_or_else(|| "etcd".into()));
        // etcd takes ETCD_* variables as options.
        command.env_clear().envs(GO_SETTINGS).current_dir(&self.dir);
        command.env("PATH", std::env::var_os("PATH").unwrap_or_default());
        command.args(["--listen-client-urls", ETCD_URL]);
        command.args(["--advertise-client-urls", ETCD_URL]);
        command.args(ETCD_OPTIONS);
        let etcd = Daemon::spawn(command, &self.dir.join("etcd"));
        let socket = self.dir.join(ETCD_URL.trim_start_matches("unix://"));
        try_until("etcd to listen", || socket.exists().then_some(()).ok_or_else(|| etcd.log()));
        self.daemons.push(etcd);
        Ok(())
    }

    async fn start_on_free_port(&mut self, etcd: &str) -> Result<()> {
        let servers = format!("--etcd-servers={etcd}");
        for _ in 0..STARTS {
            if self.start_server(&servers).await? {
                return Ok(());
            }
        }
        bail!("kube-apiserver found its port in use {STARTS} times")
    }

    fn write_files(&self) -> Result<()> {
        let made = rcgen::generate_simple_self_signed([Ipv4Addr::LOCALHOST.to_string()])?;
        let secret = &self.secret;
        let login = |(user, group)| format!("{user}-{secret},{user},{user},{group}\n");
        let logins = [
            (ADMIN, "system:masters"),
            (STAND_IN, "system:masters"),
            (CONTROLLER, "system:masters"),
            (WINDLASS, "maintainers"),
            (COLLEAGUE, "maintainers"),
        ];
        for (name, text) in [
            ("server.crt", made.cert.pem()),
            ("server.key", made.signing_key.serialize_pem()),
            ("tokens.csv", logins.map(login).concat()),
            ("audit-policy.json", audit::policy().to_string()),
        ] {
            std::fs::write(self.dir.join(name), text)?;
        }
        Ok(())
    }

    /// Returns false if the port was taken.
    async fn start_server(&mut self, etcd: &str) -> Result<bool> {
        self.port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?.port();
        let port = format!("--secure-port={}", self.port);
        let addresses = format!("--kubelet-preferred-address-types={}", kubelet::ADDRESS_TYPE);
        let options = [&SERVER_OPTIONS[..], &[etcd, &port, &addresses]].concat();
        let mut server = self.spawn(PROGRAMS[0], &options);
        let api = self.api(ADMIN).await?;
        let started = Instant::now();
        while let Err(error) = api.get("/readyz").await {
            let has_ended = server.has_ended();
            if has_ended && server.log().contains("address already in use") {
                return Ok(false);
            }
            ensure!(
                !has_ended && started.elapsed() < TIMEOUT,
                "kube-apiserver does not get ready: {error}\n{}",
                server.log()
            );
            tokio::time::sleep(Duration::from_millis(400)).await;
        }
        self.daemons.push(server);
        Ok(true)
    }

    /// Starts the scheduler, and the controllers of budgets, namespaces and replica sets.
    pub fn start_controllers(&mut self) -> Result<()> {
        let login = format!("--kubeconfig={}", self.kubeconfig(ADMIN, None)?.display());
        let common = [&login, "--secure-port=0", "--leader-elect=false"];
        let manager = ["--controllers=disruption,namespace,replicaset", "--kube-api-qps=500"];
        let manager = self.spawn(PROGRAMS[1], &[&common[..], &manager].concat());
        let scheduler = self.spawn(PROGRAMS[2], &common);
        self.daemons.extend([manager, scheduler]);
        Ok(())
    }

    fn spawn(&self, program: &str, options: &[&str]) -> Daemon {
        let mut command = Command::new(program);
        command.envs(GO_SETTINGS);
        command.current_dir(&self.dir).args(options);
        Daemon::spawn(command, &self.dir.join(program))
    }

    pub fn audit_log(&self) -> PathBuf {
        self.dir.join("audit.jsonl")
    }

    /// Writes a user's kubeconfig. With a clock, windlass keeps the pace of the simulated operators.
    pub fn kubeconfig(&self, user: &str, clock: Option<&SimClock>) -> Result<PathBuf> {
        let extension = clock.map(|clock| {
            json!({"name": CLOCK_EXTENSION, "extension": {
                "began_micros": chrono::Utc::now().timestamp_micros(),
                "showed_micros": clock.now().timestamp_micros(),
                "speed": clock.speed(),
            }})
        });
        let config = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "real",
            "contexts": [{"name": "real", "context": {"cluster": "real", "user": user}}],
            "users": [{"name": user, "user": {"token": format!("{user}-{}", self.secret)}}],
            "clusters": [{"name": "real", "cluster": {
                "server": format!("https://127.0.0.1:{}", self.port),
                "certificate-authority": self.dir.join("server.crt"),
                "extensions": Vec::from_iter(extension),
            }}],
        });
        let path = self.dir.join(format!("{user}.kubeconfig"));
        std::fs::write(&path, config.to_string())?;
        Ok(path)
    }

    pub async fn api(&self, user: &str) -> Result<Api> {
        let file = Kubeconfig::read_from(self.kubeconfig(user, None)?)?;
        let options = KubeConfigOptions::default();
        let mut config = kube::Config::from_custom_kubeconfig(file, &options).await?;
        // A refused eviction must return at once.
        config.default_retry = false;
        config.proxy_url = None;
        Ok(Api(config.try_into()?))
    }
}

pub struct Api(pub kube::Client);

impl Api {
    pub async fn get(&self, path: &str) -> kube::Result<Value> {
        self.send(Method::GET, path, &Value::Null).await
    }

    /// A patch is a merge patch. A response that is not JSON becomes a string.
    pub async fn send(&self, method: Method, path: &str, body: &Value) -> kube::Result<Value> {
        let format = if method == Method::PATCH {
            "application/merge-patch+json"
        } else {
            "application/json"
        };
        let body = Some(body).filter(|body| !body.is_null());
        let request = http::Request::builder()
            .method(method)
            .uri(path)
            .header("content-type", format)
            .body(body.map_or_default(Value::to_string).into_bytes());
        let request = request.map_err(kube::Error::HttpError)?;
        let text = self.0.request_text(request).await?;
        Ok(serde_json::from_str(&text).unwrap_or(Value::String(text)))
    }

    /// Creates an object of a kind with a regular plural.
    pub async fn create(&self, object: &Value) -> kube::Result<Value> {
        let text = |at| object.pointer(at).and_then(Value::as_str).unwrap_or("");
        let plural = format!("{}s", text("/kind").to_lowercase()).replace("cys", "cies");
        let path = collection(text("/apiVersion"), text("/metadata/namespace"), &plural);
        self.send(Method::POST, &path, object).await
    }
}

/// The path of a resource, in a namespace unless that is empty.
pub fn collection(api_version: &str, namespace: &str, plural: &str) -> String {
    let root = if api_version == "v1" { "api" } else { "apis" };
    if namespace.is_empty() {
        format!("/{root}/{api_version}/{plural}")
    } else {
        format!("/{root}/{api_version}/namespaces/{namespace}/{plural}")
    }
}

/// The HTTP status of a refusal.
pub fn code(error: &kube::Error) -> Option<u16> {
    if let kube::Error::Api(status) = error { Some(status.code) } else { None }
}
