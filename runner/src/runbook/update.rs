//! By hand: the steps of `eus-update` and `cluster-update`.

use std::time::Duration;

use windlass_activities::card::ClusterActivity as _;
use windlass_activities::drain::CheckDrains;
use windlass_activities::openshift::admin_ack::{AcknowledgeGate, UNKNOWN_UNTIL_HOP};
use windlass_activities::openshift::channel::{AwaitUpdatesRetrieved, SetChannel};
use windlass_activities::openshift::enforce_pause::{
    AllowUnpause, DeletePausePolicy, EnforcePause,
};
use windlass_activities::openshift::guard::{CloseHeldPools, GuardPools, LiftGuard};
use windlass_activities::openshift::pause::BY_HAND;
use windlass_activities::openshift::pool::{AwaitPool, PausePool, ReleasePool};
use windlass_activities::openshift::return_pool::ReturnPool;
use windlass_activities::openshift::round::{AwaitRound, FindRollout, PoolProgress};
use windlass_activities::openshift::settle_pool::SettlePool;
use windlass_activities::openshift::verify::FinalVerification;
use windlass_activities::preflight::{Preflight, shows_pause};
use windlass_activities::release::{Minor, Release};
use windlass_activities::update::control_plane::{AwaitControlPlane, RequestUpdate};
use windlass_activities::update::path::{ResolveHop, ResolvePath};
use windlass_activities::update::recheck::FindUpdateObstacles;
use windlass_activities::update::target::{CheckRisks, ResolveTarget, SetUpstream};
use windlass_activities::update::waiting_change::WaitingChange;
use windlass_cluster::PoolName;
use windlass_engine::secrets::scrub;

use super::call::{ActivityUse, oc};
use super::document::RunbookStep;
use super::known::KnownSoFar;
use super::text::{sh, word};

const NODES_STAY: &str =
    "a node keeps its update. A pause holds only the nodes that are not chosen yet";
const NOTED_VALUE: &str = "with the value that the step has printed";

pub(super) fn step(call: &ActivityUse<'_>, known: &KnownSoFar<'_>) -> Option<RunbookStep> {
    if call.is::<Preflight>() {
        let note = "windlass checked this when it printed the runbook. Repeat `windlass preflight` on the day.";
        return Some(RunbookStep::default().note(note));
    }
    let release = known.release.as_ref()?;
    if call.is::<ResolvePath>() || call.is::<ResolveTarget>() {
        let step = RunbookStep::run([require_release(release), sh!("require no_policy")]);
        return Some(
            step.titled(format!("check that the cluster is still at {}", release.title())),
        );
    }
    if is_of_guard(call) {
        let note = "Nothing to do: only a run has admission policies. By hand, the pause alone holds a pool.";
        return Some(RunbookStep::default().note(note));
    }
    before_hop(call, known).or_else(|| hop(call, known)).or_else(|| pool(call, known))
}

fn is_of_guard(call: &ActivityUse<'_>) -> bool {
    call.is::<GuardPools>()
        || call.is::<CloseHeldPools>()
        || call.is::<LiftGuard>()
        || call.is::<EnforcePause>()
        || call.is::<AllowUnpause>()
        || call.is::<DeletePausePolicy>()
}

/// A word of the script. A release that the plan does not know comes from a file.
fn image(release: &Release) -> String {
    if release.is_pinned_later() {
        return sh!("\"$(pinned {} .image)\"", Minor::of(&release.version));
    }
    word(&release.image)
}

fn offered(release: &Release, risks: &[String]) -> String {
    format!("offered {} {}", image(release), word(risks.join(",")))
}

fn before_hop(call: &ActivityUse<'_>, known: &KnownSoFar<'_>) -> Option<RunbookStep> {
    if let Some(set) = call.input::<SetChannel>() {
        let step = RunbookStep::ensure(
            &sh!("channel_is {}", set.channel),
            [sh!("show_before channel"), oc(&set)?],
        );
        return Some(step.back(NOTED_VALUE, sh!("oc adm upgrade channel CHANNEL")));
    }
    if let Some(set) = call.input::<SetUpstream>() {
        // An address with a password does not belong in a ticket.
        let command = oc(&set).filter(|line| scrub(line) == line.as_str())?;
        let back = oc(&SetUpstream { url: Some("URL".to_owned()), seen: None })?;
        return Some(
            RunbookStep::run([sh!("show_before upstream"), command]).back(NOTED_VALUE, back),
        );
    }
    if let Some(wait) = call.input::<AwaitUpdatesRetrieved>() {
        let check = match &wait.offers {
            Some(release) => offered(release, &wait.accepted_risks),
            None => sh!("minor_offered {} {}", wait.minor?, wait.accepted_risks.join(",")),
        };
        return Some(RunbookStep::wait(format!("await {check}")));
    }
    if let Some(pin) = call.input::<ResolveHop>() {
        let release = call.output::<ResolveHop>()?;
        return Some(RunbookStep::run([if release.is_pinned_later() {
            sh!("keep release-{0} newest {0} {1}", pin.minor, pin.accept_risks.join(","))
        } else {
            format!("require {}", offered(&release, &pin.accept_risks))
        }]));
    }
    // Before its first wait for the offers, the script has not set the channel.
    let recheck = call.input::<FindUpdateObstacles>().filter(|_| known.has_offers);
    if let Some(check) = call.input::<CheckRisks>().or_else(|| recheck?.subject.risks()) {
        let command = format!("require {}", offered(&check.release, &check.accepted));
        return Some(RunbookStep::run([command]).titled(check.summary()));
    }
    let ack = call.input::<AcknowledgeGate>()?;
    let step = if ack.gate.key == UNKNOWN_UNTIL_HOP {
        RunbookStep::run([sh!("acknowledge ack-hop-{}", known.hops_done + 1)])
            .note("The text exists only after the hop before. The script shows it, and asks.")
    } else {
        RunbookStep::ensure(&sh!("acknowledged {}", ack.gate.key), [oc(&ack)?])
    };
    Some(step.back(
        "by removing the key before the hop",
        sh!("oc edit configmap admin-acks -n openshift-config"),
    ))
}

