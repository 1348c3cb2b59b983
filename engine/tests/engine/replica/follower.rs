//! The follower against a replica that fails in every way, on virtual time.

use std::time::Duration;

use windlass_engine::replica::{Follower, ReplicaState, Selection};
use windlass_engine::{Event, NewEvent};

use crate::power::seeds::Rng;
use crate::replica::harness::{
    Fault, MemoryReplica, ReplicaHarness, by_run, ends, event, run, until, until_held,
};
use crate::support::seeds::seeds;

#[tokio::test(start_paused = true)]
async fn existing_and_new_records_are_replicated_in_order() {
    let mut harness = ReplicaHarness::new();
    let replica = MemoryReplica::default();
    harness.append(&[event(1, 1), event(2, 1), event(1, 2)]);
    let (watch, following) = harness.follow(replica.clone());
    until_held(&watch, 3).await;
    harness.append(&[event(2, 2)]);
    until_held(&watch, 4).await;
    assert_eq!(replica.runs(), by_run(&harness.records()));
    assert!(watch.holds(run(2), 2) && !watch.holds(run(2), 3) && !watch.holds(run(3), 1));
    harness.append(&[event(2, 3)]);
    harness.journal = None;
    ends(following).await;
    assert_eq!(
        replica.runs()[&run(2)].len(),
        3,
        "what was recorded last is brought before the follower ends"
    );
}

/// Catches: records count as replicated before the put completes.
#[tokio::test(start_paused = true)]
async fn faults_cause_no_duplicates_loss_or_early_acknowledgement() {
    for seed in seeds(6) {
        storm(seed).await;
    }
}

async fn storm(seed: u64) {
    let mut harness = ReplicaHarness::new();
    let replica = MemoryReplica::default();
    let mut rng = Rng::of(seed);
    let mut seqs = [0_u64; 4];
    let mut known = ReplicaState::default();
    let mut following: Option<tokio::task::JoinHandle<()>> = None;
    let mut watch = None;
    for _ in 0..60 {
        match rng.below(8) {
            // The worker dies and restarts.
            0 => {
                if let Some(task) = following.take() {
                    task.abort();
                    let _ = task.await;
                }
                harness.open();
            }
            1 | 2 => replica.plan(&[[Fault::Before, Fault::After, Fault::Half][rng.below(3)]]),
            3 => tokio::time::sleep(Duration::from_secs(rng.next() % 90)).await,
            _ => {
                let count = 1 + rng.below(4);
                let events: Vec<NewEvent> = (0..count)
                    .map(|_| {
                        let number = rng.below(4);
                        seqs[number] += 1;
                        event(u8::try_from(number).unwrap(), seqs[number])
                    })
                    .collect();
                harness.append(&events);
            }
        }
        if following.is_none() {
            let follower = harness.follower(replica.clone(), &known);
            watch = Some(follower.watch());
            following = Some(tokio::spawn(follower.run()));
        }
        let standing = watch.as_ref().unwrap();
        known = standing.state();
        assert!(!known.refused, "seed {seed}: {known:?}");
        let there = replica.runs();
        let ours = by_run(&harness.records());
        for (run, records) in &there {
            assert!(ours[run].starts_with(records), "seed {seed}: run {run}");
        }
        let claimed =
            |run| (1..=seqs.iter().sum()).take_while(|seq| standing.holds(run, *seq)).count();
        for run in ours.keys() {
            let have = there.get(run).map_or(0, Vec::len);
            assert!(
                claimed(*run) <= have,
                "seed {seed}: {} of run {run} are claimed, {have} are there",
                claimed(*run)
            );
        }
    }
    replica.plan(&[]);
    harness.append(&[event(9, 1)]);
    let last = u64::try_from(harness.records().len()).unwrap();
    until_held(watch.as_ref().unwrap(), last).await;
    assert_eq!(replica.runs(), by_run(&harness.records()), "seed {seed}");
}

/// Catches: digests are not compared.
#[tokio::test(start_paused = true)]
async fn diverged_replica_is_refused_and_left_unchanged() {
    let mut harness = ReplicaHarness::new();
    harness.append(&[event(1, 1), event(1, 2)]);
    let mut other = harness.records();
    other[1].event = Event::RunPaused { by: "bo".to_owned(), reason: "elsewhere".to_owned() };
    let replica = MemoryReplica::default().holding(&other);
    let (watch, following) = harness.follow(replica.clone());
    ends(following).await;
    let state = watch.state();
    assert!(state.refused && !watch.is_attached(), "{state:?}");
    assert!(state.error.unwrap().contains("differs from this journal's"));
    assert_eq!(replica.records(), other);
}

/// Catches: the check for runs that are ahead is inverted.
#[tokio::test(start_paused = true)]
async fn replica_that_is_ahead_is_refused_until_adopted() {
    let mut harness = ReplicaHarness::new();
    harness.append(&[event(1, 1), event(1, 2), event(1, 3)]);
    let all = harness.records();
    let mut behind = ReplicaHarness::new();
    behind.append(&[event(1, 1)]);
    let replica = MemoryReplica::default().holding(&all);
    let (watch, following) = behind.follow(replica.clone());
    ends(following).await;
    let error = watch.state().error.unwrap();
    assert!(
        error.contains("it has 3 events of run") && error.contains("this journal only 1"),
        "{error}"
    );
    assert_eq!(replica.records(), all);
    behind.append(&[event(1, 2), event(1, 3)]);
    let (watch, _following) = behind.follow(replica);
    until_held(&watch, 3).await;
}

