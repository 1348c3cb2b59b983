//! Every form, with a draft in it while its run moves on, and while a colleague answers first.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use windlass_engine::RunId;
use windlass_sim::ClusterShape;
use windlass_sim::store::resources::PDBS;
use windlass_tests::Fixture;
use windlass_tests::browser::Browser;
use windlass_tests::served::synthetic::{self, GATE};
use windlass_tests::served::{Served, try_seldom, try_until};

use super::support::{QUESTION, assert_not_reloaded, log_in, mark_page, note};
use crate::files::write;

/// Its window is days away, so a cluster's run starts and then waits.
const FLEET: &str = "\
name: autumn
workflow: cluster-update
options: {to: latest, window: 'WINDOW 00:00-24:00 UTC'}
clusters: [{contexts: sim-*}]
waves: [{name: one, clusters: [sim-1]}, {name: two}]
";

/// Resolves after two live updates, of which the first may have been fetched earlier.
const UPDATE: &str = "
    const once = () => new Promise((resolve) => {
        const original = report;
        report = (problem) => { report = original; original(problem); resolve(problem); };
        credit = BURST;
        changed();
    });
    return once().then(once)";

/// A person at the page.
struct FormTester<'a> {
    browser: &'a Browser,
    /// The kinds of forms that the server has accepted.
    accepted: RefCell<BTreeSet<String>>,
    drafts: Cell<usize>,
}

/// A form with something entered.
struct FormDraft<'a> {
    tester: &'a FormTester<'a>,
    kind: &'a str,
    /// An expression for the form.
    form: String,
    text: String,
    /// All that it held then.
    entered: Value,
}

impl<'a> FormTester<'a> {
    /// Opens the form of this kind whose row or card has the text `near`, and fills it in.
    fn draft(&'a self, kind: &'a str, near: &str, choice: Option<&str>) -> FormDraft<'a> {
        let found = format!(
            "[...document.querySelectorAll('form[data-kind={kind}]')]
                .find((it) => (it.closest('li, article') ?? it).textContent.includes('{near}'))"
        );
        self.browser.await_true(&found);
        let id = self
            .browser
            .script(&format!("return {found}.getAttribute('id')"));
        let form = format!("document.getElementById({id})");
        self.browser.script(&format!(
            "for (const it of document.querySelectorAll('details')) if (it.contains({form})) it.open = true"
        ));
        if let Some(name) = choice {
            let option = format!("{form}.querySelector('option[data-name=\"{name}\"]')");
            self.browser.await_true(&option);
            self.browser.script(&format!("{option}.selected = true"));
        }
        self.drafts.set(self.drafts.get() + 1);
        let text = format!("draft {}.", self.drafts.get());
        let field = format!("{form}.querySelector('textarea, input[name=name]')");
        if self
            .browser
            .script(&format!("{field}?.focus(); return !!{field}"))
            == true
        {
            self.browser.press(&text);
        }
        let mut draft = FormDraft {
            tester: self,
            kind,
            form,
            text,
            entered: Value::Null,
        };
        draft.entered = draft.entries();
        draft
    }

    fn open(&self, served: &Served, path: &str) {
        self.browser.open(&served.url(path));
        mark_page(self.browser);
    }

    /// The page must have been updated in place, without an error of its script.
    #[track_caller]
    fn update(&self) {
        assert_eq!(self.browser.script(UPDATE), "");
        assert_not_reloaded(self.browser);
        self.assert_no_error();
    }

    #[track_caller]
    fn assert_no_error(&self) {
        let mut errors = self.browser.console_errors();
        errors.retain(|it| !it.contains("Failed to load resource"));
        assert_eq!(errors, [""; 0]);
    }
}

