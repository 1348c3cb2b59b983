//! A command logs in and connects once, and gives up only on silence.

use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use http::{Request, Response};
use kube::client::Body;
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};
use windlass_cluster::views::Node;
use windlass_cluster::{Connection, Patch, PlainHttp, Settings};
use windlass_engine::{Clock, SystemClock};
use windlass_runner::{ClusterAccess, ClusterEndpoint, Runner, SimulatedHost};

use crate::borders::expect;
use crate::support::{CliHarness, crafted};

/// Writes the default kubeconfig, with a login plugin and a server that never answers.
fn silent_cluster(cli: &CliHarness, plugin: &str) -> TcpListener {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let server = format!("https://{}", listener.local_addr().unwrap());
    let script = format!("echo >> '{}'; {plugin}", cli.path("logins").display());
    let exec = json!({
        "apiVersion": "client.authentication.k8s.io/v1",
        "command": "sh",
        "args": ["-c", script],
    });
    let cluster = json!({"server": server, "insecure-skip-tls-verify": true});
    let kubeconfig = json!({
        "clusters": [{"name": "it", "cluster": cluster}],
        "users": [{"name": "it", "user": {"exec": exec}}],
        "contexts": [{"name": "it", "context": {"cluster": "it", "user": "it"}}],
        "current-context": "it",
    });
    std::fs::create_dir(cli.path(".kube")).unwrap();
    std::fs::write(cli.path(".kube/config"), kubeconfig.to_string()).unwrap();
    listener
}

fn logins(cli: &CliHarness) -> usize {
    std::fs::read(cli.path("logins")).unwrap().len()
}

#[test]
fn a_slow_login_is_awaited_and_a_silent_cluster_is_not() {
    let cli = CliHarness::new();
    let plugin = r#"sleep 4; echo '{"status": {"token": "slow-login"}}'; echo signed in >&2"#;
    let _server = silent_cluster(&cli, plugin);
    let paused = cli.windlass(&["pause", "--reason", "incident"]);
    expect(&paused, 1, "signed in");
    expect(&paused, 1, "no answer within 3 s");
    expect(&paused, 1, "windlass freeze");
    assert_eq!(logins(&cli), 1);
}

#[test]
fn leftovers_without_a_login_are_not_checked() {
    let cli = CliHarness::new();
    let _server = silent_cluster(&cli, "echo wrong password >&2; exit 1");
    let unknown = cli.windlass(&["leftovers"]);
    expect(&unknown, 1, "error: not checked: ");
    expect(&unknown, 1, "wrong password");
    assert!(!unknown.err.contains("no earlier change"), "{}", unknown.err);

    std::fs::remove_file(cli.path("logins")).unwrap();
    crafted(&cli.journal());
    let listed = cli.windlass(&["leftovers"]);
    expect(&listed, 1, "pool worker is paused");
    expect(&listed, 1, "error: not checked: ");
    assert_eq!(logins(&cli), 1);
}

/// Its cluster takes `delay` seconds for each answer.
#[derive(Default)]
struct SlowHost {
    delay: Arc<AtomicU64>,
    connections: AtomicU64,
}

impl SimulatedHost for SlowHost {
    fn client(&self, _: &Connection) -> kube::Client {
        self.connections.fetch_add(1, SeqCst);
        let delay = self.delay.clone();
        let service = tower::service_fn(move |_: Request<Body>| {
            let delay = Duration::from_secs(delay.load(SeqCst));
            let object = json!({"spec": {"clusterID": "slow"}});
            async move {
                sleep(delay).await;
                let body = Body::from(object.to_string().into_bytes());
                Ok::<_, std::io::Error>(Response::new(body))
            }
        });
        kube::Client::new(service, "default")
    }

    fn clock(&self) -> Arc<dyn Clock> {
        Arc::new(SystemClock)
    }

    fn entropy(&self) -> [u8; 10] {
        [0; 10]
    }

    fn user(&self) -> Option<String> {
        None
    }
}

#[tokio::test(start_paused = true)]
async fn looks_share_a_connection_or_its_failure_for_a_while() {
    let cli = CliHarness::new();
    let host = Arc::new(SlowHost::default());
    let runner = Runner::new(None, |_| {}).on_simulated_host(host.clone());
    let access = ClusterAccess {
        endpoint: ClusterEndpoint::Kubeconfig(Connection {
            kubeconfig: Some(cli.path("none")),
            context: None,
        }),
        settings: Settings::simulated(host.clock()),
        plain_http: PlainHttp::default(),
    };
    let connections = || host.connections.load(SeqCst);

    host.delay.store(4, SeqCst);
    let began = Instant::now();
    for _ in 0..3 {
        assert!(runner.look_through(&access).await.is_err());
    }
    assert_eq!((connections(), began.elapsed().as_secs()), (1, 3));
    assert!(runner.connect(&access).await.is_ok(), "only a look gives up");

    // A look that is dropped leaves its connection to the next one.
    sleep(Duration::from_secs(10)).await;
    host.delay.store(2, SeqCst);
    let glance = timeout(Duration::from_secs(1), runner.look_through(&access));
    assert!(glance.await.is_err());
    let cluster = runner.look_through(&access).await.unwrap();
    assert_eq!(connections(), 3);

    for _ in 0..3 {
        cluster.get::<Node>(None, "a").await.unwrap();
    }
    host.delay.store(4, SeqCst);
    let silent = cluster.get::<Node>(None, "a").await.unwrap_err();
    assert!(silent.to_string().ends_with("no answer within 3 s"));
    let patch = Patch::Merge(json!({}));
    cluster.patch::<Node>(None, "a", &patch).await.unwrap();
    assert_eq!(Arc::strong_count(&cluster), 1, "it is kept no longer");
}
