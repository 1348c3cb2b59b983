//! The follower against a mirror that fails in every way, on virtual time.

use std::time::Duration;

use windlass_engine::replica::{Follower, ReplicaState, Selection};
use windlass_engine::{Event, NewEvent};

use crate::mirror::rig::{Dice, Fault, Rig, Shelf, by_run, ends, event, run, until, until_held};
use crate::support::seeds::seeds;

#[tokio::test(start_paused = true)]
async fn what_was_there_and_what_comes_reaches_the_mirror_in_order() {
    let (mut rig, shelf) = (Rig::new(), Shelf::default());
    rig.append(&[event(1, 1), event(2, 1), event(1, 2)]);
    let (watch, following) = rig.follow(shelf.clone());
    until_held(&watch, 3).await;
    rig.append(&[event(2, 2)]);
    until_held(&watch, 4).await;
    assert_eq!(shelf.runs(), by_run(&rig.records()));
    assert!(watch.holds(run(2), 2) && !watch.holds(run(2), 3) && !watch.holds(run(3), 1));
    rig.append(&[event(2, 3)]);
    rig.journal = None;
    ends(following).await;
    assert_eq!(shelf.runs()[&run(2)].len(), 3, "what was recorded last is brought before the follower ends");
}

/// Seen to fail with the records of a put counted as held before it ended.
#[tokio::test(start_paused = true)]
async fn whatever_fails_nothing_is_doubled_lost_or_claimed_too_early() {
    for seed in seeds(6) {
        storm(seed).await;
    }
}

async fn storm(seed: u64) {
    let (mut rig, shelf, mut dice) = (Rig::new(), Shelf::default(), Dice::new(seed));
    let mut seqs = [0_u64; 4];
    let mut known = ReplicaState::default();
    let mut following: Option<tokio::task::JoinHandle<()>> = None;
    let mut watch = None;
    for _ in 0..60 {
        match dice.below(8) {
            // The worker's process dies, and the next one comes.
            0 => {
                if let Some(task) = following.take() {
                    task.abort();
                    let _ = task.await;
                }
                rig.open();
            }
            1 | 2 => shelf.plan(&[[Fault::Before, Fault::After, Fault::Half][usize::try_from(dice.below(3)).unwrap()]]),
            3 => tokio::time::sleep(Duration::from_secs(dice.below(90))).await,
            _ => {
                let count = 1 + dice.below(4);
                let events: Vec<NewEvent> = (0..count)
                    .map(|_| {
                        let number = usize::try_from(dice.below(4)).unwrap();
                        seqs[number] += 1;
                        event(u8::try_from(number).unwrap(), seqs[number])
                    })
                    .collect();
                rig.append(&events);
            }
        }
        if following.is_none() {
            let follower = rig.follower(shelf.clone(), &known);
            watch = Some(follower.watch());
            following = Some(tokio::spawn(follower.run()));
        }
        let standing = watch.as_ref().unwrap();
        known = standing.state();
        assert!(!known.refused, "seed {seed}: {known:?}");
        let (there, ours) = (shelf.runs(), by_run(&rig.records()));
        for (run, records) in &there {
            assert!(ours[run].starts_with(records), "seed {seed}: run {run}");
        }
        let claimed = |run| (1..=seqs.iter().sum()).take_while(|seq| standing.holds(run, *seq)).count();
        for run in ours.keys() {
            let have = there.get(run).map_or(0, Vec::len);
            assert!(claimed(*run) <= have, "seed {seed}: {} of run {run} are claimed, {have} are there", claimed(*run));
        }
    }
    shelf.plan(&[]);
    rig.append(&[event(9, 1)]);
    let last = u64::try_from(rig.records().len()).unwrap();
    until_held(watch.as_ref().unwrap(), last).await;
    assert_eq!(shelf.runs(), by_run(&rig.records()), "seed {seed}");
}

/// Seen to fail with the comparison of digests left out.
#[tokio::test(start_paused = true)]
async fn a_mirror_with_another_history_is_refused_and_left_as_it_is() {
    let mut rig = Rig::new();
    rig.append(&[event(1, 1), event(1, 2)]);
    let mut other = rig.records();
    other[1].event = Event::RunPaused { by: "bo".to_owned(), reason: "elsewhere".to_owned() };
    let shelf = Shelf::default().holding(&other);
    let (watch, following) = rig.follow(shelf.clone());
    ends(following).await;
    let state = watch.state();
    assert!(state.refused && !watch.is_attached(), "{state:?}");
    assert!(state.error.unwrap().contains("differs from this journal's"));
    assert_eq!(shelf.records(), other);
}

