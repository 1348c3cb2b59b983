//! Reports host reachability and cloud server status while the API is down. Informational only.

use std::convert::Infallible;
use std::net::IpAddr;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{FutureExt as _, StreamExt as _};
use windlass_cluster::openstack::{Resource as _, Server};
use windlass_cluster::{ApiState, Cluster, ExternalTransport};
use windlass_common::text::list;
use windlass_engine::{ActivityContext, Timestamp};

use super::{AwaitReboots, Boot};

/// The ports checked on all hosts, and on control-plane hosts.
const SSH: u16 = 22;
const API: u16 = 6443;

/// Minimum check interval: sixty connections are cheap, and a boot takes minutes.
const EVERY: Duration = Duration::from_secs(30);

/// A running host accepts a connection in milliseconds, even across a continent.
const LIMIT: Duration = Duration::from_secs(3);

/// Bounds the cloud query, so that a slow cloud does not delay the progress report.
const CLOUD_LIMIT: Duration = Duration::from_secs(10);

/// Maximum concurrent connections.
const CONCURRENCY: usize = 32;

/// Maximum hosts and servers listed per line.
const MAX_LISTED: usize = 5;

/// Which ports of a host answered.
struct HostReachability<'a> {
    boot: &'a Boot,
    ssh: bool,
    api: Option<bool>,
}

/// Reports reachable hosts while the API server is down.
pub(super) async fn report_reachability(
    cx: &ActivityContext<Cluster>,
    wait: &AwaitReboots,
    budget: Duration,
) -> Infallible {
    let snapshots = cx.world().snapshots();
    loop {
        let api = snapshots.borrow().api();
        if let ApiState::Lost { since, error } = api {
            let cluster = cx.world();
            let ask = |address, port| cluster.port_is_open(address, port, LIMIT).map(Some).boxed();
            let (seen, servers) =
                futures::future::join(look(&ask, &wait.boots), servers(cluster, wait)).await;
            let seen = seen.unwrap_or_default();
            // The API may be back by now.
            if matches!(snapshots.borrow().api(), ApiState::Lost { .. }) {
                cx.progress(format!("{}{seen}{servers}; {error}", away(since, cx.now(), budget)));
            }
        }
        cx.sleep(EVERY).await;
    }
}

fn away(since: Timestamp, now: Timestamp, budget: Duration) -> String {
    let minutes = now.since(since).as_secs() / 60;
    let until = since.plus(budget).to_datetime().format("%H:%M:%SZ");
    format!("the API server has been unreachable for {minutes} min, waiting until {until}; ")
}

/// Reports which hosts answer, without a connection to their cluster; `None` if the transport
/// cannot tell.
pub async fn describe_reachability(external: &ExternalTransport, boots: &[Boot]) -> Option<String> {
    look(&|address, port| external.port_is_open(address, port, LIMIT).boxed(), boots).await
}

/// Checks whether a host's port accepts a connection.
type PortCheck<'a> = dyn Fn(IpAddr, u16) -> BoxFuture<'a, Option<bool>> + Sync + 'a;

async fn look<'a>(ask: &'a PortCheck<'a>, boots: &'a [Boot]) -> Option<String> {
    let one = |boot: &'a Boot| {
        let address = *boot.addresses.first()?;
        let check = async move {
            let ssh = ask(address, SSH).await?;
            let api = if boot.control_plane { ask(address, API).await } else { None };
            Some(HostReachability { boot, ssh, api })
        };
        Some(check.boxed())
    };
    let checks: Vec<_> = boots.iter().filter_map(one).collect();
    let hosts: Vec<_> = futures::stream::iter(checks).buffered(CONCURRENCY).collect().await;
    Some(describe(&hosts.into_iter().collect::<Option<Vec<_>>>()?))
}

/// The servers' cloud status as a line suffix; empty if no cloud is known.
async fn servers(cluster: &Cluster, wait: &AwaitReboots) -> String {
    let Some(name) = &wait.cloud else {
        return String::new();
    };
    let asked = async { cluster.cloud(name).await?.list::<Server>(&[]).await };
    match tokio::time::timeout(CLOUD_LIMIT, asked).await {
        Ok(Ok(servers)) => format!("; cloud {name}: {}", of_servers(&wait.boots, &servers)),
        Ok(Err(_)) | Err(_) => format!("; cloud {name} does not answer"),
    }
}

fn of_servers(boots: &[Boot], servers: &[Server]) -> String {
    let status = |boot: &Boot| {
        let id = boot.server.as_ref()?.as_str();
        Some(
            servers
                .iter()
                .find(|server| server.id() == id)
                .map_or("gone", |server| server.status.as_str()),
        )
    };
    let all: Vec<(&Boot, &str)> =
        boots.iter().filter_map(|boot| Some((boot, status(boot)?))).collect();
    let others: Vec<String> = all
        .iter()
        .filter(|(_, status)| *status != "ACTIVE")
        .map(|(boot, status)| format!("{} {status}", boot.node))
        .collect();
    let words = format!("{} of {} servers ACTIVE", all.len() - others.len(), all.len());
    if others.is_empty() {
        return words;
    }
    format!("{words}, {}", list::with_ellipsis(&others, MAX_LISTED))
}

