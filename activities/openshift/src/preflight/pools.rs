//! Checks of the pools, and of what would hurt nodes whose pool is paused or rebooting.

use std::collections::BTreeSet;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use windlass_cluster::PoolName;
use windlass_cluster::views::{
    Conditions as _, MachineConfigPool, Node, NodeHealthCheck, Status, View,
};
use windlass_common::check::FindingKey;
use windlass_common::condition::health::Bearing;
use windlass_common::condition::recorded::SubjectKind;
use windlass_common::condition::rolled_out_config;
use windlass_common::release::Minor;
use windlass_common::text::plural::count;
use windlass_engine::Timestamp;

use super::{CheckFindings, CheckOutcome, Facts, OptionalRead, Preflight, named};
use crate::deadline::{is_short_lived_and_on_time, synced};
use crate::enforce_pause::POLICIES_SINCE;
use crate::guard::policy::TICKETS;
use crate::guard::urgent::rolls_by_hand;
use crate::guard::{HELD, left_policy};
use crate::machine_health::{can_be_paused, described, is_ours, stays_active};
use crate::node_health::{NodeHealthCheckState, version_among};
use crate::pause::pause_command;
use crate::pool::PoolState;
use crate::rendering::{FailedSettings, WAITS_SINCE, obstacles};

const DAY: Duration = Duration::from_hours(24);
/// Certificates must outlast the pause by this much: rotation itself rolls nodes.
const MARGIN_DAYS: u64 = 7;
/// Warn about certificates that expire sooner than this.
const NOTEWORTHY_DAYS: u64 = 60;
/// The yearly kubelet signer rotates with 73 days left. If paused pools receive the new one, a
/// longer pause is harmless.
const RENEWED_DAYS: u64 = 70;
/// Valid for two months and rotated after one.
const MONTHLY: &str = "csr-signer-signer";

/// The message for a pool manually paused for a half-finished EUS update.
const STAYS: &str = "the run keeps it paused, and asks before it updates its nodes";

/// Whether a preflight's evidence says who has paused a pool. Journals hold that only as text.
pub fn shows_pause(evidence: &str, pool: &PoolName) -> bool {
    let wordings = ["already paused", "paused behind"];
    let mut lines = wordings.iter().map(|it| format!("pool {pool} is {it}"));
    lines.any(|line| evidence.contains(&line))
}

