//! What a plan says about an update without hops: the changes that wait, and unused options.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use windlass_activities::openshift::deadline::Deadline;
use windlass_activities::openshift::estimate::Estimated;
use windlass_activities::openshift::round::OpenRound;
use windlass_activities::update::canary::{ChooseWaves, FindLeftWaves};
use windlass_activities::update::target::ResolveTarget;
use windlass_activities::update::waiting_change::WaitingChange;
use windlass_engine::Timestamp;
use windlass_engine::dry_run::ActivityRequest;

use super::Plan;
use super::predicted::{input, results};
use super::scope::PlanScope;
use super::sources::{PlanSources, activities, has_no_hops};
use crate::CLUSTER_UPDATE;
use crate::update::ClusterUpdate;
use crate::update::settings::UpdateSettings;

/// The labels of the facts.
const RELEASE: &str = "new release";
const CHANGES: &str = "changes";

impl Plan {
    /// What `--to current` rolls, one line each. Empty for any other plan.
    pub fn waiting_changes(&self) -> Vec<String> {
        let facts = self.facts.iter().filter_map(|it| it.split_once(": "));
        let is_named =
            |label: &str| self.workflow == CLUSTER_UPDATE && [RELEASE, CHANGES].contains(&label);
        let named = facts.filter(|(label, _)| is_named(label));
        named.map(|(_, text)| text.to_owned()).collect()
    }

    /// What the `approved` scope does not cover. Its lines have only hashes for the changes, so
    /// their names come first.
    pub fn news_since(&self, approved: &PlanScope) -> Vec<String> {
        let news = approved.news(&self.scope);
        if news.is_empty() {
            return news;
        }
        let changes = self.waiting_changes().into_iter();
        let named = changes.map(|change| format!("+ {change}"));
        named.chain(news).collect()
    }
}

/// `None` unless the target is `current`.
pub(super) fn waiting(sources: &PlanSources<'_>) -> Option<Vec<WaitingChange>> {
    let mut targets = results::<ResolveTarget>(&sources.draft.dry_run);
    targets.next()?.changes
}

/// A release comes first, since it can't be taken back.
pub(super) fn facts(changes: &[WaitingChange]) -> Vec<(&'static str, String)> {
    let releases = changes.iter().filter_map(|change| {
        let pool = &change.pool;
        let release = change.release.as_ref()?;
        let text = format!("pool {pool} gets {release}, from an update that was not finished");
        Some((RELEASE, text))
    });
    let named = changes.iter().map(|change| (CHANGES, line(change)));
    let may_not_drain = changes.iter().any(|it| it.reboots < it.waiting);
    let text = "the checks and times allow for a drain and a reboot of each node all the same";
    let caution = may_not_drain.then(|| ("assumes", text.to_owned()));
    releases.chain(named).chain(caution).collect()
}

fn line(change: &WaitingChange) -> String {
    format!("{}: {}; {}", change.pool, change.names(), change.effect())
}

/// What the screens must know of the changes that wait. Empty for any other plan.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ChangeOutline {
    /// The short form of each fact about a change.
    pub abridged: BTreeMap<String, String>,
    /// The pools and waves in which not every node is known to reboot.
    pub spared_pools: BTreeSet<String>,
    /// Follows the count of the nodes that reboot.
    pub caveat: &'static str,
}

impl ChangeOutline {
    pub(super) fn of(sources: &PlanSources<'_>) -> Self {
        let mut outline = Self::of_changes(&waiting(sources).unwrap_or_default());
        let dry_run = &sources.draft.dry_run;
        let chosen = results::<ChooseWaves>(dry_run).flat_map(|it| it.waves);
        for wave in chosen {
            if outline.spared_pools.contains(wave.source.as_str()) {
                outline.spared_pools.insert(wave.pool.to_string());
            }
        }
        outline
    }

    fn of_changes(changes: &[WaitingChange]) -> Self {
        let spared = changes.iter().filter(|it| it.is_unread || it.reboots < it.waiting);
        Self {
            abridged: changes.iter().map(|it| (line(it), line(&it.abridged()))).collect(),
            spared_pools: spared.map(|it| it.pool.to_string()).collect(),
            caveat: if changes.iter().any(|it| it.is_unread) {
                " at most"
            } else if changes.iter().any(|it| !it.assumes.is_empty()) {
                " by default"
            } else {
                ""
            },
        }
    }

    /// The pool, if the step opens one of the spared ones.
    pub(super) fn spared_by(&self, asked: &ActivityRequest) -> Option<String> {
        let pool = input::<OpenRound>(asked)?.seen.pool;
        self.spared_pools.get(pool.as_str()).cloned()
    }
}

/// Whether a pause that outlasts the run, which `ends` then, may reach the deadline.
pub(super) fn outlasts(sources: &PlanSources<'_>, ends: Timestamp, deadline: &Deadline) -> bool {
    let mut waves = results::<ChooseWaves>(&sources.draft.dry_run).flat_map(|it| it.waves);
    if waves.any(|wave| deadline.is_of_pool(wave.pool.as_str())) {
        return false;
    }
    let update = sources.input.to::<ClusterUpdate>().ok();
    update.is_some_and(|update| {
        let longest = Duration::from_secs(u64::from(update.pause_days) * 24 * 3600);
        update.settings.keep_paused
            && !deadline.will_move(ends)
            && deadline.at <= ends.plus(longest)
    })
}

