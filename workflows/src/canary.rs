//! Canary waves: formed before anything is paused, verified one by one, dissolved at the end. An
//! update runs its hops in between. The drill skips them, so waves and probes can be tested long
//! before the first window. Source: the vendor's "Updating clusters", chapter 10; docs/canary.md
//! explains the deviations.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_activities::update::canary::{
    AdoptWave, AwaitWaveDissolved, AwaitWaveFormed, AwaitWaveHealthy, AwaitWaveRendered,
    CanarySpec, ChooseWaves, CordonNode, CreateWavePool, DeleteWavePool, DrainNode, LabelWave,
    NodeUncordoned, OnFailure, ReadWave, UncordonNode, UnlabelWave, Wave, WaveState,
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
    pub spec: CanarySpec,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DrillReport {
    /// The waves that were formed, monitored and dissolved.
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

/// Forms the waves, monitors each, and moves their nodes back. Nothing reboots.
pub async fn canary_drill(ctx: WorkflowContext, input: CanaryDrill) -> WorkflowResult<DrillReport> {
    let mut changes = TemporaryChanges::default();
    let outcome = drill(&ctx, &input.spec, &mut changes).await;
    changes.end(&ctx, outcome).await
}

async fn drill(
    ctx: &WorkflowContext,
    spec: &CanarySpec,
    changes: &mut TemporaryChanges,
) -> WorkflowResult<DrillReport> {
    let waves = form(ctx, spec, changes).await?;
    for wave in &waves {
        verify(ctx, wave, spec).await?;
    }
    dissolve(ctx, &waves, changes).await?;
    Ok(DrillReport { waves })
}

/// Moves each wave's nodes into a dedicated pool, without a reboot. Every pool must be idle.
pub(crate) async fn form(
    ctx: &WorkflowContext,
    spec: &CanarySpec,
    changes: &mut TemporaryChanges,
) -> WorkflowResult<Vec<Wave>> {
    ctx.status("forming the canary waves");
    let chosen = ctx.run(ChooseWaves { spec: spec.clone() }).await?;
    // Create all pools first, to catch one that renders differently before any node moves.
    for wave in &chosen.waves {
        changes.record_wave(ctx, wave)?;
        ctx.run(CreateWavePool { wave: wave.clone() }).await?;
        ctx.run(AwaitWaveRendered { wave: wave.clone() })
            .timeout(RENDER_LIMIT)
            .retry(WAIT_RETRIES)
            .await?;
    }
    for wave in &chosen.waves {
        ctx.run(LabelWave { wave: wave.clone() }).await?;
        ctx.run(AwaitWaveFormed { wave: wave.clone() })
            .timeout(WAVE_MOVE_LIMIT)
            .retry(WAIT_RETRIES)
            .await?;
    }
    Ok(chosen.waves)
}

/// Adopts an earlier run's waves, so that their nodes are moved back at the end.
pub(crate) async fn take_over(
    ctx: &WorkflowContext,
    waves: &[Wave],
    changes: &mut TemporaryChanges,
) -> WorkflowResult<()> {
    for wave in waves {
        changes.record_wave(ctx, wave)?;
        ctx.run(AdoptWave { wave: wave.clone() }).await?;
    }
    Ok(())
}

/// Monitors a rolled-out wave. If it fails, applies the configured action and opens a gate.
pub(crate) async fn verify(
    ctx: &WorkflowContext,
    wave: &Wave,
    spec: &CanarySpec,
) -> WorkflowResult<()> {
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
        "Canary wave {} failed: {why}\n{notes}The other pools are unchanged. Approve to continue \
         anyway. Rejecting ends the run; pools that are paused stay paused.",
        wave.name
    );
    let error = match ctx.gate(Gate::new(canary_gate(&wave.name), question)).await {
        Ok(_) => return uncordon(ctx, cordoned).await,
        Err(WorkflowError::Rejected { by, reason, .. }) => {
            let reason = reason
                .map(|reason| format!(" ({reason})"))
                .unwrap_or_default();
            format!(
                "{by} stopped the run after canary wave {} failed{reason}: {why}",
                wave.name
            )
        }
        Err(WorkflowError::Cancelled) if !cordoned.is_empty() => "cancelled".to_owned(),
        Err(other) => return Err(other),
    };
    // Don't uncordon failed nodes implicitly: the user decides when they are healthy.
    Err(WorkflowError::Failed(if cordoned.is_empty() {
        error
    } else {
        format!("{error}\n{}", still_cordoned(&cordoned))
    }))
}

/// Probes immediately, so a broken wave is not soaked for half an hour, and again after the soak.
async fn soak(ctx: &WorkflowContext, wave: &Wave, spec: &CanarySpec) -> WorkflowResult<()> {
    check_health(ctx, wave, spec, "right after its rollout").await?;
    ctx.status(format!(
        "canary wave {}: watching it for {} min",
        wave.name, spec.soak_minutes
    ));
    let soak = ctx.sleep(Duration::from_secs(60 * u64::from(spec.soak_minutes)));
    soak.because(format!("the soak of canary wave {} to end", wave.name))
        .await?;
    check_health(ctx, wave, spec, "after its soak").await
}

