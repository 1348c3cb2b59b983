//! What the approval of a plan covers: releases, the target's risks, pools, the steps that change
//! something, and the options.
//!
//! Digests, plan files and open fleets hold these lines, so their wording must not change.
//! A step enters with its released summary, whatever people are shown.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use windlass_activities::hosted::config::CheckHostedConfig;
use windlass_activities::hosted::pools::{ListPoolMachines, NodePoolSummary, higher_pace};
use windlass_activities::hosted::update::CheckHostedUpdate;
use windlass_activities::network::reboot::ReadBoots;
use windlass_activities::openshift::admin_ack::UNKNOWN_UNTIL_HOP;
use windlass_activities::openshift::estimate::{Estimated, routine_size};
use windlass_activities::openshift::machine_health::PauseHealthCheck;
use windlass_activities::openshift::pool::ListPools;
use windlass_activities::operators::Slot;
use windlass_activities::release::Release;
use windlass_activities::update::canary::AdoptWave;
use windlass_activities::update::path::ResolvePath;
use windlass_activities::update::target::ResolveTarget;
use windlass_activities::update::waiting_change::content_of;
use windlass_activities::vsphere::CheckHardware;
use windlass_engine::dry_run::ActivityRequest;
use windlass_engine::{Effect, Json};

use super::guard::is_of_guard;
use super::hooks::is_hook;
use super::predicted::{input, is, results};
use super::sources::{PlanSources, has_no_hops};
use super::{Plan, changed, short_digest};
use crate::catalogue::has_goal;

const RELEASE: &str = "release ";
const TARGET: &str = "configuration of pool ";
const ACKNOWLEDGE: &str = "step: acknowledge ";

/// The fields of an input that a plan fills in. The lines have what matters of them.
const FOUND: [&str; 8] = [
    "adopt",
    "guards_cluster",
    "left_guard",
    "left_patches",
    "left_paused",
    "left_waves",
    "longest_window_seconds",
    "planned",
];

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PlanScope {
    /// In words, each once. The releases are in the order of the update.
    pub lines: Vec<String>,
    /// How many nodes each pool has. No digest covers these.
    pub nodes: BTreeMap<String, u32>,
    /// The node pools of a hosted cluster, for their pace. No digest covers these either.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub node_pools: Vec<NodePoolSummary>,
    /// See [`digest_of_options`].
    pub options: String,
}

/// Identifies what people have chosen in a run's input, on whichever day and machine.
pub fn digest_of_options(input: &Json) -> String {
    let mut options = input.to_value();
    keep_options(&mut options);
    // A migration had no estimates before 0.8, and those that no one gave change no digest of it.
    for place in ["", "/migration"] {
        if let Some(Value::Object(fields)) = options.pointer_mut(place) {
            let is_empty = |value: &Value| value.as_object().is_some_and(serde_json::Map::is_empty);
            fields.retain(|name, value| name != "estimates" || !is_empty(value));
        }
    }
    short_digest(&options)
}

fn keep_options(input: &mut Value) {
    let Some(fields) = input.as_object_mut() else {
        return;
    };
    fields.retain(|name, _| !FOUND.contains(&name.as_str()));
    // A fleet says so only at the cluster's turn.
    if let Some(Value::Object(extras)) = fields.get_mut("extras")
        && extras.remove("is_canary_cluster").is_some()
        && extras.is_empty()
    {
        fields.remove("extras");
    }
    // The lines have these releases, so naming the one that would be chosen changes no digest.
    fields.remove("exact");
    for (name, value) in fields {
        match (name.as_str(), value) {
            ("terms" | "migration" | "extras" | "hooks", inner) => keep_options(inner),
            ("estimates", Value::Object(estimates)) => {
                let sources = estimates.remove("source").unwrap_or_default().to_string();
                estimates.retain(|field, _| match field.as_str() {
                    "hop" => Estimated::Hop.is_given_in(&sources),
                    "node" => Estimated::Node.is_given_in(&sources),
                    _ => false,
                });
            }
            ("accepted_checks", Value::Array(checks)) => {
                for check in checks.iter_mut().filter_map(Value::as_object_mut) {
                    check.remove("by");
                }
            }
            _ => {}
        }
    }
}

