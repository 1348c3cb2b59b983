//! Reboots over ssh: against a real `sshd` on loopback, and through a full migration on a simulated
//! cluster.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use windlass_activities::network::reboot::{
    ArmReboot, Boot, CheckLogins, ReadBoots, RebootArmed, RebootMethod,
};
use windlass_cluster::hosts::HostAccess;
use windlass_cluster::{Cluster, ExternalTransport, Settings};
use windlass_engine::{ActivityError, Clock as _, FailureKind, SystemClock};
use windlass_sim::store::resources::NODES;
use windlass_sim::{ClusterShape, Sim};
use windlass_tests::sshd::{HostFault, Sshd};
use windlass_tests::{Fixture, attempt};

const UNIT: &str = "windlass-reboot-run-node";

/// A five-node cluster, and an `sshd` with a host for each address.
struct SshHosts {
    sim: Sim,
    cluster: Arc<Cluster>,
    sshd: Sshd,
    boots: Vec<Boot>,
}

fn address(boot: &Boot) -> String {
    boot.addresses.first().map_or_default(ToString::to_string)
}

impl SshHosts {
    /// The first control-plane node comes first. If `locked`, the last worker's host rejects all
    /// logins.
    async fn begin(locked: bool) -> Result<Option<Self>> {
        let shape = ClusterShape::default().with_nodes("3+2").map_err(anyhow::Error::msg)?;
        let sim = Fixture::of(shape).beginning_now().sim();
        let cluster = connect(&sim, ExternalTransport::simulated_hosts()).await?;
        let found = attempt(&cluster, SystemClock, ReadBoots {}).await?;
        let boots: Vec<Boot> = found.control_plane.into_iter().chain(found.workers).collect();
        let addresses: Vec<String> = boots.iter().map(address).collect();
        let last = addresses.last().filter(|_| locked).map(String::as_str);
        let Some(sshd) = Sshd::start(&addresses, last)? else {
            return Ok(None);
        };
        for boot in &boots {
            sshd.set_boot(&address(boot), &boot.boot_id)?;
        }
        let cluster = connect(&sim, ExternalTransport::with_ssh(sshd.ssh())).await?;
        Ok(Some(Self { sim, cluster, sshd, boots }))
    }

    async fn arm(&self, boot: &Boot) -> Result<RebootArmed, ActivityError> {
        let at = SystemClock.now().plus(Duration::from_secs(60));
        let way = HostAccess::Ssh { user: RebootMethod::USER.to_owned() };
        let arm = ArmReboot { plugin: None, boot: boot.clone(), at, unit: UNIT.to_owned(), way };
        attempt(&self.cluster, SystemClock, arm).await
    }

    async fn logins(&self) -> Result<Vec<String>, ActivityError> {
        let check = CheckLogins { user: RebootMethod::USER.to_owned() };
        Ok(attempt(&self.cluster, SystemClock, check).await?.blockers)
    }

    /// The number of pending units across all hosts.
    fn waiting(&self) -> Result<usize> {
        let counts = self.boots.iter().map(|boot| Ok(self.sshd.units(&address(boot))?.len()));
        counts.sum::<Result<usize>>()
    }
}

async fn connect(sim: &Sim, external: ExternalTransport) -> Result<Arc<Cluster>> {
    let client = kube::Client::new(sim.service(), "default");
    Ok(Arc::new(
        Cluster::from_client(
            client,
            Settings { external, ..Settings::simulated(Arc::new(SystemClock)) },
        )
        .await?,
    ))
}

/// Catches: the timer's state is not checked; the script omits the boot id.
#[tokio::test]
async fn a_host_is_armed_once_and_reboots_once() -> Result<()> {
    let Some(hosts) = SshHosts::begin(false).await? else {
        return Ok(());
    };
    let boot = &hosts.boots[0];
    let at = address(&hosts.boots[0]);
    assert_eq!(hosts.arm(boot).await?, RebootArmed::Armed);
    assert_eq!(hosts.arm(boot).await?, RebootArmed::AlreadyArmed);
    assert_eq!((hosts.sshd.units(&at)?, hosts.waiting()?), (vec![UNIT.to_owned()], 1));
    let log = hosts.sshd.command_log(&at);
    assert!(
        log.lines().count() == 1 && log.starts_with(&format!("--unit={UNIT} --on-active=")),
        "{log}"
    );
    hosts.sshd.elapse(&at, "another-boot")?;
    assert_eq!((hosts.sshd.reboots(&at), hosts.waiting()?), (1, 0));

    // The kubelet has not reported the new boot id yet, so it is unknown.
    let unknown = hosts.arm(boot).await.unwrap_err();
    assert_eq!(
        (unknown.kind, unknown.code.as_str()),
        (FailureKind::Transient, "unknown-boot"),
        "{unknown}"
    );
    let name = boot.node.as_str();
    hosts.sim.store().modify(&NODES, None, name, |node| {
        node["status"]["nodeInfo"]["bootID"] = "another-boot".into();
    })?;
    assert_eq!(
        hosts.arm(boot).await?,
        RebootArmed::AlreadyRebooted { boot_id: "another-boot".to_owned() }
    );

    // Even a stale unit applies only to its own boot id.
    hosts.sshd.set_boot(&at, &boot.boot_id)?;
    hosts.sim.store().modify(&NODES, None, name, |node| {
        node["status"]["nodeInfo"]["bootID"] = boot.boot_id.as_str().into();
    })?;
    assert_eq!(hosts.arm(boot).await?, RebootArmed::Armed);
    hosts.sshd.set_boot(&at, "a-third-boot")?;
    hosts.sshd.elapse(&at, "a-fourth-boot")?;
    assert_eq!(hosts.sshd.reboots(&at), 1);
    Ok(())
}

