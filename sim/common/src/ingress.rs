//! The cluster's ingress: a loopback port for each host, with a CA that differs from the API's.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use http::{Request, Response};
use hyper::body::Incoming;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose};
use serde_json::json;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;

use crate::api::{ApiService, ConnectionLost, ResponseBody};
use crate::store::resources::{CONFIGMAPS, ROUTES};
use crate::store::{ApiError, Store};
use crate::tls::{accept, acceptor, loopback_names};
use crate::world::routes::{ALERTMANAGER, INGRESS_CA, MONITORING, THANOS, admit};

/// Dropping it closes its ports and their connections.
pub struct Ingress {
    tls: TlsAcceptor,
    /// The certificate of its CA.
    pub authority: String,
    /// Its certificate, followed by the CA's.
    chain: String,
    listeners: JoinSet<std::convert::Infallible>,
}

impl std::fmt::Debug for Ingress {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Ingress")
    }
}

impl Ingress {
    pub fn new() -> io::Result<Self> {
        let authority_key = KeyPair::generate().map_err(io::Error::other)?;
        let mut params = CertificateParams::new(vec![]).map_err(io::Error::other)?;
        params.distinguished_name.push(DnType::CommonName, "ingress-operator@1762156800");
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::DigitalSignature];
        let authority = params.self_signed(&authority_key).map_err(io::Error::other)?;
        let key = KeyPair::generate().map_err(io::Error::other)?;
        let mut own = CertificateParams::new(loopback_names()).map_err(io::Error::other)?;
        own.distinguished_name.push(DnType::CommonName, "*.apps.harbour.example.com");
        let own = own
            .signed_by(&key, &Issuer::from_params(&params, &authority_key))
            .map_err(io::Error::other)?;
        Ok(Self {
            tls: acceptor(vec![own.der().clone(), authority.der().clone()], &key)?,
            authority: authority.pem(),
            chain: own.pem() + &authority.pem(),
            listeners: JoinSet::new(),
        })
    }

    /// Serves one host on a free port. `has_tls` is asked for each connection.
    pub async fn listen<F>(
        &mut self,
        has_tls: impl Fn() -> bool + Send + 'static,
        answer: impl Fn(Request<Incoming>) -> F + Clone + Send + Sync + 'static,
    ) -> io::Result<SocketAddr>
    where
        F: Future<Output = Result<Response<ResponseBody>, ConnectionLost>> + Send + 'static,
    {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?;
        let tls = self.tls.clone();
        let tls = move || has_tls().then(|| tls.clone());
        self.listeners.spawn(accept(listener, tls, answer));
        Ok(address)
    }

    /// Serves a cluster's monitoring Routes, and publishes their ports and the CA in the cluster.
    pub async fn serve_routes(&mut self, service: &ApiService) -> io::Result<()> {
        let store = service.store();
        for route in [THANOS, ALERTMANAGER] {
            let seen = store.clone();
            let has_tls = move || {
                let route = seen.get(&ROUTES, Some(MONITORING), route);
                route.is_none_or(|route| route["spec"]["tls"].is_object())
            };
            let service = service.clone();
            let answer = move |request| {
                let service = service.clone();
                async move { service.handle_route(route, request).await }
            };
            let host = self.listen(has_tls, answer).await?.to_string();
            if store.get(&ROUTES, Some(MONITORING), route).is_some() {
                let admitted = store.modify(&ROUTES, Some(MONITORING), route, |r| admit(r, &host));
                admitted.map_err(io::Error::other)?;
            }
        }
        publish_bundle(store, INGRESS_CA, &self.chain).map_err(io::Error::other)
    }
}

/// Writes certificates to a ConfigMap.
pub fn publish_bundle(
    store: &Store,
    (namespace, name): (&str, &str),
    bundle: &str,
) -> Result<(), ApiError> {
    let data = json!({ "ca-bundle.crt": bundle });
    if store.get(&CONFIGMAPS, Some(namespace), name).is_some() {
        store.modify(&CONFIGMAPS, Some(namespace), name, |map| map["data"] = data)?;
    } else {
        let metadata = json!({ "name": name, "namespace": namespace });
        store.create(&CONFIGMAPS, json!({ "metadata": metadata, "data": data }))?;
    }
    Ok(())
}
