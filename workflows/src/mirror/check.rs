//! Checks before a disruption that a mirror registry still has the releases.

use windlass_activities::card::ClusterActivity;
use windlass_activities::openshift::mirrored::MirrorFindings;
use windlass_engine::WorkflowResult;

use crate::run::Run;

/// Asks to retry while anything is missing. A mirror that was read at `first` and can't be now may
/// be down for the nodes too, so that asks as well.
pub(crate) async fn check_again<A: ClusterActivity<Output = Option<String>>>(
    run: &Run,
    name: &str,
    find: A,
    first: &MirrorFindings,
) -> WorkflowResult<()> {
    let retry = format!("mirror-before-{name}");
    let unread = run.step(find.clone()).or_ask(&retry).await?;
    let Some(why) = unread.filter(|_| first.unread.is_none()) else {
        return Ok(());
    };
    let question = format!(
        "Go on with {name} although the mirror can't be read any more?\n{why}\nIf it is down for \
         the nodes too, they can't pull the release. Approving checks once more, and goes on even \
         without an answer. Rejecting ends the run."
    );
    // The gate `mirror-unread-STEP` opens when a mirror has stopped answering.
    run.ask(format!("mirror-unread-{name}"), question).await?;
    run.step(find).or_ask(retry).await.map(drop)
}