impl PlanScope {
    /// `listed` has the plan's activities, each with the index of its step.
    pub(super) fn of(
        sources: &PlanSources<'_>,
        plan: &Plan,
        listed: &[(usize, &ActivityRequest)],
    ) -> Self {
        let mut scope = Self { options: digest_of_options(sources.input), ..Self::default() };
        // How often a hook runs depends on the time. The options cover the hooks.
        let writes = listed
            .iter()
            .filter(|(_, asked)| asked.class != Effect::Observe && !is_hook(asked))
            .map(|&(index, asked)| (&plan.steps[index], asked));
        if has_goal(sources.workflow) {
            scope.add_releases(sources);
            scope.add_pools(sources);
            let nodes = node_names(sources);
            for (step, asked) in writes {
                // What an earlier run has left was approved for that run. The options say whether
                // there is a guard, whose steps also depend on the login.
                if !takes_over(asked) && !is_of_guard(asked) {
                    let summary = without_nodes(step.released_summary(), &nodes);
                    scope.add(format!("step: {summary}"));
                }
            }
        } else {
            // These work on single members, pools and backups, so each detail matters.
            let pins = sources.draft.findings.pins.iter();
            let pins = pins.map(|(what, value)| format!("{what}: {value}"));
            for line in plan.facts.iter().cloned().chain(pins) {
                scope.add(line);
            }
            for (step, _) in writes {
                scope.add(format!("step: {}", step.released_summary()));
                for request in &step.requests {
                    scope.add(request.clone());
                }
            }
        }
        scope
    }

    fn add(&mut self, line: String) {
        if !self.lines.contains(&line) {
            self.lines.push(line);
        }
    }

    fn add_release(&mut self, release: &Release) {
        self.add(format!("{RELEASE}{} ({})", release.version, release.digest()));
    }

    fn add_releases(&mut self, sources: &PlanSources<'_>) {
        let dry_run = &sources.draft.dry_run;
        for path in results::<ResolvePath>(dry_run) {
            self.add_release(&path.from);
            for hop in &path.hops {
                let Some(release) = &hop.release else {
                    self.add(format!("{RELEASE}{} (pinned before its hop)", hop.minor));
                    continue;
                };
                self.add_release(release);
                for offer in sources.inventory.conditional_offers_of(&release.version) {
                    self.add(format!("risks of {offer}"));
                }
            }
        }
        for target in results::<ResolveTarget>(dry_run) {
            self.add_release(&target.from);
            self.add_release(&target.release);
            for risk in &target.risks {
                let name = &risk.name;
                let message = risk.message.trim();
                self.add(format!("risk {name}, {}: {message}", risk.standing()));
            }
        }
        for path in results::<CheckHostedUpdate>(dry_run).filter_map(|found| found.path) {
            for release in [&path.from].into_iter().chain(&path.under_way) {
                self.add_release(release);
            }
            for release in &path.hops {
                self.add_release(release);
            }
            for risk in &path.risks {
                self.add(format!("risk: {risk}"));
            }
        }
        let facts = sources.draft.findings.facts.iter();
        for (_, text) in facts.filter(|(label, _)| Slot::is_label(label)) {
            self.add(format!("operator {text}"));
        }
    }

