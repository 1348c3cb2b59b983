//! The activities that read, check and kick ovn-central servers, tested alone on modelled and real
//! Raft.
//!
//! Without real servers those cases report a skip; the modelled ones always run.
//!
//! Catches: the kick runs in the target's own pod; the guard is skipped; a current member is
//! treated as removed; an already removed one is not detected before the kick.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::json;
use windlass_activities::card::ClusterActivity;
use windlass_activities::ovn_central::check::{CentralReport, CheckCentral};
use windlass_activities::ovn_central::kick::{KickServer, ServerKicked};
use windlass_activities::ovn_central::members::AwaitMembers;
use windlass_activities::ovn_central::{
    Central, Database, MemberPlacement, OvnNamespace, Raft, RaftMember, RaftProblemKind,
};
use windlass_engine::{Clock, FailureKind, OutcomeCheck};
use windlass_sim::ovn_central::real::RealSettings;
use windlass_sim::ovn_central::{Backend, KubeOvn, KubeOvnShape};
use windlass_sim::{ClusterShape, Scenario, Sim, SimClock};
use windlass_tests::raft::real_raft;
use windlass_tests::{ConnectedCluster, SimulatedTime};

fn node(number: u8) -> String {
    format!("control-plane-{number}")
}

/// A healthy cluster of three members; `None` if real servers are wanted and missing.
async fn begin(real: bool) -> Result<Option<ConnectedCluster>> {
    let backend = if real { real_raft(RealSettings::default()) } else { None };
    if real && backend.is_none() {
        return Ok(None);
    }
    let mut kube_ovn = KubeOvnShape::default();
    if let Some(raft) = &backend {
        kube_ovn.address_base = raft.address(1);
    }
    let shape = ClusterShape { kube_ovn: Some(kube_ovn), ..ClusterShape::default() };
    let shape = shape.with_nodes("3+1").map_err(|error| anyhow::anyhow!("{error}"))?;
    let time =
        SimClock::new(chrono::DateTime::from_timestamp(1_762_156_800, 0).context("an epoch")?, 1.0);
    let sim = match backend {
        Some(raft) => Sim::start_with(shape, Scenario::default(), time, raft as Arc<dyn Backend>)?,
        None => Sim::start(shape, Scenario::default(), time)?,
    };
    let clock: Arc<dyn Clock> = Arc::new(SimulatedTime(sim.clock().clone()));
    let connected = ConnectedCluster::new(sim, clock).await;
    until(&connected, "both databases to be healthy", |central| {
        central.databases.iter().all(Raft::is_healthy)
    })
    .await?;
    Ok(Some(connected))
}

fn kube_ovn(connected: &ConnectedCluster) -> Result<&KubeOvn> {
    connected.sim.kube_ovn().context("a Kube-OVN cluster")
}

async fn sleep(connected: &ConnectedCluster, seconds: u64) {
    connected.sim.clock().sleep(Duration::from_secs(seconds)).await;
}

async fn until(
    connected: &ConnectedCluster,
    what: &str,
    holds: impl Fn(&Central) -> bool,
) -> Result<Central> {
    let mut last = String::new();
    for _ in 0..90 {
        match Central::look(&connected.cluster).await {
            Ok(central) if holds(&central) => return Ok(central),
            Ok(central) => {
                let troubles = |raft: &Raft| {
                    raft.troubles.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
                };
                let each = central
                    .databases
                    .iter()
                    .map(|raft| format!("{} ({})", raft.describe(), troubles(raft)));
                last = each.collect::<Vec<_>>().join("; ");
            }
            Err(error) => last = error.to_string(),
        }
        sleep(connected, 1).await;
    }
    bail!("waited for {what}; last: {last}")
}

async fn check_removal(connected: &ConnectedCluster, remove: u8) -> Result<CentralReport> {
    Ok(connected
        .run(CheckCentral {
            remove: Some(node(remove).as_str().into()),
            add: None,
            add_first: false,
        })
        .await?)
}

