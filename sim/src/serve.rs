//! The API server over HTTPS on loopback. TLS is required: client-go sends no tokens over plain
//! HTTP.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use tokio::net::TcpListener;
use tokio::task::AbortHandle;
use tokio_rustls::TlsAcceptor;
use windlass_sim_common::api::ApiService;
use windlass_sim_common::clock::SimClock;
use windlass_sim_common::ingress::Ingress;
use windlass_sim_common::tls::{accept, acceptor, loopback_names};
use windlass_sim_kuryr::openstack::Account;
use windlass_sim_operators::RenderedCatalog;

/// A served API server; dropping it closes its connections.
#[derive(Debug)]
pub struct SimServer {
    address: SocketAddr,
    kubeconfig: PathBuf,
    clouds: Option<PathBuf>,
    catalogs: Option<PathBuf>,
    certificate: String,
    token: String,
    /// The URL of the separately hosted update service, if any.
    pub(crate) updates: Option<String>,
    pub(crate) ingress: Option<Ingress>,
    accepting: AbortHandle,
}

/// A fresh loopback certificate and its key.
struct TlsIdentity {
    pem: String,
    acceptor: TlsAcceptor,
}

impl TlsIdentity {
    fn new() -> io::Result<Self> {
        let made =
            rcgen::generate_simple_self_signed(loopback_names()).map_err(io::Error::other)?;
        let acceptor = acceptor(vec![made.cert.der().clone()], &made.signing_key)?;
        Ok(Self { pem: made.cert.pem(), acceptor })
    }
}

impl SimServer {
    /// Serves on a loopback port (0: any free one) and writes `kubeconfig`, `token` and
    /// `audit.jsonl` to `dir`.
    pub async fn start(service: ApiService, dir: &Path, port: u16) -> io::Result<Self> {
        fs::DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
        let dir = dir.canonicalize()?;
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await?;
        let address = listener.local_addr()?;
        let token = random_token()?;
        let identity = TlsIdentity::new()?;
        let kubeconfig = dir.join("kubeconfig");
        let token_file = dir.join("token");
        write_private(&token_file, &token)?;
        write_private(
            &kubeconfig,
            &kubeconfig_for(
                address,
                &identity.pem,
                &token,
                service.store().clock(),
                &[OWN_CONTEXT],
            ),
        )?;
        service.audit().append_to(&dir.join("audit.jsonl"))?;
        service.auth().require(token.clone(), token_file);
        let answer = move |request| {
            let service = service.clone();
            // An error closes the connection without a reply, which is what a reset looks like to
            // the client.
            async move { service.handle(request).await }
        };
        let tls = move || Some(identity.acceptor.clone());
        let accepting = tokio::spawn(accept(listener, tls, answer)).abort_handle();
        Ok(Self {
            address,
            kubeconfig,
            clouds: None,
            catalogs: None,
            certificate: identity.pem,
            token,
            updates: None,
            ingress: None,
            accepting,
        })
    }

    /// Writes `clouds.yaml` beside the kubeconfig, with the cloud called `openstack`.
    pub(crate) fn introduce(&mut self, account: &Account) -> io::Result<()> {
        let dir = self.kubeconfig.parent().unwrap_or(Path::new("."));
        let clouds = dir.join("clouds.yaml");
        let certificate = dir.join("ca.pem");
        write_private(&certificate, &self.certificate)?;
        let Account {
            auth_path,
            region,
            application_credential_id: id,
            application_credential_secret: secret,
            ..
        } = account;
        let text = format!(
            "clouds:\n  openstack:\n    auth_type: v3applicationcredential\n    region_name: \
             {region}\n    cacert: {}\n    auth:\n      auth_url: https://{}{auth_path}\n      \
             application_credential_id: {id}\n      application_credential_secret: {secret}\n",
            serde_json::Value::from(certificate.display().to_string()),
            self.address
        );
        write_private(&clouds, &text)?;
        self.clouds = Some(clouds);
        Ok(())
    }