async fn check_health(
    ctx: &WorkflowContext,
    wave: &Wave,
    spec: &CanarySpec,
    when: &str,
) -> WorkflowResult<()> {
    let health = AwaitWaveHealthy {
        wave: wave.clone(),
        limit_minutes: SETTLE_MINUTES,
    };
    ctx.run(health)
        .timeout(HEALTH_LIMIT)
        .retry(WAIT_RETRIES)
        .await?;
    if !spec.probes.is_empty() {
        let probe = ProbeHealth {
            probes: spec.probes.clone(),
            label: format!("wave {} {when}", wave.name),
        };
        ctx.run(probe)
            .timeout(PROBE_LIMIT)
            .retry(WAIT_RETRIES)
            .await?;
    }
    Ok(())
}

/// Cordons and drains a failed wave; returns the cordoned nodes and a summary.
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
        let drain = DrainNode {
            node: node.clone(),
            limit_minutes: DRAIN_MINUTES,
        };
        let drained = ctx
            .run(drain)
            .timeout(DRAIN_LIMIT)
            .retry(WAIT_RETRIES)
            .await?;
        notes.push(format!(
            "node {node} is cordoned and {} pods were evicted",
            drained.evicted
        ));
        notes.extend(drained.left);
    }
    notes.push(String::new());
    Ok((cordoned, notes.join(".\n")))
}

/// Uncordons a wave that the user approved as healthy.
async fn uncordon(ctx: &WorkflowContext, cordoned: Vec<NodeName>) -> WorkflowResult<()> {
    for node in cordoned {
        match ctx.run(UncordonNode { node: node.clone() }).await? {
            NodeUncordoned::Uncordoned | NodeUncordoned::NotOurs | NodeUncordoned::Gone => {
                ctx.mark_reverted(cordon_key(&node));
            }
        }
    }
    Ok(())
}

/// Moves each wave's nodes back to their original pool, and deletes the empty pools.
pub(crate) async fn dissolve(
    ctx: &WorkflowContext,
    waves: &[Wave],
    changes: &mut TemporaryChanges,
) -> WorkflowResult<()> {
    for wave in waves {
        ctx.status(format!(
            "moving canary wave {} back into pool {}",
            wave.name, wave.source
        ));
        let state = retry_or_ask(ctx, &format!("dissolve-{}", wave.name), |_| {
            settled(ctx, wave)
        })
        .await?;
        revert_wave(ctx, state).await?;
        changes.mark_wave_reverted(ctx, &wave.pool);
    }
    Ok(())
}

/// A wave's state once it can be dissolved; opens a gate if it can't.
async fn settled(ctx: &WorkflowContext, wave: &Wave) -> WorkflowResult<WaveState> {
    match ctx.run(ReadWave { wave: wave.clone() }).await? {
        WaveState::Owed { why } => {
            let error = windlass_engine::ActivityError::permanent("would-reboot", why);
            Err(WorkflowError::Activity {
                summary: format!("move wave {} back", wave.name),
                error,
            })
        }
        state @ (WaveState::Gone | WaveState::Movable { .. }) => Ok(state),
    }
}

/// The gate for a failed wave.
pub fn canary_gate(wave: &str) -> String {
    format!("canary-{wave}")
}

fn cordon_key(node: &NodeName) -> String {
    format!("node/{node}/cordon")
}

fn cordon_text(node: &NodeName) -> String {
    format!(
        "node {node} is cordoned. To uncordon it by hand, once it is healthy: oc adm uncordon \
         {node}"
    )
}

fn still_cordoned(nodes: &[NodeName]) -> String {
    let names: Vec<&str> = nodes.iter().map(NodeName::as_str).collect();
    let names = names.join(" ");
    format!("Still cordoned: {names}. Once they are healthy: oc adm uncordon {names}")
}

/// Rendering takes seconds; the operator may be busy with another pool.
const RENDER_LIMIT: Duration = Duration::from_secs(15 * 60);

/// Operators settle within 20 minutes of a change; allow three times that.
const SETTLE_MINUTES: u32 = 60;

/// The activity has its own timeout; this one covers API server outages.
const HEALTH_LIMIT: Duration = Duration::from_secs(2 * 3600);

/// Three rounds of the longest command.
const PROBE_LIMIT: Duration = Duration::from_secs(3600);

/// Most drains take two to four minutes; the operator's own limit is an hour.
const DRAIN_MINUTES: u32 = 30;

/// The activity has its own timeout.
const DRAIN_LIMIT: Duration = Duration::from_secs(3600);
