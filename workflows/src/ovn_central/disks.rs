//! The database files on a node's disk. Those of an earlier membership keep it from joining.

use std::net::IpAddr;
use std::time::Duration;

use parking_lot::MutexGuard;
use windlass_activities::gone::GoneNode;
use windlass_activities::ovn_central::Database;
use windlass_activities::ovn_central::check::Leaving;
use windlass_activities::ovn_central::directory::{
    DatabaseDirectory, DirectoryFound, DirectoryMoved, FindDiskLoginProblem, LookAtDirectory,
    MoveDirectoryAside, SweepHostPods,
};
use windlass_activities::text::recorded::revert_by_hand;
use windlass_cluster::NodeName;
use windlass_cluster::hosts::HostAccess;
use windlass_engine::{Timestamp, WorkflowError, WorkflowResult};

use super::central::Central;
use crate::patch::Patch;
use crate::run::{Change, Rank, Reverted};

/// The key that records the pods that reach disks.
const HOST_PODS: &str = "host-pods";

#[derive(Clone)]
pub(super) struct Host {
    pub(super) node: NodeName,
    pub(super) address: IpAddr,
}

/// A look at the joining node holds for as long as other checks do.
const LOOK_HOLDS: Duration = Duration::from_mins(15);

/// The last look at the disk and the Raft ports of the node that joins.
#[derive(Clone)]
pub(super) struct JoiningLook {
    host: Host,
    at: Timestamp,
    /// Whether the run moves that node's databases aside anyway.
    is_moved: bool,
}

