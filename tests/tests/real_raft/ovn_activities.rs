//! The activities that read, check and kick ovn-central servers, tested alone on modelled and real
//! Raft.
//!
//! Without real servers those cases report a skip; the modelled ones always run.
//!
//! Catches: the kick runs in the target's own pod; the guard is skipped; a current member is
//! treated as removed; an already removed one is not detected before the kick.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::json;
use windlass_activities::ovn::check::{CentralReport, CheckCentral};
use windlass_activities::ovn::kick::{KickServer, ServerKicked};
use windlass_activities::ovn::members::AwaitMembers;
use windlass_activities::ovn::{
    Central, Database, MemberPlacement, OvnNamespace, Raft, RaftMember, RaftProblemKind,
};
use windlass_cluster::{Cluster, Settings};
use windlass_engine::{
    Activity, ActivityContext, ActivityError, Attempt, Clock, CommandId, FailureKind, OutcomeCheck,
    RunId, Timestamp,
};
use windlass_sim::kube_ovn::real::RealSettings;
use windlass_sim::kube_ovn::{Backend, KubeOvn, KubeOvnShape};
use windlass_sim::{ClusterShape, Scenario, Sim, SimClock};
use windlass_tests::SimulatedTime;
use windlass_tests::raft::real_raft;

/// A three-member cluster and the context for running activities on it.
struct Harness {
    sim: Sim,
    cluster: Arc<Cluster>,
    clock: Arc<dyn Clock>,
    output: Arc<Mutex<Vec<String>>>,
}

/// The cluster's time for activities.
fn node(number: u8) -> String {
    format!("control-plane-{number}")
}

impl Harness {
    async fn begin(real: bool) -> Result<Option<Self>> {
        let backend = if real {
            real_raft(RealSettings::default())
        } else {
            None
        };
        if real && backend.is_none() {
            return Ok(None);
        }
        let mut kube_ovn = KubeOvnShape::default();
        if let Some(raft) = &backend {
            kube_ovn.address_base = raft.address(1);
        }
        let shape = ClusterShape {
            kube_ovn: Some(kube_ovn),
            ..ClusterShape::default()
        };
        let shape = shape
            .with_nodes("3+1")
            .map_err(|error| anyhow::anyhow!("{error}"))?;
        let time = SimClock::new(
            chrono::DateTime::from_timestamp(1_762_156_800, 0).context("an epoch")?,
            1.0,
        );
        let sim = match backend {
            Some(raft) => {
                Sim::start_with(shape, Scenario::default(), time, raft as Arc<dyn Backend>)?
            }
            None => Sim::start(shape, Scenario::default(), time)?,
        };
        let clock: Arc<dyn Clock> = Arc::new(SimulatedTime(sim.clock().clone()));
        let client = kube::Client::new(sim.service(), "default");
        let cluster =
            Arc::new(Cluster::from_client(client, Settings::simulated(clock.clone())).await?);
        let harness = Self {
            sim,
            cluster,
            clock,
            output: Arc::default(),
        };
        harness
            .until("both databases to be healthy", |central| {
                central.databases.iter().all(Raft::is_healthy)
            })
            .await?;
        Ok(Some(harness))
    }

    fn cx(&self) -> ActivityContext<Cluster> {
        let output = self.output.clone();
        let note = move |text: String| {
            output
                .lock()
                .unwrap_or_else(std::sync::PoisonError::into_inner)
                .push(text);
        };
        let attempt = Attempt {
            run: RunId::new(Timestamp::from_micros(0), [1; 10]),
            command: CommandId(0),
            number: 1,
        };
        ActivityContext::new(
            self.cluster.clone(),
            attempt,
            self.clock.clone(),
            Arc::new(note),
        )
    }

    fn kube_ovn(&self) -> Result<&KubeOvn> {
        self.sim.kube_ovn().context("a Kube-OVN cluster")
    }