/// Seen to fail with the look for runs that are ahead turned round.
#[tokio::test(start_paused = true)]
async fn a_mirror_that_is_ahead_is_refused_until_its_events_are_adopted() {
    let mut rig = Rig::new();
    rig.append(&[event(1, 1), event(1, 2), event(1, 3)]);
    let all = rig.records();
    let mut behind = Rig::new();
    behind.append(&[event(1, 1)]);
    let shelf = Shelf::default().holding(&all);
    let (watch, following) = behind.follow(shelf.clone());
    ends(following).await;
    let error = watch.state().error.unwrap();
    assert!(error.contains("it has 3 events of run") && error.contains("this journal only 1"), "{error}");
    assert_eq!(shelf.records(), all);
    behind.append(&[event(1, 2), event(1, 3)]);
    let (watch, _following) = behind.follow(shelf);
    until_held(&watch, 3).await;
}

/// Seen to fail with an empty mirror taken for a new one.
#[tokio::test(start_paused = true)]
async fn a_mirror_that_had_something_and_is_empty_now_is_refused() {
    let (mut rig, shelf) = (Rig::new(), Shelf::default());
    rig.append(&[event(1, 1)]);
    let (watch, following) = rig.follow(shelf.clone());
    until_held(&watch, 1).await;
    following.abort();
    shelf.empty();
    let follower = rig.follower(shelf.clone(), &watch.state());
    let watch = follower.watch();
    ends(tokio::spawn(follower.run())).await;
    let error = watch.state().error.unwrap();
    assert!(error.contains("is it mounted,"), "{error}");
    assert!(shelf.records().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_mirror_that_hangs_stops_nothing_is_said_and_is_never_written_twice() {
    let (mut rig, shelf) = (Rig::new(), Shelf::default());
    shelf.plan(&[Fault::None, Fault::Hang]);
    let (watch, _following) = rig.follow(shelf.clone());
    rig.append(&[event(1, 1)]);
    for seq in 2..=5 {
        tokio::time::sleep(Duration::from_secs(30)).await;
        rig.append(&[event(1, seq)]);
    }
    let state = watch.state();
    assert_eq!((state.held_to, state.error.as_deref(), state.refused), (0, Some("it does not answer"), false));
    assert_eq!(shelf.calls(), 2, "it is asked once and waited for");
    shelf.let_go();
    until_held(&watch, 5).await;
    assert_eq!(shelf.runs()[&run(1)].len(), 5);
    assert_eq!(watch.state().error, None);
}

#[tokio::test(start_paused = true)]
async fn a_full_mirror_is_tried_again_ever_more_rarely_until_it_takes_more() {
    let (mut rig, shelf) = (Rig::new(), Shelf::default());
    let (watch, _following) = rig.follow(shelf.clone());
    until_attached(&watch).await;
    shelf.plan(&[Fault::Before; 40]);
    let begun = rig.clock.now();
    rig.append(&[event(1, 1)]);
    tokio::time::sleep(Duration::from_secs(600)).await;
    let (state, calls) = (watch.state(), shelf.calls());
    assert_eq!(state.since, Some(begun));
    assert!(state.error.is_some() && (10..=20).contains(&calls), "{calls} calls, {state:?}");
    until_held(&watch, 1).await;
    assert_eq!((watch.state().since, watch.state().error), (None, None));
}

async fn until_attached(watch: &windlass_engine::replica::ReplicaWatch) {
    let mut watch = watch.clone();
    while !watch.is_attached() {
        assert!(watch.changed().await);
    }
}

#[tokio::test(start_paused = true)]
async fn a_mirror_of_one_cluster_gets_its_runs_and_those_of_none() {
    let (mut rig, shelf) = (Rig::new(), Shelf::default());
    let unbound = NewEvent { event: unbound(), ..event(3, 1) };
    rig.append(&[event(1, 1), event(2, 1), unbound, event(1, 2), event(2, 2), event(2, 3)]);
    let (tail, clock) = (rig.journal().tail(), rig.clock.clone());
    let ours = Selection::OfCluster("cluster-1".to_owned());
    let follower = Follower::new(tail, Box::new(shelf.clone()), ours, &ReplicaState::default(), clock).required(true);
    let watch = follower.watch();
    let _following = tokio::spawn(follower.run());
    until_held(&watch, 6).await;
    let lengths: Vec<(_, usize)> = shelf.runs().into_iter().map(|(run, records)| (run, records.len())).collect();
    assert_eq!(lengths, [(run(1), 2), (run(3), 1)]);
    until("it vouches", || shelf.required() == Some(true)).await;
}

fn unbound() -> Event {
    match event(3, 1).event {
        Event::RunStarted { workflow, revision, build, input, by, .. } => {
            Event::RunStarted { workflow, revision, build, input, cluster: None, by }
        }
        other => panic!("{other:?}"),
    }
}

/// What was recorded before the mirror was required may have been acted on: a laptop that dies now must not be believed to have said all.
/// Seen to fail with the mirror vouching as soon as it is open.
#[tokio::test(start_paused = true)]
async fn a_mirror_vouches_only_once_it_has_what_was_recorded_before() {
    let (mut rig, shelf) = (Rig::new(), Shelf::default());
    rig.append(&[event(1, 1), event(1, 2)]);
    shelf.plan(&[Fault::None, Fault::Hang]);
    let follower = |rig: &mut Rig| rig.follower(shelf.clone(), &ReplicaState::default());
    let following = tokio::spawn(follower(&mut rig).required(true).run());
    until("it is asked to take them", || shelf.calls() == 2).await;
    assert_eq!((shelf.records().len(), shelf.required()), (0, Some(false)));
    shelf.let_go();
    until("it vouches", || shelf.required() == Some(true)).await;
    assert_eq!(shelf.records().len(), 2);
    following.abort();
    rig.open();
    rig.append(&[event(1, 3)]);
    shelf.plan(&[Fault::None, Fault::Hang]);
    let following = tokio::spawn(follower(&mut rig).required(true).run());
    until("it is asked to take more", || shelf.calls() == 4).await;
    assert_eq!(shelf.required(), Some(true), "it was required all the time");
    following.abort();
    rig.open();
    let _following = tokio::spawn(follower(&mut rig).run());
    until("it vouches no longer", || shelf.required() == Some(false)).await;
}

fn ended(number: u8, seq: u64) -> NewEvent {
    NewEvent { event: Event::RunCompleted { output: windlass_engine::Json::null() }, ..event(number, seq) }
}

/// Seen to fail with the ended runs not told to the mirror (they were brought whole), and with those of other clusters told too.
#[tokio::test(start_paused = true)]
async fn a_mirror_with_little_room_lets_ended_runs_go_and_does_not_get_them_again() {
    let (mut rig, shelf) = (Rig::new(), Shelf::default().thrifty(&[]));
    rig.append(&[event(1, 1), event(2, 1), ended(1, 2), event(3, 1), ended(3, 2)]);
    for _ in 0..2 {
        let (tail, clock) = (rig.journal().tail(), rig.clock.clone());
        let ours = Selection::OfCluster("cluster-1".to_owned());
        let follower = Follower::new(tail, Box::new(shelf.clone()), ours, &ReplicaState::default(), clock);
        let (watch, following) = (follower.watch(), tokio::spawn(follower.run()));
        until_held(&watch, 5).await;
        assert_eq!((shelf.gone(), shelf.records().len()), (vec![run(1)], 0));
        assert_eq!(watch.state().runs, 1, "a mirror that knows of an ended run is not empty");
        following.abort();
        rig.open();
    }
}

/// A journal that was put back from an old copy must not go on with what has ended. Seen to fail without that comparison.
#[tokio::test(start_paused = true)]
async fn a_mirror_that_knows_of_an_end_that_the_journal_does_not_is_refused() {
    let (mut rig, shelf) = (Rig::new(), Shelf::default().thrifty(&[run(1)]));
    rig.append(&[event(1, 1), event(2, 1), ended(2, 2)]);
    let (watch, following) = rig.follow(shelf.clone());
    ends(following).await;
    let error = watch.state().error.unwrap();
    assert!(error.contains(" has ended there, but is still open in this journal"), "{error}");
    assert_eq!(shelf.gone(), [run(1)], "nothing is let go before it is known to be this journal's");
}