/// Every pool is rolled out or held back on purpose, and not degraded.
pub(super) fn pools(facts: &Facts, plan: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    if !facts.pools.iter().any(|pool| pool.name() == "master") {
        found.block(["there is no pool master".to_owned()]);
    }
    if facts.is_recheck {
        return paused_control_plane(found, facts);
    }
    let states: Vec<PoolState> = facts.pools.iter().map(PoolState::of).collect();
    found.block(crate::max_unavailable::refusals(&plan.max_unavailable, &states));
    let rhel_nodes = super::nodes::left_rhel_nodes(facts, plan);
    let health = plan.health(facts, "pools", &[]);
    for pool in &facts.pools {
        let name = pool.name();
        let key = |symptom| FindingKey::new("pools", SubjectKind::Pool.named(name), symptom);
        let finding = |symptom| health.iter().find(|it| it.key == key(symptom));
        let by = pool.paused_by().map_or_default(|(by, since)| format!(", by {by} since {since}"));
        // A rollout of changes leaves the pause with its owner, so the next plan shows whose it is.
        let is_left = plan.left_paused.iter().any(|left| left.as_str() == name);
        if pool.spec.paused && pool.is_required_for_upgrade() {
            let why = if plan.rolls_changes {
                "the control plane has no rounds; unpause it, which rolls its changes at once"
            } else {
                "the control plane's update would never finish; unpause it when its nodes may reboot"
            };
            found.hold_on(key("paused"), format!("pool {name} is paused: {why}"));
        } else if pool.spec.paused && is_left_behind(pool, facts) {
            found.warn([format!("pool {name} is paused behind the control plane{by}")]);
        } else if pool.spec.paused && is_left && !plan.rolls_changes
            || PoolState::of(pool).is_paused_by_us()
        {
            found.warn([format!(
                "pool {name} is still paused from an earlier run, which this one continues"
            )]);
        } else if pool.spec.paused && plan.rolls_changes {
            let lacks = |node: &&Node| node.desired_config() != pool.spec.configuration.name;
            let has_change = facts.members(pool).iter().any(lacks);
            found.warn(has_change.then(|| format!("pool {name} is already paused{by}")));
        } else if pool.spec.paused {
            let line =
                format!("pool {name} is already paused{by}; perhaps its nodes must not reboot");
            found.block_on([key("paused")], line);
        }
        if !pool.is_observed() {
            found.block([format!(
                "pool {name}: the machine-config operator has not processed its last change yet"
            )]);
        }
        if let Some(degraded) = finding("degraded") {
            found.add_health(degraded.clone());
        }
        let target = &pool.spec.configuration.name;
        let rolled_out = rolled_out_config(pool);
        let rolling = finding("rolling");
        let is_unsettled = rolling.is_some() && pool.says("Updated") != Status::True;
        if !pool.spec.paused && (target != rolled_out || is_unsettled) {
            let updated = pool.status.updated_machine_count;
            let all = pool.status.machine_count;
            let moving =
                format!("pool {name} is moving to {target}: {updated} of {all} nodes updated");
            if rhel_nodes.iter().any(|node| node.pool.as_str() == name) {
                found.warn([format!("{moving}; this run finishes its RHEL nodes")]);
            } else if pool.annotation(HELD).is_some() && !rolls_by_hand(pool) {
                found.block([format!(
                    "pool {name} is not paused, and only an earlier run's admission policy \
                     {TICKETS} holds its nodes; pause it: {}",
                    pause_command(name)
                )]);
            } else if rolling.is_some_and(|it| it.bearing == Bearing::Holds) {
                found.hold_on(key("rolling"), moving);
            } else {
                found.block_on([key("rolling")], moving);
            }
        }
        let nodes = count(usize::try_from(pool.status.machine_count).unwrap_or_default(), "node");
        found.fine.push(format!("pool {name} has {nodes} at {rolled_out}"));
    }
    let has_other_warnings = !found.worrying.is_empty();
    found.warn(left_policy(&facts.pools).map(|policy| {
        format!("the pools are marked for admission policy {policy} of another run")
    }));
    let advice = if !found.blocks() && has_other_warnings {
        STAYS
    } else if !found.blocks() {
        "if that run has ended, an update takes the policy over, and deletes it at its end"
    } else if plan.rolls_changes {
        "let updating pools finish, and repair degraded ones as docs/update/node-config.md says"
    } else {
        "let updating pools finish; if a pool is paused on purpose, accept this check: the run \
         then asks before updating it"
    };
    found.conclude(advice)
}

/// All that is left for an open run. Its health covers pools that roll, and a pool's gate asks
/// about a pause that is not the run's own.
fn paused_control_plane(mut found: CheckFindings, facts: &Facts) -> CheckOutcome {
    for pool in &facts.pools {
        if pool.spec.paused && pool.is_required_for_upgrade() {
            let object = SubjectKind::Pool.named(pool.name());
            let line = format!("{object} is paused: the control plane's update would never finish");
            found.hold_on(FindingKey::new("pools", object, "paused"), line);
            found.only_on(facts.members(pool).into_iter().map(View::name));
        }
    }
    found.conclude("find out why, then unpause it when its nodes may reboot")
}

/// Whether a pool awaits the second half of an update, so unpausing now would cost an extra reboot.
fn is_left_behind(pool: &MachineConfigPool, facts: &Facts) -> bool {
    let control_plane = facts.minor().map(Minor::kubernetes);
    facts.members(pool).iter().any(|node| node.kubelet_minor() < control_plane)
}

/// Why the node controller would choose no node of a pool, without a condition that says so.
fn never_rolls(pool: &MachineConfigPool) -> Option<String> {
    let is_share = |text: &str| text.strip_suffix('%').is_some_and(|it| it.parse::<u32>().is_ok());
    let cause = match &pool.spec.max_unavailable {
        _ if pool.status.machine_count == 0 => return None,
        _ if pool.metadata.deletion_timestamp.is_some() => "it is being deleted".to_owned(),
        Some(IntOrString::String(text)) if !is_share(text) => {
            format!("its maxUnavailable is the text {text:?}; write a number without quotes")
        }
        Some(IntOrString::Int(..0)) => "its maxUnavailable is negative".to_owned(),
        Some(_) | None => return None,
    };
    Some(format!("pool {} updates no node: {cause}", pool.name()))
}

/// The first release whose admission policy makes custom pools inherit from `worker`.
const INHERITS_SINCE: Minor = Minor::new(4, 18);

