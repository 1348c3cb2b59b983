//! Clients against servers and proxies on loopback.

use http::StatusCode;
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
use rustls::ServerConfig;
use rustls::pki_types::PrivateKeyDer;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

use super::*;

/// `ana:p@ss` in a proxy's address, and in a header.
const CREDENTIALS: &str = "ana:p%40ss";
const AUTHORIZATION: &str = "\r\nproxy-authorization: Basic YW5hOnBAc3M=\r\n";

/// A server's certificate as `openssl req -x509` creates it: self-signed, and marked as a CA.
struct SelfSigned {
    pem: String,
    acceptor: TlsAcceptor,
}

impl SelfSigned {
    fn new(names: &[&str], last_year: i32) -> Self {
        let names: Vec<String> = names.iter().map(ToString::to_string).collect();
        let mut params = CertificateParams::new(names).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.not_after = rcgen::date_time_ymd(last_year, 12, 31);
        let key = KeyPair::generate().unwrap();
        let certificate = params.self_signed(&key).unwrap();
        let key = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
        let config = ServerConfig::builder_with_provider(tls::crypto_provider())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![certificate.der().clone()], key)
            .unwrap();
        Self { pem: certificate.pem(), acceptor: Arc::new(config).into() }
    }

    fn trust(&self) -> Trust {
        Trust::Certificates(certificates(self.pem.as_bytes()).collect())
    }
}

/// Reads the head of a request, answers 200, and returns the head.
async fn answer(stream: &mut (impl AsyncRead + AsyncWrite + Unpin)) -> String {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(stream.read_u8().await.unwrap().into());
    }
    stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").await.unwrap();
    stream.flush().await.unwrap();
    head
}

/// Sends one request, while `serve` handles the connection. `endpoint` gets the listener's address.
async fn exchange<T>(
    endpoint: impl FnOnce(&str) -> Endpoint,
    serve: impl AsyncFnOnce(TcpStream) -> T,
) -> (Result<StatusCode, String>, T) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = endpoint(&listener.local_addr().unwrap().to_string()).client().await.unwrap();
    let request = Request::get("/path?query").body(Body::empty()).unwrap();
    let both = async {
        tokio::join!(client.send(request), async {
            serve(listener.accept().await.unwrap().0).await
        })
    };
    let (response, served) = tokio::time::timeout(Duration::from_secs(60), both).await.unwrap();
    (response.map(|response| response.status()).map_err(|error| root_cause(&error)), served)
}

fn through(scheme: &str, proxy: &str, server: &str, trust: Trust) -> Endpoint {
    let proxy = ProxyServer::parse("proxy-url", &format!("{scheme}://{CREDENTIALS}@{proxy}"));
    Endpoint {
        route: Route::Through(proxy.unwrap()),
        ..Endpoint::new(server.parse().unwrap(), trust)
    }
}

#[tokio::test]
async fn a_self_signed_certificate_is_accepted_if_it_is_named_valid_and_for_the_server() {
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str, certificate: &SelfSigned| {
        let path = folder.path().join(name);
        std::fs::write(&path, &certificate.pem).unwrap();
        Trust::File(path)
    };
    let good = SelfSigned::new(&["127.0.0.1"], 2999);
    let expired = SelfSigned::new(&["127.0.0.1"], 2020);
    let other = SelfSigned::new(&["other.test"], 2999);
    for (presented, trust, refusal) in [
        (&good, file("good", &good), None),
        (&good, good.trust(), None),
        (&expired, Trust::Unverified, None),
        (&good, other.trust(), Some(UNKNOWN_AUTHORITY)),
        (&good, Trust::System, Some(UNKNOWN_AUTHORITY)),
        (&expired, file("expired", &expired), Some("its certificate expired on 2020-12-31")),
        (&other, file("other", &other), Some("is for other.test, not for 127.0.0.1")),
    ] {
        let endpoint = |at: &str| Endpoint::new(format!("https://{at}").parse().unwrap(), trust);
        let (status, head) = exchange(endpoint, async |stream| {
            Some(answer(&mut presented.acceptor.accept(stream).await.ok()?).await)
        })
        .await;
        match refusal {
            None => assert_eq!(status, Ok(StatusCode::OK)),
            Some(refusal) => {
                let error = status.unwrap_err();
                assert!(error.contains(refusal) && head.is_none(), "{error}");
            }
        }
    }
}

