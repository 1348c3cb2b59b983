//! The cure for what a node shows. The preflight, the waits and the gates all take it from here.
//!
//! A wrong cure costs a night, or a reboot. The force file, for example, helps only where the node's
//! disk differs from its configuration, and to take a MachineConfig back helps only where it does
//! not. So the daemon's reason decides, and a reason that is not known gets no such advice.

use windlass_cluster::shell::quote;
use windlass_cluster::views::{
    Condition, Conditions as _, MachineConfigPool, Node, Status, View as _,
};
use windlass_cluster::{Snapshot, membership};

use super::degraded::is_failing;
use super::nodes::subject;
use super::recorded::SubjectKind;
use super::{Concern, Reason, dead_node_remedy};

const DESIRED_DRAIN: &str = "machineconfiguration.openshift.io/desiredDrain";

const TAKE_BACK: &str = "to take a bad MachineConfig back, follow docs/update/node-config.md";

/// Why the machine-config daemon has degraded a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum DaemonFailure {
    FullDisk,
    Unreconcilable,
    InstalledOtherwise,
    MissingConfig,
    OtherSystem,
    MissingArguments,
    ChangedMode,
    ChangedFile,
    BusyOstree,
    Packages,
    Pull,
    Unwritable,
    Service,
    NoUncordon,
    NoReboot,
    Unknown,
}

/// Words of the daemon's reasons. It wraps one error in another, so the inner ones come first.
/// upstream: daemon-reasons
const REASONS: [(&str, DaemonFailure); 23] = [
    ("no space left on device", DaemonFailure::FullDisk),
    ("can't reconcile config", DaemonFailure::Unreconcilable),
    ("ignition config failed", DaemonFailure::Unreconcilable),
    ("bootstrap generated mc", DaemonFailure::InstalledOtherwise),
    ("openshift.io \"rendered-", DaemonFailure::MissingConfig),
    ("expected target osimageurl", DaemonFailure::OtherSystem),
    ("missing expected kernel", DaemonFailure::MissingArguments),
    ("mode mismatch for file", DaemonFailure::ChangedMode),
    ("content mismatch for file", DaemonFailure::ChangedFile),
    ("could not stat file", DaemonFailure::ChangedFile),
    ("unexpected on-disk state", DaemonFailure::ChangedFile),
    ("transaction in progress", DaemonFailure::BusyOstree),
    ("could not depsolve", DaemonFailure::Packages),
    ("extension package", DaemonFailure::Packages),
    ("failed to update os to", DaemonFailure::Pull),
    ("error pulling", DaemonFailure::Pull),
    ("read-only file system", DaemonFailure::Unwritable),
    ("error enabling units", DaemonFailure::Unwritable),
    ("error disabling unit", DaemonFailure::Unwritable),
    ("update: restarting", DaemonFailure::Service),
    ("update: reloading", DaemonFailure::Service),
    ("failed to uncordon node", DaemonFailure::NoUncordon),
    ("reboot command failed", DaemonFailure::NoReboot),
];

impl DaemonFailure {
    fn of(node: &Node) -> Self {
        let reason = node.config_reason().to_lowercase();
        let known = REASONS.iter().find(|(words, _)| reason.contains(words));
        match known {
            Some((_, failure)) => *failure,
            None if node.config_state() == "Unreconcilable" => Self::Unreconcilable,
            None => Self::Unknown,
        }
    }

    /// Whether it can end once the node is no longer sent to its new configuration.
    fn ends_with_its_change(self) -> bool {
        matches!(
            self,
            Self::Unreconcilable
                | Self::Packages
                | Self::Pull
                | Self::Unwritable
                | Self::Service
                | Self::Unknown
        )
    }
}

