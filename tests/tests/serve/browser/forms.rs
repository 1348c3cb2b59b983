//! Every form, with a draft in it while its run moves on, and while a colleague answers first.
//!
//! `table.rs` has the rows, and no row can lack one of these rounds. A round takes place on a stage,
//! and each stage has a test that plays its rounds in the table's order.

mod draft;
mod stage;
mod table;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use windlass_sim::ClusterShape;
use windlass_sim::store::resources::PDBS;
use windlass_tests::Fixture;
use windlass_tests::browser::Browser;

use self::draft::FormDraft;
use self::stage::FormStage;
use self::table::{FormOutcome, FormRound, ROWS};

/// Gives each stage its test, so that no round is left unplayed.
macro_rules! stages {
    ($($kind:ident: $test:ident,)*) => {
        #[derive(Clone, Copy, PartialEq, Eq)]
        enum StageKind { $($kind,)* }

        $(
            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn $test() {
                Box::pin(set_and_play(StageKind::$kind, stringify!($test))).await;
            }
        )*
    };
}

stages! {
    Gated: forms_of_a_gate,
    Parked: forms_of_a_parked_run,
    Cluster: forms_of_a_cluster,
    Fleet: forms_of_a_fleet,
}

async fn set_and_play(kind: StageKind, name: &str) {
    let cluster = if kind == StageKind::Cluster {
        let shape = ClusterShape::default().with_pools("worker=2").unwrap();
        let fixture = Fixture::of(shape).beginning_now().speed(100.0);
        Some(fixture.served().await)
    } else {
        None
    };
    let Some(browser) = Browser::start(name) else {
        return;
    };
    let set_budget = |min: Value| {
        let set = |pdb: &mut Value| {
            pdb["spec"] = json!({"selector": pdb["spec"]["selector"], "minAvailable": min});
        };
        let store = cluster.as_ref().unwrap().sim.store();
        store.modify(&PDBS, Some("shop-0"), "web", set).unwrap();
    };
    let mut rounds = Vec::new();
    for row in ROWS {
        rounds.push((row.kind, "its run moves on", &row.moves_on));
        rounds.push((row.kind, "a colleague is first", &row.colleague_first));
    }
    rounds.retain(|(.., round)| round.place.stage == kind);
    let served = match (kind, &cluster) {
        (_, Some(cluster)) => stage::with_cluster(&cluster.path("sim/kubeconfig")),
        (StageKind::Fleet, None) => stage::with_fleet(),
        (_, None) => stage::with_written_runs(rounds.len(), kind == StageKind::Gated),
    };
    let stage = FormStage::new(&browser, served, &set_budget);
    let began = std::time::Instant::now();
    for (form, what, round) in rounds {
        eprintln!("{:.1?} {form}: {what}", began.elapsed());
        play(&stage, form, round);
    }
}

fn play(stage: &FormStage<'_>, kind: &str, round: &FormRound) {
    stage.begin_round();
    (round.place.before)(stage);
    let draft = FormDraft::new(stage, kind, round.place);
    (round.meanwhile)(&draft);
    match round.outcome {
        FormOutcome::Accepted(answer) => draft.stays(false).is_accepted(answer),
        FormOutcome::AcceptedLate(answer) => draft.stays(true).is_accepted(answer),
        FormOutcome::Refused(refusal) => draft.is_refused(refusal),
        FormOutcome::Renewed(refusal, answer) => {
            draft.is_refused(refusal);
            draft.renew().stays(false).is_accepted(answer);
        }
    }
    (round.then)(&draft);
    stage.assert_no_error();
}

/// No other file of the server may write a form that posts.
#[test]
fn the_table_has_every_form() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../server/src");
    let own = source.join("page/form.rs");
    let mut paths: Vec<PathBuf> = vec![source];
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(path.read_dir().unwrap().map(|it| it.unwrap().path()));
        } else if path != own {
            let text = std::fs::read_to_string(&path).unwrap();
            assert!(!text.contains("method=\"post\""), "{}", path.display());
        }
    }
    let text = std::fs::read_to_string(own).unwrap();
    let (_, rest) = text.split_once("enum FormKind {").unwrap();
    let lines = rest.lines().take_while(|line| *line != "}");
    let kinds = lines.filter_map(|line| line.trim().strip_suffix(','));
    let rows: BTreeSet<&str> = ROWS.iter().map(|row| row.kind).collect();
    assert_eq!(rows, kinds.collect::<BTreeSet<_>>());
}
