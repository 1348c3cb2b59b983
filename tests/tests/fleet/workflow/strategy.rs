//! What a fleet decides, for each state of its clusters.

use windlass_engine::Timestamp;
use windlass_workflows::fleet::ClusterCount::{Number, Percent};
use windlass_workflows::fleet::FleetDecision::{AskAboutFailures, AskForWave, Finish, Start, Wait};
use windlass_workflows::fleet::{
    FleetDecision, FleetProgress, MemberState, RolloutStrategy, decide,
};

use super::scripted::{fleet_of, tolerating};

/// A letter for each cluster, a space between waves. The first wave is the canary.
#[track_caller]
fn check(strategy: &RolloutStrategy, states: &str, expect: FleetDecision) {
    let sizes: Vec<usize> = states.split(' ').map(str::len).collect();
    let mut progress = FleetProgress::new(fleet_of(&sizes, strategy.clone()));
    for (member, letter) in progress.members.iter_mut().zip(states.replace(' ', "").chars()) {
        member.state = match letter {
            '.' => MemberState::Pending,
            'r' => MemberState::Running { deadline: None },
            's' => MemberState::Soaking { until: Timestamp::default() },
            'd' => MemberState::Done,
            'F' | 'f' => MemberState::Failed { is_accepted: letter == 'f' },
            _ => MemberState::Skipped { by: String::new(), reason: String::new() },
        };
    }
    assert_eq!(decide(&progress), expect, "{states}");
}

#[test]
fn canaries_go_first_and_may_not_fail() {
    let strategy = tolerating(5);
    check(&strategy, ".. ...", Start(0));
    check(&strategy, "r. ...", Wait);
    check(&strategy, "d. ...", Start(1));
    check(&strategy, "ds ...", Wait);
    check(&strategy, "dd ...", Start(2));
    check(&strategy, "F. ...", AskAboutFailures);
    check(&strategy, "f. ...", Start(1));
    check(&strategy, "-d ...", Start(2));
}

#[test]
fn no_more_run_at_once_than_may_still_fail_plus_one() {
    let strategy = tolerating(2);
    check(&strategy, "d rr...", Start(3));
    check(&strategy, "d rrs..", Wait);
    check(&strategy, "d Fr...", Start(3));
    check(&strategy, "d Frr..", Wait);
    check(&strategy, "d FF...", Start(3));
    check(&strategy, "d FFr..", Wait);
    let soft = RolloutStrategy {
        soft_failure_limit: true,
        max_concurrency: Some(Number(3)),
        ..tolerating(0)
    };
    check(&soft, "d rr...", Start(3));
    check(&soft, "d rrr..", Wait);
}

#[test]
fn the_limit_lets_running_clusters_finish_and_then_asks() {
    let strategy = tolerating(1);
    check(&strategy, "d FFr..", Wait);
    check(&strategy, "d FFd..", AskAboutFailures);
    check(&strategy, "d F F.", AskAboutFailures);
    check(&strategy, "d FF", AskAboutFailures);
    check(&strategy, "d ffd..", Start(4));
    check(&strategy, "d Fdr", Wait);
    check(&strategy, "d Fd-", Finish);
}

#[test]
fn percentages_round_failures_down_and_concurrency_up() {
    let strategy = RolloutStrategy {
        max_failures: Percent(19),
        max_concurrency: Some(Percent(11)),
        soft_failure_limit: true,
        ..RolloutStrategy::default()
    };
    check(&strategy, "d Fr.......", Start(3));
    check(&strategy, "d Frr......", Wait);
    check(&strategy, "d FF.......", AskAboutFailures);
}

#[test]
fn waves_keep_their_order_and_may_need_approval() {
    check(&tolerating(3), "d ds ..", Wait);
    check(&tolerating(3), "d .d r.", Start(1));
    let strategy = RolloutStrategy { approve_waves: true, ..tolerating(3) };
    check(&strategy, ". ..", Start(0));
    check(&strategy, "s ..", Wait);
    check(&strategy, "d ..", AskForWave(1));
    check(&strategy, "d -- .", AskForWave(2));
}