/// upstream: custom-pool-selector
fn refused_selector(pool: &MachineConfigPool) -> Option<String> {
    const ROLE: &str = "machineconfiguration.openshift.io/role";
    let selector = pool.spec.machine_config_selector.as_ref()?;
    let role = selector.match_labels.get(ROLE).map(String::as_str);
    let inherits = selector.match_expressions.iter().any(|it| {
        let names_worker = it.values.iter().any(|value| value == "worker");
        it.key == ROLE && it.operator == if names_worker { "In" } else { "NotIn" }
    });
    let is_admitted = inherits || matches!(role, Some("master" | "worker" | "arbiter"));
    // An empty selector has a finding of its own.
    (!is_admitted && !selector.is_empty()).then(|| {
        format!(
            "pool {} does not select the role worker, so from {INHERITS_SINCE} the cluster refuses \
             to pause, unpause or update it; add that role to its machineConfigSelector, in one \
             patch with the pause",
            pool.name()
        )
    })
}

/// Every pool gets new configurations, every referenced one exists (F3), and a custom pool with the
/// same sources as `worker` renders the same (F12).
pub(super) fn rendered_configs(facts: &Facts, plan: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    let mut failed: &[FailedSettings] = &[];
    if plan.last_hop() >= WAITS_SINCE {
        failed = facts.failed_settings.all();
        found.unread("KubeletConfigs and ContainerRuntimeConfigs", &facts.failed_settings);
    }
    found.block(facts.pools.iter().flat_map(|pool| obstacles(pool, failed)));
    found.block(facts.outdated_targets.iter().cloned());
    found.block(facts.pools.iter().filter_map(never_rolls));
    if plan.last_hop() >= INHERITS_SINCE {
        found.block(facts.pools.iter().filter_map(refused_selector));
    }
    if let Some(registries) = facts.registries.seen() {
        found.block(registries.rejected(&facts.version, Some(plan.last_hop())));
    }
    found.unread("the registry settings", &facts.registries);
    found.warn(facts.copied_configs.iter().map(|name| {
        format!(
            "MachineConfig {name} is probably a copy of a generated one, and would then stop its \
             pools in the next release; remove its annotation generated-by-controller-version"
        )
    }));
    let needs_repair = found.blocks() || !facts.copied_configs.is_empty();
    let remedy = if needs_repair && plan.rolls_changes {
        "a repair can reboot a pool at once; pause it first, then correct or delete the cause"
    } else if needs_repair {
        "a repair can reboot the pool at once; to choose the time, pause it first (`oc patch \
         mcp/POOL --type=merge -p '{\"spec\":{\"paused\":true}}' --field-manager=admin`), then \
         correct or delete the cause, and update with --accept-check pools"
    } else if facts.unrendered.seen().is_none_or(BTreeSet::is_empty) {
        "move nodes between these pools only when they may reboot"
    } else {
        "have the machine-config operator render them again, or restore them from a backup or \
         another cluster"
    };
    for name in facts.unrendered.seen().into_iter().flatten() {
        let naming = |node: &&Node| node.current_config() == name || node.desired_config() == name;
        let nodes: Vec<&str> = facts.nodes.iter().filter(naming).map(View::name).collect();
        let whose = if nodes.is_empty() { "a pool".to_owned() } else { named(&nodes) };
        let missing = format!("{name} does not exist");
        found.block_as(&missing, format!("{missing} but is used by {whose}"));
    }
    found.unread("rendered configurations", &facts.unrendered);
    if let Some(worker) = facts.pools.iter().find(|pool| pool.name() == "worker") {
        let custom = facts.pools.iter().filter(|pool| !matches!(pool.name(), "master" | "worker"));
        let same = custom
            .filter(|pool| pool.spec.configuration.source == worker.spec.configuration.source);
        let differing = same.filter(|pool| {
            !worker.spec.configuration.source.is_empty() && contents(pool) != contents(worker)
        });
        found.warn(differing.map(|pool| {
            let name = pool.name();
            format!(
                "pool {name} has the same machine configs as worker but renders differently: a \
                 node that moves between them reboots"
            )
        }));
    }
    found.fine("all that are in use exist");
    found.conclude(remedy)
}

/// The content hash at the end of a rendered config's name.
fn contents(pool: &MachineConfigPool) -> &str {
    pool.spec.configuration.name.rsplit('-').next().unwrap_or_default()
}