fn hop(call: &ActivityUse<'_>, known: &KnownSoFar<'_>) -> Option<RunbookStep> {
    if let Some(request) = call.input::<RequestUpdate>() {
        return request_update(&request, known);
    }
    if let Some(AwaitControlPlane { release }) = call.input() {
        let step = RunbookStep::wait(format!("await_accepted {}", image(&release)));
        return Some(step.done(format!("await control_plane_at {}", image(&release))));
    }
    let FinalVerification { release, allows_paused, .. } = call.input()?;
    let kubelet = if release.is_named() {
        format!("v1.{}.", Minor::of(&release.version).kubernetes())
    } else {
        String::new()
    };
    let mut step = RunbookStep::wait(format!("await runs_release {}", image(&release)));
    if !allows_paused {
        step = step.done(sh!("require pools_open"));
    }
    Some(step.done(sh!("await all_updated {}", kubelet)).done(sh!("await_healthy rest")))
}

fn request_update(request: &RequestUpdate, known: &KnownSoFar<'_>) -> Option<RunbookStep> {
    let release = &request.release;
    let mut checks = vec![require_release(known.release.as_ref()?)];
    if known.has_offers {
        checks.push(format!("require {}", offered(release, &request.accepted_risks)));
    }
    checks.push(sh!("require pools_paused"));
    let mut commands =
        known.before_disruption("NEXT=hop await_clearance", known.draft.hop_needs(), checks);
    commands.push(if release.is_pinned_later() {
        let patch = r#"[{op: "add", path: "/spec/desiredUpdate", value: .}]"#;
        sh!(
            "oc patch clusterversions/version --type json -p \"$(pinned {} {})\"",
            Minor::of(&release.version),
            patch
        )
    } else {
        oc(request)?
    });
    let step = RunbookStep::unless(&format!("requested {}", image(release)), commands);
    Some(step.done(format!("await_accepted {}", image(release))).no_way_back(
        "the control plane reboots. `oc adm upgrade --clear` helps only until the cluster accepts the release",
    ))
}

/// Each disruptive step has this check, since a wrong `FIRST_STEP` may have skipped a hop.
fn require_release(release: &Release) -> String {
    format!("require runs_release {}", image(release))
}

pub(super) fn pause(pool: &PoolName) -> Option<String> {
    oc(&PausePool { pool: pool.clone(), even_required: false })
        .map(|command| format!("{command} {BY_HAND}"))
}

fn unpause(pool: &PoolName) -> Option<String> {
    oc(&ReturnPool { pool: pool.clone(), is_guarded: false, own: None })
}

