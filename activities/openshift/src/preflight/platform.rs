//! Platform-wide checks: version, operators and acknowledgements.

use std::time::Duration;

use windlass_cluster::views::{Conditions as _, HistoryState, Node, Status, View as _, timestamp};
use windlass_common::check::FindingKey;
use windlass_common::condition::health::Bearing;
use windlass_common::condition::health::echoes_operators;
use windlass_common::condition::operator_troubles;
use windlass_common::condition::recorded::SubjectKind;
use windlass_common::release::Minor;
use windlass_common::undone::owns;

use super::{CheckFindings, CheckOutcome, Facts, Preflight};
use crate::admin_ack::open_gates;
use crate::pending::open_request;

/// Windows, deadlines and certificates depend on both clocks; more skew needs attention.
const SKEW_LIMIT: Duration = Duration::from_secs(60);

/// Allows three attempts to fetch a release, during which the version operator says nothing.
const PICKUP_LIMIT: Duration = Duration::from_mins(15);

/// The oldest release whose behaviour windlass knows.
pub const OLDEST: Minor = Minor::new(4, 12);

/// Removed network plugins, each with the first minor release without it.
const GONE_PLUGINS: [(&str, Minor); 2] =
    [("Kuryr", Minor::new(4, 15)), ("OpenShiftSDN", Minor::new(4, 17))];

/// The first minor release without this network plugin, if there is one.
pub fn first_release_without(plugin: &str) -> Option<Minor> {
    let gone = GONE_PLUGINS.iter().find(|(name, _)| *name == plugin);
    gone.map(|(_, minor)| *minor)
}

/// The procedure fits the cluster: the hops follow its release, it runs its own control plane, and
/// its network plugin stays supported.
pub(super) fn platform(facts: &Facts, plan: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    let ways = plan.minors();
    let here = facts.minor();
    found.block(here.filter(|here| *here < OLDEST).map(|here| {
        format!(
            "{here} is not supported: update the cluster to {OLDEST} with `oc adm upgrade` first"
        )
    }));
    found.warn(plan.last_hop().unknown_warning());
    let mut last = here;
    for hop in &ways {
        let follows = last.is_none_or(|last| *hop == last || *hop == last.next());
        found.block((!follows).then(|| {
            format!("{hop} does not follow {}", last.map_or_default(|last| last.to_string()))
        }));
        last = Some(*hop);
    }
    let platform = facts.platform.seen();
    if facts.is_hosted() {
        found.block([
            "the control plane is hosted outside this cluster: run hosted-update on its \
             management cluster, or use its provider's tools"
                .to_owned(),
        ]);
    }
    let plugin =
        facts.network.seen().map_or_default(|network| network.status.network_type.as_str());
    let gone = first_release_without(plugin).filter(|minor| plan.last_hop() >= *minor);
    found.block(gone.map(|minor| {
        format!("network plugin {plugin} is removed in {minor}: migrate to OVNKubernetes first")
    }));
    found.unread("the platform", &facts.platform);
    found.unread("the network", &facts.network);
    let mut path: Vec<String> = here.iter().chain(&ways).map(Minor::to_string).collect();
    path.dedup();
    let kind = platform
        .map(|platform| platform.status.platform_status.kind.as_str())
        .filter(|kind| !kind.is_empty());
    let on = kind.map_or_default(|kind| format!(" on {kind}"));
    found.fine(match path.as_slice() {
        [minor] => format!("a patch release of {minor}{on}"),
        _ => format!("{}{on}", path.join(" → ")),
    });
    if gone.is_some() {
        return found.conclude(&format!(
            "`windlass plan eus-update --to {}` shows the runs that lead there, in the best order",
            plan.last_hop()
        ));
    }
    found.conclude("do what the finding says, or choose another workflow or target (--to)")
}

/// No update is in progress, failed or rejected.
pub(super) fn version(facts: &Facts, plan: &Preflight) -> CheckOutcome {
    let version = &facts.version;
    let mut found = CheckFindings::default();
    match version.status.history.first() {
        Some(head) if head.state == HistoryState::Completed => {
            found.fine.push(format!("{} is installed", head.version));
        }
        Some(head) if version.status.history.len() > 1 => {
            found.block([format!("the update to {} is not finished", head.version)]);
        }
        Some(_) | None => found.block(["the installation is not finished".to_owned()]),
    }
    // Then their own findings decide. Every recheck judges them, with the cluster's health.
    let judges_operators = facts.is_recheck || !facts.operators.is_empty();
    for kind in ["Progressing", "Failing", "Invalid"] {
        let Some(condition) = version.holds(kind) else {
            continue;
        };
        let line = format!("{kind}: {}", condition.explanation());
        if facts.is_updating() || kind == "Invalid" {
            found.block_as(kind, line);
        } else if kind == "Failing" && echoes_operators(condition) && judges_operators {
            found.warn([line]);
        } else {
            let key = FindingKey::new("version", "the cluster version", &kind.to_lowercase());
            found.hold_on(key, line);
        }
    }
    if let Some(refused) =
        version.condition("ReleaseAccepted").filter(|accepted| accepted.status == Status::False)
    {
        let text = format!(
            "the last requested update was rejected: {}; `oc adm upgrade --clear` withdraws it",
            refused.explanation()
        );
        // It would start as soon as the run gives the pending acknowledgement, and a run that
        // requests no release of its own does not replace it.
        if plan.leaves_minor(facts) || plan.releases.is_empty() {
            let asked = version.spec.desired_update.as_ref();
            let asked = asked.map(|it| format!("{} {}", it.version, it.image));
            let request = format!("rejected request {}", asked.unwrap_or_default());
            found.block_as(&request, text);
        } else {
            found.warn([text]);
        }
    } else {
        found.block(open_request(version));
    }
    found.conclude(version_remedy(facts))
}

