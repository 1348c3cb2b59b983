//! Timing checks: window length, and time since the last change.

use std::time::Duration;

use windlass_common::text::duration::span;
use windlass_engine::Timestamp;

use super::{CheckFindings, CheckOutcome, Facts, Preflight};

/// Most regressions show within a day of a change.
const FREEZE: Duration = Duration::from_hours(24);

/// The longest step's p90 fits the longest window.
pub(super) fn window(_: &Facts, plan: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    match (plan.window_seconds, &plan.longest_step) {
        (None, _) => {
            found.fine("there are no maintenance windows: steps start as soon as they can");
        }
        (Some(window), None) => found.fine(format!("the longest window is {}", span(window))),
        (Some(window), Some(step)) => {
            let needed =
                format!("the step \"{}\" takes up to {}", step.name, span(step.p90_seconds));
            if step.p90_seconds > window {
                found.block([format!("{needed}, but the longest window is {}", span(window))]);
            } else if step.p90_seconds * 10 > window * 9 {
                found.warn([format!(
                    "{needed}, which barely fits the longest window of {}",
                    span(window)
                )]);
            } else {
                found.fine(format!("{needed}, the longest window is {}", span(window)));
            }
        }
    }
    found.conclude(
        "set how long updates take here (--expect-hop 4h, --expect-node 12m), use a longer \
         window, or update some nodes first (--canary 25%)",
    )
}

/// No blackout is active, and the last update is a day old, so regressions would have shown.
pub(super) fn freeze(facts: &Facts, plan: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    found.warn(plan.blackout.iter().map(|blackout| {
        format!("a blackout is in effect: {blackout}; steps wait until it is over")
    }));
    let last = facts.version.completed();
    let ended = last.and_then(|entry| Some((entry, entry.completion_time.or(entry.started_time)?)));
    match ended.map(|(entry, at)| (entry, facts.now.since(Timestamp::from(at)))) {
        Some((entry, _)) if facts.version.status.history.len() == 1 => {
            found.fine(format!("no update since the installation of {}", entry.version));
        }
        Some((entry, since)) if since < FREEZE => {
            found.warn([format!(
                "recent update: the cluster reached {} only {} ago",
                entry.version,
                span(since.as_secs())
            )]);
        }
        Some((entry, since)) => {
            found.fine(format!(
                "the update to {} finished {} days ago",
                entry.version,
                since.as_secs() / (24 * 3600)
            ));
        }
        None => found.fine("no update has finished yet"),
    }
    let advice = match &plan.blackout {
        Some(_) => "leave a day between two updates, and start after the blackout",
        None => "leave a day between two updates",
    };
    found.conclude(advice)
}