fn describe(looks: &[HostReachability<'_>]) -> String {
    if looks.is_empty() {
        return "no host address is known".to_owned();
    }
    let silent: Vec<&str> = looks
        .iter()
        .filter(|look| !look.ssh && look.api != Some(true))
        .map(|look| look.boot.node.as_str())
        .collect();
    if silent.len() == looks.len() {
        return format!(
            "none of {} hosts answers: they are rebooting, or unreachable from here (is the VPN \
             up?)",
            looks.len()
        );
    }
    let ssh = looks.iter().filter(|look| look.ssh).count();
    let all = looks.iter().filter(|look| look.api.is_some()).count();
    let api = looks.iter().filter(|look| look.api == Some(true));
    let control_plane =
        if all > 0 { format!(", {} of {all} on {API}", api.count()) } else { String::new() };
    let words = format!("{ssh} of {} hosts answer on port {SSH}{control_plane}", looks.len());
    if silent.is_empty() {
        return words;
    }
    format!("{words}; not answering: {}", list::with_ellipsis(&silent, MAX_LISTED))
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;
    use windlass_cluster::testing;

    use super::*;

    fn boot(name: &str, address: [u8; 4], control_plane: bool) -> Boot {
        Boot {
            node: name.into(),
            boot_id: String::new(),
            addresses: vec![address.into()],
            control_plane,
            server: None,
        }
    }

    /// Catches: control-plane ports are checked on every host; unreachable hosts are not listed.
    #[test]
    fn summarizes_reachable_hosts_in_one_line() {
        let boots: Vec<Boot> =
            (0..8_u8).map(|at| boot(&format!("n{at}"), [10, 0, 0, at], at < 3)).collect();
        let check = |ssh: &[usize], api: &[usize], expect: &str| {
            let looks = boots.iter().enumerate().map(|(at, boot)| {
                let api = boot.control_plane.then(|| api.contains(&at));
                HostReachability { boot, ssh: ssh.contains(&at), api }
            });
            assert_eq!(describe(&looks.collect::<Vec<_>>()), expect);
        };
        check(
            &[0, 1, 4],
            &[0],
            "3 of 8 hosts answer on port 22, 1 of 3 on 6443; not answering: n2, n3, n5, n6, n7",
        );
        check(
            &[0],
            &[],
            "1 of 8 hosts answer on port 22, 0 of 3 on 6443; not answering: n1, n2, n3, n4, n5, …",
        );
        check(
            &[0, 1, 2, 3, 4, 5, 6, 7],
            &[0, 1, 2],
            "8 of 8 hosts answer on port 22, 3 of 3 on 6443",
        );
        check(
            &[],
            &[],
            "none of 8 hosts answers: they are rebooting, or unreachable from here (is the VPN \
             up?)",
        );
    }

    /// Catches: only powered-off servers are listed.
    #[test]
    fn summarizes_server_status_in_one_line() {
        let boots: Vec<Boot> = (0..8_u8)
            .map(|at| Boot {
                server: (at > 0).then(|| format!("s{at}").as_str().into()),
                ..boot(&format!("n{at}"), [10, 0, 0, at], false)
            })
            .collect();
        let check = |statuses: &[&str], expect: &str| {
            let servers = statuses.iter().enumerate().map(|(at, status)| {
                let id = format!("s{at}");
                let status = (*status).to_owned();
                Server { id, status, ..Server::default() }
            });
            assert_eq!(of_servers(&boots, &servers.collect::<Vec<_>>()), expect);
        };
        check(
            &["ERROR"; 1],
            "0 of 7 servers ACTIVE, n1 gone, n2 gone, n3 gone, n4 gone, n5 gone, …",
        );
        check(&["ACTIVE"; 12], "7 of 7 servers ACTIVE");
        let some =
            ["ACTIVE", "REBOOT", "ACTIVE", "SHUTOFF", "ACTIVE", "ACTIVE", "ACTIVE", "ACTIVE"];
        check(&some, "5 of 7 servers ACTIVE, n1 REBOOT, n3 SHUTOFF");
    }

    /// Catches: a closed port is reported as reachable.
    #[tokio::test]
    async fn a_port_answers_if_it_takes_a_connection() {
        let cluster =
            testing::FakeApiServer::healthy().cluster_with(ExternalTransport::default()).await;
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let at = listener.local_addr().unwrap();
        assert!(cluster.port_is_open(at.ip(), at.port(), LIMIT).await);
        drop(listener);
        assert!(!cluster.port_is_open(at.ip(), at.port(), LIMIT).await);
    }
}
