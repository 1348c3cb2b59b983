//! From the description of a fleet to its plan: which clusters, and in which waves.

mod selection;
mod sources;
mod waves;

pub use selection::{ClusterSelection, Labels, NamePattern};
pub use sources::{ClusterSource, DiscoveredCluster, Discovery, MOST_CLUSTERS, SourceKind};
pub use waves::{HUB_WAVE, LAST_WAVE, WaveCandidate, WaveRule, assign_waves};
