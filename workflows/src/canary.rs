//! Canary waves: formed before anything is paused, proven one by one, dissolved at the end. An update does its hops in between; the
//! drill does nothing in between, so that waves and probes can be tried long before the first window. Source: the vendor's
//! "Updating clusters", chapter 10; what is done otherwise, and why, is in docs/canary.md.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_activities::update::canary::{
    AdoptWave, AwaitWaveDissolved, AwaitWaveFormed, AwaitWaveHealthy, AwaitWaveRendered, CanarySpec, ChooseWaves, CordonNode,
    CreateWavePool, DeleteWavePool, DrainNode, LabelWave, NodeUncordoned, OnFailure, ReadWave, UncordonNode, UnlabelWave, Wave,
    WaveState,
};
use windlass_activities::update::health::ProbeHealth;
use windlass_cluster::NodeName;
use windlass_engine::{Gate, WorkflowContext, WorkflowError, WorkflowResult};

use crate::declaration::{Activities, Declaration, Purpose, RoleScope, cards};
use crate::limits::{WAIT_RETRIES, WAVE_MOVE_LIMIT};
use crate::retry_or_ask::retry_or_ask;
use crate::temporary_changes::{TemporaryChanges, revert_wave};

pub(crate) const ACTIVITIES: &[Activities] = &[Activities::Optional(
    Purpose::Canary,
    cards![
        AdoptWave,
        AwaitWaveDissolved,
        AwaitWaveFormed,
        AwaitWaveHealthy,
        AwaitWaveRendered,
        ChooseWaves,
        CordonNode,
        CreateWavePool,
        DeleteWavePool,
        DrainNode,
        LabelWave,
        ProbeHealth,
        ReadWave,
        UncordonNode,
        UnlabelWave
    ],
)];

/// A trial of canary waves without an update.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CanaryDrill {
    /// The waves.
    pub spec: CanarySpec,
}

/// What a trial did.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DrillReport {
    /// The waves that were formed, watched and dissolved.
    pub waves: Vec<Wave>,
}

pub(crate) const CANARY_DRILL: Declaration = Declaration {
    name: "canary-drill",
    revision: 1,
    summary: "form, watch and dissolve canary waves without an update",
    activities: &[ACTIVITIES],
    scope: RoleScope::Cluster,
    register: |declaration, registry| declaration.bind(registry, canary_drill),
};

/// Forms the waves, watches each, and gives their nodes back; nothing reboots.
pub async fn canary_drill(ctx: WorkflowContext, input: CanaryDrill) -> WorkflowResult<DrillReport> {
    let mut changes = TemporaryChanges::default();
    let outcome = drill(&ctx, &input.spec, &mut changes).await;
    changes.end(&ctx, outcome).await
}

async fn drill(ctx: &WorkflowContext, spec: &CanarySpec, changes: &mut TemporaryChanges) -> WorkflowResult<DrillReport> {
    let waves = form(ctx, spec, changes).await?;
    for wave in &waves {
        verify(ctx, wave, spec).await?;
    }
    dissolve(ctx, &waves, changes).await?;
    Ok(DrillReport { waves })
}

/// Moves the nodes of each wave into a pool of their own, without a reboot. Every pool must be at rest.
pub(crate) async fn form(ctx: &WorkflowContext, spec: &CanarySpec, changes: &mut TemporaryChanges) -> WorkflowResult<Vec<Wave>> {
    ctx.status("forming the canary waves");
    let chosen = ctx.run(ChooseWaves { spec: spec.clone() }).await?;
    // All of the pools first: one that renders differently is known before a single node has moved.
    for wave in &chosen.waves {
        changes.record_wave(ctx, wave)?;
        ctx.run(CreateWavePool { wave: wave.clone() }).await?;
        ctx.run(AwaitWaveRendered { wave: wave.clone() }).timeout(RENDER_LIMIT).retry(WAIT_RETRIES).await?;
    }
    for wave in &chosen.waves {
        ctx.run(LabelWave { wave: wave.clone() }).await?;
        ctx.run(AwaitWaveFormed { wave: wave.clone() }).timeout(WAVE_MOVE_LIMIT).retry(WAIT_RETRIES).await?;
    }
    Ok(chosen.waves)
}

