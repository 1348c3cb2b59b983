//! A server in front of a simulated cluster that gives it the weight of a real one.
//!
//! It adds pods, PDBs, services and copied CSVs to the lists of all namespaces. It compresses as
//! kube-apiserver does, and can play a slow link.

mod objects;

use std::collections::BTreeMap;
use std::io::Write as _;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use flate2::Compression;
use flate2::write::GzEncoder;
use futures::{Stream, StreamExt as _};
use http::header::{ACCEPT, ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_TYPE};
use http::{Request, Response, StatusCode};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::{Bytes, Frame, Incoming};
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use kube::config::{KubeConfigOptions, Kubeconfig};
use parking_lot::{Mutex, MutexGuard};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::runtime::Runtime;

use crate::served::Served;

/// upstream: api-server-gzip
const COMPRESSED_ABOVE: usize = 128 << 10;

const PODS: &str = "/api/v1/pods";

const NODES: &str = "/api/v1/nodes";

/// The command's `sim` with this server in front. Commands of `served` go through it.
pub struct HeavyCluster {
    pub served: Served,
    front: Arc<Front>,
    _runtime: Runtime,
}

/// How the server answers.
#[derive(Default)]
pub struct Link {
    /// `None` is unlimited.
    pub bytes_per_second: Option<u32>,
    /// The next list of all pods ends in the middle of its first page.
    pub breaks_once: bool,
    pub responses: Vec<SentResponse>,
}

pub struct SentResponse {
    /// The path and the query of its request.
    pub uri: String,
    pub plain_bytes: usize,
    pub sent_bytes: usize,
}

struct Front {
    simulator: kube::Client,
    applications: usize,
    workers: Vec<String>,
    link: Mutex<Link>,
    /// Compressed pages, by URI. They take longer to make than to read.
    pages: Mutex<BTreeMap<String, Payload>>,
}

#[derive(Clone)]
struct Payload {
    status: StatusCode,
    body: Bytes,
    /// Before compression, if it is compressed.
    plain_bytes: Option<usize>,
}

impl HeavyCluster {
    /// `pods` come on top of the simulator's own.
    pub fn start(mut served: Served, nodes: usize, pods: usize) -> Result<Self> {
        let shape = format!("3+{}", nodes - 3);
        served.simulate(1, &["--nodes", &shape, "--speed", "1"]);
        let runtime = Runtime::new()?;
        let file = Kubeconfig::read_from(served.path("sim/kubeconfig"))?;
        let (front, address) = runtime.block_on(Front::listen(file, pods))?;
        let kubeconfig = json!({
            "current-context": "heavy",
            "contexts": [{"name": "heavy", "context": {"cluster": "heavy"}}],
            "clusters": [{"name": "heavy", "cluster": {"server": format!("http://{address}")}}],
        });
        let path = served.path("kubeconfig");
        std::fs::write(&path, kubeconfig.to_string())?;
        served.env("KUBECONFIG", path);
        Ok(Self { served, front, _runtime: runtime })
    }

    pub fn link(&self) -> MutexGuard<'_, Link> {
        self.front.link.lock()
    }
}

impl Front {
    async fn listen(file: Kubeconfig, pods: usize) -> Result<(Arc<Self>, SocketAddr)> {
        let options = KubeConfigOptions::default();
        let mut config = kube::Config::from_custom_kubeconfig(file, &options).await?;
        config.proxy_url = None;
        let simulator = kube::Client::try_from(config)?;
        let workers = "/api/v1/nodes?labelSelector=!node-role.kubernetes.io/master";
        let workers = read_list(&simulator, workers).await?.items;
        let name = |node: &Value| Some(node["metadata"]["name"].as_str()?.to_owned());
        let front = Arc::new(Self {
            simulator,
            applications: pods / objects::REPLICAS,
            workers: workers.iter().filter_map(name).collect(),
            link: Mutex::default(),
            pages: Mutex::default(),
        });
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        let shared = front.clone();
        tokio::spawn(async move {
            loop {
                let (stream, _) = listener.accept().await.expect("loopback accepts");
                stream.set_nodelay(true).expect("it is a TCP socket");
                let front = shared.clone();
                let service = hyper::service::service_fn(move |it| front.clone().answer(it));
                tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
            }
        });
        Ok((front, address))
    }

    async fn answer(
        self: Arc<Self>,
        request: Request<Incoming>,
    ) -> Result<Response<UnsyncBoxBody<Bytes, anyhow::Error>>> {
        let uri = request.uri().to_string();
        if uri.contains("watch=true") {
            let request = Request::get(uri).body(Vec::new().into())?;
            let response = self.simulator.send(request).await?;
            return Ok(response.map(|body| body.map_err(Into::into).boxed_unsync()));
        }
        let is_pods = request.uri().path() == PODS;
        let mut payload = self.payload(request).await?;
        let mut link = self.link.lock();
        link.responses.push(SentResponse {
            uri,
            plain_bytes: payload.plain_bytes.unwrap_or(payload.body.len()),
            sent_bytes: payload.body.len(),
        });
        if is_pods && std::mem::take(&mut link.breaks_once) {
            payload.body.truncate(payload.body.len() / 2);
        }
        let mut response = Response::builder().status(payload.status);
        if payload.plain_bytes.is_some() {
            response = response.header(CONTENT_ENCODING, "gzip");
        }
        let body = StreamBody::new(paced(payload.body, link.bytes_per_second));
        Ok(response.header(CONTENT_TYPE, "application/json").body(body.boxed_unsync())?)
    }

