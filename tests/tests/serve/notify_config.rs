//! `notify.targets` in the config file.

use serde_json::{Value, json};
use windlass_tests::served::Served;

use crate::notifications::{configure, key};
use crate::receiver::{HookReceiver, URL_SECRET};

#[test]
fn config_shows_targets_without_their_secrets() {
    let receiver = HookReceiver::start();
    let mut served = Served::new();
    let targets = json!({
        "hook": {"type": "webhook", "url": receiver.url("hook"), "key": key(), "events": "gate"},
        "chat": {"type": "slack", "url-env": "CHAT_URL", "clusters": ["prod"]},
        "mine": {"type": "command", "command": format!("page {URL_SECRET}")},
    });
    configure(&mut served, &json!({"targets": targets}));
    let table = served.succeed(&["config"]);
    assert!(
        table.contains("webhook; url from this file; key from this file; events gate"),
        "{table}"
    );
    assert!(table.contains("slack; url from $CHAT_URL; clusters prod"), "{table}");
    let json = served.succeed(&["config", "-o", "json"]);
    assert_eq!(serde_json::from_str::<Value>(&json).unwrap()["targets"][2]["type"], "command");
    for text in [table, json] {
        assert!(!text.contains(URL_SECRET) && !text.contains(&key()), "{text}");
    }
}

#[test]
fn a_wrong_target_is_refused_before_anything_starts() {
    let (receiver, _) = HookReceiver::start_tls();
    let url = receiver.url("hook");
    let plain = url.replace("https://127.0.0.1", "http://localhost");
    let login = url.replace("://", "://ana:pw@");
    let cases = [
        (json!({"url": url}), "its type must be"),
        (json!({"type": "slack"}), "it needs url, url-file or url-env"),
        (json!({"type": "slack", "url": url, "key": key()}), "has no setting key"),
        (json!({"type": "slack", "url": url, "url-env": "A"}), "more than one of url"),
        (json!({"type": "slack", "url": url, "events": ["gates"]}), "there is no event gates"),
        (json!({"type": "slack", "url": url, "clusters": []}), "at least one name"),
        (json!({"type": "slack", "url": url, "timeout": "1h"}), "between 1s and 5m"),
        (json!({"type": "slack", "url-file": url}), "say where the url is"),
        (json!({"type": "slack", "url-file": "missing"}), "missing"),
        (json!({"type": "slack", "url-env": "UNSET"}), "UNSET is not set"),
        (json!({"type": "slack", "url": URL_SECRET}), "not an https://"),
        (json!({"type": "slack", "url": plain}), "--allow-http"),
        (json!({"type": "slack", "url": login}), "a user or password"),
        (json!({"type": "webhook", "url": url, "key": URL_SECRET}), "the key is not `whsec_`"),
    ];
    for (target, fault) in cases {
        let mut served = Served::new();
        configure(&mut served, &json!({"targets": {"mine": target}}));
        // The port is in use, so a server that accepts the target ends, too.
        let output = served.run(&["serve", "--listen", &receiver.address.to_string()]);
        let printed = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{printed}");
        assert!(printed.contains("line 5: target mine: ") && printed.contains(fault), "{printed}");
        assert!(!printed.contains(URL_SECRET) && !printed.contains(&key()), "{printed}");
        assert!(!served.journal().exists());
    }
}
