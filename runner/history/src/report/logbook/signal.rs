//! The line for a signal that a person or the worker has sent.

use windlass_activities::openshift::pause::is_about_empty_pools;
use windlass_activities::update::blocking_pods::OverduePod;
use windlass_engine::control::WithdrawnApproval;
use windlass_engine::{Json, Record};
use windlass_workflows::fleet::{CLUSTER_SIGNAL, ClusterAction, ClusterOverride};
use windlass_workflows::login::LoginEnd;
use windlass_workflows::{BLOCKED_SIGNAL, NEW_POOL_SIGNAL, TARGET_SIGNAL, news_in};

use super::{Tone, because};
use crate::local_time::weekday_moment;
use crate::report::calendar_change::change_in;
use crate::report::interference::{sentence, undone_in};
use crate::report::stop::told_line;
use crate::run::first_approval::FirstApproval;
use crate::run::labels::{REASON_SIGNAL, reason_in};
use crate::run::told::Told;

pub(super) fn signal_line(
    record: &Record,
    signal: &str,
    payload: &Json,
    by: &str,
) -> (Tone, String) {
    if let Some(undone) = undone_in(&record.event) {
        if is_about_empty_pools(&undone.what) {
            (Tone::Person, format!("{}; the run pauses it", undone.what))
        } else {
            (Tone::Bad, format!("interference: {}", sentence(&undone)))
        }
    } else if let Some(news) = news_in(&record.event) {
        (Tone::Bad, format!("interference: {}", news.what))
    } else if let Some(told) = Told::of(&record.event) {
        (Tone::Person, told_line(&told))
    } else if let Some(LoginEnd { ends }) = LoginEnd::of(&record.event) {
        let line = match ends {
            Some(end) => format!("the runner's login ends at {}", weekday_moment(end)),
            None => "the runner has a new login, with no known end in the next days".to_owned(),
        };
        (Tone::Plain, line)
    } else if signal == "engine/keep-outcome-checks" {
        let line = "the cancel gives up only the step that has parked the run";
        (Tone::Plain, line.to_owned())
    } else if signal == BLOCKED_SIGNAL
        && let Ok(OverduePod { pod, .. }) = payload.to()
    {
        (Tone::Bad, format!("{pod}, has blocked the drain for too long"))
    } else if signal == NEW_POOL_SIGNAL
        && let Some(pool) = payload.to_value()["name"].as_str()
    {
        (Tone::Bad, format!("pool {pool} is new"))
    } else if signal == TARGET_SIGNAL
        && let Ok(target) = payload.to::<String>()
    {
        (Tone::Bad, format!("the pool has another configuration now, {target}"))
    } else {
        (Tone::Person, signal_sent(record, signal, payload, by))
    }
}

fn signal_sent(record: &Record, signal: &str, payload: &Json, by: &str) -> String {
    if let Some(first) = FirstApproval::of(&record.event) {
        let reason = because(first.reason.as_ref());
        return format!("{by} approved {}, {}{reason}", first.subject, first.tally());
    }
    if let Some(WithdrawnApproval { gate, reason, .. }) = WithdrawnApproval::in_event(&record.event)
    {
        let reason = because(reason.as_ref());
        if gate.starts_with(windlass_workflows::DESPITE_GATE) {
            return format!("{by} withdrew the answer about the preflight's findings{reason}");
        }
        return format!("{by} withdrew the approval of gate {gate}{reason}");
    }
    if let Some((what, reason)) = change_in(signal, payload) {
        return format!("{by} {what}{}", because(reason.as_ref()));
    }
    if signal == CLUSTER_SIGNAL
        && let Ok(wanted) = payload.to::<ClusterOverride>()
    {
        let verb = match wanted.action {
            ClusterAction::Skip => "skipped",
            ClusterAction::Retry => "retried",
        };
        return format!("{by} {verb} cluster {}: {}", wanted.cluster, wanted.reason);
    }
    if signal == REASON_SIGNAL && reason_in(payload).is_none() {
        return format!("{by} began the watch, which writes nothing to the cluster");
    }
    if signal == REASON_SIGNAL {
        return format!("{by} gave the reason{}", because(reason_in(payload).as_ref()));
    }
    format!("{by} sent signal {signal}: {payload}")
}
