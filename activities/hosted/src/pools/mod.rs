//! The node pools of a hosted cluster: how they roll, and how far they are.

pub(crate) mod causes;
mod choice;
mod down;
pub(crate) mod drains;
mod halt;
pub(crate) mod hold;
pub(crate) mod in_place;
pub(crate) mod machines;
pub(crate) mod observation;
mod size;
mod summary;
mod wait;

pub use choice::PoolChoice;
pub use down::DownMachines;
pub(crate) use down::is_down;
pub use drains::{CheckPoolDrains, cause_of_hang, key_of_hang};
pub use halt::{HALTED, HaltNodePool, HaltedPool, PoolAtStop};
pub use hold::{AwaitPoolsPaused, HeldPool, HoldNodePool, UnpauseUnchangedPool};
pub use machines::{DeletePoolMachine, ListPoolMachines, PoolMachine, ReadPoolTarget};
pub use observation::HELD_UNTIL;
pub use size::{FindNodePool, higher_pace, outgrown};
pub use summary::{NodePoolSummary, RolloutStyle};
pub(crate) use wait::PoolWaitMemory;
pub use wait::{AwaitNodePool, NodePoolGoal};
