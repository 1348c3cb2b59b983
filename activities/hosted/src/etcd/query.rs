//! Queries one member with `etcdctl`. Its JSON leaves out every zero.

use serde::Deserialize;
use windlass_cluster::views::nullable;
use windlass_engine::ActivityError;

use super::container::{EtcdContainer, HASHING, QUICK, is_about_access};
use super::status::{EtcdPeer, KeyHash, MemberReport};

/// In `errors`, beside the alarms.
const NO_LEADER: &str = "etcdserver: no leader";

#[derive(Deserialize, Default)]
#[serde(default)]
struct ResponseHeader {
    cluster_id: u64,
    member_id: u64,
    revision: u64,
}

#[derive(Deserialize)]
struct StatusRow {
    #[serde(rename = "Status")]
    status: EndpointStatus,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
struct EndpointStatus {
    header: ResponseHeader,
    version: String,
    db_size: u64,
    leader: u64,
    raft_index: u64,
    raft_term: u64,
    #[serde(deserialize_with = "nullable")]
    errors: Vec<String>,
}

#[derive(Deserialize)]
struct MemberListResponse {
    members: Vec<ListedMember>,
}

#[derive(Deserialize)]
struct ListedMember {
    #[serde(rename = "ID")]
    id: u64,
    #[serde(rename = "peerURLs", default, deserialize_with = "nullable")]
    peer_urls: Vec<String>,
    #[serde(rename = "isLearner", default)]
    is_learner: bool,
}

#[derive(Deserialize)]
struct HashRow {
    #[serde(rename = "HashKV")]
    response: HashResponse,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct HashResponse {
    header: ResponseHeader,
    hash: u32,
    compact_revision: i64,
}

/// Makes a member's failure a finding. Only our own lack of access fails the observation.
fn tolerate<T>(
    outcome: Result<T, ActivityError>,
) -> Result<Result<T, ActivityError>, ActivityError> {
    match outcome {
        Err(error) if is_about_access(&error) => Err(error),
        outcome => Ok(outcome),
    }
}

/// The member's status and member list, or why it does not answer.
pub(super) async fn report(
    member: EtcdContainer<'_>,
) -> Result<Result<MemberReport, ActivityError>, ActivityError> {
    let [StatusRow { status }] = match tolerate(member.query(&["endpoint", "status"], QUICK).await)?
    {
        Ok(rows) => rows,
        Err(why) => return Ok(Err(why)),
    };
    let has_leader = status.leader != 0;
    // Since etcd 3.5, listing the members needs a quorum.
    let peers = if has_leader { tolerate(peers(member).await)?.ok() } else { None };
    let alarms = status.errors.iter().filter(|error| *error != NO_LEADER);
    Ok(Ok(MemberReport {
        id: format!("{:x}", status.header.member_id),
        cluster_id: format!("{:x}", status.header.cluster_id),
        leader: has_leader.then(|| format!("{:x}", status.leader)),
        term: status.raft_term,
        index: status.raft_index,
        revision: status.header.revision,
        db_bytes: status.db_size,
        version: status.version,
        alarms: alarms.map(|alarm| alarm.trim().to_owned()).collect(),
        peers,
        hash: None,
    }))
}

async fn peers(member: EtcdContainer<'_>) -> Result<Vec<EtcdPeer>, ActivityError> {
    let list: MemberListResponse = member.query(&["member", "list"], QUICK).await?;
    let peers = list.members.into_iter().map(|member| EtcdPeer {
        id: format!("{:x}", member.id),
        url: member.peer_urls.join(","),
        learner: member.is_learner,
    });
    let mut peers: Vec<EtcdPeer> = peers.collect();
    peers.sort();
    Ok(peers)
}

/// The hash at `revision`. A member that has not reached it, or has compacted it, gives the hash at
/// its own revision.
pub(super) async fn hash(
    member: EtcdContainer<'_>,
    revision: u64,
) -> Result<Option<KeyHash>, ActivityError> {
    for wanted in [revision, 0] {
        let flag = format!("--rev={wanted}");
        let request = ["endpoint", "hashkv", flag.as_str()];
        let rows = member.query::<[HashRow; 1]>(&request, HASHING).await;
        if let Ok([HashRow { response }]) = tolerate(rows)? {
            return Ok(Some(KeyHash {
                revision: if wanted == 0 { response.header.revision } else { wanted },
                compacted: response.compact_revision,
                value: response.hash,
            }));
        }
    }
    Ok(None)
}
