//! Advice for a database whose state is unknown. It may be healthy, so nothing here removes a
//! member, empties its files or restores a backup.

use windlass_cluster::shell::quote;
use windlass_common::silent::SilentNode;

use super::lists::named;
use crate::guard::{counts, quorum};
use crate::observe::{CENTRAL, CentralObservation};
use crate::{CentralPod, Raft};

/// `None` if the answers are enough to judge both databases.
pub(super) fn advice(look: &CentralObservation) -> Option<String> {
    let databases = || look.central.databases.iter();
    databases()
        .find_map(|raft| unreadable_answer(raft, look))
        .or_else(|| databases().find_map(|raft| unconfirmed_leader(raft, look)))
        .or_else(|| databases().find_map(|raft| no_answer(raft, look)))
}

fn unreadable_answer(raft: &Raft, look: &CentralObservation) -> Option<String> {
    let pod = raft.unreadable.first()?;
    Some(format!(
        "change nothing yet: windlass can't read the answer of pod {pod}, so the {} database may \
         be healthy. See the answer with `{}`, and report it as a bug of windlass",
        raft.database,
        status_command(raft, look, pod)
    ))
}

fn unconfirmed_leader(raft: &Raft, look: &CentralObservation) -> Option<String> {
    let leader = raft.unconfirmed_leader?;
    let unasked = raft.voters().filter(|server| server.pod.is_none());
    let mut nodes = unasked.filter_map(|server| named(server.address, look));
    let mut cure = match nodes.find_map(SilentNode::of) {
        Some(silent) => format!("{silent}: repair its kubelet"),
        None => "Find out why `kubectl exec` fails in the pods that are named above".to_owned(),
    };
    let can_be_spared = look.central.databases.iter().all(|raft| {
        let others = raft.voters().filter(|it| it.address != leader && counts(it));
        others.count() >= quorum(raft.voters().count())
    });
    if can_be_spared {
        cure.push_str(", or stop the leader's container or machine, so that another takes over");
    }
    Some(format!(
        "a majority follows {leader} in the {} database, but a change is safe only if the leader \
         and a majority answer. {cure}; then plan again",
        raft.database
    ))
}

/// A ready pod has passed the probes of its servers, so the fault may be on the way to it.
fn no_answer(raft: &Raft, look: &CentralObservation) -> Option<String> {
    if !raft.servers.is_empty() {
        return None;
    }
    let is_up = |pod: &&CentralPod| {
        let mut nodes = look.central.nodes.iter();
        pod.runs && pod.ready && nodes.any(|it| it.ready && pod.node.as_ref() == Some(&it.name))
    };
    let pod = &look.central.pods.iter().find(is_up)?.name;
    Some(format!(
        "change nothing yet: no server answers although pod {pod} is ready, so the {} database \
         may be healthy. Find out why `{}` fails; then plan again",
        raft.database,
        status_command(raft, look, pod)
    ))
}

fn status_command(raft: &Raft, look: &CentralObservation, pod: &str) -> String {
    format!(
        "kubectl exec -n {} {} -c {CENTRAL} -- ovn-appctl -t {} cluster/status {}",
        look.namespace,
        quote(pod),
        raft.database.control(),
        raft.database.schema()
    )
}