/// Which machine and node health checks the run will pause.
pub(super) fn health_checks(facts: &Facts, _: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    let mut remedy = "let a remediation finish; if a pause was forgotten, remove it once its nodes \
         are healthy (annotation cluster.x-k8s.io/paused, spec.pauseRequests)";
    for check in facts.health_checks.iter().filter(|it| can_be_paused(it)) {
        let check = described(check);
        let name = format!("machine health check {}", check.name);
        match check.paused {
            None => found.fine(format!("{name} will be paused and resumed")),
            Some(by) if is_ours(&by) => found.warn([format!("{name} is still paused by run {by}")]),
            Some(by) if by.is_empty() => {
                found.warn([format!("{name} is already paused and stays paused")]);
            }
            Some(by) => found.warn([format!("{name} is paused by {by} and stays paused")]),
        }
    }
    let operator = version_among(facts.installed.all());
    for check in facts.all::<NodeHealthCheck>() {
        let state = NodeHealthCheckState::of(check, operator.as_ref());
        let name = format!("node health check {}", state.name);
        let requests = state.pause_requests.join(", ");
        match check.status.phase.as_str() {
            "Remediating" => found.block([format!("{name} is remediating a node")]),
            _ if state.is_paused_by_us() => {
                found.warn([format!("{name} is still paused by an earlier run: {requests}")]);
            }
            _ if !state.pause_requests.is_empty() => {
                found.warn([format!("{name} is already paused: {requests}")]);
            }
            _ if state.spares_updates => {
                found.fine(format!("{name} ignores nodes that are being updated"));
            }
            _ => found.fine(format!("{name} will be paused and resumed")),
        }
    }
    if found.fine.is_empty() {
        found.fine.push("there is none that needs a pause".to_owned());
    }
    for check in facts.health_checks.iter().filter(|it| !can_be_paused(it)) {
        if found.worrying.is_empty() && !found.blocks() {
            remedy = "see that workers reboot in less time, or can be replaced without loss";
        }
        found.warn([stays_active(check)]);
    }
    found.conclude(remedy)
}

/// Signers outlast the pool pause (F5, F9). Each rotates long before expiry, so one near expiry
/// failed to rotate. A pool's `status.certExpirys` is ignored: it lists what kubelets trust, mostly
/// rotated every few weeks, and exists only in releases where nodes get new signers without a
/// rollout.
pub(super) fn certificates(facts: &Facts, plan: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    let mut needed = u64::from(plan.pause_days) + MARGIN_DAYS;
    if synced(&facts.version) {
        needed = needed.min(RENEWED_DAYS);
    }
    let mut soonest: Option<u64> = None;
    for signer in &facts.signers {
        let name = signer.name();
        let Some(ends) = signer.not_after() else {
            continue;
        };
        if is_short_lived_and_on_time(signer, facts.now) {
            found.fine(format!("signer {name} is the installer's, and is replaced by itself"));
            continue;
        }
        let at = Timestamp::from(ends);
        let date = ends.format("%Y-%m-%d");
        let days = at.since(facts.now).as_secs() / DAY.as_secs();
        soonest = Some(soonest.map_or(days, |soonest| soonest.min(days)));
        if at <= facts.now {
            found.block([format!("signer {name} expired on {date}")]);
            continue;
        }
        let text = format!("signer {name} expires in {days} days, on {date}");
        match days {
            days if name == MONTHLY => {
                found.warn((days < MARGIN_DAYS).then(|| format!("{text}; its renewal is overdue")));
            }
            days if days < needed => {
                found
                    .block([format!("{text}; pools may stay paused for {} days", plan.pause_days)]);
            }
            days if days < NOTEWORTHY_DAYS => found.warn([text]),
            _ => {}
        }
    }
    match soonest {
        Some(days) => {
            found.fine(format!(
                "the first one expires in {days} days; pools may stay paused for {} days",
                plan.pause_days
            ));
        }
        None => found.unknown(
            "no signer with an expiry date was found",
            "check `oc get secret -n openshift-kube-apiserver-operator -o yaml`",
        ),
    }
    found.conclude(
        "a signer renews itself at 80% of its lifetime; if that is past, see `oc get co \
         kube-apiserver kube-controller-manager`; otherwise wait for it, or plan a shorter pause \
         (--pause-days)",
    )
}

/// The cluster serves admission policies, now or after a hop.
pub(super) fn enforce_pause(facts: &Facts, plan: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    if facts.policies == OptionalRead::Absent {
        let is_older = facts.minor().is_some_and(|here| here < POLICIES_SINCE);
        if is_older && plan.last_hop() >= POLICIES_SINCE {
            found.warn([format!(
                "the pause is enforced only once the control plane runs {POLICIES_SINCE}; until \
                 then it is only watched"
            )]);
        } else {
            found.block([format!(
                "the cluster does not serve ValidatingAdmissionPolicy, which needs {POLICIES_SINCE} \
                 or later"
            )]);
        }
    }
    found.unread("the admission policies", &facts.policies);
    found.fine("the cluster serves admission policies");
    found.conclude(
        "keep other tools from unpausing the pools; if this blocks, leave out --enforce-pause",
    )
}