/// Builds a kick for a member and database, pinned to the current state.
async fn kick_of(
    connected: &ConnectedCluster,
    database: Database,
    number: u8,
) -> Result<KickServer> {
    let report = check_removal(connected, number).await?;
    ensure!(report.blockers.is_empty(), "{:?}", report.blockers);
    let leaving = report.leaving.context("a member leaves")?;
    let server = leaving
        .servers
        .iter()
        .find(|server| server.database == database)
        .context("a server leaves")?;
    Ok(KickServer {
        along: Vec::new(),
        database,
        cluster: server.cluster,
        address: leaving.address,
        id: server.id,
        short: server.short.clone(),
        voters: report.central.node_ips,
        namespace: OvnNamespace::default(),
        placement: MemberPlacement::default(),
    })
}

async fn agree(connected: &ConnectedCluster, kick: &KickServer) -> Result<String> {
    let members = kick.voters.iter().copied().filter(|member| *member != kick.address).collect();
    let agreed = connected
        .run(AwaitMembers {
            database: kick.database,
            cluster: kick.cluster,
            members,
            namespace: OvnNamespace::default(),
        })
        .await?;
    Ok(agreed.evidence)
}

async fn leader_of(connected: &ConnectedCluster, database: Database) -> Result<u8> {
    let central = Central::look(&connected.cluster).await?;
    let leader =
        central.raft(database).and_then(|raft| raft.leader).context("there is a leader")?;
    let at = central
        .node_ips
        .iter()
        .position(|address| *address == leader)
        .context("the leader is a member")?;
    Ok(u8::try_from(at)?)
}

/// A follower in this database.
async fn follower_of(connected: &ConnectedCluster, database: Database) -> Result<u8> {
    let leads = leader_of(connected, database).await?;
    Ok((leads + 1) % 3)
}

fn count_kicks(connected: &ConnectedCluster) -> Result<usize> {
    Ok(kube_ovn(connected)?.accepted_kicks().values().sum())
}

fn fail_next_exec(connected: &ConnectedCluster, effect: &str) -> Result<()> {
    let on = json!({"resource": "pods/exec", "verbs": ["create"]});
    connected.sim.faults().add(serde_json::from_value(
        json!({"api": [{"on": on, "when": {"times": 1}, "effect": effect}]}),
    )?);
    Ok(())
}

async fn a_follower_goes(connected: &ConnectedCluster) -> Result<()> {
    let follower = follower_of(connected, Database::Northbound).await?;
    let kick = kick_of(connected, Database::Northbound, follower).await?;
    let kicked: ServerKicked = connected.run(kick.clone()).await?;
    ensure!(
        kicked.evidence.contains("said \"started removal\"")
            && kicked.evidence.contains("is no longer a member"),
        "{kicked:?}"
    );
    agree(connected, &kick).await?;
    // A repeat finds it done and sends nothing.
    let again = connected.run(kick.clone()).await?;
    ensure!(again.evidence.starts_with("it was removed before anything was sent"), "{again:?}");
    let OutcomeCheck::Happened { .. } = kick.check_outcome(connected.context()).await? else {
        bail!("the probe does not see it")
    };
    ensure!(count_kicks(connected)? == 1, "{:?}", kube_ovn(connected)?.kicks());
    // Its removal may be finished, but no other member may go while the lists differ.
    let rest = check_removal(connected, follower).await?;
    ensure!(rest.blockers.is_empty(), "{:?}", rest.blockers);
    let report = check_removal(connected, (follower + 1) % 3).await?;
    ensure!(
        report.blockers.iter().any(|line| line.contains("the lists of members do not match")),
        "{:?}",
        report.blockers
    );
    Ok(())
}

async fn the_leader_goes_past_itself(connected: &ConnectedCluster) -> Result<()> {
    let leads = leader_of(connected, Database::Southbound).await?;
    let kick = kick_of(connected, Database::Southbound, leads).await?;
    let kicked = connected.run(kick.clone()).await?;
    ensure!(kicked.evidence.contains("said \"sent removal request to leader\""), "{kicked:?}");
    agree(connected, &kick).await?;
    let kicks = kube_ovn(connected)?.kicks();
    ensure!(kicks.len() == 1 && kicks[0].node != node(leads), "{kicks:?}");
    Ok(())
}