/// Advises waiting only where the objects allow that the version operator is at work.
fn version_remedy(facts: &Facts) -> &'static str {
    let version = &facts.version;
    let accepted = version.condition("ReleaseAccepted");
    if accepted.is_some_and(|it| it.status == Status::False) {
        return "unless the rejection names a backup that is in progress, fix its cause or withdraw \
                the request";
    }
    if version.holds("Failing").is_some() || version.holds("Invalid").is_some() {
        return "see `oc adm upgrade`, and repair what it names; waiting does not end an error \
                that lasts";
    }
    if open_request(version).is_none() {
        return "wait until `oc adm upgrade` shows no update in progress and no error";
    }
    // The entry has the time of its manager's last write, so the request is at least that old.
    let entries = version.metadata.managed_fields.iter().flatten();
    let owners = entries.filter(|entry| owns(entry, "/f:spec/f:desiredUpdate"));
    let requested_at = owners.filter_map(|entry| entry.time.as_ref()).max();
    if requested_at.is_some_and(|at| timestamp(at).plus(PICKUP_LIMIT) <= facts.now) {
        return "the version operator has not picked up the request for over 15 minutes: see `oc -n \
                openshift-cluster-version get pods,events`, or withdraw it with `oc adm upgrade \
                --clear`";
    }
    "wait until `oc adm upgrade` shows that the update has ended; if it has not started 15 minutes \
     after the request, see `oc -n openshift-cluster-version get pods,events`"
}

/// Acknowledgements required before the next minor release.
pub(super) fn acknowledgements(facts: &Facts, plan: &Preflight) -> CheckOutcome {
    let gates = open_gates(&facts.version, &facts.gates, &facts.acks);
    let mut found = CheckFindings::default();
    if plan.leaves_minor(facts) {
        found.warn(gates.missing.iter().map(|gate| format!("{}: {}", gate.key, gate.text)));
        found.fine(format!("{} given, none missing for this release", gates.acknowledged.len()));
    } else {
        found.fine("a patch release needs none");
    }
    found.conclude(
        "check what the text asks for; the run has you confirm each one before the update that \
         needs it",
    )
}

/// Every operator is available, not degraded and not progressing.
pub(super) fn operators(facts: &Facts, plan: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    // A node that is down degrades some operators, and one acceptance covers both.
    let mut down = Vec::new();
    if plan.accepted_checks.iter().any(|it| it.check == "nodes") {
        down.extend(facts.nodes.iter().map(Node::name));
    }
    let rhel_nodes = super::nodes::left_rhel_nodes(facts, plan);
    let repairs_node = rhel_nodes.iter().any(|node| node.is_down);
    for mut finding in plan.health(facts, "operators", &down) {
        if repairs_node && finding.may_echo_dead_node() {
            finding.bearing = Bearing::Passes;
        }
        found.add_health(finding);
    }
    // No step waits for the operators of other products.
    let snapshot = facts.snapshot_without_nodes();
    for operator in &facts.operators {
        if snapshot.release_operators().any(|it| it.name() == operator.name()) {
            continue;
        }
        let troubles =
            operator_troubles(operator, facts.now).into_iter().map(|trouble| trouble.to_string());
        if operator.says("Available") == Status::True && operator.says("Degraded") == Status::False
        {
            found.warn(troubles);
        } else {
            let object = SubjectKind::Operator.named(operator.name());
            for line in troubles {
                found.block_on([FindingKey::new("operators", &object, "unhealthy")], line);
            }
        }
    }
    found.fine.push(format!(
        "{} operators are available, not degraded and not progressing",
        facts.operators.len()
    ));
    found.conclude("wait for these operators, or fix them first (`oc get clusteroperators`)")
}

/// Our clock and the cluster's agree.
pub(super) fn clock(facts: &Facts, _: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    let seconds = facts.clock_skew.as_secs();
    if facts.clock_skew > SKEW_LIMIT {
        found
            .worrying
            .push(format!("this machine's clock and the cluster's are {seconds} s apart"));
    }
    found.fine.push(format!("{seconds} s apart"));
    found.conclude("synchronise this machine's clock: maintenance windows depend on it")
}