impl Central<'_> {
    /// Repeats [`Self::check_joining_node`] after a wait, and asks where that would fail. It may need
    /// a pod, so it is no part of the recheck by day, which only reads.
    pub(super) async fn check_joining_node_again(&self) -> WorkflowResult<()> {
        let run = self.run;
        let last = self.joining_look().clone();
        let Some(JoiningLook { host, at, is_moved }) = last else {
            return Ok(());
        };
        if run.now().since(at) <= LOOK_HOLDS || !run.patched_onward(Patch::DisruptionsRecheck) {
            return Ok(());
        }
        let node = &host.node;
        loop {
            let stale = self.inspect(&host).await?.stale;
            if stale.is_empty() || is_moved {
                break;
            }
            if self.settings.move_stale {
                self.move_files_aside(&host).await?;
                break;
            }
            let question = format!(
                "Check {node} again? It now has databases of an earlier membership in {}: {}. A \
                 member that starts with them can't join.\nMove them aside, then approve. \
                 Rejecting ends the run; no member was changed.",
                self.directory().unwrap_or_default(),
                stale.join(", ")
            );
            // The gate `retry-look-NODE` opens when a node that joins has databases of an earlier membership.
            run.ask(format!("retry-look-{node}"), question).await?;
        }
        self.note_look(&host, is_moved);
        Ok(())
    }

    fn note_look(&self, host: &Host, is_moved: bool) {
        *self.joining_look() =
            Some(JoiningLook { host: host.clone(), at: self.run.now(), is_moved });
    }

    /// Never held across an await.
    fn joining_look(&self) -> MutexGuard<'_, Option<JoiningLook>> {
        self.last_look.lock()
    }

    /// Closed Raft ports stop the run. So do old files, unless it may move them. Returns whether
    /// they are still to be moved, once the window opens.
    pub(super) async fn check_joining_node(&self, host: &Host) -> WorkflowResult<bool> {
        let run = self.run;
        let node = &host.node;
        // A node that replaces itself gives up its database files when it leaves.
        if self.found.all_leaving().any(|old| old.node == *node) {
            if run.patched(Patch::RaftPorts) {
                self.inspect(host).await?;
            }
            self.note_look(host, true);
            return Ok(false);
        }
        let found = self.inspect(host).await?;
        self.note_look(host, false);
        if found.stale.is_empty() {
            return Ok(false);
        }
        if self.settings.move_stale {
            if self.settings.windows.is_some() && run.patched(Patch::WindowBeforeFirstChange) {
                self.note_look(host, true);
                return Ok(true);
            }
            return self.move_files_aside(host).await.map(|()| false);
        }
        let directory = self.directory().unwrap_or_default();
        let owner = if found.belongs_to.is_empty() {
            String::new()
        } else {
            format!(" (of {})", found.belongs_to.join(", "))
        };
        Err(WorkflowError::Failed(format!(
            "{node} has databases of an earlier membership in {directory}: {}{owner}. A member \
             that starts with them can't join. Plan again with --move-stale to have them moved \
             aside, or move them by hand. Nothing was changed",
            found.stale.join(", "),
        )))
    }

    async fn inspect(&self, host: &Host) -> WorkflowResult<DirectoryFound> {
        let run = self.run;
        let node = &host.node;
        run.status(format!("checking the disk of {node} for old databases"));
        let mut peers = Vec::new();
        if run.patched(Patch::RaftPorts) {
            peers = self.peers_at_join();
        }
        let look = run.step(LookAtDirectory {
            node: node.clone(),
            address: host.address,
            access: self.reach_disks()?,
            namespace: self.found.namespace(),
            directory: self.directory(),
            peers,
        });
        let found = look.or_ask(format!("look-{node}")).await?;
        if let Some(why) = &found.untested {
            run.add_evidence(format!("the Raft ports were not checked from {node}: {why}"));
        }
        Ok(found)
    }

    /// Returns a warning if ssh does not reach the member that leaves. The run first needs that
    /// login after the kicks, when it is too late to choose another way.
    pub(super) async fn try_login(&self, old: &Leaving) -> WorkflowResult<Option<String>> {
        let Some(HostAccess::Ssh { user }) = &self.settings.access else {
            return Ok(None);
        };
        if !self.run.patched(Patch::LeavingLoginIsTried) {
            return Ok(None);
        }
        let node = &old.node;
        let find = self.run.step(FindDiskLoginProblem {
            node: node.clone(),
            address: old.address,
            user: user.clone(),
        });
        let problem = find.or_ask(format!("login-{node}")).await?;
        Ok(problem.map(|why| {
            format!(
                "ssh does not reach {node}: {why}. Fix that before you approve, or the run will \
                 stop after the removal, when it moves that node's databases aside"
            )
        }))
    }

    /// The run goes on without a machine that is out of reach, and its result names the files.
    /// If that machine is to join again, its disk is checked first.
    pub(super) async fn move_files_of_former_member(
        &mut self,
        old: &Leaving,
    ) -> WorkflowResult<()> {
        let node = old.node.clone();
        let address = old.address;
        let host = Host { node, address };
        // Pods can't reach a machine that is not a node.
        let moved = if old.gone && matches!(self.access(), HostAccess::Pod { .. }) {
            DirectoryMoved { is_gone: true, ..DirectoryMoved::default() }
        } else if self.wanted.add.as_ref() == Some(&old.node) {
            self.move_files_or_ask(&host).await?
        } else {
            self.try_to_move_files(&host).await?
        };
        let directory = self.directory().unwrap_or_default();
        if moved.is_gone {
            self.run.add_evidence(format!(
                "{address} is no longer a node: the files in {directory} on its disk were left \
                 there"
            ));
            if let Some(leaving) = &mut self.found.leaving {
                leaving.gone = true;
            }
        }
        let own = describe_left_files(&host, &moved, &directory);
        let along = self.found.along.iter().map(|other| {
            let cause = format!("{} is no longer a node", other.address);
            files_stay(&cause, &directory)
        });
        self.left_files = own.into_iter().chain(along).collect();
        Ok(())
    }

    /// For the node that joins. Without it, no member may leave.
    pub(super) async fn move_files_aside(&self, host: &Host) -> WorkflowResult<()> {
        if !self.move_files_or_ask(host).await?.is_gone {
            return Ok(());
        }
        Err(WorkflowError::Failed(format!(
            "{}, so it can't join; plan again with another node",
            GoneNode::new(&host.node)
        )))
    }

    /// A node that is to join must not keep old databases, because it would start with them.
    async fn move_files_or_ask(&self, host: &Host) -> WorkflowResult<DirectoryMoved> {
        loop {
            let moved = self.try_to_move_files(host).await?;
            let Some(cause) = &moved.out_of_reach else {
                return Ok(moved);
            };
            let question = format!(
                "Try this step again? It can't move the old databases aside: {cause}, and can't \
                 join with them.\nBring the node back, then approve. Rejecting ends the run; then \
                 add another node with `windlass start ovn-central-add --node NODE`."
            );
            let gate = format!("retry-directory-{}", host.node);
            // The gate `retry-directory-NODE` opens when a node's old databases can't be moved aside.
            self.run.ask(gate, question).await?;
        }
    }

    async fn try_to_move_files(&self, host: &Host) -> WorkflowResult<DirectoryMoved> {
        let run = self.run;
        let node = &host.node;
        run.status(format!("moving the databases on {node} aside"));
        let aside = run.step(MoveDirectoryAside {
            node: node.clone(),
            address: host.address,
            access: self.reach_disks()?,
            marker: run.run_id().to_string(),
            namespace: self.found.namespace(),
            directory: self.directory(),
        });
        let moved = aside.or_ask(format!("directory-{node}")).await?;
        if let Some(to) = &moved.to {
            run.add_evidence(format!("the databases of {node} were moved to {to} on its disk"));
        }
        Ok(moved)
    }

    /// Records that pods may exist, before the first is created. Every ending deletes them.
    fn reach_disks(&self) -> WorkflowResult<HostAccess> {
        let access = self.access();
        let namespace = self.found.namespace();
        if matches!(access, HostAccess::Pod { .. }) && self.run.pending(Rank::HostPods).is_empty() {
            let text = revert_by_hand(
                format!(
                    "pods windlass-host-… in {namespace} read the disks of nodes, each for one \
                     step"
                ),
                "delete them",
                format!(
                    "kubectl delete pod -n {namespace} -l app.kubernetes.io/managed-by=windlass"
                ),
            );
            let change = Change::new(HOST_PODS, text, Rank::HostPods);
            self.run.change(change, |run| async move {
                let sweep = run.step(SweepHostPods { namespace });
                sweep.or_ask(HOST_PODS).await.map(|_| Reverted::Done)
            })?;
        }
        Ok(access)
    }

    fn access(&self) -> HostAccess {
        let image = self.found.central.image.clone();
        self.settings.access.clone().unwrap_or(HostAccess::Pod { image })
    }

    fn directory(&self) -> Option<DatabaseDirectory> {
        Some(self.found.installation.as_ref()?.directory.clone())
    }
}

/// `None` if the former member's machine has no databases in their directory any more.
fn describe_left_files(
    host: &Host,
    moved: &DirectoryMoved,
    directory: &DatabaseDirectory,
) -> Option<String> {
    let Host { node, address } = host;
    if moved.is_gone {
        let cause = format!("{address} is no longer a node");
        return Some(files_stay(&cause, directory));
    }
    if moved.is_assumed {
        return Some(format!(
            "this run did not move {directory} on {node}; unless you have moved its databases, \
             do so before that node joins again"
        ));
    }
    Some(files_stay(moved.out_of_reach.as_ref()?, directory))
}

fn files_stay(cause: &str, directory: &DatabaseDirectory) -> String {
    let [northbound, southbound] = Database::BOTH.map(Database::file);
    format!(
        "{cause}, so {northbound} and {southbound} stay in {directory} on that machine; move that \
         directory aside before it joins again"
    )
}
