//! The tutorial's run, with the tutorial's roles, on three machines and with `resume` alone.

use anyhow::{Context as _, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::Child;
use windlass_activities::openshift::guard::policy::TICKETS;
use windlass_tests::TIMEOUT;

use crate::fixture::{RealCluster, small_cluster};

const LEASE: &str = "/apis/coordination.k8s.io/v1/namespaces/windlass/leases/windlass";

const POLICIES: &str = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies";

const TUTORIAL: &str = include_str!("../../../docs/start/first-cluster.md");

/// The arguments of the tutorial's first such command, up to those that name Ana or her reasons.
fn typed(command: &str) -> Result<&'static str> {
    let mut lines = TUTORIAL.lines().filter_map(|line| line.strip_prefix("$ windlass "));
    let line = lines.find(|line| line.starts_with(command));
    let line = line.with_context(|| format!("the tutorial has no {command}"))?;
    let own = line.find(" --to-user").or_else(|| line.find(" --reason"));
    Ok(&line[..own.unwrap_or(line.len())])
}

#[tokio::test]
async fn a_run_outlives_two_machines_and_ends_alike_on_all() -> Result<()> {
    let rbac = typed("rbac")?.trim_start_matches("rbac ");
    let Some(mut cluster) = RealCluster::start(small_cluster(), rbac).await? else {
        return Ok(());
    };
    // The lease of a dead runner then lapses in simulated time too.
    cluster.date_answers_in_simulated_time().await?;
    cluster.stdout_of(typed("preflight")?).await?;
    let plan = format!("{} -o json", typed("plan")?);
    let plan: serde_json::Value = serde_json::from_str(&cluster.stdout_of(&plan).await?)?;
    let digest = plan["digest"].as_str().context("a plan has a digest")?;
    cluster.use_journal("a");
    let start = format!("{} --digest {digest}", typed("start")?);
    let started = cluster.windlass(&start).await?;
    ensure!(started.code == Some(3), "{started:?}");
    let is_guarded = cluster.exists(&format!("{POLICIES}/{TICKETS}")).await?;
    ensure!(is_guarded, "{started:?}");
    // This cluster has another name.
    let approve = typed("approve")?.replace(" sim ", " latest ");
    cluster.stdout_of(&approve).await?;

    cluster.use_journal("b");
    let mut terminal = cluster.on_terminal("resume");
    answer(&mut terminal, "continue it here? [y/N]").await?;
    await_prompt(&mut terminal, "y/n/l: ").await?;
    cluster.use_journal("no-journal");
    let killed = tokio::time::timeout(TIMEOUT, kill_in_rollout(&cluster, terminal));
    cluster.without_news(killed).await??;
    std::fs::remove_dir_all(cluster.path("b"))?;
    let has_lapsed = async || Ok(cluster.stdout_of("status").await?.contains("not running"));
    cluster.until("the lease to lapse", has_lapsed).await?;

    cluster.use_journal("c");
    let mut terminal = cluster.on_terminal("resume");
    answer(&mut terminal, "continue it here? [y/N]").await?;
    let _keyboard = terminal.stdin.take();
    let finished = terminal.wait_with_output().await?;
    let screen = String::from_utf8_lossy(&finished.stdout);
    ensure!(finished.status.success(), "{screen}");
    ensure!(screen.contains("the replica is complete"), "{screen}");
    ensure!(cluster.is_completed()?, "{screen}");
    let history = cluster.stdout_of("history -o json").await?;
    assert_eq!(history.matches("RunAdopted").count(), 2);

    for journal in ["no-journal", "a"] {
        cluster.use_journal(journal);
        assert_eq!(events(&cluster).await?, events_in(&history)?, "{journal}");
        let status = cluster.stdout_of("status -o json").await?;
        let status: serde_json::Value = serde_json::from_str(&status)?;
        assert_eq!(status["state"], "completed", "{journal}");
    }
    ensure!(!cluster.is_completed()?, "reading has closed the copy");
    cluster.stdout_of("resume").await?;
    ensure!(cluster.is_completed()?, "the old copy is still open");
    assert_eq!(events(&cluster).await?, events_in(&history)?);
    let reboots = cluster.sim.reboot_counts();
    assert!(reboots.values().eq(&[2, 2, 2, 1, 1]), "{reboots:?}");
    cluster.finish().await
}

/// Approves the pool's gate, and kills the runner when the replica shows the first round.
/// The server must get no news, so that the run can't end before that.
async fn kill_in_rollout(cluster: &RealCluster, mut terminal: Child) -> Result<()> {
    agree(&mut terminal).await?;
    // The history's text would not do, because the recorded plan names every step in advance.
    let is_wait = |event: &serde_json::Value| event["activity"] == "await-round";
    let has_begun = async || Ok(events(cluster).await?.iter().any(is_wait));
    cluster.until("the first round", has_begun).await?;
    let lease = cluster.admin.get(LEASE).await?;
    let pid = lease["metadata"]["annotations"]["windlass.dev/pid"].as_str();
    let pid = Pid::from_raw(pid.context("the lease names its holder")?.parse()?);
    kill_process(pid.context("it is a process")?, Signal::KILL)?;
    terminal.wait_with_output().await?;
    Ok(())
}

/// Types `y` at the next prompt, which must end with this text.
async fn answer(terminal: &mut Child, prompt: &str) -> Result<()> {
    await_prompt(terminal, prompt).await?;
    agree(terminal).await
}

async fn await_prompt(terminal: &mut Child, prompt: &str) -> Result<()> {
    let output = terminal.stdout.as_mut().context("it is piped")?;
    let mut screen = Vec::new();
    let has_prompt = |screen: &[u8]| {
        let text = String::from_utf8_lossy(screen);
        let words: Vec<&str> = text.split_whitespace().collect();
        words.join(" ").contains(prompt.trim_end())
    };
    while !has_prompt(&screen) {
        let read = tokio::time::timeout(TIMEOUT, output.read_buf(&mut screen));
        let has_more = matches!(read.await, Ok(Ok(1..)));
        ensure!(has_more, "{}", String::from_utf8_lossy(&screen));
    }
    Ok(())
}

async fn agree(terminal: &mut Child) -> Result<()> {
    let keyboard = terminal.stdin.as_mut().context("it is piped")?;
    Ok(keyboard.write_all(b"y\n").await?)
}

async fn events(cluster: &RealCluster) -> Result<Vec<serde_json::Value>> {
    events_in(&cluster.stdout_of("history -o json").await?)
}

/// Without the place of each in its journal's log.
fn events_in(history: &str) -> Result<Vec<serde_json::Value>> {
    let event = |line| {
        let mut event: serde_json::Map<_, _> = serde_json::from_str(line)?;
        event.remove("global");
        Ok(event.into())
    };
    history.lines().map(event).collect()
}