    fn add_pools(&mut self, sources: &PlanSources<'_>) {
        let draft = sources.draft;
        let migrated = draft.migration.iter().flat_map(|it| it.pools.clone());
        for pool in results::<ListPools>(&draft.dry_run).flatten().chain(migrated) {
            let name = &pool.name;
            let at_once = &pool.max_unavailable;
            self.add(format!("pool {name}, {at_once} at a time"));
            self.nodes.insert(name.to_string(), pool.nodes);
            // A hop gives each pool a target that is not known yet.
            if has_no_hops(sources) && pool.paused && pool.nodes > 0 {
                self.add(format!("{TARGET}{name}: {}", content_of(&pool.target)));
            }
        }
        // Which pools are in which lane, with the sizes above, gives the total of nodes that are down.
        for pool in draft.lanes.iter().flat_map(|lanes| &lanes.side) {
            self.add(format!("pool {} rolls beside the others", pool.name));
        }
        let updated = results::<CheckHostedUpdate>(&draft.dry_run).flat_map(|found| found.pools);
        let changed = results::<CheckHostedConfig>(&draft.dry_run).flat_map(|found| found.pools);
        for pool in updated.chain(changed) {
            self.add(format!("node pool {}", pool.name));
            self.nodes.insert(pool.name.clone(), pool.nodes);
            self.node_pools.push(pool);
        }
    }

    /// Whether it comes from a build that recorded none.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// False for a plan with hops, and for those of earlier builds. Their approval covers any target.
    pub(super) fn has_targets(&self) -> bool {
        self.lines.iter().any(|line| line.starts_with(TARGET))
    }

    pub(super) fn without_targets(&self) -> Self {
        let mut scope = self.clone();
        scope.lines.retain(|line| !line.starts_with(TARGET));
        scope
    }

    /// The versions of an update, from the cluster's own to the target.
    pub fn releases(&self) -> impl Iterator<Item = &str> {
        let releases = self.lines.iter().filter_map(|it| it.strip_prefix(RELEASE));
        releases.filter_map(|release| release.split(' ').next())
    }

    /// The difference to a later plan of the same input, if that has anything which this one does
    /// not cover. So it is empty for the rest of this work.
    pub fn news(&self, now: &Self) -> Vec<String> {
        let unknown_key = format!("{ACKNOWLEDGE}{UNKNOWN_UNTIL_HOP}");
        let is_covered = |line: &String| {
            self.lines.contains(line)
                || line.starts_with(TARGET) && !self.has_targets()
                || line.starts_with(ACKNOWLEDGE) && self.lines.contains(&unknown_key)
        };
        let mut lines = self.growth(now);
        if !now.lines.iter().all(is_covered) {
            lines.extend(changed(&self.lines, &now.lines));
            // What is new comes first.
            lines.sort_by_key(|line| line.starts_with('-'));
        }
        lines
    }

    pub(super) fn growth(&self, now: &Self) -> Vec<String> {
        let grown = now.nodes.iter().filter_map(|(pool, nodes)| {
            let before = *self.nodes.get(pool)?;
            (*nodes > routine_size(before))
                .then(|| format!("+ pool {pool} has grown from {before} to {nodes} nodes"))
        });
        let faster = now.node_pools.iter().filter_map(|pool| {
            let before = self.node_pools.iter().find(|it| it.name == pool.name)?;
            Some(format!("+ {}", higher_pace(before, pool)?))
        });
        grown.chain(faster).collect()
    }

    /// The name that a gate of a later plan has in this one. Hops are numbered from the release
    /// that a run starts with. They have no name here unless they are the rest of this plan's way.
    pub fn name_of_gate(&self, now: &Self, gate: &str) -> Option<String> {
        let [way, rest] = [self, now].map(|scope| {
            let minors = scope.releases().map(|it| it.split('.').take(2).collect());
            minors.collect::<Vec<Vec<&str>>>()
        });
        let hops_done = way.strip_suffix(rest.as_slice()).map(<[_]>::len);
        if gate == "operators-before" && hops_done != Some(0) {
            return Some(format!("operators-hop-{}", hops_done?));
        }
        let numbered = gate.rsplit_once("hop-");
        match numbered.and_then(|(stem, number)| Some((stem, number.parse::<usize>().ok()?))) {
            Some((stem, number)) => Some(format!("{stem}hop-{}", number + hops_done?)),
            None => Some(gate.to_owned()),
        }
    }
}

