//! From a seed to a case.

use super::case::{Act, Case, Fate, Flag, Kind, Limit, NEWS, Node};
use super::world::CLASSES;
use crate::power::seeds::Rng;

const COMBINATORS: &[Kind] = &[
    Kind::All,
    Kind::Join,
    Kind::Race,
    Kind::Race,
    Kind::Beside,
    Kind::Timeout(3),
    Kind::Timeout(700),
    Kind::Twice,
    Kind::Catch,
    Kind::Cleanup,
    Kind::Held(Fate::FailsTimes(1)),
    Kind::Held(Fate::FailsTimes(3)),
    Kind::Patched,
    Kind::PatchedOnward,
    Kind::DespitePause,
    Kind::UntilNews,
    Kind::OnPause,
    Kind::Child,
];

pub fn case(seed: u64) -> Case {
    let rng = &mut Rng::of(seed);
    // A case has only a few kinds, so that rare pairs meet often.
    let mut inner = vec![Kind::Sequence];
    inner.extend((0..4).map(|_| pick(rng, COMBINATORS)));
    let leaves: Vec<_> = (0..6).map(|_| leaf(rng)).collect();
    let depth = 1 + rng.below(3);
    let mut tree = tree(rng, depth, &inner, &leaves);
    if !rng.once_in(4) {
        let around = [Kind::UntilNews, Kind::Sequence, Kind::Held(Fate::Takes(1))];
        tree = Kind::Twice.of([Kind::Catch.of([pick(rng, &around).of([tree])])]);
    }
    let script: Vec<_> = (0..=rng.below(3)).flat_map(|_| burst(rng)).collect();
    let commit = rng.below(16);
    let kept = rng.below(4);
    let in_quarters = [
        (Flag::StopsAtCancel, 3),
        (Flag::HeedsPauses, 3),
        (Flag::Watches, 2),
        (Flag::BeginsOld, 2),
        (Flag::HasPermit, 1),
        (Flag::Hibernates, 1),
        (Flag::Tears { commit, kept }, 2),
    ];
    let flags = in_quarters.into_iter().filter(|it| rng.below(4) < it.1);
    Case::new(tree, &script, &flags.map(|it| it.0).collect::<Vec<_>>())
}

fn pick<T: Copy>(rng: &mut Rng, items: &[T]) -> T {
    items[rng.below(items.len())]
}

fn tree(rng: &mut Rng, depth: usize, inner: &[Kind], leaves: &[Kind]) -> Node {
    if depth == 0 {
        return pick(rng, leaves).of([]);
    }
    let kind = pick(rng, inner);
    let count = match kind {
        Kind::Sequence | Kind::All => 2 + rng.below(2),
        Kind::Join
        | Kind::Race
        | Kind::Beside
        | Kind::Cleanup
        | Kind::Patched
        | Kind::PatchedOnward
        | Kind::OnPause => 2,
        _ => 1,
    };
    kind.of((0..count).map(|_| {
        let depth = if rng.once_in(5) { 0 } else { depth - 1 };
        tree(rng, depth, inner, leaves)
    }))
}

fn leaf(rng: &mut Rng) -> Kind {
    let fate = match rng.below(6) {
        0 => Fate::FailsTimes(pick(rng, &[1, 3])),
        1 => pick(rng, &[Fate::LosesReply, Fate::Unclear]),
        2 => pick(rng, &[Fate::Refused, Fate::LosesRequest, Fate::Hangs]),
        _ => Fate::Takes(pick(rng, &[0, 1, 1, 10])),
    };
    let limit = match rng.below(8) {
        0 => pick(rng, &[Limit::Exhausted, Limit::News, Limit::Late]),
        1 => pick(rng, &[Limit::Interrupted, Limit::Paused]),
        _ => Limit::Never,
    };
    match rng.below(16) {
        0 => Kind::Nothing,
        1..=3 => Kind::Ask,
        4 | 5 => Kind::Await(pick(rng, &["a", "a", "b"])),
        6 | 7 => Kind::Sleep(pick(rng, &[0, 2, 900])),
        _ => Kind::Step(pick(rng, &CLASSES), fate, limit),
    }
}

/// Requests come mostly while the run stands still, so that its workflow gets ahead of its history.
fn burst(rng: &mut Rng) -> Vec<Act> {
    let mut acts = vec![Act::WaitMillis(pick(rng, &[0, 500, 1500, 3500, 6500]))];
    if !rng.once_in(5) {
        let stops = [Act::Pause, Act::Pause, Act::Kill, Act::Stop, Act::Upgrade];
        acts.push(pick(rng, &stops));
    }
    acts.extend((0..2 + rng.below(5)).map(|_| act(rng)));
    let ending = pick(rng, &[Act::Unpause, Act::Unpause, Act::Unpark]);
    acts.extend(pick(rng, &[[Act::Start, ending], [ending, Act::Start]]));
    acts
}

fn act(rng: &mut Rng) -> Act {
    if rng.once_in(600) {
        // More than a worker reads ahead.
        return Act::Notes(130);
    }
    let n = rng.below(6);
    match rng.below(12) {
        0 | 1 => Act::Approve(n),
        2 => pick(rng, &[Act::ApproveAhead(n), Act::Reject(n)]),
        3 => Act::Signal(pick(rng, &["a", "a", "b"])),
        4 => Act::Signal(NEWS),
        5 => pick(rng, &[Act::Skip(n), Act::Retry(n), Act::SetTimeout(n)]),
        6 => pick(rng, &[Act::Undo, Act::Alarm]),
        7 => Act::Pause,
        8 => Act::Cancel,
        9 => pick(rng, &[Act::Start, Act::Start, Act::Kill, Act::Notes(1)]),
        _ => Act::WaitMillis(pick(rng, &[300, 1000, 2500, 9000, 800_000])),
    }
}
