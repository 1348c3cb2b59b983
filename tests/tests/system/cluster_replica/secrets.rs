//! The replica from a single writer's view.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use tokio::time::Instant;
use windlass_activities::rbac::{LEASE, MIRROR};
use windlass_cluster::replica::{CHUNK_BYTES, MOST_CHUNKS, read_cluster};
use windlass_engine::replica::{ReplicaContents, ReplicaError, ReplicaTarget as _, grow};
use windlass_sim::api::Verb;
use windlass_sim::faults::FaultEffect;
use windlass_sim::store::resources::{LEASES, SECRETS};

use crate::cluster_replica::leased::{
    ABOUT, JOURNAL, LeasedCluster, chunk, ended, numbered, record, refused, run,
};

/// Catches: a full chunk is rewritten.
#[tokio::test(start_paused = true)]
async fn records_go_into_small_secrets_and_come_back() {
    let leased = LeasedCluster::new().await;
    let mut mirror = leased.opened().await;
    let mut all = Vec::new();
    let mut closed: BTreeMap<String, Value> = BTreeMap::new();
    // Includes records larger than the Secret size limit.
    for bytes in [10, 20_000, 20_000, 30_000, 64_000, 100, 3_000_000, 100, 65_000, 40_000] {
        let next = record(1, all.len() as u64 + 1, bytes);
        mirror.put(vec![next.clone()]).await.expect("it takes it");
        all.push(next);
        assert_eq!(leased.copy().await.open[&run(1)], all);
        let now = leased.secrets();
        for (name, secret) in &closed {
            assert_eq!(secret, &now[name], "{name} is full and never written again");
        }
        let newest = now.keys().filter(|name| **name != ABOUT).count();
        let full = now.into_iter().filter(|(name, _)| {
            *name != ABOUT && *name != chunk(1, u32::try_from(newest).expect("few"))
        });
        closed = full.collect();
    }
    for (name, secret) in leased.secrets() {
        assert_eq!(secret["type"], "windlass.dev/mirror");
        assert_eq!(
            secret["metadata"]["labels"]["app.kubernetes.io/managed-by"], "windlass",
            "{name}"
        );
        let data = secret["data"]["records"].as_str().unwrap_or_default();
        assert!(data.len() / 4 * 3 <= CHUNK_BYTES + 2, "{name}: {}", data.len());
    }
    let held = leased.mirror().open(true).await.expect("it opens");
    assert_eq!(held.last_seq(run(1)), all.len() as u64);
    let mut expect = ReplicaContents::default();
    for record in &all {
        expect.absorb(record).expect("no gap");
    }
    assert_eq!(held, expect);
}

/// Catches: a Secret's digest is not checked; a missing Secret is treated as the end.
#[tokio::test(start_paused = true)]
async fn manually_changed_secret_is_named_in_the_error() {
    type Change = fn(&LeasedCluster);
    let changes: [(Change, String); 8] = [
        (|leased| leased.edit(&chunk(1, 2), |s| s["data"]["records"] = json!("e30K")), chunk(1, 2)),
        (
            |leased| leased.edit(&chunk(1, 3), |s| s["data"]["records"] = json!("no base64")),
            chunk(1, 3),
        ),
        (
            |leased| {
                leased.edit(&chunk(1, 3), |s| {
                    s["metadata"]["annotations"]["windlass.dev/digest"] = json!("00");
                });
            },
            chunk(1, 3),
        ),
        (|leased| leased.delete(&chunk(1, 2)), chunk(1, 2)),
        (|leased| leased.delete(&chunk(1, 3)), chunk(1, 3)),
        (|leased| leased.delete(ABOUT), ABOUT.to_owned()),
        (|leased| leased.edit(ABOUT, |s| s["data"]["about"] = json!("e30K")), ABOUT.to_owned()),
        (
            |leased| {
                let one = leased.secrets()[&chunk(1, 1)].clone();
                let other = leased.secrets()[&chunk(1, 2)].clone();
                for (name, from) in [(chunk(1, 1), other), (chunk(1, 2), one)] {
                    leased.edit(&name, |s| {
                        s["data"] = from["data"].clone();
                        s["metadata"]["annotations"] = from["metadata"]["annotations"].clone();
                    });
                }
            },
            chunk(1, 1),
        ),
    ];
    for (number, (change, expect)) in changes.into_iter().enumerate() {
        let leased = LeasedCluster::new().await;
        let mut mirror = leased.opened().await;
        mirror.put(numbered(1, 1..=5, 30_000)).await.expect("it takes them");
        assert_eq!(leased.secrets().len(), 4, "three chunks and what there is");
        change(&leased);
        let before = leased.secrets();
        let expect = format!("secret {expect} ");
        let error = leased.mirror().open(true).await.expect_err("it is not as it was");
        assert!(refused(&error).starts_with(&expect), "{number}: {error}");
        let error = read_cluster(&leased.cluster).await.expect_err("it is not as it was");
        assert!(refused(&error).starts_with(&expect), "{number}: {error}");
        assert_eq!(leased.secrets(), before, "{number}: it is left as it is");
    }
}

