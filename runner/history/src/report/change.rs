//! Describes a temporary change and how to revert it by hand.

use std::collections::BTreeMap;

use serde::Serialize;
use windlass_activities::meaning::ReleaseStage;
use windlass_activities::text::recorded::{split_command, without_command};
use windlass_engine::{OpenRun, PendingRevert};
use windlass_workflows::fate::{Fate, harm_of};
use windlass_workflows::{UPDATE_REQUEST, is_guard, paused_pool};

use crate::local_time;
use crate::report::format;
use crate::report::printed_command::with_working_edit;
use crate::run::cards::hops;
use crate::run::model::RunModel;
use crate::run::recorded::PauseCause;
use crate::run::unfinished::Unfinished;

/// What becomes of a change in one run. The JSON form is a public contract.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ChangeFate {
    MustBeFinished,
    Stays,
    Reverted,
}

impl ChangeFate {
    pub fn of(run: &RunModel, key: &str) -> Self {
        if Unfinished::of(run).iter().any(|one| one.key == key) {
            return Self::MustBeFinished;
        }
        if harm_of(key).is_some_and(|harm| run.is_harm_over(harm)) {
            return Self::of_key(key).max(Self::Stays);
        }
        Self::of_key(key)
    }

    /// The same without the run's steps, and so without the outage of a migration.
    pub fn of_key(key: &str) -> Self {
        match Fate::of(key) {
            Fate::MustBeFinished(_) => Self::MustBeFinished,
            Fate::Stays => Self::Stays,
            Fate::Reverted => Self::Reverted,
        }
    }
}

/// A run's changes of one fate, under a title that is true in its state.
pub struct ChangeGroup<'a> {
    pub fate: ChangeFate,
    pub title: &'static str,
    /// Whether to show their commands. By hand, they would disturb an open run, or what must be
    /// finished first.
    pub is_for_hands: bool,
    pub changes: Vec<&'a PendingRevert>,
    /// Where the title does not hold.
    pub caveat: Option<&'static str>,
}

/// What must be finished comes first. A harm that is over and an accepted request are left out.
pub fn groups(run: &RunModel) -> Vec<ChangeGroup<'_>> {
    let state = &run.view.state;
    let mut groups = group_by(state, |key| ChangeFate::of(run, key));
    for (key, change) in &state.held {
        if harm_of(key).is_some_and(|harm| run.is_harm_over(harm)) || is_accepted(run, key) {
            for group in &mut groups {
                group.changes.retain(|it| it.text != change.text);
            }
        }
    }
    groups.retain(|group| !group.changes.is_empty());
    groups
}

/// Whether it is an open run's request for a release that the cluster has begun to install.
pub(super) fn is_accepted(run: &RunModel, key: &str) -> bool {
    if key != UPDATE_REQUEST || run.view.state.ended.is_some() {
        return false;
    }
    let request = hops(&run.view, ReleaseStage::Requested).next_back();
    request.is_some_and(|(_, release)| Some(release.version.to_string()) == run.accepted_release)
}

/// The groups of an ended run that has nothing [unfinished](Unfinished).
pub fn groups_of_ended(run: &OpenRun) -> Vec<ChangeGroup<'_>> {
    group_by(run, ChangeFate::of_key)
}

fn group_by(run: &OpenRun, fate_of: impl Fn(&str) -> ChangeFate) -> Vec<ChangeGroup<'_>> {
    let mut by_fate = BTreeMap::<_, Vec<_>>::new();
    for (key, change) in &run.held {
        by_fate.entry(fate_of(key)).or_default().push(change);
    }
    let only_ends = PauseCause::of_run(run) == Some(PauseCause::Restored { only_ends: true });
    let is_unfinished = by_fate.contains_key(&ChangeFate::MustBeFinished);
    let may_stay = run.ended.is_none() && run.held.keys().any(|key| paused_pool(key).is_some());
    let caveat = "if the run ends early, a pool whose nodes would reboot stays paused";
    let group = |(fate, changes)| ChangeGroup {
        fate,
        is_for_hands: run.ended.is_some() && (fate == ChangeFate::MustBeFinished || !is_unfinished),
        title: match fate {
            ChangeFate::MustBeFinished => "must be finished",
            ChangeFate::Stays => "changes that stay",
            ChangeFate::Reverted if run.ended.is_some() => "temporary changes (not reverted)",
            ChangeFate::Reverted if only_ends => "temporary changes (as last recorded)",
            ChangeFate::Reverted => "temporary changes (will be reverted)",
        },
        changes,
        caveat: (may_stay && fate == ChangeFate::Reverted).then_some(caveat),
    };
    by_fate.into_iter().map(group).collect()
}

