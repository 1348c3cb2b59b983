//! The plan of a fleet, as its run has recorded it.

use std::time::Duration;

use serde_json::{Value, json};
use windlass_workflows::fleet::{FleetInput, FleetMember, FleetWave};

use crate::report::format;
use crate::run::planned_gate::PlannedGate;

fn time(seconds: u64) -> String {
    format::duration(Duration::from_secs(seconds))
}

/// The strategy in words, a line for each part.
pub fn strategy(input: &FleetInput) -> Vec<String> {
    let strategy = &input.strategy;
    let most = input.max_concurrency(None);
    let failures = input.max_failures(None);
    let at_once = if strategy.soft_failure_limit || most <= failures + 1 {
        format!("at most {most} at once")
    } else {
        format!(
            "at most {} at once: the failures still allowed, plus one (softFailureLimit: true \
             allows {most})",
            failures + 1
        )
    };
    let stop = match failures {
        0 => "stops at the first failure".to_owned(),
        _ => format!("stops at failure number {}", failures + 1),
    };
    let soak = Some(strategy.min_success_seconds).filter(|seconds| *seconds > 0);
    let soak = soak.map(|soak| format!("each is checked again after a soak of {}", time(soak)));
    let deadline = strategy.progress_deadline_seconds;
    let deadline = deadline.map(|limit| format!("each must finish within {}", time(limit)));
    let waves = input.waves.iter().filter(|wave| !wave.clusters.is_empty());
    let waves = waves.filter(|wave| !wave.strategy.is_empty());
    let waves = waves.map(|wave| wave_strategy(input, wave));
    let fleet = [at_once, stop].into_iter().chain(soak).chain(deadline);
    fleet.chain(waves).collect()
}

/// What a wave sets for itself, in words.
fn wave_strategy(input: &FleetInput, wave: &FleetWave) -> String {
    let own = wave.strategy;
    let paces_itself = own.max_concurrency.or(own.max_failures);
    let last_failure = input.max_failures(Some(wave)) + 1;
    let parts = [
        paces_itself.map(|_| format!("at most {} at once", input.at_once(wave, 0))),
        own.max_failures.map(|_| format!("stops at its own failure number {last_failure}")),
        own.progress_deadline_seconds.map(|it| format!("each must finish within {}", time(it))),
        own.soak_seconds.map(|it| format!("all are checked {} after its last run", time(it))),
    ];
    let parts: Vec<String> = parts.into_iter().flatten().collect();
    format!("in wave {}: {}", wave.name, parts.join("; "))
}

/// The JSON form is a public contract. Its fields are those of `windlass plan fleet`.
pub fn object(input: &FleetInput) -> Value {
    let cluster = |member: &FleetMember| {
        let forecast = member.forecast.clone().unwrap_or_default();
        json!({
            "name": member.name,
            "id": member.id,
            "login": member.login,
            "digest": member.plan,
            "from": forecast.from,
            "to": forecast.to,
            "windows": forecast.windows,
            // What the approval covers.
            "covers": input.scope_of(member).lines,
            "approvals": member.approvals,
            "adopts": member.adopts.map(|adoption| adoption.run),
            "expected_seconds": member.expected_seconds,
            "turn": forecast.turn.map(format::rfc3339),
            "ends": forecast.ends.map(format::rfc3339),
        })
    };
    let wave = |wave: &FleetWave| {
        json!({
            "name": wave.name,
            "canary": wave.canary,
            "strategy": wave.strategy,
            "at_once": input.at_once(wave, 0).min(wave.clusters.len()),
            "clusters": wave.clusters.iter().map(cluster).collect::<Vec<_>>(),
            "done": wave.done,
        })
    };
    let gates = PlannedGate::in_fleet(input);
    json!({
        "name": input.name,
        "workflow": input.workflow,
        "strategy": input.strategy,
        "waves": input.waves.iter().map(wave).collect::<Vec<_>>(),
        "gate_times": gates.iter().map(PlannedGate::object).collect::<Vec<_>>(),
        "warnings": input.warnings,
        "other_warnings": input.other_warnings,
        "digest": input.digest,
        "approved_digest": input.digest,
    })
}
