//! What lets a client resume a TLS session, instead of making a full handshake.

use parking_lot::Mutex;
use rustls::NamedGroup;
use rustls::client::{ClientSessionStore, Tls12ClientSessionValue, Tls13ClientSessionValue};
use rustls::pki_types::ServerName;

/// The last session with each server that one client talks to: usually one, and perhaps a proxy.
///
/// rustls's own store keeps eight for each, and a server has a client for each of its clusters.
#[derive(Debug, Default)]
pub(super) struct LastTlsSessions(Mutex<Vec<LastSession>>);

#[derive(Debug)]
struct LastSession {
    server: ServerName<'static>,
    key_exchange: Option<NamedGroup>,
    tls12: Option<Box<Tls12ClientSessionValue>>,
    tls13: Option<Box<Tls13ClientSessionValue>>,
}

impl LastTlsSessions {
    fn with<T>(&self, server: &ServerName<'_>, act: impl FnOnce(&mut LastSession) -> T) -> T {
        let mut sessions = self.0.lock();
        if let Some(session) = sessions.iter_mut().find(|it| it.server == *server) {
            return act(session);
        }
        let mut session =
            LastSession { server: server.to_owned(), key_exchange: None, tls12: None, tls13: None };
        let result = act(&mut session);
        sessions.push(session);
        result
    }
}

impl ClientSessionStore for LastTlsSessions {
    fn set_kx_hint(&self, server: ServerName<'static>, group: NamedGroup) {
        self.with(&server, |last| last.key_exchange = Some(group));
    }

    fn kx_hint(&self, server: &ServerName<'_>) -> Option<NamedGroup> {
        self.with(server, |last| last.key_exchange)
    }

    fn set_tls12_session(&self, server: ServerName<'static>, session: Tls12ClientSessionValue) {
        self.with(&server, |last| last.tls12 = Some(Box::new(session)));
    }

    fn tls12_session(&self, server: &ServerName<'_>) -> Option<Tls12ClientSessionValue> {
        self.with(server, |last| last.tls12.as_deref().cloned())
    }

    fn remove_tls12_session(&self, server: &ServerName<'static>) {
        self.with(server, |last| last.tls12 = None);
    }

    fn insert_tls13_ticket(&self, server: ServerName<'static>, ticket: Tls13ClientSessionValue) {
        self.with(&server, |last| last.tls13 = Some(Box::new(ticket)));
    }

    fn take_tls13_ticket(&self, server: &ServerName<'static>) -> Option<Tls13ClientSessionValue> {
        self.with(server, |last| last.tls13.take().map(|ticket| *ticket))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use rustls::HandshakeKind::{self, Full, Resumed};
    use rustls::client::Resumption;
    use rustls::pki_types::PrivateKeyDer;
    use rustls::version::{TLS12, TLS13};
    use rustls::{
        ClientConfig, ClientConnection, Connection, RootCertStore, ServerConfig, ServerConnection,
        SupportedProtocolVersion,
    };

    use super::*;
    use crate::http_client::tls::crypto_provider;

    struct TlsPeers {
        client: Arc<ClientConfig>,
        server: Arc<ServerConfig>,
    }

    impl TlsPeers {
        fn new(version: &'static SupportedProtocolVersion) -> Self {
            let names = ["api.test".to_owned(), "proxy.test".to_owned()];
            let own = rcgen::generate_simple_self_signed(names).unwrap();
            let key = PrivateKeyDer::try_from(own.signing_key.serialize_der()).unwrap();
            let server = ServerConfig::builder_with_provider(crypto_provider())
                .with_protocol_versions(&[version])
                .unwrap()
                .with_no_client_auth()
                .with_single_cert(vec![own.cert.der().clone()], key)
                .unwrap();
            let mut roots = RootCertStore::empty();
            roots.add(own.cert.der().clone()).unwrap();
            let mut client = ClientConfig::builder_with_provider(crypto_provider())
                .with_safe_default_protocol_versions()
                .unwrap()
                .with_root_certificates(roots)
                .with_no_client_auth();
            client.resumption = Resumption::store(Arc::new(LastTlsSessions::default()));
            Self { client: Arc::new(client), server: Arc::new(server) }
        }

        fn begin(&self, name: &'static str) -> Connection {
            let client = ClientConnection::new(self.client.clone(), name.try_into().unwrap());
            client.unwrap().into()
        }

        fn finish(&self, mut client: Connection) -> HandshakeKind {
            let mut server = Connection::from(ServerConnection::new(self.server.clone()).unwrap());
            while client.wants_write() || server.wants_write() {
                deliver(&mut client, &mut server);
                deliver(&mut server, &mut client);
            }
            client.handshake_kind().unwrap()
        }
    }

    fn deliver(from: &mut Connection, to: &mut Connection) {
        let mut bytes = Vec::new();
        from.write_tls(&mut bytes).unwrap();
        let mut rest = bytes.as_slice();
        while !rest.is_empty() {
            to.read_tls(&mut rest).unwrap();
            to.process_new_packets().unwrap();
        }
    }

    #[test]
    fn each_server_resumes_only_its_own_session() {
        for version in [&TLS12, &TLS13] {
            let peers = TlsPeers::new(version);
            let names = ["api.test", "proxy.test", "api.test", "proxy.test"];
            let kinds = names.map(|name| peers.finish(peers.begin(name)));
            assert_eq!(kinds, [Full, Full, Resumed, Resumed], "{version:?}");
        }
    }

    #[test]
    fn one_ticket_is_kept_and_used_once() {
        let peers = TlsPeers::new(&TLS13);
        peers.finish(peers.begin("api.test"));
        let at_once = [peers.begin("api.test"), peers.begin("api.test")];
        assert_eq!(at_once.map(|client| peers.finish(client)), [Resumed, Full]);
    }
}
