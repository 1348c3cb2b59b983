use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use windlass_cluster::PlainHttp;
use windlass_cluster::testing::FakeApiServer;
use windlass_cluster::views::Pod;
use windlass_common::testing::{silence, view};
use windlass_engine::RunId;

use super::context::Variables;
use super::patch::{replaced, undoing};
use super::*;

const GOOD: &str = "hooks:\n- {name: first, before: run, command: {program: 'true'}}\n";
const OBJECT: &str = "api_version: v1, resource: configmaps, namespace: a, name: b";

/// The second hook of a file, which is on line 3.
fn parse(fields: &str) -> Result<Hook, String> {
    let text = format!("{GOOD}- {{{}}}\n", fields.replace("OBJECT", OBJECT));
    Hooks::parse(&text, Path::new("/usr")).map(|mut hooks| hooks.all.remove(1))
}

fn action(fields: &str) -> HookAction {
    let hook = parse(&format!("name: x, before: run, {fields}"));
    hook.expect("it is valid").work.action
}

fn variables(error: &str) -> Variables {
    let context = HookContext {
        hook: "a-name-of-thirty-characters-xx".to_owned(),
        error: error.to_owned(),
        number: 1234,
        ..HookContext::default()
    };
    context.variables_of(RunId::from_bytes([1; 16]), "default/api:6443/ana".to_owned())
}

#[test]
fn a_bad_hook_is_refused_with_its_line() {
    let cases = "\
        name: x, befor: run, TRUE => did you mean `before`
        name: x, before: hops, TRUE => did you mean `hop`
        name: x, on: success, TRUE => \"success\" is not known here
        name: x, TRUE => it needs one point
        name: x, before: run, after: run, TRUE => it needs one point
        name: first, before: run, TRUE => an earlier hook has that name
        name: My Hook, before: run, TRUE => can't name a hook
        name: x, before: run, only: a, TRUE => there is only one run
        name: x, after: pool, TRUE, undo: {TRUE} => only a hook before a stage is undone
        name: x, after: run, patch: {OBJECT, set: {data: {a: b}}} => a patch is reverted when
        X => it needs one action
        X, TRUE, http: {url: 'https://a.test'} => it needs one action
        X, TRUE, undo: {} => undo: it needs one action
        X, TRUE, expect: 5 => has no unit
        X, TRUE, expect: 5m, timeout: 1m => raise `timeout`
        X, TRUE, timeout: 2d => at most 12 h
        X, command: ./check.sh --all => takes `program` and `args`
        X, TRUE, undo: {command: [sh, x]} => takes `program` and `args`
        X, command: {program: ./gone} => \"/usr/gone\": this machine has no such program
        X, command: {program: 'true', check: {program: gone}} => no such program
        X, TRUE, undo: {command: {program: 'sh -c x'}} => has its arguments in `program`
        X, command: {program: sh, args: [-c, 'echo {{error}}']} => variable WINDLASS_ERROR
        X, command: {program: sh, args: [--token, hunter2]} => it has a secret
        X, http: {url: 'https://ana:hunter2@a.test/'} => it has a secret
        X, http: {url: 'https://a.test', headers: {Authorization: hunter2}} => it has a secret
        X, http: {url: 'https://a.test', body: {password: hunter2}} => it has a secret
        X, job: {namespace: a, image: b, env: {DB_PASSWORD: hunter2}} => it has a secret
        X, http: {url: 'https://a.test/{{rnu}}'} => there is no value {{rnu}}
        X, http: {url: 'https://{{name}}.test/'} => the host can't be a placeholder
        X, http: {url: 'https://a.test', method: fetch} => there is no method FETCH
        X, http: {url: 'https://a.test', expect_status: 20} => there is no status 20
        X, http: {method: GET} => either url or url_file
        X, job: {namespace: a} => either image or cronjob
        X, job: {namespace: ../a, image: b} => is not a name in Kubernetes
        X, patch: {OBJECT, set: [a]} => `set` names no field
        X, patch: {OBJECT, set: {data: {a: b}}}, undo: {TRUE} => a patch reverts itself
        X, patch: {api_version: v1, resource: secrets, name: b, set: {a: b}} => a Secret's values
        X, wait: {api_version: v1, resource: Pod, name: b, condition: Ready} => write the plural
        X, wait: {OBJECT, condition: A, changes: 'a[b]'} => `changes` is not a valid field path
        X, wait: {OBJECT} => it waits for nothing";
    for case in cases.lines() {
        let (fields, expected) = case.trim().split_once(" => ").unwrap();
        let fields = fields.replace("TRUE", "command: {program: 'true'}");
        let refusal = parse(&fields.replace('X', "name: x, before: run")).unwrap_err();
        assert!(refusal.starts_with("line 3: ") && refusal.contains(expected), "{case}: {refusal}");
        assert!(!refusal.contains("hunter2"), "{refusal}");
    }
    for empty in ["", "hooks:\n", "hooks: []"] {
        assert!(Hooks::parse(empty, Path::new("/")).is_err(), "{empty}");
    }
}