async fn no_kick_while_a_member_is_down(connected: &ConnectedCluster) -> Result<()> {
    let follows = follower_of(connected, Database::Northbound).await?;
    let kick = kick_of(connected, Database::Northbound, follows).await?;
    let leads = leader_of(connected, Database::Northbound).await?;
    let other = (0..3).find(|at| *at != follows && *at != leads).context("a third member")?;
    kube_ovn(connected)?.suspend(&node(other), true);
    let error = connected.run(kick.clone()).await.err().context("it was kicked")?;
    ensure!(
        (error.kind, error.code.as_str()) == (FailureKind::Transient, "quorum-guard"),
        "{error:?}"
    );
    ensure!(count_kicks(connected)? == 0);
    // The unreachable member itself may be removed, by address if it never reported its id.
    let report = check_removal(connected, other).await?;
    ensure!(report.blockers.is_empty(), "{:?}", report.blockers);
    ensure!(
        report.warnings.iter().any(|line| line.contains("is removed by its raft address")),
        "{:?}",
        report.warnings
    );
    let away = kick_of(connected, Database::Northbound, other).await?;
    ensure!(away.id.is_none());
    connected.run(away.clone()).await?;
    agree(connected, &away).await?;
    kube_ovn(connected)?.suspend(&node(other), false);
    agree(connected, &away).await?;
    ensure!(count_kicks(connected)? == 1);
    Ok(())
}

/// The outcome check distinguishes a kick whose response was lost from one never sent.
async fn a_lost_answer_is_found_by_the_probe(connected: &ConnectedCluster) -> Result<()> {
    let kick = kick_of(
        connected,
        Database::Northbound,
        follower_of(connected, Database::Northbound).await?,
    )
    .await?;
    fail_next_exec(connected, "reset_before")?;
    let error = connected.run(kick.clone()).await.err().context("the order went out")?;
    ensure!(error.kind == FailureKind::Unknown, "{error:?}");
    let OutcomeCheck::DidNotHappen(seen) = kick.check_outcome(connected.context()).await? else {
        bail!("it happened")
    };
    ensure!(
        seen.contains("is a member, and no change is in progress") && count_kicks(connected)? == 0,
        "{seen}"
    );
    fail_next_exec(connected, "reset_after")?;
    let error = connected.run(kick.clone()).await.err().context("its answer came")?;
    ensure!(error.kind == FailureKind::Unknown, "{error:?}");
    let OutcomeCheck::Happened { evidence, .. } = kick.check_outcome(connected.context()).await?
    else {
        bail!("it did not happen")
    };
    ensure!(
        evidence.contains("is no longer a member") && count_kicks(connected)? == 1,
        "{evidence}"
    );
    agree(connected, &kick).await?;
    Ok(())
}

/// The member gets an external leave command between the plan and the kick.
async fn one_that_left_by_itself_is_out(connected: &ConnectedCluster) -> Result<()> {
    let follows = follower_of(connected, Database::Northbound).await?;
    let kick = kick_of(connected, Database::Northbound, follows).await?;
    let words = [
        "ovn-appctl",
        "-t",
        Database::Northbound.control(),
        "cluster/leave",
        Database::Northbound.schema(),
    ];
    let left = kube_ovn(connected)?.exec(&node(follows), &words).await.context("a pod")?;
    ensure!(left.code == 0, "{left:?}");
    agree(connected, &kick).await?;
    let kicked = connected.run(kick).await?;
    ensure!(kicked.evidence.starts_with("it was removed before anything was sent"), "{kicked:?}");
    let kicks = kube_ovn(connected)?.kicks();
    ensure!(kicks.len() == 1 && kicks[0].server.is_empty(), "{kicks:?}");
    Ok(())
}

