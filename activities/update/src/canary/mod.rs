//! Canary pools: a few nodes are updated and monitored before the rest of their pool.
//!
//! A wave is a custom pool that renders the same config as `worker`, so nodes move in and out
//! without a reboot (the vendor's "Updating clusters", chapter 10). [`ChooseWaves`] selects the
//! nodes, and [`CreateWavePool`] and [`LabelWave`] move them. [`UnlabelWave`] and
//! [`DeleteWavePool`] move them back, in the only order that leaves no node on a deleted config.
//! See docs/update/hooks.md.

mod baseline;
mod capacity;
mod choose;
mod dissolve;
mod form;
mod healthy;
mod left;
mod select;
mod spec;

pub use baseline::{FindWaveBaseline, NodeBaseline, WaveBaseline};
pub use choose::ChooseWaves;
pub use dissolve::{
    AwaitWaveDissolved, DeleteWavePool, Dissolved, ReadWave, UnlabelWave, WavePoolDeleted,
    WaveState, WaveUnlabelled,
};
pub use form::{
    AwaitWaveFormed, AwaitWaveRendered, LabelWave, WaveFormed, WaveLabelled, WaveRendered,
};
pub use healthy::{AwaitWaveHealthy, EndedSoak, WaveHealthy, operator_faults_in};
pub use left::{AdoptWave, FindLeftWaves, WaveAdopted};
pub use select::Waves;
pub use spec::{CanarySpec, OnFailure, SpecError, WaveSelect, WaveSpec};
pub use windlass_openshift::cordon::{CordonNode, NodeCordoned, NodeUncordoned, UncordonNode};
pub use windlass_openshift::evict::{DrainNode, NodeDrained};
pub use windlass_openshift::wave::{CanaryNode, CreateWavePool, Wave, WavePool};
pub(crate) use windlass_openshift::wave::{OWNER, owner_of};