#[test]
fn local_uses_name_each_program_address_and_file_beside_the_file() {
    let hook = parse(
        "name: x, before: pool, command: {program: bin/env, args: ['{{.go}}'], check: {program: \
         'false'}}, undo: {http: {url: 'http://a.test/{{run}}', token_file: t, body: {a: 1}}}",
    );
    let mut hooks = Hooks { all: vec![hook.unwrap()], ..Hooks::default() };
    let expected = [
        "run /usr/bin/env '{{.go}}' in /usr",
        "run false in /usr",
        "send POST to http://a.test/{{run}} with the token in /usr/t: {\"a\":1}",
    ];
    assert_eq!(hooks.local_uses(), expected);
    let refusal = hooks.check_transport(&PlainHttp::default()).unwrap_err();
    assert!(refusal.ends_with("--allow-http a.test"), "{refusal}");
    let journaled = serde_json::to_value(&hooks).unwrap();
    assert_eq!(serde_json::from_value::<Hooks>(journaled).unwrap(), hooks);
    hooks.is_rehearsal = true;
    assert!(hooks.local_uses().is_empty());
}

#[test]
fn step_stands_for_every_disruption_and_only_for_one() {
    let hook = parse("name: x, before: step, only: [worker, hop-2], wait: {OBJECT, condition: A}");
    let hook = hook.unwrap();
    assert!(hook.is_for(StageKind::Pool, Some("pool-worker")));
    assert!(hook.is_for(StageKind::Hop, Some("hop-2")));
    assert!(!hook.is_for(StageKind::Hop, Some("hop-1")));
    assert!(!hook.is_for(StageKind::Window, None));
}

#[test]
fn a_value_cannot_leave_its_place_in_an_address_or_a_body() {
    let variables = variables("a \"b\"\n&c={{key}}\0 token=hunter2");
    assert_eq!(
        variables.fill_url("/c/{{ cluster }}?e={{error}}"),
        "/c/default%2Fapi%3A6443%2Fana?e=a%20%22b%22%0A%26c%3D%7B%7Bkey%7D%7D%20token%3DREDACTED"
    );
    assert_eq!(
        variables.fill_json(&json!({"lines": ["{{error}}!", 1]})),
        json!({"lines": ["a \"b\"\n&c={{key}} token=REDACTED!", 1]})
    );
}

#[test]
fn output_is_scrubbed_before_its_start_is_cut_off() {
    let printed = format!("password={}\n\x1b[2Jend\n", "s".repeat(3000));
    let output = HookOutput::of(printed.as_bytes());
    assert_eq!(output.quoted(), "\n| password=REDACTED\n| [2Jend");
    let long = HookOutput::of("é".repeat(3000).as_bytes());
    assert_eq!(long.printed, format!("…{}", "é".repeat(2000)));
}

/// upstream: env-expansion
#[test]
fn a_job_from_a_cronjob_keeps_its_pod_and_runs_it_once() {
    let HookAction::Job(job) = action("job: {namespace: a, cronjob: backup, env: {A: b}}") else {
        unreachable!("it is a Job");
    };
    let container = json!({"name": "c", "env": [{"name": "OWN", "value": "1"}]});
    let pod = json!({"spec": {"restartPolicy": "OnFailure", "containers": [container]}});
    let job = job.manifest(pod, &variables("$(OWN)"), Duration::from_secs(90));
    assert!(job["metadata"]["name"].as_str().unwrap().len() <= 63);
    assert_eq!(job["spec"]["backoffLimit"], 0);
    assert_eq!(job["spec"]["activeDeadlineSeconds"], 90);
    let pod = &job["spec"]["template"]["spec"];
    assert_eq!(pod["restartPolicy"], "Never");
    for (name, value) in [("OWN", "1"), ("A", "b"), ("WINDLASS_ERROR", "$$(OWN)")] {
        let env = pod["containers"][0]["env"].as_array().unwrap();
        assert!(env.contains(&json!({"name": name, "value": value})), "{name}");
    }
}

