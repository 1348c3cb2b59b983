use std::fmt::Display;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use windlass_cluster::exec::CommandEffect;
use windlass_cluster::hosts::HostAccess;
use windlass_cluster::shell::quote;
use windlass_cluster::views::Node;
use windlass_cluster::{Cluster, NodeName};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, slow,
};
use windlass_common::rbac::Permission;
use windlass_common::silent::SilentNode;
use windlass_engine::{ActivityContext, ActivityError};

use super::DatabaseDirectory;
use super::host::HostDisk;
use super::location::DiskLocation;
use super::pod::IfSilent;
use crate::central::permitted;
use crate::rbac::{REACH_DISK, READ_CENTRAL};
use crate::silence::describe_unready;
use crate::{CentralPod, DisruptiveAction, ExactRequests, OvnNamespace};

/// Moves the database directory aside on a node that has left both databases. If the node is
/// silent, or is not ready and the move fails, the files stay and the result says so.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MoveDirectoryAside {
    pub node: NodeName,
    /// Its address, which must be in neither database.
    pub address: IpAddr,
    pub access: HostAccess,
    /// The new name's suffix: run and step, so a retry is recognized.
    pub marker: String,
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub namespace: OvnNamespace,
    /// The planned directory, if recorded. The Deployment is authoritative.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub directory: Option<DatabaseDirectory>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct DirectoryMoved {
    /// The new path; `None` if there was nothing to move.
    pub to: Option<String>,
    pub already: bool,
    /// The node is gone and its disk out of reach, so the files stay.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_gone: bool,
    /// Why the disk of a node that exists is out of reach, so that the files stay.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub out_of_reach: Option<String>,
    /// The step was skipped or marked done, so the files may still be there.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_assumed: bool,
}

impl DirectoryMoved {
    fn out_of_reach(why: String) -> Self {
        Self { out_of_reach: Some(why), ..Self::default() }
    }
}