    async fn run<A: Activity<World = Cluster>>(
        &self,
        activity: A,
    ) -> Result<A::Output, ActivityError> {
        activity.run(self.cx()).await
    }

    async fn sleep(&self, seconds: u64) {
        self.sim.clock().sleep(Duration::from_secs(seconds)).await;
    }

    async fn until(&self, what: &str, holds: impl Fn(&Central) -> bool) -> Result<Central> {
        let mut last = String::new();
        for _ in 0..90 {
            match Central::look(&self.cluster).await {
                Ok(central) if holds(&central) => return Ok(central),
                Ok(central) => {
                    let troubles = |raft: &Raft| {
                        raft.troubles
                            .iter()
                            .map(ToString::to_string)
                            .collect::<Vec<_>>()
                            .join("; ")
                    };
                    let each = central
                        .databases
                        .iter()
                        .map(|raft| format!("{} ({})", raft.describe(), troubles(raft)));
                    last = each.collect::<Vec<_>>().join("; ");
                }
                Err(error) => last = error.to_string(),
            }
            self.sleep(1).await;
        }
        bail!("waited for {what}; last: {last}")
    }

    async fn check(&self, remove: u8) -> Result<CentralReport> {
        Ok(self
            .run(CheckCentral {
                remove: Some(node(remove).as_str().into()),
                add: None,
                add_first: false,
            })
            .await?)
    }

