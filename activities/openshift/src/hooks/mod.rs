//! The team's own steps: commands, HTTP calls, Jobs, patches and waits around the stages of a run.
//!
//! Hooks are journaled verbatim, so they hold only references to secrets.

mod command;
mod context;
mod field_path;
mod file;
mod http;
mod job;
mod keep;
mod object;
mod patch;
mod spec;
mod step;
#[cfg(test)]
mod tests;
mod wait;

pub use context::{HOOK, HookContext, HookOutput, HookPoint, PriorValues, hook_in_summary};
pub use job::HookJob;
pub use keep::KeepHookPatch;
pub use patch::HookPatch;
pub use spec::{Hook, HookAction, Hooks, StageKind, TimedAction};
pub use step::{
    DeclareHook, GuardedHook, HookStep, HookTask, ObserveHook, OnceHook, ReadForHook,
    is_hook_activity,
};
