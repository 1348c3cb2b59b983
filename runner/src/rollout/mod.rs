//! From the description of a fleet to its plan: which clusters, in which waves, and when.

mod schedule;
mod selection;
mod sources;
mod waves;

pub use schedule::{WaveEstimate, WorkProfile, estimate_waves};
pub use selection::{ClusterSelection, LabelQuery, Labels, NamePattern};
pub use sources::{ClusterSource, DiscoveredCluster, Discovery, MOST_CLUSTERS, SourceKind};
pub use waves::{HUB_WAVE, LAST_WAVE, WaveCandidate, WaveRule, assign_waves};