#[tokio::test]
async fn a_plain_request_is_forwarded_with_its_url_and_the_proxys_credentials() {
    let server = "http://tickets.test";
    let plain = |at: &str| through("http", at, server, Trust::System);
    let plain = exchange(plain, async |mut stream| answer(&mut stream).await).await;
    let certificate = SelfSigned::new(&["127.0.0.1"], 2999);
    let encrypted = |at: &str| through("https", at, server, certificate.trust());
    let encrypted = exchange(encrypted, async |stream| {
        answer(&mut certificate.acceptor.accept(stream).await.unwrap()).await
    });
    for (status, head) in [plain, encrypted.await] {
        assert_eq!(status, Ok(StatusCode::OK));
        assert!(head.starts_with("GET http://tickets.test/path?query HTTP/1.1\r\n"), "{head}");
        assert!(head.contains(AUTHORIZATION) && head.contains("host: tickets.test\r\n"), "{head}");
    }
}

#[tokio::test]
async fn an_encrypted_request_is_tunnelled_and_the_server_gets_no_proxy_credentials() {
    let certificate = SelfSigned::new(&["mirror.test"], 2999);
    let endpoint = |at: &str| through("http", at, "https://mirror.test", certificate.trust());
    let (status, (connect, head)) = exchange(endpoint, async |mut stream| {
        let connect = answer(&mut stream).await;
        (connect, answer(&mut certificate.acceptor.accept(stream).await.unwrap()).await)
    })
    .await;
    assert_eq!(status, Ok(StatusCode::OK));
    assert!(connect.starts_with("CONNECT mirror.test:443 "), "{connect}");
    assert!(connect.to_lowercase().contains(&AUTHORIZATION.to_lowercase()), "{connect}");
    assert!(head.starts_with("GET /path?query ") && !head.contains("proxy"), "{head}");
}

#[tokio::test]
async fn a_socks_proxy_gets_its_credentials_and_resolves_the_name() {
    let endpoint = |at: &str| through("socks5", at, "http://tickets.test", Trust::System);
    let (status, head) = exchange(endpoint, async |mut stream| {
        // The messages of RFC 1928 and RFC 1929: the method, the credentials and the destination.
        let handshake: [(&[u8], &[u8]); 3] = [
            (b"\x05\x01\x02", b"\x05\x02"),
            (b"\x01\x03ana\x04p@ss", b"\x01\x00"),
            (b"\x05\x01\x00\x03\x0ctickets.test\x00\x50", b"\x05\x00\x00\x01\0\0\0\0\0\0"),
        ];
        for (expected, reply) in handshake {
            let mut received = vec![0; expected.len()];
            stream.read_exact(&mut received).await.unwrap();
            assert_eq!(received, expected);
            stream.write_all(reply).await.unwrap();
        }
        answer(&mut stream).await
    })
    .await;
    assert_eq!(status, Ok(StatusCode::OK));
    assert!(head.starts_with("GET /path?query ") && !head.contains("proxy"), "{head}");
}

#[tokio::test]
async fn a_failed_tunnel_names_the_proxy_without_its_credentials() {
    let endpoint = |at: &str| through("http", at, "https://mirror.test", Trust::Unverified);
    let error = exchange(endpoint, async |stream| drop(stream)).await.0.unwrap_err();
    assert!(error.starts_with("proxy 127.0.0.1:") && !error.contains("ana"), "{error}");
}

#[test]
fn a_malformed_section_of_a_bundle_is_skipped() {
    let block = |base64: &str| {
        format!("# comment\n-----BEGIN CERTIFICATE-----\n{base64}\n-----END CERTIFICATE-----\n")
    };
    let bundle = ["b25l", "???", "dHdv"].map(block).concat();
    let found: Vec<_> = certificates(bundle.as_bytes()).map(|der| der.to_vec()).collect();
    assert_eq!(found, [b"one", b"two"]);
}
