//! The guard of a client's restart. An ovs-ovn pod that starts while a database is down can turn
//! ready, and still leave its node without a pod network. upstream: ovs-needs-databases

use windlass_cluster::Cluster;
use windlass_engine::{ActivityContext, ActivityError};

use crate::observe::look;
use crate::silence::wait_for_members;
use crate::{OvnNamespace, Raft};

/// What keeps a client from restarting now, if anything does.
pub(super) type DatabaseOutage = Result<Option<String>, ActivityError>;

pub(super) async fn outage(
    cx: &ActivityContext<Cluster>,
    namespace: &OvnNamespace,
) -> DatabaseOutage {
    let look = look(cx.world(), namespace).await?;
    let Some(why) = look.central.databases.iter().find_map(without_leader) else {
        return Ok(None);
    };
    wait_for_members(&look.nodes, &look.central.node_ips, why, cx.now()).map(Some)
}

fn without_leader(raft: &Raft) -> Option<String> {
    raft.leader.is_none().then(|| {
        let leader = if raft.may_have_leader() { "confirmed leader" } else { "leader" };
        format!("the {} database has no {leader}; seen: {}", raft.database, raft.describe())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::MemberFixture::{Following, Leading, Seeking, Silent};
    use crate::fixtures::raft;

    #[test]
    fn a_client_needs_a_leader_with_a_majority_but_not_every_member() {
        assert_eq!(without_leader(&raft(&[Leading, Following, Silent])), None);
        for members in [[Seeking; 3], [Silent; 3], [Leading, Silent, Silent]] {
            let why = without_leader(&raft(&members)).unwrap();
            assert!(why.starts_with("the northbound database has no leader"), "{why}");
        }
    }
}