/// Takes over the waves that an earlier run left, so that their nodes go back in the end.
pub(crate) async fn take_over(ctx: &WorkflowContext, waves: &[Wave], changes: &mut TemporaryChanges) -> WorkflowResult<()> {
    for wave in waves {
        changes.record_wave(ctx, wave)?;
        ctx.run(AdoptWave { wave: wave.clone() }).await?;
    }
    Ok(())
}

/// Watches a wave whose pool was rolled out; if it fails, does what was wished for that case and asks a person.
pub(crate) async fn verify(ctx: &WorkflowContext, wave: &Wave, spec: &CanarySpec) -> WorkflowResult<()> {
    let why = match soak(ctx, wave, spec).await {
        Err(WorkflowError::Activity { summary, error }) => format!("{summary}: {error}"),
        outcome => return outcome,
    };
    ctx.status(format!("canary wave {} failed: {why}", wave.name));
    let (cordoned, notes) = match spec.on_failure {
        OnFailure::Hold => (Vec::new(), String::new()),
        OnFailure::Drain => drain(ctx, wave).await?,
    };
    let question = format!(
        "Canary wave {} failed: {why}\n{notes}The other pools are unchanged. Approve to continue anyway. Rejecting ends the run; \
         pools that are paused stay paused.",
        wave.name
    );
    let error = match ctx.gate(Gate::new(canary_gate(&wave.name), question)).await {
        Ok(_) => return uncordon(ctx, cordoned).await,
        Err(WorkflowError::Rejected { by, reason, .. }) => {
            let reason = reason.map(|reason| format!(" ({reason})")).unwrap_or_default();
            format!("{by} stopped the run after canary wave {} failed{reason}: {why}", wave.name)
        }
        Err(WorkflowError::Cancelled) if !cordoned.is_empty() => "cancelled".to_owned(),
        Err(other) => return Err(other),
    };
    // Nodes that failed get no pods back by the way: a person decides when they are well again.
    Err(WorkflowError::Failed(if cordoned.is_empty() { error } else { format!("{error}\n{}", still_cordoned(&cordoned)) }))
}

/// The probes at once, since a wave that is broken should not be watched for half an hour; and again after the soak.
async fn soak(ctx: &WorkflowContext, wave: &Wave, spec: &CanarySpec) -> WorkflowResult<()> {
    check_health(ctx, wave, spec, "right after its rollout").await?;
    ctx.status(format!("canary wave {}: watching it for {} min", wave.name, spec.soak_minutes));
    let soak = ctx.sleep(Duration::from_secs(60 * u64::from(spec.soak_minutes)));
    soak.because(format!("the soak of canary wave {} to end", wave.name)).await?;
    check_health(ctx, wave, spec, "after its soak").await
}

async fn check_health(ctx: &WorkflowContext, wave: &Wave, spec: &CanarySpec, when: &str) -> WorkflowResult<()> {
    let health = AwaitWaveHealthy { wave: wave.clone(), limit_minutes: SETTLE_MINUTES };
    ctx.run(health).timeout(HEALTH_LIMIT).retry(WAIT_RETRIES).await?;
    if !spec.probes.is_empty() {
        let probe = ProbeHealth { probes: spec.probes.clone(), label: format!("wave {} {when}", wave.name) };
        ctx.run(probe).timeout(PROBE_LIMIT).retry(WAIT_RETRIES).await?;
    }
    Ok(())
}

