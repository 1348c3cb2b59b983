//! Notifications of the real command, at a receiver on loopback.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use chrono::{TimeDelta, Utc};
use ring::hmac;
use serde_json::{Value, json};
use windlass_activities::windows::Calendar;
use windlass_engine::{CommandId, Effect, Event, Json, RunId};
use windlass_server::notify::WebhookKeys;
use windlass_tests::served::{Served, poll, synthetic};
use windlass_workflows::WINDOW_SIGNAL;

use crate::metrics::{await_sample, started};
use crate::receiver::{HookReceiver, ReceivedPost, SILENCE, URL_SECRET};

const KEY_BYTES: &[u8] = b"thirty-two bytes of signing key.";

pub fn key() -> String {
    format!("whsec_{}", BASE64.encode(KEY_BYTES))
}

/// JSON is YAML, too.
pub fn configure(served: &mut Served, notify: &Value) {
    let config = json!({"allow-http": "127.0.0.1,127.1", "notify": notify});
    fs::write(served.path("config.yaml"), format!("{config:#}")).expect("it can be written");
    served.env("WINDLASS_CONFIG", served.path("config.yaml"));
}

/// A webhook target for each name.
fn with_hooks(receiver: &HookReceiver, names: &[&str]) -> Served {
    let hook = |name: &&str| {
        let settings = json!({"type": "webhook", "url": receiver.url(name), "timeout": "5m"});
        ((*name).to_owned(), settings)
    };
    let mut served = Served::new();
    configure(&mut served, &json!({"targets": Value::Object(names.iter().map(hook).collect())}));
    served
}

/// Returns once all that was queued is delivered and remembered.
#[track_caller]
pub fn await_idle(served: &Served, target: &str) {
    await_sample(served, &format!("windlass_notifications_pending{{target=\"{target}\"}} 0"));
}

#[track_caller]
fn await_outcome(served: &Served, target: &str, outcome: &str, count: usize) {
    let labels = format!("target=\"{target}\",outcome=\"{outcome}\"");
    await_sample(served, &format!("windlass_notifications_total{{{labels}}} {count}"));
}

#[track_caller]
fn await_log(served: &Served, text: &str) {
    poll(text, || served.log().contains(text).then_some(()));
}

pub fn types(posts: &[ReceivedPost]) -> Vec<Value> {
    posts.iter().map(|post| post.json()["type"].clone()).collect()
}

fn completed_run(served: &Served) -> RunId {
    let events = vec![started(&json!({})), Event::RunCompleted { output: Json::null() }];
    synthetic::write(&served.journal(), [events])[0]
}

pub fn await_lines(served: &Served, file: &str, count: usize) -> Vec<String> {
    poll(&format!("{count} lines in {file}"), || {
        let text = fs::read_to_string(served.path(file)).ok()?;
        (text.matches('\n').count() >= count).then(|| text.lines().map(str::to_owned).collect())
    })
}

