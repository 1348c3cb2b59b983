//! Approving a fleet's clusters by day, and handing its audit over.

use serde_json::{Value, json};
use windlass_engine::archive::{self, Export};
use windlass_engine::journal::JournalReader;
use windlass_runner::export::SigningKey;
use windlass_tests::served::{Served, team, try_seldom};

const GATE: &str = "release-pool-worker";

const FILE: &str = "\
name: night
workflow: cluster-update
options: {to: latest}
clusters: [{contexts: sim-*}]
waves: [{name: first, clusters: sim-1}]
";

const ROLES: &str = "\
ana operator,approver *
ben approver *
cy approver *
require not-starter *
require two-approvers *
";

/// The exit code, and all that the command printed.
fn run_as(served: &Served, user: &str, words: &str) -> (i32, String) {
    let mut command = served.command(&words.split(' ').collect::<Vec<_>>());
    let output = command.env("USER", user).env_remove("SUDO_USER").output().unwrap();
    let text = [output.stdout, output.stderr].concat();
    (output.status.code().unwrap(), String::from_utf8(text).unwrap())
}

#[track_caller]
fn check(served: &Served, words: &str, code: i32, part: &str) {
    let answer = run_as(served, "ben", words);
    assert!(answer.0 == code && answer.1.contains(part), "{words}: {answer:?}");
}

fn await_states(served: &Served, expect: &str) -> Value {
    try_seldom(expect, || {
        let status = served.succeed(&["-o", "json", "status", "night"]);
        let status: Value = serde_json::from_str(&status).unwrap();
        let rows = status["fleet"]["clusters"].as_array().unwrap().iter();
        let words: Vec<&str> = rows.map(|row| row["state"].as_str().unwrap()).collect();
        let seen = words.join(" ");
        (seen == expect).then_some(status).ok_or(seen)
    })
}

/// Returns the digest.
fn apply(served: &Served, token: Option<&str>) -> String {
    std::fs::write(served.path("fleet.yaml"), FILE).unwrap();
    try_seldom("a plan without blockers", || {
        let plan = served.run(&["-o", "json", "plan", "-f", "fleet.yaml"]);
        let plan: Value = serde_json::from_slice(&plan.stdout).map_err(|it| it.to_string())?;
        let digest = plan["digest"].as_str().ok_or("no digest")?;
        let mut apply =
            served.command(&["apply", "-f", "fleet.yaml", "--digest", digest, "--detach"]);
        let output = apply.envs(token.iter().map(|it| ("WINDLASS_TOKEN", it))).output().unwrap();
        match served.runs().first() {
            Some(_) => Ok(digest.to_owned()),
            None => Err(String::from_utf8_lossy(&output.stderr).into_owned()),
        }
    })
}

