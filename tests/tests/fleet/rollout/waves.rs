use std::time::Duration;

use windlass_activities::windows::Calendar;
use windlass_cluster::views::LabelQuery;
use windlass_engine::{Effect, Timestamp};
use windlass_history::run::fleet_schedule::WorkProfile;
use windlass_runner::rollout::{
    ClusterSelection, Labels, NamePattern, WaveCandidate, WaveRule, assign_waves,
};
use windlass_workflows::Plan;
use windlass_workflows::plan::{PlacedStep, PlannedStep};

fn labels(region: &str) -> Labels {
    let pairs = [("env", "prod"), ("region", region)];
    pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).into()
}

#[test]
fn selectors_mean_what_they_mean_to_kubectl() {
    let check = |text: &str, expect: Option<bool>| {
        let selector = text.parse::<LabelQuery>().ok();
        assert_eq!(selector.map(|one| one.matches(&labels("eu"))), expect, "{text}");
    };
    for text in ["env=prod", "env == prod, region in (us, eu)", "edge!=1", "!edge", "env"] {
        check(text, Some(true));
    }
    for text in ["env=prod,region=us", "region notin (eu,us)", "env!=prod", "!env", "edge"] {
        check(text, Some(false));
    }
    for text in ["", "env=prod,", "env: prod", "region in eu", "!env=prod", "a=b c", "a in (b"] {
        check(text, None);
    }
}

#[test]
fn a_star_stands_for_any_text() {
    let check = |pattern: &str, name: &str| NamePattern(pattern.to_owned()).matches(name);
    assert!(check("*", "a") && check("prod-*", "prod-") && check("*-eu-*-1", "a-eu-b-1"));
    assert!(!check("prod", "prod-1") && !check("ab*ba", "aba") && !check("*-eu-*", "a-us-1"));
}

#[test]
fn each_cluster_is_in_one_wave_and_hubs_go_last_and_alone() {
    let clusters = ["hub-a eu", "a eu", "b us", "c eu", "d eu", "e us", "f eu", "hub-b us"];
    let clusters = clusters.map(|text| {
        let (name, region) = text.split_once(' ').unwrap();
        WaveCandidate {
            names: vec![name.to_owned()],
            labels: labels(region),
            is_hub: name.starts_with("hub"),
        }
    });
    let rule = |name: &str, names: &[&str], selector: &str, percentage| WaveRule {
        name: name.to_owned(),
        selection: ClusterSelection {
            names: names.iter().map(|name| NamePattern((*name).to_owned())).collect(),
            selector: selector.parse().ok(),
        },
        percentage,
        ..WaveRule::default()
    };
    let rules =
        [rule("named", &["e", "a", "hub-a"], "", None), rule("europe", &[], "region=eu", Some(30))];
    let waves = assign_waves(&rules, &clusters).into_iter().map(|(rule, taken)| {
        let names: Vec<_> = taken.iter().map(|at| &*clusters[*at].names[0]).collect();
        format!("{}: {}", rule.name, names.join(" "))
    });
    assert_eq!(
        waves.collect::<Vec<_>>(),
        ["named: e a", "europe: c d", "rest: b f", "hub: hub-a", "hub-2: hub-b"]
    );
}

#[test]
fn work_is_placed_in_the_windows_after_its_turn() {
    let hours = |hours: u64| Duration::from_secs(hours * 3600);
    let at = |hour: u64| Timestamp::from_micros(1_762_128_000_000_000).plus(hours(hour));
    let nights = ["Mon-Sun 20:00-24:00 UTC".to_owned()];
    let calendar = Calendar::from_flags(&nights, &[], "UTC").unwrap().unwrap();
    let mut plan = Plan::default();
    for begins in [20, 44] {
        let placement = calendar.place(at(begins), hours(3)).unwrap();
        let step = "update".to_owned();
        plan.steps.push(PlannedStep {
            class: Effect::Once,
            p50_seconds: hours(2).as_secs(),
            p90_seconds: hours(3).as_secs(),
            expected_at: Some(placement.begin_at),
            ..PlannedStep::from_summary(&step)
        });
        plan.placements.push(PlacedStep { step, placement });
    }
    plan.calendar = Some(calendar);
    let end = |turn| WorkProfile::of(&plan).end(at(turn), hours(4));
    assert_eq!(end(0), Some(at(46)));
    assert_eq!(end(22), Some(at(70)), "two hours are too few for the first step");
}