/// The values are those that the specification's reference libraries test with.
#[test]
fn signature_matches_the_published_vector() {
    let key = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
    let signature = "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=";
    let sign = |keys: &str| {
        let keys = WebhookKeys::parse(keys).unwrap();
        keys.sign("msg_p5jXN8AQM9LWM0D4loKWxJek", 1_614_265_330, r#"{"test": 2432232314}"#)
    };
    assert_eq!(sign(key), signature);
    assert_eq!(sign(&format!("{key}\n{key}")), format!("{signature} {signature}"));
}

#[test]
fn a_gate_reaches_webhook_chat_and_command() {
    let (receiver, certificate) = HookReceiver::start_tls();
    let mut served = Served::new();
    fs::write(served.path("ca.pem"), certificate).unwrap();
    fs::write(served.path("chat-url"), receiver.url("chat") + "\n").unwrap();
    served.env("SSL_CERT_FILE", served.path("ca.pem"));
    served.env("HOOK_KEY", key());
    let script = r#"echo "$WINDLASS_ID $WINDLASS_EVENT $WINDLASS_LINK $(cat)" >> calls"#;
    let targets = json!({
        "hook": {"type": "webhook", "url": receiver.url("hook"), "key-env": "HOOK_KEY"},
        "chat": {"type": "slack", "url-file": "chat-url"},
        "mine": {"type": "command", "command": script},
    });
    configure(&mut served, &json!({"targets": targets}));
    let run = synthetic::gated(&served.journal(), "Go? <!channel> & ``` https://ana:hunter2@x/");
    served.serve(&[]);

    let post = receiver.await_posts("hook", 1).remove(0);
    let id = &post.headers["webhook-id"];
    let signed = format!("{id}.{}.{}", post.headers["webhook-timestamp"], post.body);
    let signature = post.headers["webhook-signature"].strip_prefix("v1,").unwrap();
    let key = hmac::Key::new(hmac::HMAC_SHA256, KEY_BYTES);
    hmac::verify(&key, signed.as_bytes(), &BASE64.decode(signature).unwrap()).unwrap();
    assert_eq!(post.headers["content-type"], "application/cloudevents+json");
    let event = post.json();
    assert_eq!(event["specversion"], "1.0");
    assert_eq!(event["id"], **id);
    assert_eq!(event["type"], "windlass.gate.opened");
    assert_eq!(event["source"], format!("/windlass/runs/{run}"));
    let data = &event["data"];
    let link = served.url(&format!("/runs/{run}"));
    let next = format!("windlass approve {run:#} {} --reason '…'", synthetic::GATE);
    assert_eq!((&data["link"], &data["next"]), (&json!(link), &json!(next)));
    assert!(data["cluster"].as_str().unwrap().starts_with(&format!("{run:#}")));
    assert!(data["explanation"].as_str().unwrap().contains(synthetic::GATE), "{data}");
    assert!(!post.body.contains("hunter2"), "{data}");

    let chat = receiver.await_posts("chat", 1)[0].json();
    let said = chat["text"].as_str().unwrap();
    assert!(said.contains("Go? &lt;!channel&gt; &amp; '''"), "{said}");
    assert!(said.contains(&next) && said.ends_with(&link), "{said}");

    let call = await_lines(&served, "calls", 1).remove(0);
    let input = call.strip_prefix(&format!("{id} gate {link} ")).expect(&call);
    assert_eq!(serde_json::from_str::<Value>(input).unwrap()["next"], next);
}

/// Catches: a retry has a new id; a redirect is followed; one target holds up another; an address
/// gets into the log.
#[test]
fn each_answer_is_handled_and_delays_no_other_target() {
    let receiver = HookReceiver::start();
    let moved = format!("307 Temporary Redirect\r\nlocation: {}", receiver.url("elsewhere"));
    receiver.answer("a-silent", &[SILENCE]);
    receiver.answer("broken", &["500 Internal Server Error", "200 OK"]);
    receiver.answer("busy", &["429 Too Many Requests\r\nretry-after: 2", "200 OK"]);
    receiver.answer("moved", &[&moved]);
    let mut served = with_hooks(&receiver, &["a-silent", "broken", "busy", "moved"]);
    synthetic::gated(&served.journal(), "Go?");
    served.serve(&["-vv"]);

    for target in ["broken", "busy"] {
        await_outcome(&served, target, "delivered", 1);
        await_outcome(&served, target, "failed", 1);
        let posts = receiver.posts(target);
        assert_eq!(posts.len(), 2);
        assert_eq!(posts[0].body, posts[1].body);
        assert_eq!(posts[0].headers["webhook-id"], posts[1].headers["webhook-id"]);
        assert_ne!(posts[0].headers["webhook-timestamp"], posts[1].headers["webhook-timestamp"]);
    }
    await_log(&served, "500 Internal Server Error; next attempt in 5 s");
    await_log(&served, "429 Too Many Requests; next attempt in 2 s");
    await_log(&served, "redirects are not followed; next attempt in 1 min");
    assert_eq!(receiver.await_posts("a-silent", 1).len(), 1);
    assert!(receiver.posts("elsewhere").is_empty());
    let ledger = fs::read_to_string(served.journal().join("outbox.json")).unwrap();
    for text in [served.log(), served.get("/metrics").body, ledger] {
        assert!(!text.contains(URL_SECRET), "{text}");
    }
    assert!(served.terminate().success(), "a silent target does not hold up the end");
}

#[test]
fn retry_after_and_gone_hold_back_all_messages_of_their_target() {
    let receiver = HookReceiver::start();
    let far_ahead = "503 Service Unavailable\r\nretry-after: Fri, 31 Dec 2100 23:59:59 GMT";
    receiver.answer("busy", &[far_ahead]);
    receiver.answer("gone", &["410 Gone", "200 OK"]);
    let mut served = with_hooks(&receiver, &["busy", "gone", "well"]);
    synthetic::parked(&served.journal(), 3);
    served.serve(&[]);
    await_sample(&served, "windlass_notification_target_disabled{target=\"gone\"} 1");
    await_log(&served, "503 Service Unavailable; next attempt in 1 h");
    await_idle(&served, "well");
    assert!(served.terminate().success());
    assert_eq!(["busy", "gone", "well"].map(|hook| receiver.posts(hook).len()), [1, 1, 3]);

    served.restart();
    await_outcome(&served, "gone", "delivered", 3);
    await_sample(&served, "windlass_notifications_pending{target=\"busy\"} 3");
    assert_eq!(receiver.posts("busy").len(), 1, "Retry-After outlasts a restart");
}

#[test]
fn silence_untrusted_certificates_and_proxies_fail_without_the_address() {
    let receiver = HookReceiver::start();
    let proxy = HookReceiver::start();
    let (untrusted, _) = HookReceiver::start_tls();
    receiver.answer("silent", &[SILENCE]);
    // Loopback, but not by a name that is exempt from proxies.
    let forwarded = receiver.url("forwarded").replace("127.0.0.1", "127.1");
    let behind_proxy =
        receiver.url("proxied").replace("http://127.0.0.1", "https://chat.localhost");
    let plain_proxy = HookReceiver::start();
    let mut served = Served::new();
    served.env("HTTPS_PROXY", proxy.address.to_string());
    served.env("HTTP_PROXY", plain_proxy.address.to_string());
    let targets = json!({
        "silent": {"type": "webhook", "url": receiver.url("silent"), "timeout": "1s"},
        "untrusted": {"type": "slack", "url": untrusted.url("chat")},
        "proxied": {"type": "slack", "url": behind_proxy},
        "forwarded": {"type": "slack", "url": forwarded},
        "failing": {"type": "command", "command": "echo no route >&2; exit 6"},
    });
    configure(&mut served, &json!({"targets": targets}));
    synthetic::gated(&served.journal(), "Go?");
    served.serve(&[]);
    await_log(&served, "no answer within 1 s; next attempt in 5 s");
    await_log(&served, "the command failed (exit status: 6): no route; next attempt in 5 s");
    await_log(&served, "can't notify untrusted (gate");
    await_log(&served, "can't notify proxied (gate");
    assert!(untrusted.all().is_empty() && receiver.posts("proxied").is_empty());
    assert_eq!(proxy.all()[0].path, format!("chat.localhost:{}", receiver.address.port()));
    // An unencrypted request needs no tunnel.
    assert_eq!(poll("a forwarded request", || plain_proxy.all().first().cloned()).path, forwarded);
    assert!(!served.log().contains(URL_SECRET), "{}", served.log());
}

#[test]
fn a_kill_between_sending_and_remembering_repeats_the_same_message() {
    let receiver = HookReceiver::start();
    receiver.answer("hook", &[SILENCE, "200 OK"]);
    let mut served = with_hooks(&receiver, &["hook"]);
    synthetic::gated(&served.journal(), "Go?");
    served.serve(&[]);
    receiver.await_posts("hook", 1);
    served.kill();

    served.restart();
    await_idle(&served, "hook");
    served.kill();
    served.restart();
    await_idle(&served, "hook");
    let posts = receiver.posts("hook");
    assert_eq!(posts.len(), 2, "a delivered message is not sent again");
    assert_eq!(posts[0].body, posts[1].body);

    served.kill();
    let ledger = served.journal().join("outbox.json");
    assert_eq!(fs::metadata(&ledger).unwrap().permissions().mode() & 0o777, 0o600);
    fs::write(ledger, "{torn").unwrap();
    served.restart();
    let posts = receiver.await_posts("hook", 3);
    assert_eq!(posts[2].json()["id"], posts[0].json()["id"], "ids come from the journal");
    await_log(&served, "other past events are lost");
}

#[test]
fn events_while_down_are_sent_but_not_those_before_the_first_start() {
    let receiver = HookReceiver::start();
    let mut served = with_hooks(&receiver, &["hook"]);
    completed_run(&served);
    served.serve(&[]);
    await_idle(&served, "hook");
    served.kill();
    assert!(receiver.all().is_empty());

    let ended = completed_run(&served);
    let adopted = Event::RunAdopted {
        from: "/mnt/share".to_owned(),
        host: "bastion-2".to_owned(),
        by: "bo@bastion-2".to_owned(),
        reason: None,
    };
    synthetic::write(&served.journal(), [vec![started(&json!({})), adopted]]);
    let hook = |name| json!({"type": "webhook", "url": receiver.url(name)});
    configure(&mut served, &json!({"targets": {"hook": hook("hook"), "new": hook("new")}}));
    served.restart();
    await_idle(&served, "hook");
    await_idle(&served, "new");
    let posts = receiver.posts("hook");
    assert_eq!(types(&posts), ["windlass.run.ended", "windlass.run.taken_over"]);
    assert_eq!(posts[0].json()["data"]["run"], ended.to_string());
    assert_eq!(posts[0].json()["data"]["status"], "completed");
    assert!(receiver.posts("new").is_empty(), "a new target starts now");
}

#[test]
fn an_answered_gate_is_not_retried() {
    let receiver = HookReceiver::start();
    receiver.answer("hook", &["500 Internal Server Error"]);
    let mut served = with_hooks(&receiver, &["hook"]);
    let run = synthetic::gated(&served.journal(), "Go?");
    served.serve(&[]);
    receiver.await_posts("hook", 1);
    served.succeed(&["approve", &run.to_string(), synthetic::GATE, "--reason", "ok"]);
    await_outcome(&served, "hook", "withdrawn", 1);
    await_idle(&served, "hook");
}

#[test]
fn a_step_beyond_its_estimate_calls_no_one_before_the_server_has_read_its_cluster() {
    let receiver = HookReceiver::start();
    let mut served = with_hooks(&receiver, &["hook"]);
    let step =
        json!({"summary": "wait", "class": Effect::Observe, "p50_seconds": 900, "p90_seconds": 0});
    let plan = json!({
        "workflow": "", "cluster": "", "digest": "", "steps": [step],
        "facts": [], "blockers": [], "warnings": [],
    });
    let planned = Event::SignalReceived {
        signal: windlass_history::run::plan_signal::PLAN_SIGNAL.to_owned(),
        payload: Json::of(&plan).unwrap(),
        by: "ana".to_owned(),
    };
    let waiting = Event::ActivityScheduled {
        command: CommandId(0),
        activity: "await-pool".to_owned(),
        class: Effect::Observe,
        input: Json::null(),
        summary: "wait".to_owned(),
        site: "eus.rs:1".to_owned(),
        approval: None,
    };
    synthetic::write(&served.journal(), [vec![started(&json!({})), planned, waiting]]);
    served.serve(&[]);
    await_idle(&served, "hook");
    let status = served.succeed(&["status", "-o", "json"]);
    assert!(status.contains("longer than its P90 estimate"), "{status}");
    assert!(receiver.posts("hook").is_empty());
}

#[test]
fn a_server_that_stops_tells_a_chat_of_every_run_that_waits_for_its_window() {
    let receiver = HookReceiver::start();
    let mut served = Served::new();
    let chat = json!({"type": "slack", "url": receiver.url("chat"), "events": ["stopped"]});
    configure(&mut served, &json!({"targets": {"chat": chat}}));
    let day = Utc::now().date_naive() + TimeDelta::days(30);
    let calendar = Calendar::from_flags(&[format!("{day} 00:00-23:00 UTC")], &[], "UTC");
    let calendar = calendar.unwrap().unwrap();
    let need = std::time::Duration::from_secs(60);
    let placement = calendar.place(Utc::now().into(), need).unwrap();
    let asked = json!({"calendar": calendar, "step": "work", "need_seconds": need.as_secs()});
    let events = [
        json!({"ActivityScheduled": {"command": 0, "activity": "find-window", "class": "observe",
            "input": asked, "summary": "find a window", "site": "a.rs:1"}}),
        json!({"ActivityCompleted": {"command": 0, "attempt": 1, "output": placement}}),
        json!({"SignalAwaited": {"command": 1, "signal": WINDOW_SIGNAL, "site": "a.rs:2"}}),
        json!({"TimerStarted": {"command": 2, "due_at": placement.begin_at, "site": "a.rs:3"}}),
    ];
    let mut history = vec![started(&json!({"windows": calendar}))];
    history.extend(events.map(|it| serde_json::from_str::<Event>(&it.to_string()).unwrap()));
    let runs = synthetic::write(&served.journal(), vec![history; 12]);
    served.serve(&[]);
    await_idle(&served, "chat");
    assert!(served.terminate().success());
    let posts = receiver.posts("chat");
    assert_eq!(posts.len(), 3);
    for run in runs {
        assert!(posts.iter().any(|it| it.body.contains(&run.to_string())));
    }
}

#[test]
fn a_notify_command_that_was_killed_is_tried_again() {
    let mut served = Served::new();
    let script = r#"mkdir tried && kill -9 $$; echo "$WINDLASS_EVENT" >> calls"#;
    configure(&mut served, &json!({"command": script}));
    synthetic::gated(&served.journal(), "Go?");
    served.serve(&[]);
    await_outcome(&served, "notify.command", "failed", 1);
    assert_eq!(await_lines(&served, "calls", 1), ["gate"]);
}

/// A run whose step has been under way for minutes.
fn work_in_closing_window(served: &Served, minutes: i64) {
    let now = Utc::now();
    let [begins, ends] = [-60, minutes].map(|it| (now + TimeDelta::minutes(it)).format("%H:%M"));
    let calendar = Calendar::from_flags(&[format!("daily {begins}-{ends} UTC")], &[], "UTC");
    let step = json!({"ActivityScheduled": {"command": 0, "activity": "await-control-plane",
        "class": "observe", "input": {}, "summary": "wait", "site": "a.rs:1"}});
    let note = Event::NoteAdded { by: "ana".to_owned(), text: "time passes".to_owned() };
    let mut history = vec![
        started(&json!({"windows": calendar.expect("the window is valid")})),
        serde_json::from_str(&step.to_string()).expect("it is an event"),
    ];
    history.extend(std::iter::repeat_n(note, 30));
    synthetic::write(&served.journal(), [history]);
}

/// Release 0.6 has written both files, for a run that has had its gate sent.
#[test]
fn what_an_earlier_release_has_sent_is_not_sent_again() {
    let receiver = HookReceiver::start();
    let mut served = Served::new();
    let hook = json!({"type": "webhook", "url": receiver.url("hook")});
    let script = r#"echo "$WINDLASS_RUN" >> calls"#;
    configure(&mut served, &json!({"command": script, "targets": {"hook": hook}}));
    let [told, untold] = [(); 2].map(|()| synthetic::gated(&served.journal(), "Go?"));
    let opened = served.records(told).pop().unwrap().at.as_micros();
    let key = format!("{told}/gate/{}/{opened}", synthetic::GATE);
    let message = json!({"id": "msg_old", "event": "gate", "run": told, "workflow": "eus-update",
        "cluster": "c", "cluster_name": "", "reason": "", "gate": synthetic::GATE, "text": "Go?",
        "next": "", "cluster_id": "c", "status": "waiting", "explanation": "", "link": "", "time": ""});
    let queued = json!({"message": message, "condition": key, "queued_at": opened, "failures": 1});
    let outbox = json!({"known": [key], "queue": [queued], "quiet_until": 0});
    let ledger = json!({"through": 0, "outboxes": {"hook": outbox}});
    fs::write(served.journal().join("outbox.json"), ledger.to_string()).unwrap();
    fs::write(served.journal().join("notified.json"), json!([key]).to_string()).unwrap();
    served.serve(&[]);
    await_outcome(&served, "notify.command", "delivered", 1);
    await_idle(&served, "hook");
    let data =
        receiver.posts("hook").iter().map(|it| it.json()["data"].clone()).collect::<Vec<_>>();
    assert_eq!(data.len(), 2, "{data:?}");
    assert_eq!((&data[0]["id"], &data[1]["run"]), (&json!("msg_old"), &json!(untold)));
    assert_eq!(await_lines(&served, "calls", 1), [format!("{untold:#}")]);
}

#[test]
fn only_a_target_that_groups_gets_resolved() {
    let receiver = HookReceiver::start();
    let mut served = Served::new();
    let targets = json!({
        "tickets": {"type": "webhook", "url": receiver.url("tickets")},
        "pager": {"type": "webhook", "url": receiver.url("pager"), "group": true},
    });
    configure(&mut served, &json!({"targets": targets}));
    let run = synthetic::gated(&served.journal(), "Go?");
    served.serve(&[]);
    let call = receiver.await_posts("pager", 1)[0].json();
    assert_eq!(call["data"]["urgent"], true, "it has no calendar: {call}");
    receiver.await_posts("tickets", 1);
    assert!(served.terminate().success());

    synthetic::complete(&served.journal(), run);
    served.restart();
    let (gate, ended) = ("windlass.gate.opened", "windlass.run.ended");
    let resolved = "windlass.run.resolved";
    assert_eq!(types(&receiver.await_posts("pager", 3)), [gate, ended, resolved]);
    await_idle(&served, "tickets");
    assert_eq!(types(&receiver.posts("tickets")), [gate, ended]);
}

#[test]
fn targets_choose_events_and_clusters() {
    let receiver = HookReceiver::start();
    let mut served = Served::new();
    let parked = synthetic::parked(&served.journal(), 2);
    for minutes in [20, 120] {
        work_in_closing_window(&served, minutes);
    }
    let first = windlass_engine::view::RunView::fold(&served.records(parked[0])).unwrap();
    let targets = json!({
        "one": {"type": "webhook", "url": receiver.url("one"), "clusters": first.state.cluster},
        "late": {"type": "webhook", "url": receiver.url("late"), "events": ["window-ending"]},
    });
    configure(&mut served, &json!({"targets": targets}));
    served.serve(&[]);
    await_idle(&served, "one");
    await_idle(&served, "late");
    assert_eq!(types(&receiver.posts("one")), ["windlass.run.parked"]);
    assert_eq!(receiver.posts("one")[0].json()["data"]["run"], parked[0].to_string());
    assert_eq!(types(&receiver.posts("late")), ["windlass.window.ending"]);
}

/// Also covers `notify.command` under `serve`.
#[test]
fn a_simulated_update_reports_its_gate_an_outage_and_its_end() {
    let receiver = HookReceiver::start();
    let mut served = Served::new();
    let events = ["gate", "blocked", "ended"];
    let hook = json!({"type": "webhook", "url": receiver.url("hook"), "events": events});
    let script = r#"[ "$WINDLASS_EVENT" = stuck ] || echo "$WINDLASS_EVENT" >> calls"#;
    configure(&mut served, &json!({"command": script, "targets": {"hook": hook}}));
    served.simulate(1, &["--nodes", "3+2"]);
    served.serve(&[]);
    let run = served.start_gated(0);
    let gate = served.await_gate(run);
    assert_eq!(receiver.await_posts("hook", 1)[0].json()["data"]["cluster"], "sim");
    await_lines(&served, "calls", 1);
    await_idle(&served, "hook");
    assert!(served.terminate().success());

    let path = served.path("sim/kubeconfig");
    let kubeconfig = fs::read_to_string(&path).unwrap();
    let (before, rest) = kubeconfig.split_once("127.0.0.1:").unwrap();
    let after = rest.trim_start_matches(|c: char| c.is_ascii_digit());
    let (not_a_cluster, _) = HookReceiver::start_tls();
    fs::write(&path, format!("{before}{}{after}", not_a_cluster.address)).unwrap();
    served.restart();
    let count = |kind: &str| types(&receiver.posts("hook")).iter().filter(|t| *t == kind).count();
    poll("the outage", || (count("windlass.run.blocked") > 0).then_some(()));
    await_sample(&served, "windlass_cluster_claimed{cluster=\"sim\"} 0");
    await_lines(&served, "calls", 2);
    assert!(served.terminate().success());

    fs::write(&path, kubeconfig).unwrap();
    served.restart();
    served.succeed(&["reject", &run.to_string(), &gate, "--reason", "not tonight"]);
    poll("the end", || (count("windlass.run.ended") > 0).then_some(()));
    assert_eq!(count("windlass.gate.opened"), 1);
    assert_eq!(await_lines(&served, "calls", 3), ["gate", "blocked", "ended"]);
}