/// The cure for the failure that a degraded node's daemon reports.
pub(super) fn daemon_cure(node: &Node) -> String {
    let name = quote(node.name());
    let is_pending = node.has_other_target();
    let on_host =
        |command: &str| format!("`oc -n default debug node/{name} -- chroot /host {command}`");
    let force = format!(
        "which drains and reboots the node at once: {}",
        on_host("touch /run/machine-config-daemon-force")
    );
    let restore = |what: &str| {
        let why = if is_pending { "; its update waits for that, and is not the cause" } else { "" };
        format!(
            "restore {what} on the node{why}; or have the daemon write all files again, {force}"
        )
    };
    let failure = DaemonFailure::of(node);
    let cure = match failure {
        DaemonFailure::FullDisk => format!(
            "free space on the node, and the daemon tries again; {} shows which disk is full",
            on_host("df -h")
        ),
        DaemonFailure::Unreconcilable => {
            "no running node can apply this change, so no retry helps".to_owned()
        }
        DaemonFailure::InstalledOtherwise => "the node was installed with other settings than the \
             cluster has; undo the difference that the file in the reason shows, or replace the node"
            .to_owned(),
        DaemonFailure::MissingConfig => missing_config_cure(node),
        DaemonFailure::OtherSystem => format!(
            "the node has booted another system image; find out why with {}, then have the daemon \
             write the image again, {force}",
            on_host("journalctl -b -1 -u ostree-finalize-staged")
        ),
        DaemonFailure::MissingArguments => format!(
            "add each missing argument with {}, then drain and reboot the node; the force file \
             adds none",
            on_host("rpm-ostree kargs --append=ARGUMENT")
        ),
        DaemonFailure::ChangedMode => restore("the mode of that file"),
        DaemonFailure::ChangedFile => restore("that file or unit"),
        DaemonFailure::BusyOstree => format!(
            "if that transaction hangs, end it with {}, and the daemon tries again",
            on_host("systemctl restart rpm-ostreed")
        ),
        DaemonFailure::Packages => format!(
            "a package does not fit the node's system; see {}, and remove what was layered or \
             overridden by hand",
            on_host("rpm-ostree status")
        ),
        DaemonFailure::Pull => "see that the registry or its mirror has that image, and that the \
             node reaches it, trusts it and may log in; the daemon tries again by itself"
            .to_owned(),
        DaemonFailure::Unwritable => {
            "the node can't take that file or unit, so correct its MachineConfig".to_owned()
        }
        DaemonFailure::Service => format!(
            "see why that service fails (`oc adm node-logs {name} -u SERVICE`), and the daemon \
             tries again"
        ),
        DaemonFailure::NoUncordon => "the machine-config controller has not uncordoned it; see `oc \
             -n openshift-machine-config-operator logs deployment/machine-config-controller`"
            .to_owned(),
        DaemonFailure::NoReboot => {
            "the node has its update, and could not reboot; reboot it by hand".to_owned()
        }
        DaemonFailure::Unknown => format!(
            "repair what the node's daemon reports, and it tries again; its log has more: `oc -n \
             openshift-machine-config-operator get pods --field-selector spec.nodeName={name}`"
        ),
    };
    if is_pending && failure.ends_with_its_change() {
        return format!("{cure}; {TAKE_BACK}");
    }
    cure
}

/// The daemon reads both configurations before it looks for the force file.
fn missing_config_cure(node: &Node) -> String {
    let current = node.current_config();
    if node.config_reason().contains(&format!("\"{current}\"")) {
        return format!(
            "{current} was deleted, and the force file does not help: create it again from a \
             backup, or from /etc/machine-config-daemon/currentconfig on the node; or replace the \
             node"
        );
    }
    format!(
        "it was sent to a configuration that does not exist; send it back to its own: {}",
        send_to(node, current)
    )
}

fn send_to(node: &Node, config: &str) -> String {
    annotate(node, Node::DESIRED_CONFIG, config)
}

fn annotate(node: &Node, key: &str, value: &str) -> String {
    let (name, pair) = (quote(node.name()), quote(format!("{key}={value}")));
    format!("`oc annotate --overwrite node/{name} {pair}`")
}