/// The leader dies after "started removal", before any follower responds. The removal is lost, or
/// completed by the next leader if its socket had the entry. Either way the outcome check reports
/// the actual state.
async fn a_removal_whose_leader_ends_is_told_by_what_is_so(
    connected: &ConnectedCluster,
) -> Result<()> {
    let leads = leader_of(connected, Database::Northbound).await?;
    let kube_ovn = kube_ovn(connected)?;
    let others: Vec<u8> = (0..3).filter(|at| *at != leads).collect();
    let kick = kick_of(connected, Database::Northbound, others[0]).await?;
    for other in &others {
        kube_ovn.cut(&node(*other), true);
    }
    let id = kick.id.context("it told its id")?.to_string();
    let words = [
        "ovn-appctl",
        "-t",
        Database::Northbound.control(),
        "cluster/kick",
        Database::Northbound.schema(),
        &id,
    ];
    let output = kube_ovn.exec(&node(leads), &words).await.context("a pod")?;
    ensure!(output.stdout == b"started removal\n", "{output:?}");
    kube_ovn.kill(&node(leads));
    for other in &others {
        kube_ovn.cut(&node(*other), false);
    }
    let settled = |raft: &Raft| raft.leader.is_some() && raft.voters().all(RaftMember::is_live);
    let central =
        until(connected, "a leader and its members", |central| settled(&central.databases[0]))
            .await?;
    let lists_it = central.databases[0].voters().any(|server| server.id == kick.id);
    match kick.check_outcome(connected.context()).await? {
        OutcomeCheck::DidNotHappen(seen) => {
            ensure!(
                lists_it && seen.contains("is a member, and no change is in progress"),
                "{seen}"
            );
            connected.run(kick.clone()).await?;
        }
        OutcomeCheck::Happened { evidence, .. } => {
            ensure!(
                !lists_it
                    && kube_ovn.model().is_none()
                    && evidence.contains("is no longer a member"),
                "{evidence}"
            );
        }
        OutcomeCheck::CannotTell(seen) => bail!("it can't tell: {seen}"),
    }
    agree(connected, &kick).await?;
    Ok(())
}

/// An isolated member with wiped files and the first address bootstraps its own cluster.
async fn one_that_founded_its_own_cluster_stops_the_wait(
    connected: &ConnectedCluster,
) -> Result<()> {
    let kube_ovn = kube_ovn(connected)?;
    let before = Central::look(&connected.cluster).await?;
    let cluster =
        before.raft(Database::Northbound).and_then(|raft| raft.cluster).context("a cluster")?;
    for other in 1..3 {
        kube_ovn.cut(&node(other), true);
    }
    std::fs::remove_dir_all(kube_ovn.directory(&node(0)).context("a directory")?)?;
    kube_ovn.kill(&node(0));
    let foreign = |central: &Central| {
        // The old cluster stays the majority's while the other two answer.
        central.raft(Database::Northbound).is_some_and(|raft| {
            let mut troubles = raft.troubles.iter();
            raft.cluster.is_some_and(|id| id != cluster)
                || troubles.any(|it| it.kind == RaftProblemKind::Foreign && !it.concerns.is_empty())
        })
    };
    until(connected, "the first to found a cluster", foreign).await?;
    for other in 1..3 {
        kube_ovn.cut(&node(other), false);
    }
    let wait = AwaitMembers {
        database: Database::Northbound,
        cluster,
        members: before.node_ips,
        namespace: OvnNamespace::default(),
    };
    let error = connected.run(wait).await.err().context("they agree")?;
    ensure!(
        (error.kind, error.code.as_str()) == (FailureKind::Permanent, "foreign-cluster"),
        "{error:?}"
    );
    ensure!(error.message.contains("it created its own"), "{error}");
    Ok(())
}

async fn run_case(
    real: bool,
    case: impl AsyncFnOnce(&ConnectedCluster) -> Result<()>,
) -> Result<()> {
    let Some(connected) = begin(real).await? else {
        return Ok(());
    };
    case(&connected).await.with_context(|| format!("said: {:?}", connected.reports()))
}

macro_rules! on_both {
    ($($case:ident),* $(,)?) => {
        mod modelled {
            $(#[tokio::test(start_paused = true)]
            async fn $case() -> anyhow::Result<()> {
                super::run_case(false, super::$case).await
            })*
        }

        mod real {
            $(#[tokio::test]
            async fn $case() -> anyhow::Result<()> {
                super::run_case(true, super::$case).await
            })*
        }
    };
}

on_both! {
    a_follower_goes,
    the_leader_goes_past_itself,
    no_kick_while_a_member_is_down,
    a_lost_answer_is_found_by_the_probe,
    one_that_left_by_itself_is_out,
    a_removal_whose_leader_ends_is_told_by_what_is_so,
    one_that_founded_its_own_cluster_stops_the_wait,
}
