//! Every way to say no, crossed with every way that work begins, on the same machine and on
//! another. `cell.rs` says what is right, and each cell is played on a simulated cluster.
//!
//! `tests/run` plays a sample, and `tests/soak` all. `WINDLASS_CASE=TEXT` plays the cells whose name
//! contains the text, such as `Pause/Resume/Other`.

mod cell;
mod check;
mod evening;
mod older_run;
mod options;
pub(super) mod scene;
mod script;

use std::collections::BTreeSet;

use windlass_tests::{proving_all, seeds, soaking};

use super::STACK;
use cell::{Cell, No, OlderRun, Right, Way};
use evening::Evening;
use windlass::in_process;

/// The sample has one cell of so many. It shares no factor with the length of a row.
const STRIDE: usize = 7;

/// What a command has to do with the table.
enum Part {
    Rows(&'static [No]),
    Columns(&'static [Way]),
    /// It neither stops nor begins work, for this reason.
    Neither(&'static str),
}

const READS: Part = Part::Neither("it changes no cluster and no open run");
const ANSWERS: Part = Part::Neither("it acts only through a runner, which has its column");

const COMMANDS: &[(&[&str], Part)] = &[
    (&["pause"], Part::Rows(&[No::Pause])),
    (&["cancel"], Part::Rows(&[No::Cancel, No::CancelOfReplacement])),
    (&["reject"], Part::Rows(&[No::Reject])),
    (&["skip"], Part::Rows(&[No::Skip])),
    (&["freeze"], Part::Rows(&[No::Freeze])),
    (&["reschedule"], Part::Rows(&[No::NewBlackout, No::ShorterWindow])),
    (
        // `adopt-procedure` is `start` with other arguments.
        &["start", "adopt-procedure"],
        Part::Columns(&[Way::Start, Way::PlanFile, Way::StartFleet, Way::StartDespiteFreeze]),
    ),
    (&["apply"], Part::Columns(&[Way::Apply, Way::ApplyFleet, Way::ApplyAgain])),
    (&["serve"], Part::Columns(&[Way::Serve, Way::ServedFile])),
    (&["resume"], Part::Columns(&[Way::Resume, Way::ResumeNow])),
    (&["adopt"], Part::Columns(&[Way::Adopt, Way::Adopted])),
    (&["recover"], Part::Columns(&[Way::Recover])),
    (&["plan"], Part::Columns(&[Way::PlanRunbook])),
    (&["status"], Part::Columns(&[Way::RestRunbook])),
    (&["approve", "unpause", "retry", "mark-done"], ANSWERS),
    (&["set-timeout", "note", "repair", "journal"], ANSWERS),
    (&["preflight", "watch", "snapshot", "rbac", "check"], READS),
    (&["list", "explain", "history", "leftovers"], READS),
    (&["verify", "export", "import", "replay"], READS),
    (&["bug-report", "rehearse", "sim", "config"], READS),
    (&["completion", "man", "version"], READS),
];

#[test]
fn every_command_has_a_row_or_a_column_or_needs_none() {
    let parser = in_process::command();
    let all = parser.get_subcommands().map(clap::Command::get_name);
    let listed = COMMANDS.iter().flat_map(|(names, _)| names.iter().copied());
    assert_eq!(listed.collect::<BTreeSet<_>>(), all.collect());

    let played = sample(0);
    for (names, part) in COMMANDS {
        let is_covered = match part {
            Part::Rows(rows) => rows.iter().all(|no| played.iter().any(|it| it.no == *no)),
            Part::Columns(ways) => ways.iter().all(|way| played.iter().any(|it| it.way == *way)),
            Part::Neither(reason) => !reason.is_empty(),
        };
        assert!(is_covered, "the sample leaves out a part of {names:?}");
    }
}

fn cells() -> Vec<Cell> {
    let mut cells = Cell::all();
    cells.retain(|cell| !matches!(cell.right(), Right::Moot(_)));
    cells
}

/// A script takes ten times as long as a run, since it starts `oc` for each look.
fn sample(shift: usize) -> Vec<Cell> {
    let plain = cells().into_iter().filter(|cell| cell.older.is_none());
    let (mut scripts, runs): (Vec<_>, Vec<_>) = plain.partition(|cell| cell.way.is_runbook());
    scripts.retain(|cell| cell.no == No::FreezeByOc);
    let mut sample: Vec<Cell> = Vec::new();
    for row in runs.chunk_by(|one, next| one.no == next.no) {
        // Each row begins at another column.
        let first = (row[0].no as usize + shift) % STRIDE.min(row.len());
        sample.extend(row.iter().skip(first).step_by(STRIDE));
    }
    // Two of its cells get an older run, in turn of either kind.
    let mut kinds = [OlderRun::HandedOver, OlderRun::Ended];
    kinds.rotate_left(shift % 2);
    for (no, older) in [No::Pause, No::Cancel].into_iter().zip(kinds) {
        let mut row = sample.iter_mut().filter(|cell| cell.no == no);
        let first = row.find_map(|cell| Some((cell.with_older_run(older)?, cell)));
        let (with_older_run, cell) = first.expect("each row of the sample has an open run");
        *cell = with_older_run;
    }
    // This column has too few cells for a stride to meet.
    if sample.iter().all(|cell| cell.way != Way::StartDespiteFreeze) {
        sample.extend(runs.iter().find(|cell| cell.way == Way::StartDespiteFreeze));
    }
    let sample = [sample, scripts].concat();
    if soaking() { sample } else { half_of(&sample) }
}

/// Every second cell, those with an older run, and a cell for each row or column that these miss.
fn half_of(cells: &[Cell]) -> Vec<Cell> {
    let mut half: Vec<Cell> = cells.iter().step_by(2).copied().collect();
    for cell in cells.iter().skip(1).step_by(2) {
        let is_covered =
            half.iter().any(|it| it.no == cell.no) && half.iter().any(|it| it.way == cell.way);
        if cell.older.is_some() || !is_covered {
            half.push(*cell);
        }
    }
    half
}

#[test]
fn no_work_begins_against_a_stop() {
    // The default seed is 1, and each later one moves the sample by a column.
    let mut seeds = seeds(1);
    let shift = usize::try_from(seeds.next().unwrap().saturating_sub(1)).unwrap();
    let mut chosen = if proving_all() { cells() } else { sample(shift) };
    if let Ok(text) = std::env::var("WINDLASS_CASE") {
        chosen = cells();
        chosen.retain(|cell| cell.name().contains(&text));
    }
    if !script::has_programs() {
        chosen.retain(|cell| !cell.way.is_runbook());
    }
    let total = chosen.len();
    let failed = chosen.into_iter().filter(|cell| !passes(*cell));
    let failed: Vec<String> = failed.map(Cell::name).collect();
    assert!(
        failed.is_empty(),
        "{} of {total} cells failed; WINDLASS_CASE='its name' repeats one:\n{}",
        failed.len(),
        failed.join("\n")
    );
}

/// A cell that fails has printed why, and all its commands.
fn passes(cell: Cell) -> bool {
    let play = move || {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_all().start_paused(true).build().unwrap();
        let evening = async { Evening::new(cell).play().await };
        tokio::task::LocalSet::new().block_on(&runtime, evening);
    };
    let thread = std::thread::Builder::new().name(cell.name());
    thread.stack_size(STACK).spawn(play).unwrap().join().is_ok()
}