/// The cure for a node that is not ready, or whose kubelet reports another trouble.
pub fn condition_cure(node: &Node) -> Option<String> {
    let name = quote(node.name());
    let pods = format!("`oc get pods -A --field-selector spec.nodeName={name}`");
    let network = format!("its network plugin does not work; see its pods among {pods}");
    let log = |unit: &str| format!("`oc adm node-logs {name} -u {unit}`");
    let ready = node.condition("Ready");
    let message = ready.map_or("", Condition::whole_message);
    let has = |kind: &str| node.holds(kind).is_some();
    Some(match ready.map(|it| it.status) {
        Some(Status::True) if has("DiskPressure") => {
            "free space in /var on the node; its kubelet notices that within minutes".to_owned()
        }
        Some(Status::True) if has("NetworkUnavailable") => network,
        Some(Status::True) if has("MemoryPressure") || has("PIDPressure") => {
            format!("stop or move what uses the node up; see {pods}")
        }
        Some(Status::True) => return None,
        Some(Status::False) if message.contains("NetworkPluginNotReady") => network,
        Some(Status::False)
            if message.contains("container runtime") || message.contains("PLEG") =>
        {
            format!("its container runtime does not work; see {}", log("crio"))
        }
        Some(Status::False) => format!("its kubelet runs, and says why in {}", log("kubelet")),
        _ => dead_node_remedy(node),
    })
}

/// The way back for a node that is held by a change which its pool no longer has. The pool has
/// neither finished that configuration nor aims at it. upstream: unavailable-node-keeps-change
pub(super) fn way_back(node: &Node, pool: &MachineConfigPool) -> Option<String> {
    let (current, desired) = (node.current_config(), node.desired_config());
    let target = pool.spec.configuration.name.as_str();
    let owner = desired.strip_prefix("rendered-")?.rsplit_once('-')?.0;
    let is_withdrawn =
        owner == pool.name() && desired != target && desired != pool.status.configuration.name;
    // Only a daemon that runs, and has nothing else under way, follows the annotation.
    if !is_withdrawn || node.silence().is_some() || node.is_rebooting() || node.is_draining() {
        return None;
    }
    let withdrawn = format!("{desired}, which pool {owner} has withdrawn");
    if is_failing(node) {
        let helps = current != desired && DaemonFailure::of(node).ends_with_its_change();
        return helps.then(|| {
            format!(
                "it keeps trying {withdrawn}; send it back to its own configuration: {}",
                send_to(node, current)
            )
        });
    }
    let is_held = node.config_state() == "Done" && current == desired && node.unfitness().is_some();
    is_held.then(|| {
        format!(
            "it keeps {withdrawn}, since no pool chooses a node in this state; if that change broke \
             it, send it to the pool's configuration, which drains and reboots it at once: {}",
            send_to(node, target)
        )
    })
}

/// Gives a finding about a node the way back from a withdrawn change, if it needs that.
pub fn offer_way_back(reason: &mut Reason, snapshot: &Snapshot) {
    let name = SubjectKind::Node.name_in(&reason.subject);
    let way = name.and_then(|name| {
        let node = snapshot.nodes.get(name)?;
        let pools = snapshot.pools.values().map(AsRef::as_ref);
        way_back(node, membership(node, pools)?)
    });
    if way.is_some() {
        reason.remedy = way;
    }
}

/// Whether the node is done, and still asks for a drain. Its daemon withdraws that request only
/// before it reports `Done`. upstream: drain-request-stays
pub(crate) fn has_left_drain_request(node: &Node) -> bool {
    node.is_drained_by_operator() && node.config_state() == "Done" && !node.has_other_target()
}

/// Such a request as the reason why a wait can't end, unless someone has lifted its cordon for good.
pub(super) fn left_drain_request(node: &Node) -> Option<Reason> {
    let holds = node.spec.unschedulable || node.has_pending_drain_request();
    (holds && has_left_drain_request(node)).then(|| {
        let what = "is done, but stays cordoned by a drain request that nothing will withdraw";
        let uncordon = format!("uncordon-{}", node.current_config());
        Reason::waiting(subject(node), what)
            .since(node.cordoned_at())
            .graded(Concern::Broken)
            .remedy(format!("withdraw it: {}", annotate(node, DESIRED_DRAIN, &uncordon)))
    })
}

#[cfg(test)]
mod tests;