pub(super) fn pool(call: &ActivityUse<'_>, known: &KnownSoFar<'_>) -> Option<RunbookStep> {
    if let Some(PausePool { pool, .. }) = call.input() {
        let mut commands = Vec::new();
        let checks = known.draft.preflight.checks.iter();
        let mut evidence = checks.flat_map(|check| &check.evidence);
        if !evidence.any(|line| shows_pause(line, &pool)) {
            commands.push(sh!("ask_if_paused {}", pool));
        }
        commands.push(pause(&pool)?);
        let step = RunbookStep::run(commands).done(sh!("await pool_paused {}", pool));
        return Some(
            step.back("which reboots its nodes once an update is requested", unpause(&pool)?),
        );
    }
    if let Some(CheckDrains { deletion, .. }) = call.input() {
        let note = if deletion.is_some() {
            "This lists the PDBs of all pools. Unlike a run, this script deletes no pod: if one of \
             them blocks a drain, use oc delete pod yourself."
        } else {
            "This lists the PDBs of all pools. A drain hangs on each that has a pod on its node."
        };
        return Some(RunbookStep::run([sh!("tight_budgets")]).note(note));
    }
    if let Some(ReleasePool { pool, .. }) = call.input() {
        let needs = known.needs.max(rollout_time(&pool, known));
        let checks =
            [require_release(known.release.as_ref()?), sh!("require pool_has_room {}", pool)];
        let mut commands = vec![sh!("await rendered {}", pool)];
        commands.extend(known.before_disruption("NEXT=rest await_clearance", needs, checks));
        commands.extend([unpause(&pool)?, sh!("forget_pause {}", pool)]);
        return Some(
            RunbookStep::run(commands)
                .note("The next step waits for the nodes.")
                .no_way_back(NODES_STAY),
        );
    }
    if let Some(AwaitPool { pool, .. }) = call.input() {
        return Some(
            RunbookStep::wait(sh!("await rendered {}", pool))
                .done(sh!("await pool_updated {}", pool)),
        );
    }
    if let Some(FindRollout { pool, .. }) = call.input() {
        return Some(RunbookStep::run([
            sh!("await rendered {}", pool),
            keep_target(&pool, &known.changes),
        ]));
    }
    if let Some(AwaitRound { seen, .. }) = call.input() {
        return Some(RunbookStep::wait(sh!("await pool_at_rest {}", seen.pool)));
    }
    if call.is::<SettlePool>() {
        let note = "Its last nodes keep the taint UpdateInProgress until it is next unpaused.";
        return Some(RunbookStep::default().note(note));
    }
    let ReturnPool { pool, .. } = call.input()?;
    let step = RunbookStep::run([
        sh!("if holds pool_idle {}; then", pool),
        format!("  {}", unpause(&pool)?),
        sh!("  forget_pause {}", pool),
        sh!("  await pool_updated {}", pool),
        sh!("else"),
        sh!("  stays_paused {}", pool),
        sh!("fi"),
    ]);
    Some(step.back("at any time", pause(&pool)?))
}

/// Notes the target that the pool's gate covers. The gate names a change as it was when the script
/// was printed, so any other asks again.
pub(super) fn keep_target(pool: &PoolName, changes: &[WaitingChange]) -> String {
    match changes.iter().find(|change| change.pool == *pool) {
        Some(change) => sh!("keep target-{} echo {}", pool, change.target),
        None => sh!("keep target-{0} target_of {0}", pool),
    }
}

/// How long the plan expects the rollout of a whole pool to take.
fn rollout_time(pool: &PoolName, known: &KnownSoFar<'_>) -> Duration {
    let time = known.draft.steps().iter().find_map(|timed| {
        let wait: AwaitPool = ActivityUse::of(timed)?.input()?;
        (wait.pool == *pool).then(|| timed.ends.since(timed.begins))
    });
    time.unwrap_or_default()
}

/// One step for each night of a pool. None takes the nodes of a later night.
pub(super) fn rounds(seen: &PoolProgress, known: &KnownSoFar<'_>) -> Vec<RunbookStep> {
    let PoolProgress { pool, target, .. } = seen;
    let needs = known.draft.round_needs(pool).as_secs();
    let roll = |leave: u32, night: usize| {
        let mut commands = Vec::new();
        commands.extend(known.release.as_ref().map(require_release));
        if !target.as_str().is_empty() {
            commands.push(sh!("keep target-{} echo {}", pool, target));
        }
        commands.push(sh!("roll {} {} {} {}", pool, leave, night, needs));
        RunbookStep::run(commands)
            .note("Each round unpauses the pool with `oc patch` until its next nodes are chosen, and pauses it again.")
            .done(sh!("await pool_at_rest {}", pool))
            .no_way_back(NODES_STAY)
    };
    let nights = known.draft.nights_of(pool);
    if nights.is_empty() {
        return vec![roll(0, 1)];
    }
    let mut left: u32 = nights.iter().map(|(_, nodes)| nodes).sum();
    let mut steps = Vec::new();
    for (placement, nodes) in nights {
        left -= nodes;
        steps.push(RunbookStep {
            title: format!("update {nodes} of the nodes of pool {pool}, which leaves {left}"),
            when: known.when(placement.begin_at),
            ..roll(left, known.night_at(placement.begin_at))
        });
    }
    steps
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_gate_covers_only_the_change_that_it_names() {
        let change = json!({
            "pool": "worker", "target": "rendered-worker-a", "nodes": 2, "waiting": 2,
            "reboots": 2, "may_drain": false, "sources": [], "what": [], "is_unread": false,
        });
        let changes: [WaitingChange; 1] = [serde_json::from_value(change).unwrap()];
        for (pool, expected) in [
            ("worker", "keep target-worker echo rendered-worker-a"),
            ("infra", "keep target-infra target_of infra"),
        ] {
            assert_eq!(keep_target(&PoolName::new(pool), &changes), expected);
        }
    }
}