    /// Builds a kick for a member and database, pinned to the current state.
    async fn kick(&self, database: Database, number: u8) -> Result<KickServer> {
        let report = self.check(number).await?;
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

    async fn agree(&self, kick: &KickServer) -> Result<String> {
        let members = kick
            .voters
            .iter()
            .copied()
            .filter(|member| *member != kick.address)
            .collect();
        let agreed = self
            .run(AwaitMembers {
                database: kick.database,
                cluster: kick.cluster,
                members,
                namespace: OvnNamespace::default(),
            })
            .await?;
        Ok(agreed.evidence)
    }

    async fn leads(&self, database: Database) -> Result<u8> {
        let central = Central::look(&self.cluster).await?;
        let leader = central
            .raft(database)
            .and_then(|raft| raft.leader)
            .context("there is a leader")?;
        let at = central
            .node_ips
            .iter()
            .position(|address| *address == leader)
            .context("the leader is a member")?;
        Ok(u8::try_from(at)?)
    }

    /// A follower in this database.
    async fn follows(&self, database: Database) -> Result<u8> {
        let leads = self.leads(database).await?;
        Ok((leads + 1) % 3)
    }

    fn kicks(&self) -> Result<usize> {
        Ok(self.kube_ovn()?.accepted_kicks().values().sum())
    }

    fn fault(&self, effect: &str) -> Result<()> {
        let on = json!({"resource": "pods/exec", "verbs": ["create"]});
        self.sim.faults().add(serde_json::from_value(
            json!({"api": [{"on": on, "when": {"times": 1}, "effect": effect}]}),
        )?);
        Ok(())
    }
}

async fn a_follower_goes(harness: &Harness) -> Result<()> {
    let follower = harness.follows(Database::Northbound).await?;
    let kick = harness.kick(Database::Northbound, follower).await?;
    let kicked: ServerKicked = harness.run(kick.clone()).await?;
    ensure!(
        kicked.evidence.contains("said \"started removal\"")
            && kicked.evidence.contains("is no longer a member"),
        "{kicked:?}"
    );
    harness.agree(&kick).await?;
    // A repeat finds it done and sends nothing.
    let again = harness.run(kick.clone()).await?;
    ensure!(
        again
            .evidence
            .starts_with("it was removed before anything was sent"),
        "{again:?}"
    );
    let OutcomeCheck::Happened { .. } = kick.check_outcome(harness.cx()).await? else {
        bail!("the probe does not see it")
    };
    ensure!(harness.kicks()? == 1, "{:?}", harness.kube_ovn()?.kicks());
    // Its removal may be finished, but no other member may go while the lists differ.
    let rest = harness.check(follower).await?;
    ensure!(rest.blockers.is_empty(), "{:?}", rest.blockers);
    let report = harness.check((follower + 1) % 3).await?;
    ensure!(
        report
            .blockers
            .iter()
            .any(|line| line.contains("the lists of members do not match")),
        "{:?}",
        report.blockers
    );
    Ok(())
}

async fn the_leader_goes_past_itself(harness: &Harness) -> Result<()> {
    let leads = harness.leads(Database::Southbound).await?;
    let kick = harness.kick(Database::Southbound, leads).await?;
    let kicked = harness.run(kick.clone()).await?;
    ensure!(
        kicked
            .evidence
            .contains("said \"sent removal request to leader\""),
        "{kicked:?}"
    );
    harness.agree(&kick).await?;
    let kicks = harness.kube_ovn()?.kicks();
    ensure!(
        kicks.len() == 1 && kicks[0].node != node(leads),
        "{kicks:?}"
    );
    Ok(())
}

async fn no_kick_while_a_member_is_down(harness: &Harness) -> Result<()> {
    let follows = harness.follows(Database::Northbound).await?;
    let kick = harness.kick(Database::Northbound, follows).await?;
    let leads = harness.leads(Database::Northbound).await?;
    let other = (0..3)
        .find(|at| *at != follows && *at != leads)
        .context("a third member")?;
    harness.kube_ovn()?.suspend(&node(other), true);
    let error = harness
        .run(kick.clone())
        .await
        .err()
        .context("it was kicked")?;
    ensure!(
        (error.kind, error.code.as_str()) == (FailureKind::Transient, "quorum-guard"),
        "{error:?}"
    );
    ensure!(harness.kicks()? == 0);
    // The unreachable member itself may be removed, by address if it never reported its id.
    let report = harness.check(other).await?;
    ensure!(report.blockers.is_empty(), "{:?}", report.blockers);
    ensure!(
        report
            .warnings
            .iter()
            .any(|line| line.contains("is removed by its raft address")),
        "{:?}",
        report.warnings
    );
    let away = harness.kick(Database::Northbound, other).await?;
    ensure!(away.id.is_none());
    harness.run(away.clone()).await?;
    harness.agree(&away).await?;
    harness.kube_ovn()?.suspend(&node(other), false);
    harness.agree(&away).await?;
    ensure!(harness.kicks()? == 1);
    Ok(())
}

/// The outcome check distinguishes a kick whose response was lost from one never sent.
async fn a_lost_answer_is_found_by_the_probe(harness: &Harness) -> Result<()> {
    let kick = harness
        .kick(
            Database::Northbound,
            harness.follows(Database::Northbound).await?,
        )
        .await?;
    harness.fault("reset_before")?;
    let error = harness
        .run(kick.clone())
        .await
        .err()
        .context("the order went out")?;
    ensure!(error.kind == FailureKind::Unknown, "{error:?}");
    let OutcomeCheck::DidNotHappen(seen) = kick.check_outcome(harness.cx()).await? else {
        bail!("it happened")
    };
    ensure!(
        seen.contains("is a member, and no change is in progress") && harness.kicks()? == 0,
        "{seen}"
    );
    harness.fault("reset_after")?;
    let error = harness
        .run(kick.clone())
        .await
        .err()
        .context("its answer came")?;
    ensure!(error.kind == FailureKind::Unknown, "{error:?}");
    let OutcomeCheck::Happened { evidence, .. } = kick.check_outcome(harness.cx()).await? else {
        bail!("it did not happen")
    };
    ensure!(
        evidence.contains("is no longer a member") && harness.kicks()? == 1,
        "{evidence}"
    );
    harness.agree(&kick).await?;
    Ok(())
}

/// The member gets an external leave command between the plan and the kick.
async fn one_that_left_by_itself_is_out(harness: &Harness) -> Result<()> {
    let follows = harness.follows(Database::Northbound).await?;
    let kick = harness.kick(Database::Northbound, follows).await?;
    let words = [
        "ovn-appctl",
        "-t",
        Database::Northbound.control(),
        "cluster/leave",
        Database::Northbound.schema(),
    ];
    let left = harness
        .kube_ovn()?
        .exec(&node(follows), &words)
        .await
        .context("a pod")?;
    ensure!(left.code == 0, "{left:?}");
    harness.agree(&kick).await?;
    let kicked = harness.run(kick).await?;
    ensure!(
        kicked
            .evidence
            .starts_with("it was removed before anything was sent"),
        "{kicked:?}"
    );
    let kicks = harness.kube_ovn()?.kicks();
    ensure!(kicks.len() == 1 && kicks[0].server.is_empty(), "{kicks:?}");
    Ok(())
}

/// The leader dies after "started removal", before any follower responds. The removal is lost, or
/// completed by the next leader if its socket had the entry. Either way the outcome check reports
/// the actual state.
async fn a_removal_whose_leader_ends_is_told_by_what_is_so(harness: &Harness) -> Result<()> {
    let leads = harness.leads(Database::Northbound).await?;
    let kube_ovn = harness.kube_ovn()?;
    let others: Vec<u8> = (0..3).filter(|at| *at != leads).collect();
    let kick = harness.kick(Database::Northbound, others[0]).await?;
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
    let central = harness
        .until("a leader and its members", |central| {
            settled(&central.databases[0])
        })
        .await?;
    let lists_it = central.databases[0]
        .voters()
        .any(|server| server.id == kick.id);
    match kick.check_outcome(harness.cx()).await? {
        OutcomeCheck::DidNotHappen(seen) => {
            ensure!(
                lists_it && seen.contains("is a member, and no change is in progress"),
                "{seen}"
            );
            harness.run(kick.clone()).await?;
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
    harness.agree(&kick).await?;
    Ok(())
}

/// An isolated member with wiped files and the first address bootstraps its own cluster.
async fn one_that_founded_its_own_cluster_stops_the_wait(harness: &Harness) -> Result<()> {
    let kube_ovn = harness.kube_ovn()?;
    let before = Central::look(&harness.cluster).await?;
    let cluster = before
        .raft(Database::Northbound)
        .and_then(|raft| raft.cluster)
        .context("a cluster")?;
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
    harness
        .until("the first to found a cluster", foreign)
        .await?;
    for other in 1..3 {
        kube_ovn.cut(&node(other), false);
    }
    let wait = AwaitMembers {
        database: Database::Northbound,
        cluster,
        members: before.node_ips,
        namespace: OvnNamespace::default(),
    };
    let error = harness.run(wait).await.err().context("they agree")?;
    ensure!(
        (error.kind, error.code.as_str()) == (FailureKind::Permanent, "foreign-cluster"),
        "{error:?}"
    );
    ensure!(error.message.contains("it created its own"), "{error}");
    Ok(())
}

async fn harness(real: bool, case: impl AsyncFnOnce(&Harness) -> Result<()>) -> Result<()> {
    let Some(harness) = Harness::begin(real).await? else {
        return Ok(());
    };
    case(&harness).await.with_context(|| {
        format!(
            "said: {:?}",
            harness
                .output
                .lock()
                .unwrap_or_else(std::sync::PoisonError::into_inner)
        )
    })
}

macro_rules! on_both {
    ($($case:ident),* $(,)?) => {
        mod modelled {
            $(#[tokio::test(start_paused = true)]
            async fn $case() -> anyhow::Result<()> {
                super::harness(false, super::$case).await
            })*
        }

        mod real {
            $(#[tokio::test]
            async fn $case() -> anyhow::Result<()> {
                super::harness(true, super::$case).await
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