/// Catches: an emptied replica is treated as new.
#[tokio::test(start_paused = true)]
async fn emptied_replica_is_refused() {
    let mut harness = ReplicaHarness::new();
    let replica = MemoryReplica::default();
    harness.append(&[event(1, 1)]);
    let (watch, following) = harness.follow(replica.clone());
    until_held(&watch, 1).await;
    following.abort();
    replica.empty();
    let follower = harness.follower(replica.clone(), &watch.state());
    let watch = follower.watch();
    ends(tokio::spawn(follower.run())).await;
    let error = watch.state().error.unwrap();
    assert!(error.contains("is it mounted,"), "{error}");
    assert!(replica.records().is_empty());
}

#[tokio::test(start_paused = true)]
async fn hung_replica_is_reported_without_blocking_or_duplicates() {
    let mut harness = ReplicaHarness::new();
    let replica = MemoryReplica::default();
    replica.plan(&[Fault::None, Fault::Hang]);
    let (watch, _following) = harness.follow(replica.clone());
    harness.append(&[event(1, 1)]);
    for seq in 2..=5 {
        tokio::time::sleep(Duration::from_secs(30)).await;
        harness.append(&[event(1, seq)]);
    }
    let state = watch.state();
    assert_eq!(
        (state.held_to, state.error.as_deref(), state.refused),
        (0, Some("it does not answer"), false)
    );
    assert_eq!(replica.calls(), 2, "it is asked once and waited for");
    replica.unblock();
    until_held(&watch, 5).await;
    assert_eq!(replica.runs()[&run(1)].len(), 5);
    assert_eq!(watch.state().error, None);
}

