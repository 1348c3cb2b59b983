//! The real CLI on a served cluster with real Raft, killed at random and resumed to completion.
//! Skipped with a notice if there are no database servers.
//!
//! `WINDLASS_SOAK=N` multiplies the seeded trials by N; `WINDLASS_SEED=N` repeats one.

use std::future::pending;

use anyhow::{Context as _, Result, ensure};
use windlass_engine::Event;
use windlass_sim::Rng;
use windlass_tests::command::{CommandRun, expect_exit};
use windlass_tests::real::{JOINING, LeavingMember, REPLACE, RealOvnHarness};
use windlass_tests::seeds;

/// Kills in one trial.
const KILLS: std::ops::Range<u64> = 6..16;

/// Maximum worker lifetime; a run takes about twenty seconds.
const LONGEST_LIFE_MILLIS: u64 = 4_000;

async fn trial(seed: u64) -> Result<()> {
    let mut rng = Rng::new(seed);
    let leaving =
        [LeavingMember::Follower, LeavingMember::NorthboundLeader, LeavingMember::LeaderOfBoth]
            [usize::try_from(rng.range(0..3))?];
    let Some(real) = RealOvnHarness::start(leaving).await.context("the cluster")? else {
        return Ok(());
    };
    let scratch = tempfile::tempdir()?;
    let _server = real.cluster.sim.serve(&scratch.path().join("sim"), 0).await?;
    let workflow = format!("{REPLACE} --node {} --with {JOINING}", real.node);
    let run = CommandRun::new(scratch.path(), &workflow);
    for _ in 0..rng.range(KILLS) {
        run.kill_within(LONGEST_LIFE_MILLIS, &mut rng, pending::<()>()).await;
    }
    run.finish().await;
    real.verify_cluster().await?;
    assert_kicked_once(&run).await
}

/// The history shows each kick once, however many workers there were.
async fn assert_kicked_once(run: &CommandRun) -> Result<()> {
    let records = run.records();
    let id = records.first().context("a run")?.run.to_string();
    let output = expect_exit(&mut run.command(&["history", "--all", &id]), 0).await;
    let workers =
        records.iter().filter(|record| matches!(record.event, Event::RunResumed { .. })).count();
    ensure!(output.contains("completed") && workers > 0, "{workers} went on: {output}");
    for database in ["northbound", "southbound"] {
        let kick = |line: &&str| {
            line.contains("done:") && line.contains(&format!("from the {database} database"))
        };
        ensure!(output.lines().filter(kick).count() == 1, "{database}: {output}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_command_is_killed_again_and_again_and_kicks_once() -> Result<()> {
    for seed in seeds(1) {
        trial(seed).await.with_context(|| format!("WINDLASS_SEED={seed}"))?;
    }
    Ok(())
}