/// Whether the step takes over a temporary change that an earlier run has left.
fn takes_over(asked: &ActivityRequest) -> bool {
    is::<AdoptWave>(asked)
        || input::<PauseHealthCheck>(asked).is_some_and(|pause| pause.left_by.is_some())
}

fn node_names(sources: &PlanSources<'_>) -> BTreeSet<String> {
    let draft = sources.draft;
    let adopted = draft.adoption.iter().map(|found| found.left.clone());
    let mut names = BTreeSet::new();
    for boots in results::<ReadBoots>(&draft.dry_run).chain(adopted) {
        names.extend(boots.all().map(|boot| boot.node.to_string()));
    }
    let rhel = super::rhel::nodes(sources);
    names.extend(rhel.iter().map(|node| node.name.to_string()));
    let vms = results::<CheckHardware>(&draft.dry_run).flat_map(|found| found.nodes);
    names.extend(vms.map(|vm| vm.boot.node.to_string()));
    let machines = results::<ListPoolMachines>(&draft.dry_run).flatten();
    names.extend(machines.map(|machine| machine.name));
    names
}

/// A step's summary without the names and the number of its nodes.
fn without_nodes(summary: &str, nodes: &BTreeSet<String>) -> String {
    let mut kept: Vec<&str> = Vec::new();
    for word in summary.split(' ') {
        let is_counted = matches!(word, "node" | "nodes")
            && kept.pop_if(|last| last.parse::<u32>().is_ok()).is_some();
        kept.push(match word {
            _ if is_counted => "its nodes",
            _ if nodes.contains(word) => "NODE",
            _ => word,
        });
    }
    kept.join(" ")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn scope(lines: &[&str], workers: u32) -> PlanScope {
        PlanScope {
            lines: lines.iter().map(|line| (*line).to_owned()).collect(),
            nodes: [("worker".to_owned(), workers)].into(),
            ..PlanScope::default()
        }
    }

    const EUS: [&str; 4] = [
        "release 4.16.20 (a)",
        "release 4.17.9 (b)",
        "release 4.18.5 (c)",
        "step: acknowledge what the vendor then asks for",
    ];

    #[test]
    fn the_rest_of_the_work_and_routine_growth_are_no_news() {
        let check = |before: u32, now: &PlanScope, expect: &[&str]| {
            assert_eq!(scope(&EUS, before).news(now), expect);
        };
        check(4, &scope(&EUS, 9), &[]);
        check(40, &scope(&EUS, 80), &[]);
        check(40, &scope(&EUS, 0), &[]);
        let rest = [EUS[1], EUS[2], "step: acknowledge ack-4.17-kube"];
        check(4, &scope(&rest, 4), &[]);
        let grown = "+ pool worker has grown from 4 to 10 nodes";
        check(4, &scope(&EUS, 10), &[grown]);
        let other = [EUS[0], EUS[1], "release 4.18.6 (d)", EUS[3]];
        let difference = ["+ release 4.18.6 (d)", "- release 4.18.5 (c)"];
        check(4, &scope(&other, 4), &difference);
    }

    #[test]
    fn a_higher_pace_of_a_hosted_pool_is_news_unless_the_plan_has_recorded_none() {
        let scope = |unavailable: u32| -> PlanScope {
            let pool = json!({
                "name": "a", "image": "", "version": "", "nodes": 4, "platform": "Agent",
                "style": {"in_place": {"unavailable": unavailable}},
            });
            serde_json::from_value(json!({"node_pools": [pool]})).unwrap()
        };
        assert_eq!(scope(2).news(&scope(1)), [""; 0]);
        assert_eq!(PlanScope::default().news(&scope(2)), [""; 0]);
        let news = scope(1).news(&scope(2)).concat();
        assert!(news.contains("2 at a time, but was approved for 1"), "{news}");
    }

    #[test]
    fn another_target_is_news_unless_the_approval_covers_none() {
        let [old, new] = ["a", "b"].map(|it| format!("{TARGET}worker: {it}"));
        let plan = |lines: &[&str]| {
            let mut plan = Plan { scope: scope(lines, 4), ..Plan::default() };
            plan.digest = plan.digest_of_content();
            plan
        };
        let now = plan(&[EUS[2], new.as_str()]);
        for (approved, holds) in [
            (plan(&[EUS[2], new.as_str()]), true),
            (plan(&[EUS[2], old.as_str()]), false),
            (plan(&[EUS[2]]), true),
        ] {
            assert_eq!(approved.scope.news(&now.scope).is_empty(), holds);
            assert_eq!(approved.drift(&now).is_empty(), holds);
            assert_eq!(now.is_approved_by(&approved.digest), holds);
        }
    }

    #[test]
    fn an_approval_in_advance_stays_with_its_hop() {
        let whole = scope(&EUS, 4);
        let rest = scope(&EUS[1..], 4);
        let name = |gate| whole.name_of_gate(&rest, gate).unwrap();
        assert_eq!(name("ack-hop-1"), "ack-hop-2");
        assert_eq!(name("operators-before"), "operators-hop-1");
        assert_eq!(name("release-pool-worker"), "release-pool-worker");
        assert_eq!(rest.name_of_gate(&whole, "ack-hop-1"), None);
        let newer = scope(&[EUS[1], "release 4.18 (pinned before its hop)"], 4);
        assert_eq!(whole.name_of_gate(&newer, "ack-hop-1").unwrap(), "ack-hop-2");
        let beyond = [EUS[2], "release 4.19.3 (d)", "release 4.20.1 (e)"];
        for other in [scope(&beyond, 4), scope(&beyond[..2], 4)] {
            assert_eq!(whole.name_of_gate(&other, "ack-hop-1"), None);
            assert_eq!(whole.name_of_gate(&other, "operators-before"), None);
        }
    }

    #[test]
    fn options_are_what_people_have_chosen() {
        let digest = |by: &str, hop: u32, source: &str, days: u32| {
            let settings = json!({
                "estimates": {"hop": {"p50_seconds": hop}, "source": [source]},
                "accepted_checks": [{"check": "pools", "by": by}],
            });
            let input = json!({"pause_days": days, "planned": by, "terms": settings});
            digest_of_options(&Json::of(&input).unwrap())
        };
        let given = "control plane: as given with --expect-hop";
        assert_eq!(digest("ana", 1, "a", 14), digest("bo", 2, "b", 14));
        assert_ne!(digest("ana", 1, given, 14), digest("ana", 2, given, 14));
        assert_ne!(digest("ana", 1, "a", 14), digest("ana", 1, "a", 15));
    }

    #[test]
    fn steps_lose_the_names_and_numbers_of_nodes() {
        let plain = |summary| without_nodes(summary, &["w-1".to_owned()].into());
        assert_eq!(plain("reboot w-1 once"), "reboot NODE once");
        assert_eq!(plain("add a to 1 node"), plain("add a to 12 nodes"));
        assert_eq!(plain("set it to 3"), "set it to 3");
    }

    #[test]
    fn the_input_decides_what_is_taken_over() {
        let check = |summary: &str, left_by: Option<&str>| {
            takes_over(&ActivityRequest {
                activity: "pause-health-check".to_owned(),
                class: Effect::Declare,
                input: Json::of(&json!({"name": "workers", "left_by": left_by})).unwrap(),
                summary: summary.to_owned(),
                approval: None,
            })
        };
        assert!(check("keep the pause", Some("windlass/1")));
        assert!(!check("take over the health check", None));
    }
}
