//! Written stories in which a window closes on a hook's patch.

use chrono::TimeDelta;

use super::regressions::{AT_ONCE, served_update, tell, workflow};
use super::setting::{Hook, Setting};
use super::story::{Cue, Deed, Meddling, Trouble, Verb};

/// Nobody looks at the run until its window has been closed for over an hour.
const NEXT_SHIFT: Cue = Cue::Unattended { seconds: 16_000 };

fn with_balancer(name: &str) -> Setting {
    Setting {
        workflow: workflow(name),
        hooks: vec![Hook::Balancer],
        approves_all: false,
        ..served_update()
    }
}

#[test]
fn a_patch_is_reverted_without_an_answer_once_the_api_server_is_back() {
    let away = Deed::Neighbour(Meddling::Trouble(Trouble::ApiAway, 200), 0);
    let events = [(Cue::Gate(1), away), (NEXT_SHIFT, Deed::Say(Verb::Resume, 0))];
    let telling = tell(with_balancer("cluster-update"), &events);
    let is_answer = |line: &&String| line.contains("retry-hook-balancer");
    assert_eq!(telling.script.iter().find(is_answer), None);
    let [out, back, ..] = telling.balancer_moves[..] else {
        panic!("{:#?}", telling.script);
    };
    assert!(back - out > TimeDelta::minutes(200), "{out} {back}");
}

#[test]
fn a_cancel_ends_the_wait_for_the_api_server() {
    let away = Deed::Neighbour(Meddling::Trouble(Trouble::ApiAway, 300), 0);
    let events = [(Cue::Gate(1), away), (NEXT_SHIFT, Deed::Say(Verb::Cancel, 0))];
    tell(with_balancer("cluster-update"), &events).assert_says("is cancelled");
}

#[test]
fn a_cluster_stays_out_of_its_balancer_while_its_hosted_api_is_stopped() {
    let events = [
        (Cue::Gate(2), Deed::Say(Verb::Resume, 0)),
        (NEXT_SHIFT, Deed::Say(Verb::Resume, 0)),
        (AT_ONCE, Deed::Say(Verb::Approve, 0)),
    ];
    let telling = tell(with_balancer("hosted-etcd-restore"), &events);
    telling.assert_says("resume-writers");
    let [out, back] = telling.balancer_moves[..] else {
        panic!("{:#?}", telling.script);
    };
    assert!(back - out > TimeDelta::seconds(16_000), "{out} {back}");
}
