//! Checks that every host can be rebooted, before anything is changed.

use std::collections::BTreeMap;

use futures::FutureExt as _;
use serde::{Deserialize, Serialize};
use windlass_cluster::command::tail;
use windlass_cluster::hosts::ssh::Ssh;
use windlass_cluster::views::Node;
use windlass_cluster::{CallFailure, Cluster, Query};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, minutes, slow};
use windlass_common::rbac::{Permission, on};
use windlass_common::silent::SilentNode;
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::hosts::ssh::BOOT_ID;
use windlass_openshift::preflight::PlanFindings;

use super::Boot;
use crate::check::{NETWORK_CHECKS, REBOOTS};

/// Logs in to every host as the reboot will, and reads its boot ID.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckLogins {
    pub user: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Logins {
    pub hosts: u32,
    /// Inaccessible hosts, one line per cause.
    pub blockers: Vec<String>,
}

impl Logins {
    pub fn findings(&self) -> PlanFindings {
        NETWORK_CHECKS.blocked(REBOOTS, &self.blockers)
    }

    pub(super) fn take_findings(&mut self) -> PlanFindings {
        NETWORK_CHECKS.blocked(REBOOTS, &std::mem::take(&mut self.blockers))
    }
}

impl ClusterActivity for CheckLogins {
    card!("check-logins", Observe);
    const PLANNING: Planning<Self> = Planning::Check(Logins::take_findings);
    type Output = Logins;

    fn summary(&self) -> String {
        format!("check that {} can log in to every host and use sudo there", self.user)
    }

    fn permissions() -> Vec<Permission> {
        vec![on("list", "", "nodes")]
    }

    /// An unreachable host times out after a minute; eight are checked at a time.
    fn limits(&self) -> ActivityOptions {
        slow(minutes(30))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Logins, ActivityError> {
        let boots = reporting_hosts(cx.world()).await?;
        let logins: Vec<_> =
            boots.iter().map(|boot| self.trouble(cx.world(), boot).boxed()).collect();
        let found = futures::future::join_all(logins).await;
        let blockers = by_cause(boots.iter().zip(found)).into_iter().map(|(names, cause)| {
            format!(
                "{names} can't be rebooted over ssh as {}: {cause}; fix that, or choose \
                     --reboot-by daemon",
                self.user
            )
        });
        Ok(Logins {
            hosts: u32::try_from(boots.len()).unwrap_or(u32::MAX),
            blockers: blockers.collect(),
        })
    }
}

/// The hosts by name, without the silent ones. The migration's own check names those, and in an
/// outage they must not keep the others from their reboots.
pub(super) async fn reporting_hosts(cluster: &Cluster) -> Result<Vec<Boot>, ActivityError> {
    let nodes: Vec<Node> = cluster.list(&Query::default()).await?;
    let reporting = nodes.iter().filter(|node| SilentNode::of(node).is_none());
    let mut boots: Vec<Boot> = reporting.map(Boot::of).collect();
    boots.sort_by(|a, b| a.node.cmp(&b.node));
    Ok(boots)
}

/// Groups the names of failing hosts by cause.
pub(super) fn by_cause<'a>(
    found: impl Iterator<Item = (&'a Boot, Option<String>)>,
) -> Vec<(String, String)> {
    let mut causes: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (boot, cause) in found {
        if let Some(cause) = cause {
            causes.entry(cause).or_default().push(boot.node.as_str());
        }
    }
    causes.into_iter().map(|(cause, names)| (names.join(", "), cause)).collect()
}

impl CheckLogins {
    /// Why a host is inaccessible. The same cause gives the same text on every host.
    async fn trouble(&self, cluster: &Cluster, boot: &Boot) -> Option<String> {
        let Some(address) = boot.addresses.first().copied() else {
            return Some("it has no address".to_owned());
        };
        let ssh = match Ssh::new(cluster, address, &self.user) {
            Ok(ssh) => ssh,
            Err(error) => return Some(error.message),
        };
        let output = match ssh.read_file(BOOT_ID).await {
            Ok(output) => output,
            Err(failure) => return Some(describe(&failure)),
        };
        if output.code != 0 {
            return Some(tail(without_place(&output.describe())).to_owned());
        }
        let printed = String::from_utf8_lossy(&output.stdout).trim().to_owned();
        if printed.split_whitespace().count() != 1 {
            return Some("its answer is not a boot ID; does its login print anything?".to_owned());
        }
        (printed != boot.boot_id)
            .then(|| "another host answers at its address: its boot ID differs".to_owned())
    }
}

/// Strips user and host from an `ssh` error: `core@10.0.0.5: Permission denied (publickey).`
fn without_place(said: &str) -> &str {
    match said.split_once(": ") {
        Some((place, cause)) if place.contains('@') && !place.contains(' ') => cause,
        Some(_) | None => said,
    }
}

fn describe(failure: &CallFailure) -> String {
    match failure {
        CallFailure::Answered { status, .. } => status.message.clone(),
        CallFailure::TimedOut(limit) => format!("no answer within {} s", limit.as_secs()),
        CallFailure::NotSent(cause)
        | CallFailure::Lost(cause)
        | CallFailure::NoCredentials(cause)
        | CallFailure::Fenced(cause)
        | CallFailure::Unreadable(cause) => cause.clone(),
    }
}
