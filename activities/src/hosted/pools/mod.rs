//! The node pools of a hosted cluster: how they roll, and how far they are.

pub(crate) mod causes;
mod choice;
pub(crate) mod drains;
pub(crate) mod hold;
pub(crate) mod machines;
pub(crate) mod observation;
mod summary;
mod wait;

pub use choice::PoolChoice;
pub use drains::CheckPoolDrains;
pub use hold::{AwaitPoolsPaused, HeldPool, HoldNodePool, UnpauseUnchangedPool};
pub use machines::{DeletePoolMachine, ListPoolMachines, PoolMachine, ReadPoolTarget};
pub use observation::HELD_UNTIL;
pub use summary::{NodePoolSummary, RolloutStyle};
pub use wait::{AwaitNodePool, NodePoolGoal};