/// A run that continues another may be given the options of the first, or inherit them.
pub(super) fn unused_options(sources: &PlanSources<'_>) -> Vec<String> {
    if !has_no_hops(sources) {
        return Vec::new();
    }
    let draft = sources.draft;
    let settings = &draft.options.settings;
    let mut unused = options_of_hops(settings);
    let update = sources.input.to::<ClusterUpdate>().ok();
    if update.is_some_and(|update| update.channel.is_some()) {
        unused.push("--channel");
    }
    let mut lines = Vec::from_iter((!unused.is_empty()).then(|| {
        let options = unused.join(", ");
        format!("the control plane is not updated, so these have no effect: {options}")
    }));
    let has_waves = activities::<ChooseWaves>(sources).next().is_some()
        || results::<FindLeftWaves>(&draft.dry_run).any(|waves| !waves.is_empty());
    if settings.canary.is_some() && !has_waves {
        let why = "a run that continues another forms no waves; --to current does, as long as no \
             node has the change";
        lines.push(format!("--canary has no effect: {why}"));
    }
    if let Some(changes) = waiting(sources) {
        let sized = settings.max_unavailable.keys();
        let idle = sized.filter(|pool| changes.iter().all(|change| change.pool != **pool));
        lines.extend(idle.map(|pool| {
            format!("--max-unavailable has no effect on pool {pool}: no change waits in it")
        }));
    }
    lines
}

fn options_of_hops(settings: &UpdateSettings) -> Vec<&'static str> {
    let credentials = settings.credentials.clone().unwrap_or_default();
    let estimated = settings.estimates().source.join("\n");
    let given = [
        ("--expect-hop", Estimated::Hop.is_given_in(&estimated)),
        ("--prepull", settings.prepull),
        ("--accept-risk", !settings.accepted_risks.is_empty()),
        ("--upstream", settings.upstream.is_some()),
        ("--credentials-manifests", credentials.manifests_dir.is_some()),
        ("--credentials-commands", credentials.use_commands),
    ];
    let given = given.into_iter().filter(|(_, is_given)| *is_given);
    given.map(|(option, _)| option).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_release_is_named_before_any_change() {
        let change = |pool: &str, release: Option<&str>| -> WaitingChange {
            from_value(json!({
                "pool": pool, "target": "r", "nodes": 2, "waiting": 2, "reboots": 2,
                "may_drain": false, "release": release, "sources": ["99-a"], "what": ["file /a"],
                "is_unread": false,
            }))
            .unwrap()
        };
        let facts = facts(&[change("infra", None), change("worker", Some("4.18.5"))]);
        let lines: Vec<&str> = facts.iter().map(|(_, text)| text.as_str()).collect();
        let expected = [
            "pool worker gets 4.18.5, from an update that was not finished",
            "infra: MachineConfig 99-a: file /a; 2 nodes reboot",
            "worker: MachineConfig 99-a: file /a; 2 nodes reboot",
        ];
        assert_eq!(lines, expected);
    }

    #[test]
    fn only_the_short_form_is_cut_and_no_reboot_is_announced_without_cause() {
        let changes: [WaitingChange; 1] = from_value(json!([{
            "pool": "worker", "target": "r", "nodes": 2, "waiting": 2, "reboots": 0,
            "may_drain": false, "sources": [], "what": vec!["file /a"; 20], "is_unread": false,
        }]))
        .unwrap();
        let facts = facts(&changes);
        assert_eq!(facts[0].1.matches("file /a").count(), 20);
        assert_eq!(facts[1].0, "assumes");
        let outline = ChangeOutline::of_changes(&changes);
        assert!(outline.abridged[&facts[0].1].contains("and 8 more"));
        assert!(outline.spared_pools.contains("worker"));
    }

    #[test]
    fn news_name_the_changes() {
        let scope = |line: &str| PlanScope { lines: vec![line.to_owned()], ..PlanScope::default() };
        let plan = Plan {
            workflow: CLUSTER_UPDATE.to_owned(),
            facts: vec!["changes: worker: file /a".to_owned()],
            scope: scope("new"),
            ..Plan::default()
        };
        assert_eq!(plan.news_since(&scope("new")), [""; 0]);
        let news = plan.news_since(&scope("old"));
        assert_eq!(news, ["+ worker: file /a", "+ new", "- old"]);
    }

    #[test]
    fn only_options_that_were_given_are_called_unused() {
        let unused = |settings| options_of_hops(&from_value(settings).unwrap());
        assert_eq!(unused(json!({"credentials": {}})), [""; 0]);
        let given = json!({"prepull": true, "accepted_risks": ["Nics"]});
        assert_eq!(unused(given), ["--prepull", "--accept-risk"]);
    }
}