/// Catches: chunks of ended runs are kept; an ended run's events are accepted again.
#[tokio::test(start_paused = true)]
async fn ended_run_keeps_only_an_end_marker() {
    let leased = LeasedCluster::new().await;
    let mut mirror = leased.opened().await;
    mirror
        .put([numbered(1, 1..=4, 30_000), numbered(2, 1..=2, 10)].concat())
        .await
        .expect("it takes them");
    mirror.put(vec![ended(1, 5), record(2, 3, 10)]).await.expect("it takes them");
    let names = |leased: &LeasedCluster| leased.secrets().into_keys().collect::<Vec<_>>();
    assert_eq!(names(&leased), [ABOUT.to_owned(), chunk(2, 1)]);
    let copy = leased.copy().await;
    assert_eq!(
        (copy.ended, copy.open.len(), copy.open[&run(2)].len()),
        (BTreeSet::from([run(1)]), 1, 3)
    );
    let held = mirror.open(true).await.expect("it opens");
    assert_eq!((held.let_go, held.runs.len()), (BTreeSet::from([run(1)]), 1));
    mirror.put(vec![record(1, 6, 10)]).await.expect("it is of no concern");
    assert_eq!(names(&leased), [ABOUT.to_owned(), chunk(2, 1)]);
    // Ended before the replica was attached, so only the journal has it.
    let gone =
        mirror.release_ended(BTreeSet::from([run(2), run(3)])).await.expect("it lets them go");
    assert_eq!((gone.len(), names(&leased)), (2, vec![ABOUT.to_owned()]));
    assert_eq!(leased.copy().await.ended.len(), 3);
}

/// The sizes are those in docs/dev/journal.md. Surveys in a row waste most room.
#[test]
fn five_hundred_nodes_fit_for_sixty_nights() {
    let surveys = [500 * 135; 3];
    let nodes = [7_000 + 2_500; 500_usize.div_ceil(60)];
    let rechecks = [10_000; 6];
    let night = [&surveys[..], &nodes, &rechecks, &[15_000]].concat();
    let night: Vec<_> = (1..).zip(night).map(|(seq, bytes)| record(1, seq, bytes)).collect();
    let chunks = grow(run(1), None, &night, CHUNK_BYTES).expect("it is JSON").new.len();
    let plan_and_hops = 16;
    assert!(plan_and_hops + 60 * chunks <= MOST_CHUNKS as usize, "{chunks}");
}

/// Catches: the limit is one too high; chunks of ended runs are counted.
#[tokio::test(start_paused = true)]
async fn replica_reports_full_until_a_run_ends() {
    let leased = LeasedCluster::new().await;
    let mut mirror = leased.opened().await;
    // One event per chunk.
    let most = u64::from(MOST_CHUNKS);
    mirror
        .put([numbered(1, 1..=most - 1, 33_000), numbered(2, 1..=1, 33_000)].concat())
        .await
        .expect("it takes them");
    let error = mirror.put(vec![record(1, most, 60_000)]).await.expect_err("it is full");
    assert_eq!(
        error.to_string(),
        "it is full: 512 secrets of 64 KiB, all of them used by open runs"
    );
    assert!(matches!(error, ReplicaError::Trouble(_)));
    mirror.open(true).await.expect("it opens");
    mirror.put(vec![ended(2, 2)]).await.expect("what ends is not kept");
    mirror.put(vec![record(1, most, 60_000)]).await.expect("there is room again");
    assert_eq!(leased.copy().await.open[&run(1)].len() as u64, most);
}

/// Catches: updates omit the version and overwrite the other writer's records.
#[tokio::test(start_paused = true)]
async fn concurrent_writer_is_refused_and_rereads() {
    let leased = LeasedCluster::new().await;
    let mut one = leased.opened().await;
    let mut other = leased.mirror();
    one.put(numbered(1, 1..=2, 10)).await.expect("it takes them");
    let mut same = leased.opened().await;
    other.open(true).await.expect("it opens");
    other.put(vec![record(1, 3, 10), record(2, 1, 10)]).await.expect("it takes them");
    for stale in [&mut one, &mut same] {
        let error = stale.put(vec![record(1, 3, 99)]).await.expect_err("another worker wrote");
        assert!(matches!(error, ReplicaError::Trouble(_)), "{error}");
        assert_eq!(stale.open(true).await.expect("it opens").last_seq(run(1)), 3);
    }
    let error = { leased.mirror() }.put(vec![record(1, 4, 10)]).await.expect_err("it is not open");
    assert_eq!(error.to_string(), "it is not open");
    assert_eq!(leased.copy().await.open[&run(1)], numbered(1, 1..=3, 10));
}