impl ClusterActivity for MoveDirectoryAside {
    card!("move-ovn-directory-aside", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = DirectoryMoved;

    fn summary(&self) -> String {
        let directory = self.directory.clone().unwrap_or_default();
        format!("move {directory} on {} aside", self.node)
    }

    fn requests(&self) -> Vec<String> {
        let directory = self.directory.clone().unwrap_or_default();
        self.place(&directory).requests(
            &self.access,
            &["mv", "-T", "-n", &directory.to_string(), &self.target(&directory)],
        )
    }

    fn assumed(&self) -> Option<DirectoryMoved> {
        Some(DirectoryMoved { is_assumed: true, ..DirectoryMoved::default() })
    }

    fn node(&self) -> Option<&NodeName> {
        Some(&self.node)
    }

    fn without_node(&self) -> Result<Self::Output, ActivityError> {
        Ok(DirectoryMoved { is_gone: true, ..DirectoryMoved::default() })
    }

    fn permissions() -> Vec<Permission> {
        [READ_CENTRAL, REACH_DISK].concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::COPY
    }

    fn limits(&self) -> ActivityOptions {
        slow(minutes(10))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<DirectoryMoved, ActivityError> {
        // Its old pod never ends there, and its servers may still have the files open.
        if let Some(silent) = SilentNode::check(cx.world(), self.node.as_str()).await? {
            return Ok(DirectoryMoved::out_of_reach(silent.to_string()));
        }
        let error = match self.try_to_move(&cx).await {
            Err(error) if error.code != ActivityError::FENCED => error,
            outcome => return outcome,
        };
        // A node that reports that it is not ready may still start our pod, so it was tried. If
        // the node can't be read, the step's own failure stands.
        let node = cx.world().get::<Node>(None, self.node.as_str()).await;
        match node.ok().flatten().as_ref().and_then(describe_unready) {
            Some(why) => Ok(DirectoryMoved::out_of_reach(why)),
            None => Err(error),
        }
    }
}

impl ExactRequests for MoveDirectoryAside {
    async fn exact_requests(&self, cluster: &Cluster) -> Result<Vec<String>, ActivityError> {
        if SilentNode::check(cluster, self.node.as_str()).await?.is_some() {
            return Ok(Vec::new());
        }
        let directory = self.directory.clone().unwrap_or_default();
        Ok(self.place(&directory).exact_requests(&self.access))
    }
}

/// The next action, based on which directories exist.
#[derive(PartialEq, Eq, Debug)]
enum MoveDecision {
    Nothing,
    ToMove,
    Moved,
    Both,
}

impl MoveDirectoryAside {
    async fn try_to_move(
        &self,
        cx: &ActivityContext<Cluster>,
    ) -> Result<DirectoryMoved, ActivityError> {
        let directory =
            DatabaseDirectory::read(cx.world(), &self.namespace, self.directory.as_ref()).await?;
        self.check_marker()?;
        self.place(&directory).check(cx.world(), &self.access).await?;
        // Check before creating the pod, and again just before the move.
        self.is_free(cx).await?;
        let host = HostDisk::new(cx, self.place(&directory), &self.access)?;
        let moved = self.moved(cx, &host, &directory).await;
        host.close(moved).await
    }

    fn place<'a>(&'a self, directory: &'a DatabaseDirectory) -> DiskLocation<'a> {
        DiskLocation {
            node: &self.node,
            address: self.address,
            namespace: &self.namespace,
            directory,
        }
    }

    /// The new name or path.
    fn target(&self, old: impl Display) -> String {
        format!("{old}.windlass-{}", self.marker)
    }

    /// The marker becomes part of a path.
    fn check_marker(&self) -> Result<(), ActivityError> {
        let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
        if (1..=80).contains(&self.marker.len()) && self.marker.chars().all(plain) {
            return Ok(());
        }
        Err(ActivityError::permanent(
            "bad-marker",
            format!("{:?} can't be part of a name; plan again", self.marker),
        ))
    }

    /// Checks that the host has no vote in either database and no ovn-central pod.
    async fn is_free(&self, cx: &ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let central = permitted(
            cx,
            &self.namespace,
            DisruptiveAction::MoveDirectory { address: self.address },
            &[],
        )
        .await?
        .central;
        let here = |pod: &&CentralPod| {
            pod.node.as_ref() == Some(&self.node) || pod.address == Some(self.address)
        };
        let Some(pod) = central.pods.iter().find(here) else {
            return Ok(());
        };
        let next = if pod.runs {
            let name = quote(&pod.name);
            format!("run `kubectl delete pod -n {} {name}`", self.namespace)
        } else {
            "wait until it is gone".to_owned()
        };
        let message = format!(
            "pod {} of ovn-central is on {} and may use its databases; {next}, then retry",
            pod.name, self.node
        );
        Err(ActivityError::transient("central-pod-there", message))
    }

    async fn moved(
        &self,
        cx: &ActivityContext<Cluster>,
        host: &HostDisk<'_>,
        directory: &DatabaseDirectory,
    ) -> Result<DirectoryMoved, ActivityError> {
        host.open(self.place(directory), IfSilent::GiveUp).await?;
        let to = Some(self.target(directory));
        match self.judge(directory.name(), &host.names("").await?) {
            MoveDecision::Nothing => return Ok(DirectoryMoved::default()),
            MoveDecision::Moved => {
                return Ok(DirectoryMoved { to, already: true, ..DirectoryMoved::default() });
            }
            MoveDecision::Both => {
                let message = format!(
                    "{directory} and {} both exist on {}: something was created there after the \
                     move; find out which is which, move one away by hand, then retry",
                    self.target(directory),
                    self.node
                );
                return Err(ActivityError::permanent("both-there", message));
            }
            MoveDecision::ToMove => {}
        }
        self.is_its_own(host, directory).await?;
        self.is_free(cx).await?;
        let from = host.path(directory.name());
        let target = host.path(&self.target(directory.name()));
        let ended = host.command(&["mv", "-T", "-n", &from, &target], CommandEffect::Write).await?;
        // A no-clobber `mv` may report success without moving anything.
        if self.judge(directory.name(), &host.names("").await?) == MoveDecision::Moved {
            return Ok(DirectoryMoved { to, ..DirectoryMoved::default() });
        }
        let message = format!(
            "{from} was not moved: mv ended with {}: {}; fix that, then retry",
            ended.code,
            ended.describe()
        );
        Err(ActivityError::transient("not-moved", message))
    }

    fn judge(&self, name: &str, names: &[String]) -> MoveDecision {
        let has = |wanted: &str| names.iter().any(|name| name == wanted);
        match (has(name), has(&self.target(name))) {
            (false, false) => MoveDecision::Nothing,
            (true, false) => MoveDecision::ToMove,
            (false, true) => MoveDecision::Moved,
            (true, true) => MoveDecision::Both,
        }
    }

    /// Checks that the databases belong to this host; if not, it is probably the wrong host.
    async fn is_its_own(
        &self,
        host: &HostDisk<'_>,
        directory: &DatabaseDirectory,
    ) -> Result<(), ActivityError> {
        let names = host.names(directory.name()).await?;
        // A configured directory may be shared with other software, whose files must stay.
        if let Some(other) =
            names.iter().find(|name| directory.name() != "ovn" && !name.contains("ovn"))
        {
            let message = format!(
                "{directory} on {} also holds {other}, which is not OVN's, so it was not moved; \
                 move ovnnb_db.* and ovnsb_db.* away by hand, then `windlass skip` this step",
                self.node
            );
            return Err(ActivityError::transient("shared-directory", message));
        }
        let owners = host.owners(directory.name(), &names).await?;
        let foreign = owners
            .iter()
            .find(|owner| address_of(owner).is_some_and(|address| address != self.address));
        let Some(owner) = foreign else { return Ok(()) };
        Err(self
            .place(directory)
            .wrong(&format!("the databases in {directory} there belong to {owner}")))
    }
}

/// Extracts the IP from `tcp:[172.18.0.5]:6643`.
fn address_of(raft: &str) -> Option<IpAddr> {
    let (_, rest) = raft.split_once(':')?;
    let (address, _) = rest.rsplit_once(':')?;
    address.trim_matches(['[', ']']).parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Catches: both directories existing counts as already moved.
    #[test]
    fn existing_directories_determine_the_action() {
        let access = HostAccess::Ssh { user: "root".to_owned() };
        let aside = MoveDirectoryAside {
            node: "a".into(),
            address: "10.0.0.1".parse().unwrap(),
            access,
            marker: "r-1".to_owned(),
            namespace: OvnNamespace::default(),
            directory: None,
        };
        let check = |names: &[&str], expect: MoveDecision| {
            let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
            assert_eq!(aside.judge("ovn", &names), expect, "{names:?}");
        };
        check(&[], MoveDecision::Nothing);
        check(&["ovn"], MoveDecision::ToMove);
        check(&["ovn", "ovn.windlass-r-0"], MoveDecision::ToMove);
        check(&["ovn.windlass-r-1", "openvswitch"], MoveDecision::Moved);
        check(&["ovn", "ovn.windlass-r-1"], MoveDecision::Both);
    }

    #[test]
    fn marker_cannot_escape_the_directory() {
        let check = |marker: &str, expect: bool| {
            let access = HostAccess::Ssh { user: "root".to_owned() };
            let address = "10.0.0.1".parse().unwrap();
            let aside = MoveDirectoryAside {
                node: "a".into(),
                address,
                access,
                marker: marker.to_owned(),
                namespace: OvnNamespace::default(),
                directory: None,
            };
            assert_eq!(aside.check_marker().is_ok(), expect, "{marker:?}");
        };
        check("0198c0de-0000-7000-8000-000000000001", true);
        check("", false);
        check("../ovn", false);
        check("a b", false);
    }

    #[test]
    fn the_address_of_a_database_is_read() {
        let check = |text: &str, expect: Option<&str>| {
            assert_eq!(
                address_of(text).map(|address| address.to_string()).as_deref(),
                expect,
                "{text}"
            );
        };
        check("tcp:[172.18.0.5]:6643", Some("172.18.0.5"));
        check("tcp:127.77.0.1:6643", Some("127.77.0.1"));
        check("ssl:[fd00::5]:6644", Some("fd00::5"));
        check("unix:x", None);
        check("", None);
    }
}
