//! An API server that answers GET from a table, with objects in the shape of ACM, Hive and Cluster
//! API.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use parking_lot::Mutex;
use serde_json::{Value, json};
use windlass_cluster::views::LabelQuery;

pub(super) const ACM: &str = "/apis/cluster.open-cluster-management.io/v1";
pub(super) const HIVE: &str = "/apis/hive.openshift.io/v1";
pub(super) const CAPI: &str = "/apis/cluster.x-k8s.io/v1beta1";

type ObjectsByPath = Arc<Mutex<BTreeMap<String, Value>>>;

pub(super) struct MockHub {
    address: SocketAddr,
    objects: ObjectsByPath,
}

impl MockHub {
    pub(super) fn start(id: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let hub =
            Self { address: listener.local_addr().unwrap(), objects: ObjectsByPath::default() };
        let version = json!({"metadata": {"name": "version"}, "spec": {"clusterID": id}});
        hub.put("/apis/config.openshift.io/v1", "clusterversions", version);
        let objects = hub.objects.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                answer(&stream.unwrap(), &objects);
            }
        });
        hub
    }

    /// With the context `hub`, and the clock of a simulated cluster.
    pub(super) fn kubeconfig(&self, simulated: &Value) -> String {
        let cluster = json!({
            "server": format!("http://{}", self.address),
            "extensions": simulated["clusters"][0]["cluster"]["extensions"],
        });
        let kubeconfig = json!({
            "clusters": [{"name": "hub", "cluster": cluster}],
            "contexts": [{"name": "hub", "context": {"cluster": "hub"}}],
        });
        kubeconfig.to_string()
    }

    pub(super) fn put(&self, api: &str, plural: &str, object: Value) {
        let name = object["metadata"]["name"].as_str().unwrap();
        let path = match object["metadata"]["namespace"].as_str() {
            Some(namespace) => format!("{api}/namespaces/{namespace}/{plural}/{name}"),
            None => format!("{api}/{plural}/{name}"),
        };
        self.objects.lock().insert(path, object);
    }

    pub(super) fn secret(&self, namespace: &str, name: &str, key: &str, value: &str) {
        let metadata = json!({"namespace": namespace, "name": name});
        let secret = json!({"metadata": metadata, "data": {key: BASE64.encode(value)}});
        self.put("/api/v1", "secrets", secret);
    }
}

fn answer(mut stream: &TcpStream, objects: &ObjectsByPath) {
    let lines = BufReader::new(stream).lines().map_while(Result::ok);
    let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    let Some(target) = head.first().and_then(|line| line.split(' ').nth(1)) else {
        return;
    };
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let objects = objects.lock();
    let found = objects.get(path).cloned();
    let (code, body) = match found.or_else(|| list(&objects, path, query)) {
        Some(body) => (200, body),
        None => (404, json!({"kind": "Status", "code": 404, "reason": "NotFound"})),
    };
    let body = body.to_string();
    let length = body.len();
    // The client may have gone.
    let _ = write!(
        stream,
        "HTTP/1.1 {code} X\r\ncontent-type: application/json\r\ncontent-length: {length}\r\n\
         connection: close\r\n\r\n{body}"
    );
}

/// Lists a kind in all namespaces.
fn list(objects: &BTreeMap<String, Value>, path: &str, query: &str) -> Option<Value> {
    let (api, plural) = path.rsplit_once('/')?;
    let is_of_kind = |path: &str| path.starts_with(api) && path.rsplit('/').nth(1) == Some(plural);
    let of_kind = objects.iter().filter(|(path, _)| is_of_kind(path));
    let mut items: Vec<&Value> = of_kind.map(|(_, object)| object).collect();
    items.first()?;
    for (_, text) in form_urlencoded::parse(query.as_bytes()).filter(|p| p.0 == "labelSelector") {
        let selector: LabelQuery = text.parse().unwrap();
        let labels = |item: &Value| serde_json::from_value(item["metadata"]["labels"].clone());
        items.retain(|item| selector.matches(&labels(item).unwrap_or_default()));
    }
    Some(json!({"metadata": {}, "items": items}))
}
