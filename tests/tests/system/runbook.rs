//! What a runbook prints. `real_api/by_hand.rs` runs it.

use anyhow::Result;
use serde_json::{Value, json};
use windlass_cluster::{PlainHttp, Settings};
use windlass_engine::{Event, Json, Update};
use windlass_runner::{
    ClusterAccess, ClusterEndpoint, GatePolicy, PreparedRun, Runner, StartOptions, WorkflowInput,
};
use windlass_sim::ovn_central::KubeOvnShape;
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::TestCluster;

use crate::shapes::lean;

struct Planned {
    runner: Runner,
    access: ClusterAccess,
    prepared: PreparedRun,
    _cluster: TestCluster,
    _dir: tempfile::TempDir,
}

async fn plan(workflow: &'static str, shape: ClusterShape, input: Value) -> Result<Planned> {
    let cluster = TestCluster::new(workflow, shape, Scenario::calm());
    let access = ClusterAccess {
        endpoint: ClusterEndpoint::Client(kube::Client::new(cluster.sim.service(), "default")),
        settings: Settings::simulated(cluster.clock().clone()),
        plain_http: PlainHttp::default(),
    };
    let dir = tempfile::tempdir()?;
    let known = access.clone();
    let runner = Runner::new(Some(dir.path().join("journal")), |_| {})
        .locating(move |_, _| vec![known.clone()]);
    let input = WorkflowInput::read(workflow, &Json::of(&input)?)?;
    let prepared = runner.planner(&access).await?.plan(input, true).await?;
    Ok(Planned { runner, access, prepared, _cluster: cluster, _dir: dir })
}

async fn plan_update(terms: Value) -> Result<Planned> {
    let input = json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 30, "terms": terms});
    plan("eus-update", lean(), input).await
}

impl Planned {
    /// The steps that are left once a step with this summary has begun.
    async fn rest_at(&self, wanted: &str) -> Result<String> {
        let options =
            StartOptions { approvals: self.prepared.plan.gates(), ..StartOptions::default() };
        let starter = self.runner.starter(&self.access).await?;
        let (_, driver) = starter.start(&self.prepared, options).await?;
        let active = driver.into_session()?.drive(GatePolicy::Stop)?;
        let mut updates = active.handle().watch();
        loop {
            if let Update::Recorded(record) = updates.recv().await?
                && let Event::ActivityScheduled { summary, .. } = &record.event
                && summary.contains(wanted)
            {
                break;
            }
        }
        active.handle().stop();
        let run = active.finish().await?.remove(0).run;
        let runbook = self.runner.runbook(run).await?;
        assert_eq!(runbook.unprinted(), [0_usize; 0]);
        Ok(runbook.markdown())
    }
}

#[track_caller]
fn assert_steps(markdown: &str, in_order: &[&str]) {
    let mut rest = markdown;
    for part in ["## Steps"].iter().chain(in_order) {
        assert!(rest.contains(part), "{part} is not in: {rest}");
        rest = rest.split_once(part).unwrap_or_default().1;
    }
}

fn short_nights() -> Value {
    let slot = json!({"days": ["mon", "wed", "fri"], "from": "01:00", "until": "05:00"});
    let long = json!({"p50_seconds": 5000, "p90_seconds": 5400});
    json!({
        "windows": {"zone": "UTC", "slots": [slot]},
        "estimates": {"hop": long, "node": long, "source": []},
    })
}

#[tokio::test(start_paused = true)]
async fn an_update_asks_at_each_gate_and_keeps_each_night_to_its_nodes() -> Result<()> {
    let runbook = plan_update(short_nights()).await?.prepared.runbook;
    assert_eq!(runbook.unprinted(), [0_usize; 0]);
    assert_steps(
        &runbook.markdown(),
        &[
            "ask_if_paused worker",
            "await pool_paused worker",
            "await_clearance 1",
            "require pools_paused",
            "may_begin 1",
            "4.17.11",
            "no way back",
            "acknowledge ack-hop-2",
            "gate release-pool-worker \\",
            "in the open or next",
            "require runs_release",
            "roll worker 2",
            "roll worker 0",
        ],
    );
    Ok(())
}

/// Catches: the pause of a health check that the run has now is taken for that of a later night.
#[tokio::test(start_paused = true)]
async fn the_rest_of_a_run_takes_over_and_repeats_no_request() -> Result<()> {
    let mut terms = short_nights();
    terms["tickets"] = json!(true);
    terms["windows"]["slots"][0]["days"] = json!(["mon", "tue", "wed", "thu", "fri", "sat", "sun"]);
    let rest = plan_update(terms).await?.rest_at("follow the nodes of pool infra").await?;
    assert_steps(
        &rest,
        &[
            "gate take-over",
            "take_lease",
            "await pool_paused worker",
            "windlass-tickets",
            "roll infra 0",
            "check_resumed",
            "check_paused",
            "roll worker 0",
            "check_resumed",
        ],
    );
    assert!(!rest.contains("/spec/desiredUpdate"));
    assert!(rest.contains("rest.md > rest.sh") && !rest.contains("runbook.md"));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn the_rest_of_a_migration_keeps_the_boot_ids_of_the_run() -> Result<()> {
    let planned = plan("sdn-to-ovn", windlass_tests::migration::to_ovn().shape, json!({})).await?;
    let runbook = &planned.prepared.runbook;
    assert_eq!(runbook.unprinted(), [0_usize; 0]);
    assert_steps(
        &runbook.markdown(),
        &[
            "gate switch-network",
            "note_prepared_boots",
            "may_begin",
            "keep boots.json boots",
            "reboot_once worker-0",
            "reboot_once master-0",
        ],
    );
    let rest = planned.rest_at("once, unless it already has").await?;
    assert_steps(&rest, &["keep boots.json echo", "await all_rebooted"]);
    assert!(!rest.contains("keep boots.json boots"));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_member_is_kicked_after_its_gate_and_the_backups() -> Result<()> {
    let shape = ClusterShape { kube_ovn: Some(KubeOvnShape::default()), ..ClusterShape::default() };
    let input = json!({"node": "control-plane-1", "with": "worker-0"});
    let runbook = plan("ovn-central-replace", shape, input).await?.prepared.runbook;
    assert_eq!(runbook.unprinted(), [0_usize; 0]);
    assert_steps(
        &runbook.markdown(),
        &["gate kick-", "keep ovnsb_db.db", "kick nb", "await members_agree nb", "kick sb"],
    );
    Ok(())
}

/// Catches: the kick after a join waits for nothing; a change that is half made waits.
#[tokio::test(start_paused = true)]
async fn only_the_first_write_of_a_join_or_a_removal_waits() -> Result<()> {
    for (add_first, expect) in
        [(false, "may_begin kick kick"), (true, "may_begin may_begin kick kick")]
    {
        let shape =
            ClusterShape { kube_ovn: Some(KubeOvnShape::default()), ..ClusterShape::default() };
        let input = json!({"node": "control-plane-1", "with": "worker-0", "add_first": add_first});
        let planned = plan("ovn-central-replace", shape, input).await?;
        let markdown = planned.prepared.runbook.markdown();
        let steps = markdown.split_once("## Steps").unwrap_or_default().1;
        let commands = steps.lines().filter_map(|it| it.split_whitespace().next());
        let commands: Vec<&str> =
            commands.filter(|it| ["may_begin", "kick"].contains(it)).collect();
        assert_eq!(commands.join(" "), expect);
    }
    Ok(())
}