    /// Writes rendered catalogs, if any, to a directory beside the kubeconfig.
    pub(crate) fn write_catalogs(&mut self, catalogs: &[RenderedCatalog]) -> io::Result<()> {
        let dir = self.kubeconfig.with_file_name("catalogs");
        for catalog in catalogs {
            fs::create_dir_all(&dir)?;
            write_private(&dir.join(catalog.file_name()), &catalog.text)?;
            self.catalogs = Some(dir.clone());
        }
        Ok(())
    }

    /// The directory with its rendered catalogs, if it has operators.
    pub fn catalogs(&self) -> Option<&Path> {
        self.catalogs.as_deref()
    }

    /// A kubeconfig with these contexts, each a name and a path prefix. The first is current.
    pub(crate) fn kubeconfig_with(&self, contexts: &[(&str, &str)], clock: &SimClock) -> String {
        kubeconfig_for(self.address, &self.certificate, &self.token, clock, contexts)
    }

    /// Adds a context for the API under a path prefix to the kubeconfig file.
    pub(crate) fn add_context(&self, name: &str, prefix: &str, clock: &SimClock) -> io::Result<()> {
        write_private(
            &self.kubeconfig,
            &self.kubeconfig_with(&[OWN_CONTEXT, (name, prefix)], clock),
        )
    }

    /// The `clouds.yaml` for its cloud, if any.
    pub fn clouds(&self) -> Option<&Path> {
        self.clouds.as_deref()
    }

    /// The update service's address, if hosted separately.
    pub fn update_service(&self) -> Option<String> {
        self.updates.clone()
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    pub fn kubeconfig(&self) -> &Path {
        &self.kubeconfig
    }
}

impl Drop for SimServer {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

/// A random id from the OS, like a real installation's.
pub fn random_id() -> io::Result<uuid::Uuid> {
    let mut bytes = [0_u8; 16];
    io::Read::read_exact(&mut fs::File::open("/dev/urandom")?, &mut bytes)?;
    Ok(uuid::Builder::from_random_bytes(bytes).into_uuid())
}

fn random_token() -> io::Result<String> {
    Ok(format!("sim-{}", random_id()?.simple()))
}

fn write_private(path: &Path, text: &str) -> io::Result<()> {
    let mut file =
        OpenOptions::new().create(true).write(true).truncate(true).mode(0o600).open(path)?;
    file.write_all(text.as_bytes())
}

/// The kubeconfig extension that describes the cluster's clock: `began_micros` (machine time),
/// `showed_micros` (cluster time at that moment) and `speed`.
pub const CLOCK_EXTENSION: &str = "windlass.sim/clock";

/// The name and path prefix of the cluster that owns the address.
const OWN_CONTEXT: (&str, &str) = ("sim", "");

fn kubeconfig_for(
    address: SocketAddr,
    pem: &str,
    token: &str,
    clock: &SimClock,
    named: &[(&str, &str)],
) -> String {
    let authority = BASE64.encode(pem);
    let began = chrono::Utc::now().timestamp_micros();
    let showed = clock.now().timestamp_micros();
    let speed = clock.speed();
    let cluster = |(name, prefix): &(&str, &str)| {
        format!(
            "- name: {name}
  cluster:
    server: https://{address}{prefix}
    certificate-authority-data: {authority}
    extensions:
    - name: {CLOCK_EXTENSION}
      extension:
        began_micros: {began}
        showed_micros: {showed}
        speed: {speed}
"
        )
    };
    let context = |(name, _): &(&str, &str)| {
        format!("- name: {name}\n  context:\n    cluster: {name}\n    user: admin\n")
    };
    let clusters: String = named.iter().map(cluster).collect();
    let contexts: String = named.iter().map(context).collect();
    let current = named.first().map_or("", |(name, _)| name);
    format!(
        "apiVersion: v1
kind: Config
clusters:
{clusters}contexts:
{contexts}current-context: {current}
users:
- name: admin
  user:
    token: {token}
"
    )
}
