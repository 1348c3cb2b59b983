//! Names and types in one constant, so that the compiler checks every use.

use std::marker::PhantomData;

use crate::activity::Effect;

/// A workflow's name and revision, with its input `I` and its result `O`.
///
/// ```
/// # use windlass_engine::*;
/// const GREET: WorkflowDef<String, usize> = WorkflowDef::new("greet", 1);
///
/// let registry = Registry::new().define(&GREET, async |_ctx, name| Ok(name.len()));
/// ```
#[derive(Debug)]
pub struct WorkflowDef<I, O> {
    name: &'static str,
    revision: u32,
    types: PhantomData<fn(I) -> O>,
}

impl<I, O> WorkflowDef<I, O> {
    /// The name is recorded, and must not change. Start with revision 1; see [changing
    /// code](crate::guide#change-code-under-open-runs).
    pub const fn new(name: &'static str, revision: u32) -> Self {
        Self { name, revision, types: PhantomData }
    }

    /// The workflow's registered name.
    pub const fn name(&self) -> &'static str {
        self.name
    }

    /// The revision that this definition declares.
    pub const fn revision(&self) -> u32 {
        self.revision
    }
}

/// A step's name and [`Effect`], with its input `I` and its result `O`: an
/// [`Activity`](crate::Activity) without a type of its own.
///
/// [`Registry::step`](crate::Registry::step) gives it a function, and
/// [`WorkflowContext::call`](crate::WorkflowContext::call) runs it.
#[derive(Debug)]
pub struct StepDef<I, O> {
    name: &'static str,
    effect: Effect,
    types: PhantomData<fn(I) -> O>,
}

impl<I, O> StepDef<I, O> {
    /// Name and effect are recorded, and must not change while runs are open.
    pub const fn new(name: &'static str, effect: Effect) -> Self {
        Self { name, effect, types: PhantomData }
    }

    /// The step's registered name.
    pub const fn name(&self) -> &'static str {
        self.name
    }

    /// How a crash during the step is handled.
    pub const fn effect(&self) -> Effect {
        self.effect
    }
}