#[test]
fn a_wave_is_approved_ahead_and_one_export_has_every_approval() {
    let mut served = Served::new();
    served.simulate(3, &["--nodes", "3+2", "--speed", "1000"]);
    served.serve(&[]);
    apply(&served, None);
    await_states(&served, "waiting pending pending");
    let fleet = served.runs()[0];
    try_seldom("the fleet beside its cluster's card", || {
        let page = served.get("/").body;
        let is_beside =
            page.contains(&format!("cluster-{fleet}")) && !page.contains("id=\"clusters\"");
        is_beside.then_some(()).ok_or(page)
    });
    let page = served.get("/runs/night").body;
    let (_, wave) = page.split_once(" in wave rest").unwrap();
    assert!(
        wave.contains("it allows these changes") && !wave.contains("pool worker has"),
        "{wave}"
    );
    let of_wave = |wave: &str| format!("approve night {GATE} --ahead --wave {wave}");
    check(&served, &format!("approve sim-2 {GATE}"), 4, "--ahead");
    check(&served, "approve sim-2 release-pool-infra --ahead", 4, GATE);
    check(&served, &of_wave("last"), 4, "its waves are: first, rest");
    check(&served, &of_wave("first"), 2, "is open now");
    check(&served, &(of_wave("rest") + " --reason CHG-1"), 0, "2 approvals");
    check(&served, &format!("approve sim-2 {GATE} --ahead"), 2, "approved already");
    // A gate that is taken does not hide a misspelt one.
    let misspelt = format!("approve night {GATE} relase --withdraw --wave rest");
    check(&served, &misspelt, 2, "gate relase of cluster sim-3");
    for (words, code, part) in [
        ("night relase-* --ahead --wave rest", 4, "no planned gate fits"),
        ("night release-* --ahead --wave first", 2, "is open now"),
        ("sim-2 release-* --ahead", 0, "1 approval recorded"),
        ("night release-* --ahead --wave rest", 0, "1 approval recorded"),
        ("night release-* --ahead --wave rest", 2, "approved already"),
        ("night release-* --withdraw --wave rest", 0, "sim-3: approval withdrawn"),
    ] {
        check(&served, &format!("approve {words}"), code, part);
    }
    let again = of_wave("rest") + " --reason CHG-1";
    check(&served, &again, 0, "2 approvals");
    check(&served, &format!("approve sim-3 {GATE} --withdraw --reason big-sale"), 0, "withdrawn");
    check(&served, "status night", 0, "big-sale");
    check(&served, "status night", 0, &format!("approved ahead: {GATE}"));
    assert_eq!(run_as(&served, "cy", &format!("approve sim-1 {GATE}")).0, 0);
    let status = await_states(&served, "done done waiting");
    assert_eq!(status["needs_person"], "gate");
    check(&served, "status sim-3", 0, ": big-sale (as of");
    let page = served.get("/runs/sim-3").body;
    assert_eq!(page.matches(": big-sale").count(), 1, "{page}");
    let (_, own) = run_as(&served, "ben", "history sim-2 --people");
    let is_bens =
        |line: &str| line.contains(" ben@") && line.contains(GATE) && line.contains("CHG-1");
    assert!(own.lines().any(is_bens), "{own}");
    assert!(own.contains("as the cluster confirmed"), "{own}");

    check(&served, "history night --people", 0, "sim-1: cy@");
    check(&served, "export night all.jsonl", 0, "events written");
    check(&served, "verify all.jsonl", 0, "cluster sim-3");
    check(&served, "history all.jsonl --people", 0, "sim-1: cy@");
    check(&served, "replay all.jsonl", 0, "");
    let report = served.get("/runs/night/export").body;
    for part in ["<b>cy@", "4.16.21 → 4.16.25", "cluster-update", "sim-2: cluster-update"] {
        assert!(report.contains(part), "{part}");
    }

    let whole = std::fs::read_to_string(served.path("all.jsonl")).unwrap();
    let starts: Vec<usize> =
        whole.match_indices(r#"{"windlass":"history""#).map(|it| it.0).collect();
    let own = &whole[starts[0]..starts[1]];
    for (text, is_valid, part) in [
        (whole.replace("\"by\":\"cy@", "\"by\":\"al@"), false, "was changed"),
        (whole[..starts[3]].to_owned(), false, "missing"),
        (whole.clone() + own, false, "does not list"),
        (whole.replacen("\"bytes\":", "\"bytes\":1", 1), false, "signature"),
        (own.to_owned(), false, "was cut out"),
        (own.replacen("\"format\":3", "\"format\":2", 1), false, "header"),
        (without_index(&served, own), true, "not in this file"),
    ] {
        std::fs::write(served.path("other.jsonl"), text).unwrap();
        let (code, text) = run_as(&served, "ben", "verify other.jsonl");
        assert!((code == 0) == is_valid && text.contains(part), "{part}: {text}");
    }
}

/// The export of the same fleet, as release 0.6 wrote it.
fn without_index(served: &Served, own: &str) -> String {
    let journal = served.path("journal");
    let key = SigningKey::of(&journal).unwrap();
    let what = Export {
        run: archive::read(&mut own.as_bytes(), &mut drop).unwrap().run,
        build: "0.6.0",
        journal: None,
        key: key.public(),
        sign: &|bytes| key.sign(bytes),
        redactor: None,
    };
    let mut text = Vec::new();
    archive::export(&JournalReader::open(&journal).unwrap(), what, &mut text).unwrap();
    String::from_utf8(text).unwrap()
}

#[test]
fn an_approval_for_a_pending_cluster_obeys_the_policies() {
    let mut served = Served::new();
    served.simulate(2, &["--nodes", "3+2", "--speed", "200"]);
    team::serve(&mut served, ROLES, &[]);
    let digest = apply(&served, Some(&team::token("ana")));
    let fleet = served.runs()[0];
    let by_command = |name: Option<&str>| {
        let mut command = served.command(&["approve", "sim-2", GATE, "--ahead"]);
        let output = command.envs(name.map(|it| ("WINDLASS_TOKEN", team::token(it))));
        String::from_utf8(output.output().unwrap().stderr).unwrap()
    };
    assert!(by_command(None).contains("without your token"));
    assert!(by_command(Some("ana")).contains("ana started this run"));
    assert!(by_command(Some("ben")).contains("1 of 2"));
    let kept = || {
        await_states(&served, "pending pending")["fleet"]["clusters"][1]["approved_ahead"].clone()
    };
    assert_eq!(kept(), Value::Null);
    let body = json!({"gate": format!("{GATE}@sim-2"), "digest": digest, "ahead": true});
    assert_eq!(team::act(&served, "cy", fleet, "approve", &body).status, 200);
    assert_eq!(kept(), json!([GATE]));
}