impl FormDraft<'_> {
    fn script(&self, body: &str) -> Value {
        (self.tester.browser).script(&format!("const form = {}; {body}", self.form))
    }

    fn entries(&self) -> Value {
        self.script(
            "return [...form.querySelectorAll('textarea, select, input:not([type=hidden])')]
                .map((it) => it.selectedOptions?.[0].dataset.name ?? it.value)",
        )
    }

    /// After an update, the form is in view with all that was entered.
    #[track_caller]
    fn stays(&self, is_stale: bool) -> &Self {
        self.tester.update();
        assert_eq!(self.entries(), self.entered, "{}", self.kind);
        let state = self.script("return [form.checkVisibility(), !!form.querySelector('.stale')]");
        assert_eq!(state, json!([true, is_stale]), "{}", self.kind);
        self
    }

    /// Presses "Show the current state".
    fn renew(&self) -> &Self {
        self.script("form.querySelector('[data-release]').click()");
        self.tester.update();
        self
    }

    #[track_caller]
    fn send(&self, button: &str, role: &str, answer: &str) {
        self.script(&format!(
            "document.querySelector('#notice').replaceChildren();
             form.querySelector('{button}').click()"
        ));
        let notice = "document.querySelector('#notice > [role]')";
        self.tester.browser.await_true(notice);
        let said = self.script(&format!("return [{notice}.role, {notice}.textContent]"));
        let text = said[1].as_str().unwrap();
        assert!(
            said[0] == role && text.contains(answer),
            "{}: {said}",
            self.kind
        );
    }

    #[track_caller]
    fn is_accepted(&self, answer: &str) -> &Self {
        self.send("button:not([type=button])", "status", answer);
        self.count();
        self.tester.update();
        self
    }

    fn count(&self) {
        self.tester
            .accepted
            .borrow_mut()
            .insert(self.kind.to_owned());
    }

    /// The form is marked, the server refuses it all the same, and no history gets its text.
    #[track_caller]
    fn is_refused(&self, served: &Served, answer: &str) -> &Self {
        self.stays(true)
            .send("button:not([type=button])", "alert", answer);
        self.stays(true).left(served, &[])
    }

    /// Each expected event is given by its run, and by a part of its text.
    #[track_caller]
    fn left(&self, served: &Served, expected: &[(RunId, &str)]) -> &Self {
        let records = served
            .runs()
            .into_iter()
            .flat_map(|run| served.records(run));
        let events = records.map(|it| (it.run, format!("{:?}", it.event)));
        let found: Vec<_> = events.filter(|(_, it)| it.contains(&self.text)).collect();
        let is_it = |((run, event), (of, part)): (&(RunId, String), &(RunId, &str))| {
            run == of && event.contains(part)
        };
        assert!(
            found.len() == expected.len() && found.iter().zip(expected).all(is_it),
            "{}: {found:#?}",
            self.kind
        );
        self
    }
}

