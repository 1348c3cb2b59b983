//! The decisions Kube-OVN's start script makes before starting a pod's servers.
//!
//! Only the northbound leader determines whether a cluster exists. If none does, the first address
//! in `NODE_IPS` creates one. The others join through the leader, or the first address if no leader
//! is known. Existing files are used as is, whichever cluster they belong to; only one that never
//! joined is eventually removed. Repair of corrupt files needs Kube-OVN's own programs and is
//! omitted.

use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;

use serde_json::json;

use super::server::OvsdbProcess;
use super::{ContainerEnv, RealSettings, rpc, tools};
use crate::backend::{Database, Member};
use crate::log_file::record;

/// How a missing database file is created.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum DatabaseOrigin {
    /// Create a new cluster.
    Found,
    /// Join the cluster of the server at this address.
    Join(Ipv4Addr),
}

/// Starts both servers of a pod, or returns why the script exited.
///
/// `leave` is polled between steps for a reason to stop.
pub(super) fn start(
    member: &Member,
    place: &ContainerEnv,
    settings: &RealSettings,
    leave: &dyn Fn() -> bool,
) -> Result<Vec<OvsdbProcess>, String> {
    if !member.node_ips.contains(&member.address) {
        let all: Vec<String> = member.node_ips.iter().map(ToString::to_string).collect();
        return Err(format!(
            "ERROR! host ip {} not in env NODE_IPS {}",
            member.address,
            all.join(",")
        ));
    }
    let failed = |what: &str, error: std::io::Error| format!("{what}: {error}");
    fs::create_dir_all(&place.data).map_err(|error| failed("can't create /etc/ovn", error))?;
    for database in Database::BOTH {
        rejoin(member, database, &place.file(database))
            .map_err(|error| failed(database.schema(), error))?;
        drop_hopeless(&place.file(database), settings);
    }
    let leader = |database| {
        member
            .node_ips
            .iter()
            .copied()
            .find(|ip| !leave() && rpc::leads(*ip, database, settings.query_limit))
    };
    let northbound = leader(Database::Northbound);
    let southbound = northbound.and_then(|_| leader(Database::Southbound));
    let origins = decide(member.address, &member.node_ips, northbound, southbound);
    let mut servers = Vec::new();
    for (database, origin) in Database::BOTH.into_iter().zip(origins) {
        if leave() {
            break;
        }
        let path = place.file(database);
        make(&path, database, member.address, origin, settings)
            .map_err(|error| failed(database.schema(), error))?;
        servers.push(
            OvsdbProcess::start(database, member.address, place)
                .map_err(|error| failed("ovsdb-server", error))?,
        );
    }
    Ok(servers)
}

fn decide(
    own: Ipv4Addr,
    node_ips: &[Ipv4Addr],
    northbound: Option<Ipv4Addr>,
    southbound: Option<Ipv4Addr>,
) -> [DatabaseOrigin; 2] {
    let first = node_ips.first().copied().unwrap_or(own);
    if northbound.is_none() && first == own {
        return [DatabaseOrigin::Found; 2];
    }
    [northbound, southbound].map(|leader| DatabaseOrigin::Join(leader.unwrap_or(first)))
}

fn make(
    path: &Path,
    database: Database,
    own: Ipv4Addr,
    origin: DatabaseOrigin,
    settings: &RealSettings,
) -> std::io::Result<()> {
    if path.exists() {
        return Ok(());
    }
    let raft = |ip: Ipv4Addr| format!("tcp:[{ip}]:{}", database.raft_port());
    let local = raft(own);
    match origin {
        DatabaseOrigin::Found => {
            let timer = format!("--election-timer={}", settings.election_timer.as_millis());
            let schema = tools::schema(database);
            let words = [
                timer.as_ref(),
                "create-cluster".as_ref(),
                path.as_os_str(),
                schema.as_os_str(),
                local.as_ref(),
            ];
            tools::ovsdb_tool(&words)?;
        }
        DatabaseOrigin::Join(remote) => {
            let remote = raft(remote);
            let words = [
                "join-cluster".as_ref(),
                path.as_os_str(),
                database.schema().as_ref(),
                local.as_ref(),
                remote.as_ref(),
            ];
            tools::ovsdb_tool(&words)?;
        }
    }
    Ok(())
}

pub(super) fn save_headers(member: &Member, place: &ContainerEnv) {
    if !member.keeps_headers() {
        return;
    }
    for database in Database::BOTH {
        let file = place.file(database);
        let ids = ["db-sid", "db-cid"].map(|what| {
            let id = tools::ovsdb_tool(&[what.as_ref(), file.as_os_str()]);
            uuid::Uuid::parse_str(&id.ok()?).ok()
        });
        // A server that is still joining has no cluster id.
        if let [Some(server), Some(cluster)] = ids {
            member.save_header(database, server, cluster);
        }
    }
}

/// Rebuilds a missing file from its header. Only Kube-OVN's own `ovsdb-tool` has a command for that.
fn rejoin(member: &Member, database: Database, path: &Path) -> std::io::Result<()> {
    if !path.exists()
        && let Some(header) = member.header(database)
    {
        let mut header = json!(header);
        header["local_address"] = json!(database.raft_address(member.address));
        header["remote_addresses"] = json!(member.remotes(database));
        fs::write(path, record("CLUSTER", &header))?;
    }
    Ok(())
}

/// Removes a file that has been joining for too long.
fn drop_hopeless(path: &Path, settings: &RealSettings) {
    let age = fs::metadata(path)
        .and_then(|data| data.created())
        .ok()
        .and_then(|born| born.elapsed().ok());
    if age.is_some_and(|age| age >= settings.joining_limit) {
        let check = tools::ovsdb_tool(&["check-cluster".as_ref(), path.as_os_str()]);
        if check.is_err_and(|error| error.to_string().contains("has not joined the cluster")) {
            let _ = fs::remove_file(path);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Catches: the southbound leader decides whether a cluster exists; the pod's own address is
    /// treated as the first.
    #[test]
    fn first_address_creates_the_cluster_and_others_join() {
        let ip = |host| Ipv4Addr::new(127, 0, 0, host);
        let all = [ip(1), ip(2), ip(3)];
        let check = |own, northbound: Option<u8>, southbound: Option<u8>, wanted| {
            assert_eq!(
                decide(ip(own), &all, northbound.map(ip), southbound.map(ip)),
                wanted,
                "{own} {northbound:?} {southbound:?}"
            );
        };
        check(1, None, None, [DatabaseOrigin::Found; 2]);
        check(1, None, Some(2), [DatabaseOrigin::Found; 2]);
        check(2, None, None, [DatabaseOrigin::Join(ip(1)); 2]);
        check(1, Some(2), Some(3), [DatabaseOrigin::Join(ip(2)), DatabaseOrigin::Join(ip(3))]);
        check(3, Some(2), None, [DatabaseOrigin::Join(ip(2)), DatabaseOrigin::Join(ip(1))]);
    }
}
