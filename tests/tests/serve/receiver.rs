//! A webhook receiver on loopback, with scripted answers.

use std::collections::BTreeMap;
use std::io::{self, BufRead as _, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;

use parking_lot::Mutex;
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::Value;
use windlass_tests::served::poll;

/// Keeps the connection open and never answers.
pub const SILENCE: &str = "";

/// Ends every address, like the token in a chat's.
pub const URL_SECRET: &str = "Zq7hookTail";

#[derive(Clone, Debug)]
pub struct ReceivedPost {
    pub path: String,
    pub headers: BTreeMap<String, String>,
    pub body: String,
}

impl ReceivedPost {
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.body).expect("the body is JSON")
    }
}

#[derive(Default)]
struct ReceiverLog {
    posts: Vec<ReceivedPost>,
    answers: BTreeMap<String, Vec<String>>,
}

pub struct HookReceiver {
    pub address: SocketAddr,
    scheme: &'static str,
    log: Arc<Mutex<ReceiverLog>>,
}

impl HookReceiver {
    pub fn start() -> Self {
        Self::listen(None)
    }

    /// Also returns its certificate in PEM format. Like one from `openssl req -x509`, it is
    /// self-signed and marked as a CA.
    #[expect(deprecated, reason = "ring stays; see docs/dev/decisions.md")]
    pub fn start_tls() -> (Self, String) {
        let mut params = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).expect("a name");
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        let key = rcgen::KeyPair::generate().expect("a key");
        let certificate = params.self_signed(&key).expect("a certificate");
        let key = PrivatePkcs8KeyDer::from(key.serialize_der());
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![certificate.der().clone()], key.into())
            .expect("the key fits");
        (Self::listen(Some(Arc::new(config))), certificate.pem())
    }

    pub fn url(&self, hook: &str) -> String {
        format!("{}://{}/{hook}/{URL_SECRET}", self.scheme, self.address)
    }

    /// Each answer is a status and any headers. The last one repeats; the default is 200.
    pub fn answer(&self, hook: &str, answers: &[&str]) {
        let answers = answers.iter().map(|answer| (*answer).to_owned()).collect();
        let mut log = self.log.lock();
        log.answers.insert(format!("/{hook}/{URL_SECRET}"), answers);
    }

    pub fn all(&self) -> Vec<ReceivedPost> {
        self.log.lock().posts.clone()
    }

    pub fn posts(&self, hook: &str) -> Vec<ReceivedPost> {
        let mut posts = self.all();
        posts.retain(|post| post.path == format!("/{hook}/{URL_SECRET}"));
        posts
    }

    #[track_caller]
    pub fn await_posts(&self, hook: &str, count: usize) -> Vec<ReceivedPost> {
        let what = format!("{count} posts to {hook}");
        poll(&what, || Some(self.posts(hook)).filter(|posts| posts.len() >= count))
    }

    fn listen(tls: Option<Arc<ServerConfig>>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let receiver = Self {
            address: listener.local_addr().expect("it is bound"),
            scheme: if tls.is_some() { "https" } else { "http" },
            log: Arc::default(),
        };
        let log = receiver.log.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let log = log.clone();
                let tls = tls.clone();
                // A sender that is killed, or distrusts us, ends the exchange with an error.
                std::thread::spawn(move || match tls {
                    Some(config) => {
                        let connection = ServerConnection::new(config).map_err(io::Error::other)?;
                        exchange(StreamOwned::new(connection, stream), &log)
                    }
                    None => exchange(stream, &log),
                });
            }
        });
        receiver
    }
}

fn exchange(stream: impl Read + Write, log: &Mutex<ReceiverLog>) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    let mut lines = (&mut stream).lines();
    let first = lines.next().transpose()?.unwrap_or_default();
    let path = first.split(' ').nth(1).unwrap_or_default().to_owned();
    let mut headers = BTreeMap::new();
    while let Some((name, value)) = lines.next().transpose()?.unwrap_or_default().split_once(": ") {
        headers.insert(name.to_lowercase(), value.to_owned());
    }
    let length = headers.get("content-length").and_then(|length| length.parse().ok());
    let mut body = String::new();
    (&mut stream).take(length.unwrap_or(0)).read_to_string(&mut body)?;
    let answer = {
        let mut log = log.lock();
        log.posts.push(ReceivedPost { path: path.clone(), headers, body });
        match log.answers.get_mut(&path) {
            Some(answers) if answers.len() > 1 => answers.remove(0),
            Some(answers) => answers[0].clone(),
            None if path.ends_with(URL_SECRET) => "200 OK".to_owned(),
            None => "404 Not Found".to_owned(),
        }
    };
    if answer == SILENCE {
        return io::copy(&mut stream, &mut io::sink()).map(drop);
    }
    // Like many servers, it echoes the address.
    let head = format!("HTTP/1.1 {answer}\r\nconnection: close\r\ncontent-length: {}", path.len());
    stream.get_mut().write_all(format!("{head}\r\n\r\n{path}").as_bytes())?;
    stream.get_mut().flush()
}