/// The laptop died between creating a chunk and committing it. Catches: the chunk is read, or left
/// in the way.
#[tokio::test(start_paused = true)]
async fn uncommitted_chunk_is_ignored_and_deleted() {
    for effect in [
        FaultEffect::ResetBefore,
        FaultEffect::Status { code: 503, retry_after_seconds: None, applied: false },
    ] {
        let leased = LeasedCluster::new().await;
        let mut mirror = leased.opened().await;
        mirror.put(vec![record(1, 1, 10)]).await.expect("it takes it");
        leased.fault(Verb::Patch, Some(ABOUT), effect);
        mirror.put(numbered(1, 2..=3, 60_000)).await.expect_err("it can't be counted");
        assert!(leased.secrets().contains_key(&chunk(1, 2)));
        let count = leased.copy().await.open[&run(1)].len();
        assert!(count < 3, "{count}");
        // A foreign Secret with our label is kept.
        let copy = json!({
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {
                "name": "a-copy",
                "namespace": "windlass",
                "labels": {
                    "windlass.dev/journal": JOURNAL,
                    "app.kubernetes.io/managed-by": "windlass",
                },
            },
        });
        leased.sim.store().create(&SECRETS, copy).expect("it can be made");
        let held = mirror.open(true).await.expect("it opens");
        mirror
            .put(numbered(1, held.last_seq(run(1)) + 1..=4, 60_000))
            .await
            .expect("it takes them");
        let open = leased.copy().await.open;
        assert_eq!(open[&run(1)], [numbered(1, 1..=1, 10), numbered(1, 2..=4, 60_000)].concat());
        assert!(leased.secrets().contains_key("a-copy"));
    }
}

/// Catches: replica writes bypass the fence.
#[tokio::test(start_paused = true)]
async fn losing_the_lease_stops_replica_writes() {
    let leased = LeasedCluster::new().await;
    let mut mirror = leased.opened().await;
    mirror.put(numbered(1, 1..=2, 10)).await.expect("it takes them");
    let seize = |lease: &mut Value| {
        lease["spec"]["holderIdentity"] = json!("laptop-2.1/journal-of-bo/s1");
        lease["spec"]["leaseTransitions"] = json!(2);
        lease["metadata"]["annotations"]["windlass.dev/who"] = json!("bo@laptop-2");
    };
    leased
        .sim
        .store()
        .modify(&LEASES, Some("windlass"), "windlass", seize)
        .expect("the lease is there");
    let before = leased.secrets();
    let error = mirror.put(vec![record(1, 3, 10)]).await.expect_err("it is bo's");
    assert!(refused(&error).contains("is now driven by bo@laptop-2"), "{error}");
    let error = leased.mirror().open(false).await.map(|_| ());
    assert_eq!(error, Ok(()), "a look is no write");
    let mut mirror = leased.mirror();
    mirror.open(true).await.expect("a look is no write");
    assert!(
        mirror.vouch().await.is_err()
            && leased.mirror().release_ended(BTreeSet::new()).await.is_err()
    );
    assert_eq!(leased.secrets(), before);
}

/// Catches: the throttle is missing, or also applies to a required replica.
#[tokio::test(start_paused = true)]
async fn replica_is_written_once_per_second_unless_required() {
    for (required, seconds) in [(false, 4), (true, 0)] {
        let leased = LeasedCluster::new().await;
        let mut mirror = leased.mirror();
        mirror.open(required).await.expect("it opens");
        let began = Instant::now();
        for seq in 1..=5 {
            mirror.put(vec![record(1, seq, 10)]).await.expect("it takes it");
        }
        assert_eq!(began.elapsed().as_secs(), seconds, "required: {required}");
    }
}

/// Catches: the server's raw error is shown.
#[tokio::test(start_paused = true)]
async fn missing_permission_is_reported_with_the_command_to_fix_it() {
    let leased = LeasedCluster::new().await;
    for (verb, expect) in [(Verb::List, "list"), (Verb::Create, "create")] {
        leased.fault(verb, None, FaultEffect::Forbidden);
        let error = leased.mirror().open(true).await.expect_err("it may not");
        let expect = format!(
            "permission missing: {expect} secrets in namespace windlass; `windlass rbac WORKFLOW` \
             prints "
        );
        assert!(error.to_string().starts_with(&expect), "{error}");
        assert!(
            matches!(error, ReplicaError::Trouble(_)),
            "it may be granted while the run goes on"
        );
    }
}

/// Catches: a permission is omitted.
#[tokio::test(start_paused = true)]
async fn printed_permissions_match_replica_requests() {
    let leased = LeasedCluster::new().await;
    let mut mirror = leased.opened().await;
    mirror.put(numbered(1, 1..=3, 50_000)).await.expect("it takes them");
    mirror.put(vec![record(1, 4, 10)]).await.expect("it takes it");
    mirror.put(vec![ended(1, 5)]).await.expect("it takes it");
    let audit = leased.sim.audit();
    let mut asked: BTreeSet<String> =
        audit.reads().into_keys().map(|read| format!("{} {}", read.verb, read.resource)).collect();
    let writes = audit.records().into_iter().filter(|write| write.path.contains("/secrets"));
    asked.extend(writes.map(|write| format!("{} secrets", write.verb)));
    let asked: BTreeSet<String> =
        asked.into_iter().filter(|one| one.ends_with(" secrets")).collect();
    let granted: BTreeSet<String> =
        MIRROR.iter().map(|one| format!("{} {}", one.verb, one.resource)).collect();
    assert_eq!(asked, granted);
    assert!(MIRROR.iter().chain(&LEASE).all(|one| one.namespace == Some("windlass")));
}
