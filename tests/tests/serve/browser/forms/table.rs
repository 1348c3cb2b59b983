//! What must happen to each form. `RUN` stands for the stage's run or fleet, and `GATE` for the gate
//! of its workers. The rounds of a cluster or a fleet build on those above them.

use serde_json::json;

use self::FormOutcome::{Accepted, AcceptedLate, Refused, Renewed};
use super::StageKind;
use super::draft::{FormDraft, FormPlace};
use super::stage::{FILE, FormStage, UPDATE};
use crate::files::write;

pub(super) struct FormRow {
    /// Its variant of `FormKind`.
    pub(super) kind: &'static str,
    pub(super) moves_on: FormRound,
    pub(super) colleague_first: FormRound,
}

/// A person fills in a form, something happens, and the person sends it.
pub(super) struct FormRound {
    pub(super) place: FormPlace,
    pub(super) meanwhile: fn(&FormDraft<'_>),
    pub(super) outcome: FormOutcome,
    /// Checks what is recorded.
    pub(super) then: fn(&FormDraft<'_>),
}

/// Each has a part of the server's answer.
#[derive(Clone, Copy)]
pub(super) enum FormOutcome {
    Accepted(&'static str),
    /// The page says that the form is out of date, and the server takes it all the same.
    AcceptedLate(&'static str),
    Refused(&'static str),
    /// It is refused, and accepted once the person has seen the current state.
    Renewed(&'static str, &'static str),
}

const PARKED: FormPlace = FormPlace {
    stage: StageKind::Parked,
    before: |_| (),
    path: "/runs/RUN",
    near: "",
    choice: None,
    button: "button:not([type=button])",
};
const GATED: FormPlace = PARKED.on(StageKind::Gated);
const CLUSTER: FormPlace = PARKED.on(StageKind::Cluster);
const FLEET: FormPlace = PARKED.on(StageKind::Fleet);
const REJECTION: FormPlace = FormPlace { button: "[formaction]", ..GATED };
const FILE_PAGE: &str = "/files/work.yaml";
const FREEZES: FormPlace = CLUSTER.at("/runs/RUN/freezes");

const CHANGED: &str = "has changed since it was shown";
/// The signal by which a run learns of the stops on its cluster's list.
const LISTED: &str = "cluster-freezes";

impl FormPlace {
    const fn on(self, stage: StageKind) -> Self {
        Self { stage, ..self }
    }

    const fn at(self, path: &'static str) -> Self {
        Self { path, ..self }
    }

    const fn near(self, near: &'static str) -> Self {
        Self { near, ..self }
    }

    const fn choosing(self, choice: &'static str) -> Self {
        let choice = Some(choice);
        Self { choice, ..self }
    }

    const fn after(self, before: fn(&FormStage<'_>)) -> Self {
        Self { before, ..self }
    }
}

pub(super) const ROWS: &[FormRow] = &[
    FormRow {
        kind: "Gate",
        moves_on: FormRound {
            place: GATED,
            meanwhile: |it| it.interrupt("RUN"),
            outcome: Accepted("Gate GATE: Your approval"),
            then: |it| it.left(&[("RUN", "GateApproved")]),
        },
        // On Tonight, the card of the next run takes the place of this one.
        colleague_first: FormRound {
            place: GATED.at("/").near("RUN"),
            meanwhile: |it| {
                it.colleague("approve RUN GATE");
                let notice = "document.querySelector('.stale')?.textContent";
                it.browser.await_true(&format!("/approved by bo@/.test({notice})"));
            },
            outcome: Refused("approved gate"),
            then: nothing,
        },
    },
    FormRow {
        kind: "Gate",
        moves_on: FormRound {
            place: REJECTION.at("/").near("RUN"),
            meanwhile: |it| it.interrupt("RUN"),
            outcome: Accepted("Your rejection"),
            then: |it| it.left(&[("RUN", "GateRejected")]),
        },
        colleague_first: FormRound {
            place: REJECTION,
            meanwhile: |it| it.colleague("approve RUN GATE"),
            outcome: Refused("approved gate"),
            then: nothing,
        },
    },
    FormRow {
        kind: "Retry",
        moves_on: FormRound {
            place: PARKED.at("/runs/RUN/timeline"),
            meanwhile: |it| it.colleague("pause RUN --reason lunch"),
            outcome: Renewed("lunch", "Step 21 is tried again"),
            then: |it| it.left(&[("RUN", "RetryRequested")]),
        },
        colleague_first: FormRound {
            place: PARKED,
            meanwhile: retry,
            outcome: Refused(CHANGED),
            then: nothing,
        },
    },
    FormRow {
        kind: "Resume",
        moves_on: FormRound {
            place: PARKED,
            meanwhile: |it| it.colleague("pause RUN --reason lunch"),
            outcome: Renewed("lunch", "no longer parked"),
            then: |it| it.left(&[("RUN", "RunUnparked")]),
        },
        colleague_first: FormRound {
            place: PARKED,
            meanwhile: retry,
            outcome: Refused(CHANGED),
            then: nothing,
        },
    },
    FormRow {
        kind: "Cancel",
        moves_on: FormRound {
            place: PARKED,
            meanwhile: retry,
            outcome: Renewed(CHANGED, "Your cancellation"),
            then: |it| it.left(&[("RUN", "CancelRequested")]),
        },
        colleague_first: FormRound {
            place: PARKED,
            meanwhile: |it| it.colleague("cancel RUN --reason mine"),
            outcome: Refused(CHANGED),
            then: nothing,
        },
    },
    FormRow {
        kind: "Pause",
        moves_on: FormRound {
            place: PARKED,
            meanwhile: retry,
            outcome: Accepted("is paused"),
            then: |it| it.left(&[("RUN", "RunPaused")]),
        },
        // This run has no cluster that could keep a second pause.
        colleague_first: FormRound {
            place: PARKED,
            meanwhile: |it| it.colleague("pause RUN --reason lunch"),
            outcome: AcceptedLate("already paused by bo@"),
            then: |it| it.left(&[("RUN", "NoteAdded")]),
        },
    },
    FormRow {
        kind: "Unpause",
        moves_on: FormRound {
            place: PARKED.after(|it| it.colleague("pause RUN --reason lunch")),
            meanwhile: retry,
            outcome: Renewed(CHANGED, "The pause of bo@"),
            then: |it| it.left(&[("RUN", "RunUnpaused")]),
        },
        colleague_first: FormRound {
            place: PARKED.after(|it| it.colleague("pause RUN --reason lunch")),
            meanwhile: |it| {
                it.colleague("unpause RUN");
                it.colleague("pause RUN --reason incident");
            },
            outcome: Refused("incident"),
            then: nothing,
        },
    },
    FormRow {
        kind: "Note",
        moves_on: FormRound {
            place: PARKED,
            meanwhile: |it| {
                it.served.borrow_mut().kill();
                it.send("alert", "No answer has come");
                it.served.borrow_mut().restart();
                retry(it);
            },
            outcome: Accepted("Your note"),
            then: |it| it.left(&[("RUN", "NoteAdded")]),
        },
        colleague_first: FormRound {
            place: PARKED,
            meanwhile: |it| it.colleague("note RUN mine"),
            outcome: Accepted("Your note"),
            then: |it| {
                it.left(&[("RUN", "NoteAdded")]);
                says_that_its_script_fails(it);
            },
        },
    },
    FormRow {
        kind: "LogOut",
        moves_on: FormRound {
            place: PARKED,
            meanwhile: retry,
            outcome: Accepted("Token"),
            then: is_logged_out,
        },
        colleague_first: FormRound {
            place: PARKED,
            meanwhile: |it| it.colleague("cancel RUN --reason mine"),
            outcome: Accepted("Token"),
            then: is_logged_out,
        },
    },
    FormRow {
        kind: "LogIn",
        moves_on: FormRound {
            place: PARKED.after(forget_login),
            meanwhile: retry,
            outcome: Accepted("DRAFT"),
            then: signs_a_note,
        },
        colleague_first: FormRound {
            place: PARKED.after(forget_login),
            meanwhile: |it| it.colleague("note RUN mine"),
            outcome: Accepted("DRAFT"),
            then: signs_a_note,
        },
    },
    FormRow {
        kind: "Name",
        moves_on: FormRound {
            place: PARKED,
            meanwhile: retry,
            outcome: Accepted("DRAFT"),
            then: signs_a_note,
        },
        colleague_first: FormRound {
            place: PARKED,
            meanwhile: |it| it.colleague("note RUN mine"),
            outcome: Accepted("DRAFT"),
            then: signs_a_note,
        },
    },
    FormRow {
        kind: "Start",
        // Before a start, it is the plan that moves on.
        moves_on: FormRound {
            place: CLUSTER.at(FILE_PAGE).after(plan_until_ready),
            meanwhile: |it| {
                write(&it.served(), FILE, &UPDATE.replace("20:00", "21:00"));
                it.plan_until_ready();
            },
            outcome: Renewed("the plan is now another one", "RUN"),
            then: |it| {
                it.open("/runs/RUN");
                it.browser.await_text("Waiting for a maintenance window");
                it.left(&[("RUN", "")]);
            },
        },
        colleague_first: FormRound {
            place: FLEET.at(FILE_PAGE).after(plan_until_ready),
            meanwhile: |it| {
                let consent = json!({"digest": it.file()["plan"]["digest"], "reason": "mine"});
                assert_eq!(it.act_on_file("start", &consent)["state"], "open");
            },
            outcome: Refused("has started run RUN since the plan was shown"),
            then: |it| {
                it.await_running("sim-1");
                fleet_shows_no_step_on_tonight(it);
            },
        },
    },
    FormRow {
        kind: "Plan",
        moves_on: FormRound {
            place: CLUSTER.at(FILE_PAGE),
            meanwhile: |it| it.interrupt("RUN"),
            outcome: Accepted("Planned by ana"),
            then: nothing,
        },
        colleague_first: FormRound {
            place: CLUSTER.at(FILE_PAGE),
            meanwhile: |it| drop(it.act_on_file("plan", &json!({}))),
            outcome: Accepted("Planned by ana"),
            then: nothing,
        },
    },
    FormRow {
        kind: "Recheck",
        moves_on: FormRound {
            place: CLUSTER.after(block_a_drain),
            meanwhile: |it| {
                shows_the_blocker(it);
                it.colleague("note RUN called");
            },
            outcome: Accepted("The preflight has been repeated"),
            then: |it| it.left(&[("RUN", "recheck")]),
        },
        colleague_first: FormRound {
            place: CLUSTER,
            meanwhile: |it| it.recheck(),
            outcome: Accepted("The preflight has been repeated"),
            then: |it| {
                it.left(&[("RUN", "recheck")]);
                (it.set_budget)(json!(1));
                it.recheck();
                it.browser.await_text("passed for");
                it.browser.await_no_text("Or accept it");
            },
        },
    },
    FormRow {
        kind: "Ahead",
        moves_on: FormRound {
            place: CLUSTER.near("GATE"),
            meanwhile: |it| it.interrupt("RUN"),
            outcome: Accepted("Your approval"),
            then: |it| it.left(&[("RUN", "GateApproved")]),
        },
        colleague_first: FormRound {
            place: CLUSTER.near("ack-hop-2"),
            meanwhile: |it| it.colleague("approve RUN ack-hop-2 --ahead"),
            outcome: Refused("has already approved"),
            then: nothing,
        },
    },
    FormRow {
        kind: "Withdraw",
        moves_on: FormRound {
            place: CLUSTER.near("GATE"),
            meanwhile: |it| it.interrupt("RUN"),
            outcome: Accepted("is withdrawn"),
            then: |it| it.left(&[("RUN", "engine/withdrawal")]),
        },
        colleague_first: FormRound {
            place: CLUSTER.near("ack-hop-2"),
            meanwhile: |it| it.colleague("approve RUN ack-hop-2 --withdraw --reason sale"),
            outcome: Refused("it has no approval"),
            then: |it| {
                let said = "/withdrawn by bo@.*: sale/.test(document.body.innerText)";
                it.browser.await_true(said);
            },
        },
    },
    FormRow {
        kind: "Pause",
        moves_on: FormRound {
            place: CLUSTER,
            meanwhile: |it| it.interrupt("RUN"),
            outcome: Accepted("is paused"),
            then: |it| it.left(&[("RUN", "RunPaused")]),
        },
        colleague_first: FormRound {
            place: CLUSTER.after(|it| it.colleague("unpause RUN")),
            meanwhile: |it| it.colleague("pause RUN --reason lunch"),
            outcome: AcceptedLate("Your pause is added to that of bo@"),
            then: |it| {
                it.left(&[("RUN", LISTED)]);
                it.then("Unpause", CLUSTER).is_accepted("The pause of ana remains.");
                it.browser.await_text(&it.text);
                it.then("Unpause", CLUSTER).is_accepted("is lifted.");
            },
        },
    },
    FormRow {
        kind: "Lift",
        moves_on: FormRound {
            place: FREEZES.near("sale").after(|it| it.colleague("freeze --reason sale")),
            meanwhile: |it| it.interrupt("RUN"),
            outcome: Accepted("ana has lifted"),
            then: |it| assert!(!it.freezes().contains("sale")),
        },
        colleague_first: FormRound {
            place: FREEZES.near("audit").after(|it| it.colleague("freeze --reason audit")),
            meanwhile: |it| {
                let id = it.script("return form.elements.id.value");
                it.colleague("freeze --reason storm");
                it.colleague(&format!("freeze --lift {}", id.as_str().unwrap()));
            },
            outcome: Refused("nothing was lifted"),
            then: |it| assert!(it.freezes().contains("storm")),
        },
    },
    FormRow {
        kind: "Freeze",
        moves_on: FormRound {
            place: FREEZES.choosing("168"),
            meanwhile: |it| {
                it.colleague("cancel RUN --reason mine");
                it.served().await_end(it.run());
            },
            outcome: Accepted("The cluster is frozen by ana"),
            then: is_frozen,
        },
        colleague_first: FormRound {
            place: FREEZES.choosing("4"),
            meanwhile: |it| it.colleague("freeze --reason theirs"),
            outcome: Accepted("The cluster is frozen by ana"),
            then: is_frozen,
        },
    },
    FormRow {
        kind: "AheadWave",
        moves_on: FormRound {
            place: FLEET.near("wave one"),
            meanwhile: |it| it.interrupt("sim-1"),
            outcome: Accepted("recorded for sim-1"),
            then: |it| {
                it.left(&[("sim-1", "GateApproved")]);
                it.browser.await_text(&it.complete("approved ahead: GATE"));
                gate_follows_start(it);
            },
        },
        colleague_first: FormRound {
            place: FLEET.near("wave two"),
            meanwhile: |it| it.colleague("approve sim-3 GATE --ahead"),
            outcome: Renewed("for sim-2, sim-4", "recorded for sim-2, sim-4"),
            then: |it| it.left(&[("RUN", "@sim-2"), ("RUN", "@sim-4")]),
        },
    },
    FormRow {
        kind: "WithdrawWave",
        // The cluster gets its turn, and its run takes the approval over.
        moves_on: FormRound {
            place: FLEET.near("wave two").choosing("sim-2"),
            meanwhile: |it| {
                it.colleague("skip RUN sim-1 --reason mine");
                it.await_running("sim-2");
            },
            outcome: Accepted("recorded for sim-2"),
            then: |it| it.left(&[("sim-2", "engine/withdrawal")]),
        },
        colleague_first: FormRound {
            place: FLEET.near("wave two").choosing("sim-3"),
            meanwhile: |it| it.colleague("approve sim-3 GATE --withdraw --reason sale"),
            outcome: Refused("for sim-4"),
            // A choice that is gone must not turn into the whole wave.
            then: |it| it.renew().is_refused("for sim-4"),
        },
    },
    FormRow {
        kind: "SkipCluster",
        moves_on: FormRound {
            place: FLEET.choosing("sim-4"),
            meanwhile: start_the_third_cluster,
            outcome: Accepted("Cluster sim-4 is skipped"),
            then: |it| it.left(&[("RUN", "sim-4")]),
        },
        colleague_first: FormRound {
            place: FLEET
                .choosing("sim-4")
                .after(|it| it.colleague("retry RUN sim-4 --reason mine")),
            meanwhile: |it| it.colleague("skip RUN sim-4 --reason mine"),
            outcome: Refused("sim-4 has changed since it was shown, and is skipped now (by bo@"),
            then: nothing,
        },
    },
    FormRow {
        kind: "RetryCluster",
        moves_on: FormRound {
            place: FLEET.choosing("sim-4"),
            meanwhile: |it| it.colleague("pause sim-3 --reason lunch"),
            outcome: Accepted("Cluster sim-4 is tried again"),
            then: |it| it.left(&[("RUN", "sim-4")]),
        },
        colleague_first: FormRound {
            place: FLEET.choosing("sim-4").after(|it| it.colleague("skip RUN sim-4 --reason mine")),
            meanwhile: |it| it.colleague("retry RUN sim-4 --reason mine"),
            outcome: Refused("sim-4 has changed"),
            then: nothing,
        },
    },
    // The run of sim-3 has bo's pause, so the fleet's waits behind it.
    FormRow {
        kind: "Pause",
        moves_on: FormRound {
            place: FLEET,
            meanwhile: |it| it.colleague("skip RUN sim-4 --reason mine"),
            outcome: Accepted("Your pause holds 1 run of its clusters"),
            then: |it| {
                it.left(&[("RUN", "RunPaused"), ("sim-3", LISTED)]);
                it.then("Unpause", FLEET).is_accepted("is lifted.");
                // This command fails if another pause remains.
                it.colleague("unpause sim-3");
            },
        },
        colleague_first: FormRound {
            place: FLEET,
            meanwhile: |it| it.colleague("pause RUN --reason incident"),
            outcome: AcceptedLate("The fleet itself is already paused by bo@"),
            then: |it| it.left(&[("RUN", "NoteAdded"), ("sim-3", LISTED)]),
        },
    },
];

fn nothing(draft: &FormDraft<'_>) {
    draft.left(&[]);
}

fn retry(draft: &FormDraft<'_>) {
    draft.colleague("retry RUN 21 --reason mine");
}

fn forget_login(stage: &FormStage<'_>) {
    stage.forget_login();
}

fn plan_until_ready(stage: &FormStage<'_>) {
    stage.plan_until_ready();
}

fn says_that_its_script_fails(draft: &FormDraft<'_>) {
    let browser = draft.browser;
    draft.assert_no_error();
    browser.script("show = () => { throw new Error('broken on purpose') }; changed()");
    browser.await_text("This page can't be updated");
    draft.open("/");
    let errors = browser.console_errors();
    assert!(errors.iter().any(|it| it.contains("broken on purpose")));
}

fn is_logged_out(draft: &FormDraft<'_>) {
    let status = "return fetch('/api/v1/runs').then((answer) => answer.status)";
    draft.browser.await_true("document.querySelector('.login')");
    assert_eq!(draft.browser.script(status), 401);
    draft.left(&[]);
    draft.log_in();
}

/// The journal has the next form under the name that this one has given.
fn signs_a_note(draft: &FormDraft<'_>) {
    let note = draft.then("Note", PARKED);
    note.is_accepted("Your note");
    note.left(&[("RUN", &format!("by: {:?}", draft.text))]);
}

/// A freeze is recorded on the cluster.
fn is_frozen(draft: &FormDraft<'_>) {
    let freezes = draft.freezes();
    let own = freezes.lines().find(|line| line.contains(&draft.text));
    assert!(!own.expect(&freezes).contains("until it is lifted"), "{freezes}");
}

fn block_a_drain(stage: &FormStage<'_>) {
    stage.open("/runs/RUN");
    stage.browser.await_text("Waiting for a maintenance window");
    (stage.set_budget)(json!("100%"));
    stage.recheck();
    assert_eq!(stage.served().await_gate(stage.run()), "despite-1");
}

fn shows_the_blocker(draft: &FormDraft<'_>) {
    let browser = draft.browser;
    browser.await_text("Or accept it");
    let text = browser.text();
    for part in ["The rollout of pool worker is blocked: PDB shop-0/web", "to fix it"] {
        assert!(text.contains(part), "{text}");
    }
    let mut named = text.lines().filter(|line| line.contains("despite-1"));
    assert!(named.all(|line| line.contains("windlass ")), "{text}");
    let main = "return document.querySelector('#situation button.primary').textContent";
    assert_eq!(browser.script(main), "Check again");
}

fn fleet_shows_no_step_on_tonight(stage: &FormStage<'_>) {
    let tonight = stage.served().get("/").body;
    let (_, line) = tonight.split_once(&format!("cluster-{}", stage.run())).unwrap();
    let (line, _) = line.split_once("</dl>").unwrap();
    assert!(!line.contains("class=\"step\"") && !line.contains("evidence"), "{line}");
}

/// A pending cluster needs a person when its gate opens, which is after its control plane's update.
fn gate_follows_start(stage: &FormStage<'_>) {
    let status = stage.served().succeed(&["status", "autumn"]);
    let (_, from) = status.split_once("from about ").expect(&status);
    let row = stage.row("sim-2");
    let starts = row["starts_at"].as_str();
    let starts = starts.expect("it has a forecast").replace('T', " ");
    assert!(from[..16] > starts[..16], "{starts}: {status}");
}

/// A skip of that cluster, chosen while it was pending, would now cancel its run.
fn start_the_third_cluster(draft: &FormDraft<'_>) {
    let pending = draft.script("return form.querySelector('[data-name=sim-3]').value");
    draft.colleague("skip RUN sim-2 --reason mine");
    draft.await_running("sim-3");
    let served = draft.served();
    let late = served.request("POST", &draft.complete("/runs/RUN/skip"));
    let fields = [("chosen", pending.as_str().unwrap()), ("reason", "not begun")];
    let late = late.bearer(served.token()).form(&fields).send().body;
    assert!(late.contains("sim-3 has changed since it was shown, and is running now"));
}