fn colleague(served: &Served, line: &str) {
    let mut command = served.command(&line.split(' ').collect::<Vec<_>>());
    let output = command.env("USER", "bo").output().unwrap();
    assert!(output.status.success(), "{line}: {output:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_form_acts_on_what_was_chosen_and_keeps_its_draft() {
    let Some(browser) = Browser::start("forms") else {
        return;
    };
    let tester = FormTester {
        browser: &browser,
        accepted: RefCell::default(),
        drafts: Cell::new(0),
    };
    forms_of_one_run(&tester);
    forms_of_a_fleet(&tester);
    form_of_a_blocked_run(&tester).await;
    tester.assert_no_error();
    assert_eq!(*tester.accepted.borrow(), all_kinds());
}

/// The variants of `FormKind`. No other file of the server may write a form that posts.
fn all_kinds() -> BTreeSet<String> {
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
    lines
        .filter_map(|line| Some(line.trim().strip_suffix(',')?.to_owned()))
        .collect()
}

fn forms_of_one_run(tester: &FormTester<'_>) {
    let browser = tester.browser;
    let mut served = Served::new();
    let mut parked = synthetic::parked(&served.journal(), 8).into_iter();
    let gated = [(); 3].map(|()| synthetic::gated(&served.journal(), QUESTION));
    served.serve(&[]);
    browser.open(&served.url("/runs"));
    browser.find("textbox", "Token").type_text(served.token());
    browser.find("button", "Log in").click();
    browser.await_text("Log out");
    tester.accepted.borrow_mut().insert("LogIn".to_owned());

    tester.open(&served, &format!("/runs/{}", gated[0]));
    let gate = tester.draft("Gate", "", None);
    let name = tester.draft("Name", "", None);
    name.stays(false);
    browser.screenshot("form-name");
    name.script("form.querySelector('button').click()");
    browser.await_text(&format!("Reason, recorded under the name {}", name.text));
    name.count();
    note(&served, gated[0], "moves on");
    gate.stays(false)
        .is_accepted(&format!("Gate {GATE}: Your approval"));
    gate.left(&served, &[(gated[0], &format!("by: {:?}", name.text))]);

    // On Tonight, the card of the next run takes the place of this one.
    tester.open(&served, "/");
    let gate = tester.draft("Gate", &format!("{:#}", gated[1]), None);
    colleague(&served, &format!("approve {} {GATE}", gated[1]));
    browser.await_true("/approved by bo@/.test(document.querySelector('.stale')?.textContent)");
    gate.is_refused(&served, "approved gate");
    browser.screenshot("form-answered-by-a-colleague");
    let gate = tester.draft("Gate", &format!("{:#}", gated[2]), None);
    gate.send("[formaction]", "status", "Your rejection");
    gate.left(&served, &[(gated[2], "GateRejected")]);

    for (kind, first, answer, event) in [
        (
            "Retry",
            "retry RUN 21 --reason mine",
            "Step 21 is tried again",
            "RetryRequested",
        ),
        (
            "Resume",
            "retry RUN 21 --reason mine",
            "no longer parked",
            "RunUnparked",
        ),
        (
            "Cancel",
            "cancel RUN --reason mine",
            "Your cancellation",
            "CancelRequested",
        ),
    ] {
        let [taken, own] = [(); 2].map(|()| parked.next().unwrap());
        tester.open(&served, &format!("/runs/{taken}"));
        let draft = tester.draft(kind, "", None);
        colleague(&served, &first.replace("RUN", &taken.to_string()));
        draft.is_refused(&served, "has changed since it was shown");

        tester.open(&served, &format!("/runs/{own}/timeline"));
        let draft = tester.draft(kind, "", None);
        colleague(&served, &format!("pause {own} --reason lunch"));
        draft
            .is_refused(&served, "lunch")
            .renew()
            .stays(false)
            .is_accepted(answer);
        draft.left(&served, &[(own, event)]);
    }

    let run = parked.next().unwrap();
    tester.open(&served, &format!("/runs/{run}"));
    let pause = tester.draft("Pause", "", None);
    colleague(&served, &format!("retry {run} 21 --reason mine"));
    pause
        .stays(false)
        .is_accepted("is paused")
        .left(&served, &[(run, "RunPaused")]);
    let unpause = tester.draft("Unpause", "", None);
    colleague(&served, &format!("unpause {run}"));
    colleague(&served, &format!("pause {run} --reason incident"));
    unpause
        .is_refused(&served, "incident")
        .renew()
        .is_accepted("The pause of bo@");

    let draft = tester.draft("Note", "", None);
    served.kill();
    draft.send("button", "alert", "No answer has come");
    served.restart();
    note(&served, run, "moves on");
    draft
        .stays(false)
        .is_accepted("Your note")
        .left(&served, &[(run, "NoteAdded")]);

    browser.script("show = () => { throw new Error('broken on purpose') }; changed()");
    browser.await_text("This page can't be updated");
    browser.find("button", "Log out").click();
    browser.await_text("Token");
    tester.accepted.borrow_mut().insert("LogOut".to_owned());
    assert!(
        browser
            .console_errors()
            .iter()
            .any(|it| it.contains("broken on purpose"))
    );
}

/// Waits until a cluster of the fleet has a run, and that is in this state.
fn await_row(served: &Served, fleet: RunId, cluster: usize, state: &str) -> RunId {
    try_until(state, || {
        let row = served.get(&format!("/api/v1/runs/{fleet}")).json()["fleet"]["clusters"][cluster]
            .take();
        let run = row["run"].as_str().filter(|_| row["state"] == state);
        run.map(|run| run.parse().unwrap())
            .ok_or_else(|| row.to_string())
    })
}

fn start_fleet(tester: &FormTester<'_>, served: &Served) -> RunId {
    let browser = tester.browser;
    try_seldom("a plan without blockers", || {
        let file = served
            .post("/api/v1/files/fleet.yaml/plan", &json!({}))
            .json();
        let is_ready = file["state"] == "ready" && file["plan"]["fleet"]["blocked"] == json!([]);
        is_ready
            .then_some(())
            .ok_or_else(|| file["state"].to_string())
    });
    tester.open(served, "/files/fleet.yaml");
    let start = tester.draft("Start", "", None);
    write(served, "files/fleet.yaml", &FLEET.replace("24:00", "23:00"));
    let plan = tester.draft("Plan", "", None);
    plan.script("form.querySelector('button').click()");
    browser.await_true(
        "document.querySelector('.stale') && !sending && !document.querySelector('[data-busy]')",
    );
    plan.count();
    start
        .stays(true)
        .script("form.querySelector('button.primary').click()");
    browser.await_text("the plan is now another one");
    start.stays(true).renew().stays(false).left(served, &[]);
    start.script("form.querySelector('button.primary').click()");
    let fleet = try_until("the fleet", || {
        served.runs().first().copied().ok_or_else(|| browser.text())
    });
    browser.await_text(&format!("{fleet:#}"));
    start.count();
    assert!(served.succeed(&["status", "autumn"]).contains(&start.text));
    fleet
}

fn forms_of_a_fleet(tester: &FormTester<'_>) {
    let browser = tester.browser;
    let mut served = Served::new();
    served.simulate(4, &["--nodes", "3+2", "--speed", "200"]);
    write(&served, "files/fleet.yaml", FLEET);
    served.serve(&["--files", "files"]);
    log_in(browser, &served);
    let fleet = start_fleet(tester, &served);
    let first = await_row(&served, fleet, 0, "running");
    let tonight = served.get("/").body;
    let (_, line) = tonight.split_once(&format!("cluster-{fleet}")).unwrap();
    let (line, _) = line.split_once("</dl>").unwrap();
    assert!(
        !line.contains("class=\"step\"") && !line.contains("evidence"),
        "{line}"
    );
    forms_of_a_cluster(tester, &served, first);

    tester.open(&served, &format!("/runs/{fleet}"));
    let started = tester.draft("AheadWave", "wave one", None);
    started
        .is_accepted("recorded for sim-1")
        .left(&served, &[(first, "GateApproved")]);
    browser.await_text(&format!("approved ahead: {GATE}"));
    assert_gate_follows_start(&served, fleet);
    let wave = tester.draft("AheadWave", "wave two", None);
    colleague(&served, &format!("approve sim-3 {GATE} --ahead"));
    wave.is_refused(&served, "for sim-2, sim-4");
    browser.screenshot("form-wave");
    wave.renew().is_accepted("recorded for sim-2, sim-4");
    wave.left(&served, &[(fleet, "@sim-2"), (fleet, "@sim-4")]);
    let withdrawal = tester.draft("WithdrawWave", "wave two", Some("sim-3"));
    colleague(
        &served,
        &format!("approve sim-3 {GATE} --withdraw --reason sale"),
    );
    withdrawal.is_refused(&served, "for sim-2, sim-4").renew();
    // A choice that is gone must not turn into the whole wave.
    withdrawal.stays(true).script("clear(form)");
    let withdrawal = tester.draft("WithdrawWave", "wave two", Some("sim-4"));
    note(&served, fleet, "moves on");
    withdrawal.stays(false);
    browser.screenshot("form-withdraw-wave");
    withdrawal
        .is_accepted("recorded for sim-4")
        .left(&served, &[(fleet, "@sim-4")]);

    let skip = tester.draft("SkipCluster", "", Some("sim-3"));
    let pending = skip.script("return form.querySelector('[data-name=sim-2]').value");
    colleague(&served, "skip autumn sim-1 --reason mine");
    await_row(&served, fleet, 1, "running");
    let late = served
        .request("POST", &format!("/runs/{fleet}/skip"))
        .bearer(served.token());
    let late = late
        .form(&[
            ("chosen", pending.as_str().unwrap()),
            ("reason", "not begun"),
        ])
        .send();
    assert!(
        late.body
            .contains("sim-2 has changed since it was shown, and is running now")
    );
    skip.stays(false);
    browser.screenshot("form-skip");
    skip.is_accepted("Cluster sim-3 is skipped")
        .left(&served, &[(fleet, "sim-3")]);
    let skip = tester.draft("SkipCluster", "", Some("sim-4"));
    colleague(&served, "skip autumn sim-4 --reason mine");
    skip.is_refused(
        &served,
        "sim-4 has changed since it was shown, and is skipped now (by bo@",
    );
    browser.screenshot("form-skip-refused");

    let retry = tester.draft("RetryCluster", "", Some("sim-3"));
    colleague(&served, "retry autumn sim-3 --reason mine");
    retry
        .is_refused(&served, "sim-3 has changed")
        .renew()
        .script("clear(form)");
    let retry = tester.draft("RetryCluster", "", Some("sim-4"));
    colleague(&served, "skip autumn sim-3 --reason mine");
    retry
        .stays(false)
        .is_accepted("Cluster sim-4 is tried again")
        .left(&served, &[(fleet, "sim-4")]);
}

/// These need a real plan, or a cluster that keeps stops.
fn forms_of_a_cluster(tester: &FormTester<'_>, served: &Served, run: RunId) {
    let browser = tester.browser;
    tester.open(served, &format!("/runs/{run}"));
    let ahead = tester.draft("Ahead", GATE, None);
    colleague(served, &format!("approve {run} {GATE} --ahead"));
    ahead.is_refused(served, "has already approved");
    let withdrawal = tester.draft("Withdraw", GATE, None);
    colleague(
        served,
        &format!("approve {run} {GATE} --withdraw --reason sale"),
    );
    withdrawal.is_refused(served, "it has no approval");
    browser.await_true("/withdrawn by bo@.*: sale/.test(document.body.innerText)");
    ahead
        .stays(false)
        .is_accepted("Your approval")
        .left(served, &[(run, "GateApproved")]);
    withdrawal.stays(false);
    browser.screenshot("form-withdraw");
    withdrawal
        .is_accepted("is withdrawn")
        .left(served, &[(run, "engine/withdrawal")]);

    let pause = tester.draft("Pause", "", None);
    colleague(served, &format!("pause {run} --reason lunch"));
    pause
        .stays(true)
        .is_accepted("Your pause is added to that of bo@");
    tester.draft("Unpause", "", None).is_accepted(" remains.");
    browser.await_text(&pause.text);
    tester.draft("Unpause", "", None).is_accepted("is lifted.");

    let freezes = || served.succeed(&["--context", "sim-1", "freeze", "--list"]);
    tester.open(served, &format!("/runs/{run}/freezes"));
    let freeze = tester.draft("Freeze", "", Some("168"));
    colleague(served, "--context sim-1 freeze --reason theirs");
    freeze
        .stays(false)
        .is_accepted("sim-1: The cluster is frozen");
    browser.screenshot("form-freeze");
    let lift = tester.draft("Lift", "theirs", None);
    let id = lift.script("return form.elements.id.value");
    colleague(
        served,
        &format!("--context sim-1 freeze --lift {}", id.as_str().unwrap()),
    );
    lift.stays(true)
        .send("button.primary", "alert", "nothing was lifted");
    assert!(freezes().contains(&freeze.text));
    tester
        .draft("Lift", &freeze.text, None)
        .is_accepted("has lifted");
    assert!(!freezes().contains(&freeze.text));
}

async fn form_of_a_blocked_run(tester: &FormTester<'_>) {
    let browser = tester.browser;
    let shape = ClusterShape::default().with_pools("worker=2").unwrap();
    let fixture = Fixture::of(shape).beginning_now().speed(100.0);
    let cluster = fixture.served().await;
    let set_budget = |min: Value| {
        let set = |pdb: &mut Value| {
            pdb["spec"] = json!({"selector": pdb["spec"]["selector"], "minAvailable": min});
        };
        let store = cluster.sim.store();
        store.modify(&PDBS, Some("shop-0"), "web", set).unwrap();
    };
    let mut served = Served::new();
    served.env("KUBECONFIG", cluster.path("sim/kubeconfig"));
    served.serve(&[]);
    let day = chrono::Utc::now() + chrono::Days::new(5);
    let window = day.format("%a 00:00-20:00 UTC").to_string();
    let update = ["eus-update", "--to", "4.18", "--yes", "--window", &window];
    let run = served.start_on(&[], &update);
    log_in(browser, &served);
    tester.open(&served, &format!("/runs/{run}"));
    browser.await_text("Waiting for a maintenance window");

    set_budget(json!("100%"));
    let checked = served.post(&format!("/api/v1/runs/{run}/recheck"), &json!({}));
    assert_eq!(checked.status, 200);
    assert_eq!(served.await_gate(run), "despite-1");
    browser.await_text("Or accept it");
    let text = browser.text();
    for part in [
        "The rollout of pool worker is blocked: PDB shop-0/web",
        "to fix it",
    ] {
        assert!(text.contains(part), "{text}");
    }
    let mut named = text.lines().filter(|line| line.contains("despite-1"));
    assert!(named.all(|line| line.contains("windlass ")), "{text}");
    let main = "return document.querySelector('#situation button.primary').textContent";
    assert_eq!(browser.script(main), "Check again");
    browser.screenshot("blocked");

    // The run also checks by itself, and a live update would then take the button away.
    browser.script("window.live = show; show = () => {}");
    set_budget(json!(1));
    tester
        .draft("Recheck", "", None)
        .is_accepted("The preflight has been repeated");
    browser.script("show = window.live; changed()");
    browser.await_text("passed for");
    browser.await_no_text("Or accept it");
}

/// A pending cluster needs a person when its gate opens, which is after its control plane's update.
fn assert_gate_follows_start(served: &Served, fleet: RunId) {
    let status = served.succeed(&["status", &fleet.to_string()]);
    let (_, from) = status.split_once("from about ").expect(&status);
    let object = served.get(&format!("/api/v1/runs/{fleet}")).json();
    let starts = object["fleet"]["clusters"][1]["starts_at"].as_str();
    let starts = starts.expect("it has a forecast").replace('T', " ");
    assert!(from[..16] > starts[..16], "{starts}: {status}");
}