/// Catches: a broken connection is reported as having had no effect.
#[tokio::test]
async fn an_answer_that_is_lost_arms_nothing_twice() -> Result<()> {
    let Some(hosts) = SshHosts::begin(false).await? else {
        return Ok(());
    };
    let boot = &hosts.boots[1];
    let at = address(&hosts.boots[1]);
    // First lose the response to the read-only boot id query, then to the reboot request.
    hosts.sshd.inject_fault(&at, HostFault::HangsUp)?;
    let asked = hosts.arm(boot).await.unwrap_err();
    assert_eq!((asked.kind, hosts.waiting()?), (FailureKind::Transient, 0), "{asked}");
    hosts.sshd.inject_fault(&at, HostFault::HangsUpOnceArmed)?;
    let armed = hosts.arm(boot).await.unwrap_err();
    assert_eq!((armed.kind, hosts.waiting()?), (FailureKind::Unknown, 1), "{armed}");
    assert_eq!(hosts.arm(boot).await?, RebootArmed::AlreadyArmed);
    assert_eq!((hosts.waiting()?, hosts.sshd.command_log(&at).lines().count()), (1, 1));
    Ok(())
}

/// Catches: the host's boot id is not checked.
#[tokio::test]
async fn another_host_behind_the_address_is_left_alone() -> Result<()> {
    let Some(hosts) = SshHosts::begin(false).await? else {
        return Ok(());
    };
    let first = &hosts.boots[3];
    let second = &hosts.boots[4];
    hosts.sshd.set_boot(&address(first), &second.boot_id)?;
    hosts.sshd.set_boot(&address(second), &first.boot_id)?;
    let refused = hosts.arm(first).await.unwrap_err();
    assert_eq!(
        (refused.kind, refused.code.as_str()),
        (FailureKind::Permanent, "wrong-host"),
        "{refused}"
    );
    assert!(
        refused.message.contains(&format!("that is {}; nothing was changed", second.node)),
        "{refused}"
    );
    assert_eq!(hosts.waiting()?, 0);
    let [found] = hosts.logins().await?.try_into().ok().context("one cause")?;
    assert!(
        found.starts_with(&format!("{}, {} can't be rebooted", first.node, second.node)),
        "{found}"
    );
    assert!(found.contains("another host answers at its address"), "{found}");
    Ok(())
}

/// Catches: only the first host is checked; the `sudo` result is ignored.
#[tokio::test]
async fn every_host_that_rejects_login_is_reported_before_any_change() -> Result<()> {
    let Some(hosts) = SshHosts::begin(false).await? else {
        return Ok(());
    };
    assert_eq!(hosts.logins().await?, Vec::<String>::new());
    let Some(hosts) = SshHosts::begin(true).await? else {
        return Ok(());
    };
    hosts.sshd.inject_fault(&address(&hosts.boots[0]), HostFault::AsksForPassword)?;
    let found = hosts.logins().await?;
    let expected = |boot: &Boot, what: &str| {
        found.iter().any(|line| line.starts_with(boot.node.as_str()) && line.contains(what))
    };
    assert!(
        expected(
            &hosts.boots[0],
            "can't be rebooted over ssh as core: sudo: a password is required"
        ),
        "{found:?}"
    );
    assert!(
        expected(&hosts.boots[4], "can't be rebooted over ssh as core: Permission denied"),
        "{found:?}"
    );
    assert_eq!(found.len(), 2);
    let refused = hosts.arm(&hosts.boots[4]).await.unwrap_err();
    assert!(refused.message.contains("must log in without a prompt"), "{refused}");
    assert_eq!(hosts.waiting()?, 0);
    Ok(())
}
