use windlass_cluster::testing::fixtures::{healthy, version};
use windlass_cluster::views::DesiredUpdate;
use windlass_common::testing::{release, updated_to};

use super::*;

fn request(snapshot: &Snapshot) -> RequestUpdate {
    RequestUpdate {
        release: release("4.17.9"),
        seen: UpdateState::of(snapshot.version().unwrap()),
        accepted_risks: Vec::new(),
    }
}

fn asked_for(text: &str) -> DesiredUpdate {
    DesiredUpdate { version: text.to_owned(), image: release(text).image, ..Default::default() }
}

#[test]
fn request_is_recognized_at_every_stage() {
    let check = |edit: &dyn Fn(&mut Snapshot), expect: &dyn Fn(&UpdateRequestState) -> bool| {
        let mut snapshot = healthy();
        let request = request(&snapshot);
        edit(&mut snapshot);
        let standing = request.standing(snapshot.version().unwrap());
        assert!(expect(&standing), "{standing:?}");
    };
    let ours = |standing: &UpdateRequestState| matches!(standing, UpdateRequestState::Ours(_));
    let untouched =
        |standing: &UpdateRequestState| matches!(standing, UpdateRequestState::Untouched(_));
    let foreign =
        |standing: &UpdateRequestState| matches!(standing, UpdateRequestState::Foreign(_));
    check(&|_| {}, &untouched);
    check(
        &|snapshot| {
            version(snapshot, |version| {
                version.spec.desired_update = Some(asked_for("4.17.9"));
            });
        },
        &ours,
    );
    check(
        &|snapshot| {
            version(snapshot, |version| {
                version.spec.desired_update = Some(asked_for("4.17.10"));
            });
        },
        &foreign,
    );
    check(
        &|snapshot| {
            version(snapshot, |version| {
                version.status.desired.image = release("4.17.9").image;
            });
        },
        &ours,
    );
    // Completed, then superseded by a later request: it still happened.
    check(
        &|snapshot| {
            updated_to(snapshot, &release("4.17.9"));
            version(snapshot, |version| {
                version.spec.desired_update = Some(asked_for("4.17.10"));
            });
        },
        &ours,
    );
    // An unrelated spec change does not change the update.
    check(
        &|snapshot| version(snapshot, |version| version.metadata.generation = Some(8)),
        &untouched,
    );
}

#[test]
fn an_older_entry_of_the_history_with_the_same_image_is_an_older_update() {
    let mut snapshot = healthy();
    version(&mut snapshot, |version| {
        let mut older = version.status.history[0].clone();
        older.image = release("4.17.9").image;
        version.status.history.push(older);
    });
    let request = request(&snapshot);
    assert!(matches!(
        request.standing(snapshot.version().unwrap()),
        UpdateRequestState::Untouched(_)
    ));
}

#[test]
fn request_is_a_minimal_patch_conditional_on_the_observed_spec() {
    let mut snapshot = healthy();
    let check = |snapshot: &Snapshot, expect: Value| {
        assert_eq!(request(snapshot).request(snapshot.version().unwrap()), expect);
    };
    let wish = json!({"version": "4.17.9", "image": "registry.example.com/release@sha256:4.17.9"});
    check(
        &snapshot,
        json!([
            {"op": "test", "path": "/metadata/generation", "value": 3},
            {"op": "add", "path": "/spec/desiredUpdate", "value": wish},
        ]),
    );
    version(&mut snapshot, |version| {
        version.spec.desired_update = Some(asked_for("4.16.20"));
    });
    check(
        &snapshot,
        json!([
            {"op": "test", "path": "/metadata/generation", "value": 3},
            {
                "op": "test",
                "path": "/spec/desiredUpdate/image",
                "value": "registry.example.com/release@sha256:4.16.20",
            },
            {"op": "add", "path": "/spec/desiredUpdate", "value": wish},
        ]),
    );
}

/// upstream: `accept-risks-kept`
#[test]
fn risks_that_an_administrator_accepted_stay_accepted() {
    let mut snapshot = healthy();
    let check = |snapshot: &Snapshot, expect: Value| {
        let request = request(snapshot).request(snapshot.version().unwrap());
        assert_eq!(request.as_array().unwrap()[1..], *expect.as_array().unwrap());
    };
    let risks = json!([{"name": "SlowBoot"}]);
    let image = "registry.example.com/release@sha256:4.17.9";
    let wish = json!({"op": "add", "path": "/spec/desiredUpdate",
        "value": {"version": "4.17.9", "image": image, "acceptRisks": risks}});
    let mut ask = |desired: Value| {
        version(&mut snapshot, |version| {
            version.spec.desired_update = serde_json::from_value(desired).unwrap();
        });
        snapshot.clone()
    };
    check(&ask(json!({"acceptRisks": risks})), json!([wish]));
    let before = json!({"op": "test", "path": "/spec/desiredUpdate/version", "value": "4.16.20"});
    check(&ask(json!({"version": "4.16.20", "acceptRisks": risks})), json!([before, wish]));
}

#[test]
fn only_the_risks_of_its_own_release_are_on_record() {
    let mut request = request(&healthy());
    request.accepted_risks = vec!["SlowDisks".to_owned(), "OldNics".to_owned()];
    let mut version = ClusterVersion::default();
    assert_eq!(request.risks_taken(&version), "");
    let risky = |to: &str, risk: &str| json!({"release": release(to), "risks": [{"name": risk}]});
    let updates = json!([risky("4.17.9", "OldNics"), risky("4.17.10", "SlowDisks")]);
    version.status.conditional_updates = serde_json::from_value(updates).unwrap();
    let taken = request.risks_taken(&version);
    assert_eq!(taken, ", with accepted risks OldNics");
    assert!(!request.summary().contains("risks"));
}

#[test]
fn the_journaled_input_is_stable() {
    let text = serde_json::to_string(&request(&healthy())).unwrap();
    assert_eq!(
        text,
        "{\"release\":{\"version\":\"4.17.9\",\"image\":\"registry.example.com/release@sha256:4.17.9\"},\"seen\":{\"asked\":null,\"head\":{\"version\":\"4.16.20\",\"image\":\"registry.example.com/release@sha256:4.16.20\",\"started_at\":1769940000000000},\"generation\":3}}"
    );
}

/// Catches: a retry reads `seen` again, so that a later update counts as untouched.
#[test]
fn no_request_leads_back_from_a_release_that_someone_else_applied() {
    let cases = [
        ("4.17.10", release("4.17.9"), true, true),
        ("4.17.10", release("4.17.9"), false, true),
        ("4.17.8", release("4.17.9"), true, false),
        ("4.17.8", release("4.17.9"), false, false),
        ("4.17.8", Release::unnamed("by-digest"), false, true),
        ("4.17.8", Release::unnamed("by-digest"), true, false),
    ];
    for (applied, wanted, is_seen, expected) in cases {
        let before = healthy();
        let mut after = healthy();
        updated_to(&mut after, &release(applied));
        let mut request = request(if is_seen { &after } else { &before });
        request.release = wanted;
        let standing = request.standing(after.version().unwrap());
        let is_refused = matches!(standing, UpdateRequestState::Overtaken(_));
        assert_eq!(is_refused, expected, "{request:?}: {standing:?}");
    }
}