/// The change without any advice.
pub fn headline(change: &PendingRevert) -> &str {
    without_command(&change.text)
}

/// The one command that reverts or finishes it by hand, if there is one.
pub fn command(change: &PendingRevert) -> Option<&str> {
    Some(split_command(&change.text).1?.1)
}

/// Describes the change: `pool infra is paused`.
pub fn describe(change: &PendingRevert) -> String {
    with_working_edit(split_command(&change.text).0) + &format::was(&change.prior)
}

/// The same with the revert command, on its own line for copying.
pub fn with_revert_command(change: &PendingRevert) -> Vec<String> {
    let mut lines = vec![describe(change)];
    if let Some((how, command)) = split_command(&change.text).1 {
        let command = with_working_edit(command);
        lines.extend([format!("  {how}:"), format!("  {command}")]);
    }
    lines
}

/// The same for a run that has ended.
pub fn not_reverted(change: &PendingRevert) -> Vec<String> {
    let mut lines = with_revert_command(change);
    lines[0].insert_str(0, "not reverted: ");
    lines
}

/// What an ended run has left, with the commands for it.
pub fn left_by(run: &RunModel) -> Vec<String> {
    let mut lines = Vec::new();
    for group in groups(run) {
        for change in group.changes {
            if group.fate == ChangeFate::MustBeFinished {
                lines.push(format!("must be finished: {}", describe(change)));
            } else if group.is_for_hands {
                lines.extend(not_reverted(change));
            } else {
                lines.push(format!("leave until then: {}", headline(change)));
            }
        }
    }
    lines.iter().map(|line| run.hints.complete(line)).collect()
}

/// For a run with paused pools or a guard, which others can change at any time.
pub fn age_of_pauses(run: &OpenRun) -> Option<String> {
    let mut keys = run.held.keys();
    keys.any(|key| paused_pool(key).is_some() || is_guard(key)).then(|| {
        let at = local_time::moment(run.last_at);
        format!("this is the journal's record of {at}; `oc get mcp` shows the pools now")
    })
}

#[cfg(test)]
mod tests {
    use windlass_engine::{Json, Timestamp};

    use super::*;

    #[test]
    fn revert_command_gets_its_own_line() {
        let check = |text: &str, prior: &serde_json::Value, expect: &[&str]| {
            let since = Timestamp::from_micros(0);
            let change =
                PendingRevert { text: text.to_owned(), prior: Json::of(prior).unwrap(), since };
            assert_eq!(with_revert_command(&change), expect);
        };
        let patch = "oc patch mcp/infra -p '{\"spec\":{\"paused\":false}}'";
        check(
            &format!(
                "pool infra is paused. To unpause it by hand, which reboots its nodes: {patch}"
            ),
            &false.into(),
            &[
                "pool infra is paused",
                "  To unpause it by hand, which reboots its nodes:",
                &format!("  {patch}"),
            ],
        );
        check(
            &format!("pool infra is paused; by hand: {patch}"),
            &"no".into(),
            &["pool infra is paused (was \"no\")", "  by hand:", &format!("  {patch}")],
        );
        let unfinished = "the migration is not finished. To continue: windlass resume. Removing \
             it would reboot every node";
        check(unfinished, &serde_json::Value::Null, &[unfinished]);
        let adopt = "windlass adopt-procedure ovn-to-sdn";
        check(
            &format!("pool a is paused. To continue: {adopt}"),
            &false.into(),
            &["pool a is paused", "  To continue:", &format!("  {adopt}")],
        );
        check("something is changed", &serde_json::Value::Null, &["something is changed"]);
    }
}