/// Cordons and drains a failed wave; says which nodes were cordoned, and how it went.
async fn drain(ctx: &WorkflowContext, wave: &Wave) -> WorkflowResult<(Vec<NodeName>, String)> {
    let mut cordoned = Vec::new();
    let mut notes = Vec::new();
    // All cordons first, or the pods of one failed node would move to the next.
    for node in &wave.nodes {
        let name = node.name.clone();
        ctx.hold(cordon_key(&name), cordon_text(&name), &false)?;
        if ctx.run(CordonNode { node: name.clone() }).await?.ours {
            cordoned.push(name);
        } else {
            ctx.mark_reverted(cordon_key(&name));
            notes.push(format!("node {name} was already cordoned"));
        }
    }
    for node in &cordoned {
        let drain = DrainNode { node: node.clone(), limit_minutes: DRAIN_MINUTES };
        let drained = ctx.run(drain).timeout(DRAIN_LIMIT).retry(WAIT_RETRIES).await?;
        notes.push(format!("node {node} is cordoned and {} pods were evicted", drained.evicted));
        notes.extend(drained.left);
    }
    notes.push(String::new());
    Ok((cordoned, notes.join(".\n")))
}

/// Lets pods back onto the nodes of a wave that a person took for well.
async fn uncordon(ctx: &WorkflowContext, cordoned: Vec<NodeName>) -> WorkflowResult<()> {
    for node in cordoned {
        match ctx.run(UncordonNode { node: node.clone() }).await? {
            NodeUncordoned::Uncordoned | NodeUncordoned::NotOurs | NodeUncordoned::Gone => ctx.mark_reverted(cordon_key(&node)),
        }
    }
    Ok(())
}

/// Moves the nodes of each wave back into the pool that they came from, and deletes the empty pools.
pub(crate) async fn dissolve(ctx: &WorkflowContext, waves: &[Wave], changes: &mut TemporaryChanges) -> WorkflowResult<()> {
    for wave in waves {
        ctx.status(format!("moving canary wave {} back into pool {}", wave.name, wave.source));
        let state = retry_or_ask(ctx, &format!("dissolve-{}", wave.name), |_| settled(ctx, wave)).await?;
        revert_wave(ctx, state).await?;
        changes.mark_wave_reverted(ctx, &wave.pool);
    }
    Ok(())
}

/// How a wave stands, once it can go back; a person is asked if it can't.
async fn settled(ctx: &WorkflowContext, wave: &Wave) -> WorkflowResult<WaveState> {
    match ctx.run(ReadWave { wave: wave.clone() }).await? {
        WaveState::Owed { why } => {
            let error = windlass_engine::ActivityError::permanent("would-reboot", why);
            Err(WorkflowError::Activity { summary: format!("move wave {} back", wave.name), error })
        }
        state @ (WaveState::Gone | WaveState::Movable { .. }) => Ok(state),
    }
}

/// The gate at which a failed wave is shown.
pub fn canary_gate(wave: &str) -> String {
    format!("canary-{wave}")
}

fn cordon_key(node: &NodeName) -> String {
    format!("node/{node}/cordon")
}

fn cordon_text(node: &NodeName) -> String {
    format!("node {node} is cordoned. To uncordon it by hand, once it is healthy: oc adm uncordon {node}")
}

fn still_cordoned(nodes: &[NodeName]) -> String {
    let names: Vec<&str> = nodes.iter().map(NodeName::as_str).collect();
    let names = names.join(" ");
    format!("Still cordoned: {names}. Once they are healthy: oc adm uncordon {names}")
}

/// Rendering takes seconds; the operator may be busy with another pool.
const RENDER_LIMIT: Duration = Duration::from_secs(15 * 60);

/// Operators settle within 20 minutes of a change; three times that is not settling.
const SETTLE_MINUTES: u32 = 60;

/// The activity ends by itself at its own limit; this is for an API server that is away meanwhile.
const HEALTH_LIMIT: Duration = Duration::from_secs(2 * 3600);

/// Three rounds of the longest command.
const PROBE_LIMIT: Duration = Duration::from_secs(3600);

/// Most drains end within two to four minutes; the operator itself calls an hour too long.
const DRAIN_MINUTES: u32 = 30;

/// The activity ends by itself at its own limit.
const DRAIN_LIMIT: Duration = Duration::from_secs(3600);