#[tokio::test(start_paused = true)]
async fn full_replica_is_retried_with_backoff() {
    let mut harness = ReplicaHarness::new();
    let replica = MemoryReplica::default();
    let (watch, _following) = harness.follow(replica.clone());
    until_attached(&watch).await;
    replica.plan(&[Fault::Before; 40]);
    let started = harness.clock.now();
    harness.append(&[event(1, 1)]);
    tokio::time::sleep(Duration::from_secs(600)).await;
    let state = watch.state();
    let calls = replica.calls();
    assert_eq!(state.since, Some(started));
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
async fn cluster_replica_gets_its_own_and_unbound_runs() {
    let mut harness = ReplicaHarness::new();
    let replica = MemoryReplica::default();
    let unbound = NewEvent { event: unbound(), ..event(3, 1) };
    harness.append(&[event(1, 1), event(2, 1), unbound, event(1, 2), event(2, 2), event(2, 3)]);
    let tail = harness.journal().tail();
    let clock = harness.clock.clone();
    let ours = Selection::OfCluster("cluster-1".to_owned());
    let follower =
        Follower::new(tail, Box::new(replica.clone()), ours, &ReplicaState::default(), clock)
            .required(true);
    let watch = follower.watch();
    let _following = tokio::spawn(follower.run());
    until_held(&watch, 6).await;
    let lengths: Vec<(_, usize)> =
        replica.runs().into_iter().map(|(run, records)| (run, records.len())).collect();
    assert_eq!(lengths, [(run(1), 2), (run(3), 1)]);
    until("it vouches", || replica.required() == Some(true)).await;
}

/// Catches: an append wakes the followers of all clusters, or a follower sleeps through its own.
#[tokio::test(start_paused = true)]
async fn a_follower_sleeps_through_the_records_of_other_clusters() {
    let mut harness = ReplicaHarness::new();
    let replica = MemoryReplica::default();
    harness.append(&[event(2, 1)]);
    let follower = Follower::new(
        harness.journal().tail(),
        Box::new(replica.clone()),
        Selection::OfCluster("cluster-1".to_owned()),
        &ReplicaState::default(),
        harness.clock.clone(),
    );
    let watch = follower.watch();
    let following = tokio::spawn(follower.sleeping_through_others().run());
    let unbound = NewEvent { event: unbound(), ..event(3, 1) };
    // On a paused clock, a sleep ends when all other tasks are idle.
    let settle = || tokio::time::sleep(std::time::Duration::from_secs(1));
    let mut foreign = (2..).map(|seq| event(2, seq));
    let mut held_to = 1;
    for own in [event(1, 1), event(1, 2), unbound, event(3, 2), event(1, 3)] {
        settle().await;
        // More than a segment.
        for event in foreign.by_ref().take(20) {
            harness.append(&[event]);
        }
        settle().await;
        assert_eq!(watch.state().held_to, held_to);
        harness.append(&[foreign.next().unwrap(), own]);
        held_to += 22;
        until_held(&watch, held_to).await;
    }
    let runs = replica.runs().into_iter();
    let lengths: Vec<_> = runs.map(|(run, records)| (run, records.len())).collect();
    assert_eq!(lengths, [(run(1), 3), (run(3), 2)]);
    // Reopening closes the journal, which ends the follower.
    harness.open();
    following.await.unwrap();
}

/// Catches: a run is copied although its workflow is left out, or its copy is left half-way.
#[tokio::test(start_paused = true)]
async fn a_workflow_that_is_left_out_stays_only_where_it_is_already() {
    let mut harness = ReplicaHarness::new();
    let replica = MemoryReplica::default();
    for (events, left_out, held_to) in
        [(vec![event(1, 1)], "another", 1), (vec![event(1, 2), event(2, 1), event(2, 2)], "w", 4)]
    {
        harness.append(&events);
        let follower = Follower::new(
            harness.journal().tail(),
            Box::new(replica.clone()),
            Selection::All,
            &ReplicaState::default(),
            harness.clock.clone(),
        );
        let watch = follower.watch();
        let following = tokio::spawn(follower.without_workflow(left_out).run());
        until_held(&watch, held_to).await;
        following.abort();
    }
    let runs = replica.runs().into_iter();
    let lengths: Vec<_> = runs.map(|(run, records)| (run, records.len())).collect();
    assert_eq!(lengths, [(run(1), 2)]);
}

fn unbound() -> Event {
    match event(3, 1).event {
        Event::RunStarted { workflow, revision, build, input, by, .. } => {
            Event::RunStarted { workflow, revision, build, input, cluster: None, by }
        }
        other => panic!("{other:?}"),
    }
}

/// Records from before the replica was required may have been acted on, so it must not look
/// complete if the laptop dies now. Catches: the guarantee is given on opening.
#[tokio::test(start_paused = true)]
async fn replica_gives_its_guarantee_only_once_caught_up() {
    let mut harness = ReplicaHarness::new();
    let replica = MemoryReplica::default();
    harness.append(&[event(1, 1), event(1, 2)]);
    replica.plan(&[Fault::None, Fault::Hang]);
    let follower =
        |harness: &mut ReplicaHarness| harness.follower(replica.clone(), &ReplicaState::default());
    let following = tokio::spawn(follower(&mut harness).required(true).run());
    until("it is asked to take them", || replica.calls() == 2).await;
    assert_eq!((replica.records().len(), replica.required()), (0, Some(false)));
    replica.unblock();
    until("it vouches", || replica.required() == Some(true)).await;
    assert_eq!(replica.records().len(), 2);
    following.abort();
    harness.open();
    harness.append(&[event(1, 3)]);
    replica.plan(&[Fault::None, Fault::Hang]);
    let following = tokio::spawn(follower(&mut harness).required(true).run());
    until("it is asked to take more", || replica.calls() == 4).await;
    assert_eq!(replica.required(), Some(true), "it was required all the time");
    following.abort();
    harness.open();
    let _following = tokio::spawn(follower(&mut harness).run());
    until("it vouches no longer", || replica.required() == Some(false)).await;
}

fn ended(number: u8, seq: u64) -> NewEvent {
    NewEvent {
        event: Event::RunCompleted { output: windlass_engine::Json::null() },
        ..event(number, seq)
    }
}

/// Catches: ended runs are not reported to the replica, so they are copied in full; other clusters'
/// runs are reported too.
#[tokio::test(start_paused = true)]
async fn size_limited_replica_drops_ended_runs_permanently() {
    let mut harness = ReplicaHarness::new();
    let replica = MemoryReplica::default().releasing_ended(&[]);
    harness.append(&[event(1, 1), event(2, 1), ended(1, 2), event(3, 1), ended(3, 2)]);
    for _ in 0..2 {
        let tail = harness.journal().tail();
        let clock = harness.clock.clone();
        let ours = Selection::OfCluster("cluster-1".to_owned());
        let follower =
            Follower::new(tail, Box::new(replica.clone()), ours, &ReplicaState::default(), clock);
        let watch = follower.watch();
        let following = tokio::spawn(follower.run());
        until_held(&watch, 5).await;
        assert_eq!((replica.gone(), replica.records().len()), (vec![run(1)], 0));
        assert_eq!(watch.state().runs, 1, "a mirror that knows of an ended run is not empty");
        following.abort();
        harness.open();
    }
}

/// A journal restored from an old copy must not resume ended runs. Catches: that comparison is
/// missing.
#[tokio::test(start_paused = true)]
async fn replica_with_a_run_end_unknown_to_the_journal_is_refused() {
    let mut harness = ReplicaHarness::new();
    let replica = MemoryReplica::default().releasing_ended(&[run(1)]);
    harness.append(&[event(1, 1), event(2, 1), ended(2, 2)]);
    let (watch, following) = harness.follow(replica.clone());
    ends(following).await;
    let error = watch.state().error.unwrap();
    assert!(error.contains(" has ended there, but is still open in this journal"), "{error}");
    assert_eq!(
        replica.gone(),
        [run(1)],
        "nothing is let go before it is known to be this journal's"
    );
}
