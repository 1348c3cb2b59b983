//! An update's release and channel last. A GitOps tool that a hook has frozen would write the old
//! ones back, and the cluster would reboot into the old release. So the freeze ends only when a
//! person has committed the new ones.
//!
//! Nothing says which hook is the freeze: it may be any that lasts for the whole run.

use std::time::Duration;

use windlass_activities::release::Release;
use windlass_activities::update::gitops::{FindVersionManager, ManagedVersion};
use windlass_engine::{WorkflowError, WorkflowResult};

use super::settings::UpdateSettings;
use crate::operators::Operators;
use crate::patch::Patch;
use crate::run::{Rank, Reverted, Run};
use crate::steps::pools::is_guarded;

const FREEZE: &str = "gitops-freeze";

/// Argo CD syncs to the commit that it has cached, for three minutes.
const CACHED_COMMIT: Duration = Duration::from_mins(4);

/// If the run ends early, the freeze stays unless the cluster is still at the release that it came
/// `from`. That is `None` until it is known. After an earlier run, Git may have an older one still.
pub(crate) fn keep_freeze_after_hops(run: &Run, settings: &UpdateSettings, from: Option<&Release>) {
    let continues_earlier_run = !settings.left_paused.is_empty();
    let has_hooks = run.has_hooks_to_undo_at_end();
    let may_have_guard = settings.guards_cluster && accepts_reconcilers(settings);
    if !(has_hooks || may_have_guard) || from.is_none() && !continues_earlier_run {
        return;
    }
    let in_git = match from {
        Some(from) if !continues_earlier_run => Some(from.image.clone()),
        Some(_) | None => None,
    };
    run.on_end(FREEZE, Rank::Freeze, move |run| async move {
        if !run.patched_onward(Patch::FreezeOutlastsHops) {
            return Ok(Reverted::Done);
        }
        let why = match run.step(FindVersionManager {}).await {
            Ok(Some(found)) if in_git.as_ref() != Some(&found.release.image) => format!(
                "{}. Commit {} first, or the cluster may go back to its old release",
                found.evidence,
                lasting_changes(&found).join(" and ")
            ),
            Ok(_) => return Ok(Reverted::Done),
            Err(WorkflowError::Cancelled) => return Err(WorkflowError::Cancelled),
            Err(error) => format!("a GitOps tool may manage the ClusterVersion ({error})"),
        };
        if has_hooks {
            run.leave_hooks_of_run(why);
        } else {
            run.note(format!("Keep the GitOps tool from syncing: {why}."));
        }
        Ok(Reverted::Done)
    });
}

/// The guard may be all that keeps a tool from writing the old release back.
pub(super) fn is_guard_a_freeze(run: &Run, settings: &UpdateSettings) -> bool {
    settings.guards_cluster && accepts_reconcilers(settings) && is_guarded(run)
}

/// Opens a gate before a freeze ends, if a GitOps tool manages the ClusterVersion. Returns the
/// lasting changes to it, for the run's result.
pub(crate) async fn confirm_commit(
    run: &Run,
    settings: &UpdateSettings,
    operators: &Operators<'_>,
) -> WorkflowResult<Vec<String>> {
    let is_frozen = run.has_hooks_to_undo_at_end() || is_guard_a_freeze(run, settings);
    let may_be_managed = is_frozen || accepts_reconcilers(settings);
    let mut found = None;
    if may_be_managed && run.patched_onward(Patch::FreezeOutlastsHops) {
        let find = run.step(FindVersionManager {});
        found = find.or_ask("commit-version").await?;
    }
    let changes = found.as_ref().map_or_default(lasting_changes);
    if let (Some(found), true) = (&found, is_frozen) {
        let others = operators.follow_up().into_iter();
        let others: String = others.map(|line| line + "\n").collect();
        let question = format!(
            "Commit this version and channel first:\n- {}\nWhy: {}. Approving ends the run's \
             hooks and admission policies. If the tool still has the old release, it then writes \
             that back, and every node may reboot into it.\n{others}Approve once the tool can \
             fetch these values from Git, or Git has neither field. Rejecting ends the run; only \
             its hooks stay in force.",
            changes.join("\n- "),
            found.evidence
        );
        // The gate `commit-version` opens when a GitOps tool is about to manage the ClusterVersion again.
        run.ask_with_news("commit-version", question, &changes).await?;
        if settings.guards_cluster {
            run.sleep(CACHED_COMMIT).because("the GitOps tool to see the commit").await?;
        }
    }
    run.settle(FREEZE);
    if is_guard_a_freeze(run, settings) {
        run.revert(Rank::Guard).await?;
    }
    let line =
        |change| format!("If git manages it, commit this, or the next sync undoes it: {change}");
    Ok(changes.into_iter().map(line).collect())
}

fn accepts_reconcilers(settings: &UpdateSettings) -> bool {
    settings.accepted_checks.iter().any(|one| one.check == "reconcilers")
}

fn lasting_changes(found: &ManagedVersion) -> Vec<String> {
    let ManagedVersion { release, channel, .. } = found;
    let mut changes =
        vec![format!("clusterversion spec.desiredUpdate: {} ({})", release.version, release.image)];
    if !channel.is_empty() {
        changes.push(format!("clusterversion spec.channel: {channel}"));
    }
    changes
}
