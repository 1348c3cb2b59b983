use serde_json::{Value, json};
use windlass_cluster::lease::{Stop, StopKind};
use windlass_engine::control::{OVERTAKEN_CHECK, RESTORE_CHECK};

use super::*;
use crate::report::list::ListEntry;
use crate::report::person::next_needed;
use crate::report::scene::{model, records};
use crate::run::recorded::{EndCause, START_HOLD};

const WANTED: [Suggestion<'static>; 7] = [
    Suggestion::Pause,
    Suggestion::Cancel,
    Suggestion::Approve { gate: "go", digest: None },
    Suggestion::Unpause,
    Suggestion::Resume,
    Suggestion::ResumeNow,
    Suggestion::MakeSafe,
];

fn idle(events: &[Value]) -> RunModel {
    let mut run = model("w", &json!({}), events);
    run.is_driven = false;
    run
}

fn driven(mut run: RunModel) -> RunModel {
    run.is_driven = true;
    run
}

fn paused(by: &str, reason: &str) -> RunModel {
    idle(&[json!({"RunPaused": {"by": by, "reason": reason}})])
}

fn of_other(is_live: bool) -> RunStanding {
    RunStanding {
        owner: RunOwner::Other { journal: None, who: "ben".to_owned(), is_live },
        copy: CopyState::Absent,
        replica: ReplicaPlace::At("cluster".to_owned()),
        ..RunStanding::unknown(idle(&[]).view.state.run)
    }
}

fn visited(mut run: RunModel, standing: RunStanding, has_terminal: bool) -> RunModel {
    run.viewpoint.visited = Some(standing);
    run.viewpoint.has_terminal = has_terminal;
    run
}

fn copy(mut run: RunModel, standing: RunStanding) -> RunModel {
    run.standing = Some(standing);
    run
}

/// For each of [`WANTED`]: `=` if it works, `-` if nothing does, or else what takes its place.
fn answers(run: &RunModel) -> String {
    let answer = |wanted| match Adviser::of(run).fit(wanted) {
        Some(fitted) if fitted == wanted => "=".to_owned(),
        Some(Suggestion::Adopt { needs_new_journal, .. }) => {
            if needs_new_journal { "New" } else { "Adopt" }.to_owned()
        }
        Some(fitted) => format!("{fitted:?}"),
        None => "-".to_owned(),
    };
    WANTED.map(answer).join(" ")
}

#[test]
fn a_run_of_this_journal_gets_the_commands_that_its_state_allows() {
    let lunch = || paused("ana", "lunch");
    let mut cancelled_elsewhere = lunch();
    cancelled_elsewhere.stops.push(Stop {
        kind: StopKind::Cancel,
        run: Some(lunch().view.state.run),
        ..Stop::default()
    });
    for (name, run, expected) in vec![
        ("interrupted", idle(&[]), "= = = Resume = = ="),
        ("driven", driven(idle(&[])), "= = = - - = -"),
        ("paused", lunch(), "- = = = UnpauseAndResume - ="),
        ("paused, driven", driven(lunch()), "- = = = Unpause - -"),
        (
            "paused, then cancelled from another machine",
            cancelled_elsewhere,
            "- - Resume Resume = Resume =",
        ),
        ("cancelling", idle(&[json!({"CancelRequested": {"by": "ana"}})]), "- - = Resume = = ="),
        ("its plan waits for approvers", paused("windlass start", START_HOLD), "- = = - - - ="),
        (
            "restored",
            paused(RESTORE_CHECK, "restored"),
            "- Recover Recover Recover Recover Recover =",
        ),
        ("overtaken", paused(OVERTAKEN_CHECK, "it is done"), "- = = = = - ="),
        ("ended", idle(&[json!({"RunFailed": {"error": "no"}})]), "- - - - - - -"),
    ] {
        assert_eq!(answers(&run), expected, "{name}");
    }
}

