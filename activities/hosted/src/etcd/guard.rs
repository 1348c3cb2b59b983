//! The quorum guard: decides whether a member's data may be discarded.

use super::status::{
    Answering, EtcdMember, EtcdStatus, OperatorRepair, alarm_text, alarms, data_problem,
    disagreement,
};

/// Allows discarding a member only if the others form a healthy quorum without it, they have all of
/// its data, and nothing else is changing etcd. Returns the evidence, or every objection.
pub(super) fn may_discard(status: &EtcdStatus, member: &str) -> Result<String, Vec<String>> {
    let Some(target) = status.member(member) else {
        return Err(vec![format!(
            "there is no member {member}; the members are {}",
            status.names().join(", ")
        )]);
    };
    if status.members.len() < 3 {
        return Err(vec![format!("{member} has the only copy of the data")]);
    }
    let others = status.members.iter().filter(|other| other.name != member);
    let survivors: Vec<Answering<'_>> =
        status.answering().filter(|(name, _)| *name != member).collect();
    let mut objections = other_changes(status, member);
    let before = objections.len();
    objections.extend(others.filter_map(EtcdMember::problem));
    let are_healthy = objections.len() == before;
    match disagreement(&survivors) {
        Some(difference) => objections.push(difference.describe()),
        None => objections.extend(status.list_problems(&survivors, Some(member))),
    }
    objections.extend(data_problem(&survivors, are_healthy));
    objections.extend(newer_data(target, &survivors));
    let blocking = alarms(&survivors).filter(|alarm| !is_corruption_of(member, alarm, &survivors));
    objections.extend(blocking.map(alarm_text));
    if !objections.is_empty() {
        return Err(objections);
    }
    let names: Vec<&str> = survivors.iter().map(|(name, _)| *name).collect();
    Ok(format!("{} follow one leader and have the same data", names.join(" and ")))
}

fn other_changes(status: &EtcdStatus, member: &str) -> Vec<String> {
    let conditions = [
        (
            status.repair == OperatorRepair::Running,
            "the operator is repairing etcd (Job etcd-recovery)",
        ),
        (
            status.rolling && status.rollout_waits_for.as_deref() != Some(member),
            "StatefulSet etcd is rolling out",
        ),
        (
            status.restores_from_url,
            "a member with an empty volume would load restoreSnapshotURL instead of joining (init \
             container etcd-init)",
        ),
    ];
    let holding = conditions.into_iter().filter(|(holds, _)| *holds);
    let texts = holding.map(|(_, text)| text.to_owned());
    texts.chain(status.scale_problem()).collect()
}

/// Two empty members agree with each other, and form a quorum against the one that has the data.
fn newer_data(target: &EtcdMember, survivors: &[Answering<'_>]) -> Option<String> {
    let revision = target.report.as_ref().ok()?.revision;
    // Hashes are read after all revisions, so a healthy member has caught up by then.
    let reached = survivors.iter().filter_map(|(_, report)| report.hash);
    let reached = reached.map(|hash| hash.revision).max()?;
    (revision > reached).then(|| {
        format!(
            "{} is at revision {revision} and the others at {reached}: it may have the only copy \
             of the data",
            target.name
        )
    })
}

/// That alarm is a reason to replace the member. It has the id in decimal.
fn is_corruption_of(member: &str, alarm: &str, survivors: &[Answering<'_>]) -> bool {
    let peer = survivors.iter().find_map(|(_, report)| report.peer(member));
    let id = peer.and_then(|peer| u64::from_str_radix(&peer.id, 16).ok());
    let has = |wanted: &str| alarm.split_whitespace().any(|word| word == wanted);
    has("alarm:CORRUPT") && id.is_some_and(|id| has(&format!("memberID:{id}")))
}
