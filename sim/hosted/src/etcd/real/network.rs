//! Maps the members' names in the cluster to loopback addresses, and back.

use std::io;
use std::net::SocketAddr;

use windlass_sim_common::addresses::Addresses;

use crate::etcd::objects::{client_url, peer_url};

/// Two of the ports that a claimed range is known to have free. On etcd's own ports, a server of
/// this machine could answer.
const CLIENT_PORT: u16 = 6641;
const PEER_PORT: u16 = 6643;

/// The members that have an address.
const MEMBERS: u8 = 5;
/// No server listens on this address of the range.
const NOWHERE: u8 = MEMBERS + 1;

#[derive(Debug)]
pub(super) struct EtcdNetwork {
    namespace: String,
    addresses: Addresses,
}

fn members() -> impl Iterator<Item = (String, u8)> {
    (0..MEMBERS).map(|ordinal| (format!("etcd-{ordinal}"), ordinal + 1))
}

impl EtcdNetwork {
    pub(super) fn claim(namespace: &str) -> io::Result<Self> {
        Ok(Self { namespace: namespace.to_owned(), addresses: Addresses::claim()? })
    }

    fn address(&self, member: &str, port: u16) -> SocketAddr {
        let found = members().find(|(name, _)| name == member);
        let number = found.map_or(NOWHERE, |(_, number)| number);
        SocketAddr::from((self.addresses.address(number), port))
    }

    pub(super) fn client(&self, member: &str) -> SocketAddr {
        self.address(member, CLIENT_PORT)
    }

    pub(super) fn peer(&self, member: &str) -> SocketAddr {
        self.address(member, PEER_PORT)
    }

    /// The local form of a peer URL. Any other URL is refused, because etcd would connect to it.
    pub(super) fn local_peer_url(&self, url: &str) -> io::Result<String> {
        let found = members().find(|(name, _)| peer_url(name, &self.namespace) == url);
        let (member, _) = found.ok_or_else(|| {
            io::Error::other(format!("{url} is not a peer of the simulated etcd"))
        })?;
        Ok(format!("http://{}", self.peer(&member)))
    }

    /// The local form of `--initial-cluster`.
    pub(super) fn local_peers(&self, peers: &[(String, String)]) -> io::Result<String> {
        let local = |(name, url): &(String, String)| {
            self.local_peer_url(url).map(|url| format!("{name}={url}"))
        };
        let peers: Vec<String> = peers.iter().map(local).collect::<io::Result<_>>()?;
        Ok(peers.join(","))
    }

    /// Replaces local URLs with those in the cluster.
    pub(super) fn show(&self, text: String) -> String {
        members().fold(text, |text, (member, _)| {
            let client = format!("http://{}", self.client(&member));
            let peer = format!("http://{}", self.peer(&member));
            text.replace(&client, &client_url(&member, &self.namespace))
                .replace(&peer, &peer_url(&member, &self.namespace))
        })
    }
}
