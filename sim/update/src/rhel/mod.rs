//! RHEL workers as Ansible sees them: an inventory, and the runs of the vendor's playbook.

mod ansible;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chrono::{DateTime, Utc};
use parking_lot::{Mutex, MutexGuard};
use windlass_sim_common::api::ApiService;
use windlass_sim_common::machine_daemon::Units;
use windlass_sim_common::store::Store;
use windlass_sim_common::store::resources::NODES;
use windlass_sim_common::world::json::{annotate, name};
use windlass_sim_common::world::rhel::is_rhel;

use ansible::{AdHoc, Play, PlaybookProgram};

/// The annotation of a RHEL node that runs the playbook on it when it is set to `run`. It then
/// reads `running`, and in the end `succeeded`, `unreachable`, or `failed: ` and the cause.
pub const PLAYBOOK: &str = "sim.windlass.dev/playbook";
pub(crate) const RUN: &str = "run";

/// The group that the playbook works on.
const WORKERS: &str = "workers";
const DOMAIN: &str = ".harbour.example.com";

/// How a run of the playbook goes wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlaybookFault {
    /// SSH fails before the first task.
    Unreachable,
    /// `become` also applies to the first `oc`, which is delegated to a machine without `sudo`.
    LocalBecome,
    /// It succeeds without any work.
    SkipsWork,
    /// The installation fails, after the drain.
    Packages,
    /// The new kubelet starts as soon as it is installed, minutes before the reboot.
    EarlyKubelet,
    /// The same, and then the pull of the daemon's image fails.
    Pull,
    /// The host reboots, and its kubelet does not start until the next run.
    Ready,
    /// The last hook fails, after the uncordon.
    PostHook,
}

/// A run of the playbook on one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlaybookRun {
    pub node: String,
    pub began: DateTime<Utc>,
    /// `None` while it runs.
    pub exit: Option<i32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PlaybookEnd {
    Succeeded,
    Failed(&'static str),
    Unreachable,
}

impl PlaybookEnd {
    fn exit_code(self) -> i32 {
        match self {
            Self::Succeeded => 0,
            Self::Failed(_) => 2,
            Self::Unreachable => 4,
        }
    }
}

/// The cluster's RHEL hosts, named by their nodes. Clones share them.
#[derive(Clone, Debug)]
pub struct RhelHosts {
    store: Store,
    units: Arc<Units>,
    state: Arc<Mutex<RhelState>>,
}

#[derive(Debug, Default)]
struct RhelState {
    /// The nodes that are not in `workers`, with their group if the inventory has them.
    elsewhere: BTreeMap<String, Option<String>>,
    /// The nodes whose repositories have no newer minor release.
    withheld: BTreeSet<String>,
    faults: Vec<(String, PlaybookFault)>,
    refuses_local_become: bool,
    runs: Vec<PlaybookRun>,
    /// The `ansible-playbook` processes that have not ended.
    plays: Vec<Play>,
}

impl RhelHosts {
    pub fn install(service: &ApiService, units: Arc<Units>) -> Self {
        let hosts = Self { store: service.store().clone(), units, state: Arc::default() };
        let outside = service.outside();
        outside.play("ansible", Arc::new(AdHoc(hosts.clone())));
        outside.play("ansible-playbook", Arc::new(PlaybookProgram(hosts.clone())));
        hosts
    }

    /// Makes a run on this node fail. Each call is for one more run.
    pub fn fail_next(&self, node: &str, fault: PlaybookFault) {
        self.state().faults.push((node.to_owned(), fault));
    }

    /// Makes each task fail that is delegated to localhost, as `ansible_become` under `[all:vars]`
    /// does without `sudo` there.
    pub fn refuse_local_become(&self, refuses: bool) {
        self.state().refuses_local_become = refuses;
    }

    pub fn move_to_group(&self, node: &str, group: &str) {
        let mut state = self.state();
        state.elsewhere.remove(node);
        if group != WORKERS {
            let group = Some(group.to_owned());
            state.elsewhere.insert(node.to_owned(), group);
        }
    }

    /// Takes a node out of the inventory.
    pub fn forget(&self, node: &str) {
        self.state().elsewhere.insert(node.to_owned(), None);
    }

    /// Leaves only the node's own minor release in its repositories.
    pub fn withhold_packages(&self, node: &str) {
        self.state().withheld.insert(node.to_owned());
    }

    /// Undoes [`RhelHosts::withhold_packages`].
    pub fn offer_packages(&self, node: &str) {
        self.state().withheld.remove(node);
    }

    /// Every run so far, oldest first.
    pub fn runs(&self) -> Vec<PlaybookRun> {
        self.state().runs.clone()
    }

    pub(crate) fn lacks_packages(&self, node: &str) -> bool {
        self.state().withheld.contains(node)
    }

    /// Records the start of a run, and returns its fault.
    pub(crate) fn begin(&self, node: &str) -> Option<PlaybookFault> {
        let mut state = self.state();
        state.runs.push(PlaybookRun {
            node: node.to_owned(),
            began: self.store.clock().now(),
            exit: None,
        });
        if state.refuses_local_become {
            return Some(PlaybookFault::LocalBecome);
        }
        let index = state.faults.iter().position(|(of, _)| of == node)?;
        Some(state.faults.remove(index).1)
    }

    pub(crate) fn finish(&self, node: &str, end: PlaybookEnd) {
        self.show(
            node,
            &match end {
                PlaybookEnd::Succeeded => "succeeded".to_owned(),
                PlaybookEnd::Failed(why) => format!("failed: {why}"),
                PlaybookEnd::Unreachable => "unreachable".to_owned(),
            },
        );
        let mut state = self.state();
        for run in state.runs.iter_mut().filter(|run| run.node == node) {
            run.exit.get_or_insert(end.exit_code());
        }
        state.plays.retain_mut(|play| play.goes_on(self, node, end));
    }

    pub(crate) fn show(&self, node: &str, value: &str) {
        let change = |node: &mut _| annotate(node, PLAYBOOK, value);
        if let Err(error) = self.store.modify(&NODES, None, node, change) {
            tracing::debug!(%error, "the node of a playbook is gone");
        }
    }

    /// Each node in the inventory, and whether it is in `workers`.
    fn inventory(&self) -> Vec<(String, bool)> {
        let nodes = self.store.list(&NODES);
        let state = self.state();
        nodes
            .iter()
            .filter(|node| is_rhel(node))
            .filter_map(|node| match state.elsewhere.get(name(node)) {
                Some(None) => None,
                group => Some((name(node).to_owned(), group.is_none())),
            })
            .collect()
    }

    fn state(&self) -> MutexGuard<'_, RhelState> {
        self.state.lock()
    }
}
