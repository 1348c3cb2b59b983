//! What a case consists of, and how it shrinks.

use serde::{Deserialize, Serialize};
use windlass_engine::Effect;

#[derive(Clone, Debug)]
pub struct Case {
    pub tree: Node,
    pub script: Vec<Act>,
    pub flags: Vec<Flag>,
}

/// A part of a workflow.
#[derive(Clone, Debug, PartialEq)]
pub struct Node {
    pub id: usize,
    pub kind: Kind,
    pub parts: Vec<Node>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    Nothing,
    Step(Effect, Fate, Limit),
    Sleep(u64),
    Ask,
    Await(&'static str),
    Sequence,
    All,
    Join,
    Race,
    /// The first part is lent to a race, and awaited afterwards.
    Beside,
    Timeout(u64),
    Twice,
    /// Ignores a failure or a rejection.
    Catch,
    /// Runs the second part if the first is cancelled.
    Cleanup,
    /// Keeps a temporary change around its part. The fate is that of the revert.
    Held(Fate),
    /// The parts are the old side and the new one.
    Patched,
    PatchedOnward,
    DespitePause,
    /// Drops its part at the signal [`NEWS`].
    UntilNews,
    /// In the new build, a pause runs the second part beside the first.
    OnPause,
    Child,
}

pub const NEWS: &str = "news";

/// What the world does with a step.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Fate {
    Takes(u64),
    FailsTimes(u32),
    Refused,
    LosesRequest,
    LosesReply,
    /// The same, and the first outcome check can't tell.
    Unclear,
    Hangs,
}

/// When a step is given up.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Limit {
    Never,
    Exhausted,
    Interrupted,
    Paused,
    News,
    Late,
}

/// What happens to the run. A `usize` picks among those that fit.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Act {
    WaitMillis(u64),
    Pause,
    Unpause,
    Cancel,
    Unpark,
    Approve(usize),
    ApproveAhead(usize),
    Reject(usize),
    Signal(&'static str),
    Skip(usize),
    Retry(usize),
    SetTimeout(usize),
    Notes(u32),
    /// Another actor undoes the temporary changes.
    Undo,
    /// There is something new for the watch to find.
    Alarm,
    Kill,
    Stop,
    Start,
    /// Kills the worker. The next one is of the new build.
    Upgrade,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Flag {
    StopsAtCancel,
    HeedsPauses,
    Watches,
    BeginsOld,
    HasPermit,
    Hibernates,
    /// This commit of a worker keeps only so many events, and ends that worker.
    Tears {
        commit: usize,
        kept: usize,
    },
}

impl Case {
    pub fn new(mut tree: Node, script: &[Act], flags: &[Flag]) -> Self {
        tree.number(&mut 0);
        Self { tree, script: script.into(), flags: flags.into() }
    }

    pub fn has(&self, flag: Flag) -> bool {
        self.flags.contains(&flag)
    }

    /// Takes parts away for as long as it still `fails`.
    pub fn shrink(self, fails: impl Fn(&Self) -> bool) -> Self {
        let scripts = one_fewer(&self.script).map(|script| Self { script, ..self.clone() });
        let flags = one_fewer(&self.flags).map(|flags| Self { flags, ..self.clone() });
        let trees = self.tree.smaller().into_iter().map(|tree| Self { tree, ..self.clone() });
        let smaller = flags.chain(scripts).chain(trees).find(&fails);
        smaller.map_or(self, |it| it.shrink(fails))
    }
}

impl Kind {
    pub fn of(self, parts: impl IntoIterator<Item = Node>) -> Node {
        Node { id: 0, kind: self, parts: parts.into_iter().collect() }
    }
}

impl Node {
    pub fn find(&self, test: &dyn Fn(&Self) -> bool) -> Option<&Self> {
        if test(self) {
            return Some(self);
        }
        self.parts.iter().find_map(|it| it.find(test))
    }

    fn number(&mut self, next: &mut usize) {
        self.id = *next;
        *next += 1;
        self.parts.iter_mut().for_each(|it| it.number(next));
    }

    fn smaller(&self) -> Vec<Self> {
        let mut all = self.parts.clone();
        if self.kind != Kind::Nothing {
            all.push(Self { id: self.id, ..Kind::Nothing.of([]) });
        }
        for (index, part) in self.parts.iter().enumerate() {
            for smaller in part.smaller() {
                let mut node = self.clone();
                node.parts[index] = smaller;
                all.push(node);
            }
        }
        all
    }
}

fn one_fewer<T: Clone>(items: &[T]) -> impl Iterator<Item = Vec<T>> {
    (0..items.len()).rev().map(|at| [&items[..at], &items[at + 1..]].concat())
}