#[test]
fn a_run_of_another_journal_can_be_stopped_and_else_must_come_here() {
    let other = || of_other(false);
    let with = |change: &dyn Fn(&mut RunStanding)| {
        let mut standing = other();
        change(&mut standing);
        standing
    };
    let at_terminal = |standing| visited(idle(&[]), standing, true);
    let mut beside_server = at_terminal(other());
    beside_server.viewpoint.is_journal_busy = true;
    let behind = with(&|it| (it.owner, it.copy) = (RunOwner::Here, CopyState::Behind));
    for (name, run, way_back) in vec![
        ("at a terminal", at_terminal(other()), "TakeOver"),
        ("in a script", visited(idle(&[]), other(), false), "Adopt"),
        ("its runner lives", at_terminal(of_other(true)), "-"),
        ("a third runner lives", driven(at_terminal(other())), "-"),
        ("beside a server", beside_server, "New"),
        ("under a policy", at_terminal(with(&|it| it.has_policy = true)), "Adopt"),
        ("forked", at_terminal(with(&|it| it.copy = CopyState::Forked(1))), "New"),
        ("without a replica", copy(idle(&[]), with(&|it| it.replica = ReplicaPlace::Missing)), "-"),
        ("with a runbook", at_terminal(with(&|it| it.owner = RunOwner::Runbook)), "-"),
        ("from a backup", at_terminal(behind), "CatchUp"),
    ] {
        let expected = format!("= = {}", [way_back; 5].join(" "));
        assert_eq!(answers(&run), expected, "{name}");
    }
    let ended = with(&|it| it.end = Some(EndCause::Completed));
    assert_eq!(answers(&copy(paused("ana", "lunch"), ended)), ["CloseCopy"; 7].join(" "));
}

#[test]
fn a_run_is_abandoned_only_if_its_cluster_may_be_gone() {
    let here =
        RunStanding { owner: RunOwner::Here, ..RunStanding::unknown(idle(&[]).view.state.run) };
    let abandon = |run: &RunModel| Adviser::of(run).command(Suggestion::Abandon);
    assert_eq!(abandon(&idle(&[])).unwrap(), "windlass cancel 01010101 --abandon --reason '…'");
    assert_eq!(abandon(&copy(idle(&[]), here)), None);
}

#[test]
fn a_later_run_takes_the_place_of_a_follow_up() {
    let mut run = idle(&[json!({"RunFailed": {"error": "no"}})]);
    let again = Suggestion::FollowUp("windlass start w");
    assert_eq!(Adviser::of(&run).next(again), "windlass start w");
    run.viewpoint.later_run = Some(RunId::from_bytes([2; 16]));
    assert_eq!(Adviser::of(&run).next(again), "windlass explain 02020202");
}

#[test]
fn a_pause_is_lifted_only_in_the_journal_that_has_the_run() {
    let lift = |run: &RunModel| Adviser::of(run).once_paused().next(Suggestion::Unpause);
    assert_eq!(lift(&driven(idle(&[]))), "windlass unpause 01010101");
    let theirs = |is_live| visited(idle(&[]), of_other(is_live), false);
    assert_eq!(lift(&theirs(true)), "windlass explain 01010101");
    assert!(lift(&theirs(false)).starts_with("windlass adopt --from cluster"));
}

#[test]
fn a_list_suggests_resume_only_where_it_works() {
    let notes = |run: RunModel| {
        let entry = ListEntry {
            run: &run.view.state,
            model: Some(&run),
            obstacle: None,
            now: run.view.state.last_at,
        };
        let note = entry.copy_note().unwrap_or_default();
        let next = note.rsplit_once("; ").map_or("-", |(_, next)| next);
        format!("{next}, {}", entry.awaits_resume())
    };
    assert_eq!(notes(idle(&[])), "-, true");
    let theirs = copy(idle(&[]), of_other(true));
    assert_eq!(notes(theirs), "next: windlass explain 01010101, false");
    let ended = RunStanding { end: Some(EndCause::Completed), ..of_other(false) };
    let closes = notes(copy(idle(&[]), ended));
    assert_eq!(closes, "to close this copy: windlass resume 01010101, false");
}

#[test]
fn the_lift_under_needs_you_can_be_pasted() {
    let mut run = driven(idle(&[]));
    run.stops.push(Stop { id: "year end".to_owned(), kind: StopKind::Freeze, ..Stop::default() });
    let needed = next_needed(&run, run.view.state.last_at).unwrap();
    assert!(needed.ends_with("freeze --lift 'year end'"), "{needed}");
}

#[test]
fn a_fleet_that_is_behind_its_replica_catches_up_or_is_closed() {
    let behind = |events: &[Value]| {
        let longer = records("w", &json!({}), events);
        copy(idle(&[]), RunStanding::behind(longer[0].run, &longer))
    };
    let ended = behind(&[json!({"RunFailed": {"error": "no"}})]);
    assert_eq!(answers(&ended), ["CloseCopy"; 7].join(" "));
    assert!(answers(&behind(&[])).starts_with("= = CatchUp"));
}
