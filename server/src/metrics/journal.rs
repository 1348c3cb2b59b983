//! The state of a journal in etcd. A directory has none of these series.

use windlass_runner::JournalMember;

use super::exposition::Exposition;

pub(super) fn write(out: &mut Exposition, member: Option<&JournalMember>) {
    let server = member.map_or_default(JournalMember::server_report);
    let nonzero = |bytes: u64| (bytes > 0).then_some(bytes);
    let gauges = [
        (
            "windlass_journal_writable",
            "0 while etcd does not answer this server, or is full.",
            member.map(|member| member.outage().is_none().into()),
        ),
        (
            "windlass_journal_database_bytes",
            "The size of etcd's database, if etcd tells this user.",
            nonzero(server.database_bytes),
        ),
        (
            "windlass_journal_quota_bytes",
            "The quota of etcd's database, if etcd reports it.",
            nonzero(server.quota_bytes),
        ),
        (
            "windlass_journal_damaged_runs",
            "Runs that this server has found unreadable.",
            member.map(|member| member.store().damaged_runs().len() as u64),
        ),
    ];
    for (name, help, value) in gauges {
        out.gauge(name, help);
        if let Some(value) = value {
            out.sample(&[], value);
        }
    }
    out.counter(
        "windlass_journal_unknown_outcomes_total",
        "Writes to etcd that got no clear answer, and were sent again.",
    );
    if let Some(member) = member {
        out.sample(&[], member.store().unknown_outcomes());
    }
}