    async fn payload(&self, request: Request<Incoming>) -> Result<Payload> {
        let uri = request.uri().to_string();
        let accepted = request.headers().get(ACCEPT_ENCODING);
        let accepts_gzip = accepted.is_some_and(|it| it == "gzip");
        let known = self.pages.lock().get(&uri).cloned();
        if let Some(page) = known.filter(|_| accepts_gzip) {
            return Ok(page);
        }
        let mut payload = match self.page(request.uri()).await? {
            Some(page) => Payload { status: StatusCode::OK, body: page.into(), plain_bytes: None },
            None => self.pass_on(request).await?,
        };
        if accepts_gzip && payload.body.len() > COMPRESSED_ABOVE {
            let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
            encoder.write_all(&payload.body)?;
            payload.plain_bytes = Some(payload.body.len());
            payload.body = encoder.finish()?.into();
            // A watch needs a recent `resourceVersion`.
            if !uri.starts_with(NODES) {
                self.pages.lock().insert(uri, payload.clone());
            }
        }
        Ok(payload)
    }

    async fn pass_on(&self, request: Request<Incoming>) -> Result<Payload> {
        let (parts, body) = request.into_parts();
        let mut request = Request::builder().method(parts.method).uri(parts.uri);
        for name in [ACCEPT, CONTENT_TYPE] {
            if let Some(value) = parts.headers.get(&name) {
                request = request.header(name, value);
            }
        }
        let request = request.body(body.collect().await?.to_bytes().into())?;
        let response = self.simulator.send(request).await?;
        Ok(Payload {
            status: response.status(),
            body: response.into_body().collect_bytes().await?,
            plain_bytes: None,
        })
    }

    /// A page of a list that this server adds to. The simulator's own objects come first.
    async fn page(&self, uri: &http::Uri) -> Result<Option<String>> {
        let query = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
        let query: BTreeMap<String, String> = query.into_owned().collect();
        // None of the added pods has ended.
        let selects_all = |value: &str| value == "status.phase!=Succeeded";
        if query.iter().any(|(key, value)| key.ends_with("Selector") && !selects_all(value)) {
            return Ok(None);
        }
        let number = |key: &str| query.get(key).map(|it| it.parse::<usize>()).transpose();
        let begin = number("continue")?.unwrap_or(0);
        let limit = number("limit")?.unwrap_or(1 << 30);
        let (each, added): (usize, fn(&Self, usize) -> String) = match uri.path() {
            PODS => (objects::REPLICAS, |it, n| objects::pods(n, &it.workers)),
            "/api/v1/services" => (1, |_, n| objects::service(n).to_string()),
            "/apis/policy/v1/poddisruptionbudgets" => (1, |_, n| objects::budget(n).to_string()),
            "/apis/operators.coreos.com/v1alpha1/clusterserviceversions" => {
                (1, |_, n| objects::copied_csv(n).to_string())
            }
            NODES => {
                let nodes = read_list(&self.simulator, uri.path()).await?;
                let page = nodes.items.iter().skip(begin).take(limit).cloned();
                let page: Vec<_> = page.map(|it| objects::weighty_node(it).to_string()).collect();
                let end = begin + page.len();
                let remaining = nodes.items.len() - end;
                return Ok(Some(list(&page, &nodes.version, end, remaining)));
            }
            _ => return Ok(None),
        };
        let mut page = Vec::new();
        if begin == 0 {
            let own = read_list(&self.simulator, uri.path()).await?;
            page.extend(own.items.iter().map(Value::to_string));
        }
        let end = self.applications.min(begin + limit / each);
        page.extend((begin..end).map(|application| added(self, application)));
        // Nothing watches these lists.
        Ok(Some(list(&page, "0", end, (self.applications - end) * each)))
    }
}

fn list(items: &[String], version: &str, next: usize, remaining: usize) -> String {
    let mut metadata = json!({"resourceVersion": version});
    if remaining > 0 {
        metadata["continue"] = json!(next.to_string());
        metadata["remainingItemCount"] = json!(remaining);
    }
    format!(r#"{{"metadata":{metadata},"items":[{}]}}"#, items.join(","))
}

struct SimulatorList {
    items: Vec<Value>,
    /// A watch from this `resourceVersion` repeats none of the items.
    version: String,
}

async fn read_list(simulator: &kube::Client, uri: &str) -> Result<SimulatorList> {
    let request = Request::get(uri).body(Vec::new())?;
    let mut list: Value = simulator.request(request).await?;
    let items = list["items"].as_array_mut().context("it is a list")?;
    let items = std::mem::take(items);
    let version = list["metadata"]["resourceVersion"].as_str();
    let version = version.context("a list has a resourceVersion")?.to_owned();
    Ok(SimulatorList { items, version })
}

/// The body in pieces, each after the time that it takes on the link.
fn paced(mut body: Bytes, rate: Option<u32>) -> impl Stream<Item = Result<Frame<Bytes>>> {
    let pieces = std::iter::from_fn(move || {
        (!body.is_empty()).then(|| body.split_to(body.len().min(16 << 10)))
    });
    futures::stream::iter(pieces).then(move |piece: Bytes| async move {
        if let Some(rate) = rate {
            tokio::time::sleep(Duration::from_secs(piece.len().try_into()?) / rate).await;
        }
        Ok(Frame::data(piece))
    })
}