#[test]
fn a_revert_restores_values_and_absences_and_leaves_what_others_wrote() {
    let before = json!({"spec": {"replicas": 3, "auto": {"prune": true}, "list": [1], "x": 1}});
    let set = json!({
        "metadata": {"labels": {"ours": "1"}},
        "spec": {"replicas": 0, "auto": null, "list": [2], "new": {"a": 1}},
    });
    let prior = replaced(&set, &before);
    let revert = |patches: &[&Value]| {
        let mut now = before.clone();
        for patch in patches {
            json_patch::merge(&mut now, patch);
        }
        let mut foreign = Vec::new();
        if let Some(patch) = undoing("", [&set, &prior, &now], &mut foreign) {
            json_patch::merge(&mut now, &patch);
        }
        (now, foreign)
    };
    assert_eq!(revert(&[]), (before.clone(), Vec::new()));
    assert_eq!(revert(&[&set]), (before.clone(), Vec::new()));
    let theirs = json!({"metadata": {"labels": {"theirs": "2"}}, "spec": {"replicas": 5}});
    let mut expected = before.clone();
    json_patch::merge(&mut expected, &theirs);
    let foreign = vec![".spec.replicas".to_owned()];
    assert_eq!(revert(&[&set, &theirs]), (expected, foreign));
}

#[test]
fn a_wait_does_not_believe_the_status_of_an_older_generation() {
    let fields = "wait: {OBJECT, condition: Available, until: {status: {replicas: 2}}}";
    let HookAction::Wait(wait) = action(fields) else {
        unreachable!("it is a wait");
    };
    let judge = |seen: u32, status: &str, replicas: u32| {
        let conditions = [json!({"type": "Available", "status": status, "reason": "Slow"})];
        let status =
            json!({"observedGeneration": seen, "conditions": conditions, "replicas": replicas});
        wait.judge(&json!({"metadata": {"generation": 2}, "status": status}))
    };
    assert_eq!(judge(2, "True", 2), Ok(()));
    assert!(judge(1, "True", 2).unwrap_err().contains("latest change"));
    assert_eq!(judge(2, "False", 2).unwrap_err(), "it is not Available: Slow");
    let short = r#"it has {"status":{"replicas":1}}"#;
    assert_eq!(judge(2, "True", 1).unwrap_err(), short);
}

#[test]
fn the_api_version_may_be_spelled_as_in_kubernetes() {
    for fields in ["wait: {OBJECT, condition: A}", "patch: {OBJECT, set: {a: b}}"] {
        let object = OBJECT.replace("api_version", "apiVersion");
        assert_eq!(action(&fields.replace("OBJECT", &object)), action(fields));
    }
}

#[test]
fn the_advice_to_revert_a_patch_keeps_the_keys_of_others() {
    let with = |key: &str| {
        let metadata = json!({"annotations": {key: "1"}});
        json!({"metadata": metadata, "data": {key: "1"}, "spec": {"template": {"metadata": metadata}}})
    };
    let mut set = with("ours");
    set["spec"]["automated"] = json!({"prune": true});
    let HookAction::Patch(patch) = action(&format!("patch: {{OBJECT, set: {set}}}")) else {
        unreachable!("it is a patch");
    };
    let mut object = json!({"metadata": {}, "spec": {"template": {"metadata": {}}}});
    let advice = patch.advice(&super::context::PriorValues {
        uid: String::new(),
        values: replaced(&set, &object),
    });
    let revert = serde_json::from_str(advice.split('\'').nth(1).unwrap()).unwrap();
    for patch in [set, with("theirs"), revert] {
        json_patch::merge(&mut object, &patch);
    }
    assert_eq!(object, with("theirs"));
}

#[tokio::test(start_paused = true)]
async fn a_job_on_a_silent_node_names_it_at_once() {
    let HookAction::Job(job) = action("job: {namespace: a, image: b}") else {
        unreachable!("it is a Job");
    };
    let server = FakeApiServer::healthy();
    let cluster = server.cluster().await;
    server.put::<Pod>(&view(json!({
        "metadata": {"namespace": "a", "name": "j-1", "labels": {"windlass.dev/job": "j"}},
        "spec": {"nodeName": "worker-0"},
    })));
    let why = || job.why_unfinished(&cluster, "j");
    assert_eq!(why().await, "Job j has not finished");
    server.edit("/api/v1/nodes", "worker-0", silence);
    let said = why().await;
    let problem = "!! Job j can't finish: node worker-0 has been silent";
    assert!(said.starts_with(problem), "{said}");
    assert!(said.contains("`oc -n a delete pod j-1 --force"), "{said}");
}
