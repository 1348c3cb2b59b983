//! What an update asks of a mirror registry: before its first change, and before each disruption.

use windlass_activities::openshift::admin_ack::AdminGate;
use windlass_activities::openshift::mirrored::{FindMirrored, FindPruned, MirrorFindings};
use windlass_activities::preflight::AcceptChecks as _;
use windlass_activities::release::Release;
use windlass_activities::update::path::Hop;
use windlass_engine::{WorkflowError, WorkflowResult};

use super::settings::UpdateSettings;
use super::steps::PreflightOutcome;
use crate::mirror::check_again;
use crate::run::Run;

/// The mirror registry of an update. For a cluster without one, no method does anything.
pub(crate) struct Mirror<'a> {
    run: &'a Run,
    settings: &'a UpdateSettings,
    hops: &'a [Hop],
    /// What the mirror had at the start, if it was asked.
    pub(super) found: Option<MirrorFindings>,
}

impl<'a> Mirror<'a> {
    /// Fails if the cluster could not verify or fetch one of the pinned releases.
    pub(crate) async fn check(
        run: &'a Run,
        settings: &'a UpdateSettings,
        hops: &'a [Hop],
        preflight: &PreflightOutcome,
    ) -> WorkflowResult<Self> {
        let mut mirror = Self { run, settings, hops, found: None };
        if preflight.asks_mirror {
            let found = run.step(FindMirrored::of(hops, &settings.registry)).await?;
            let report = found.findings.report(&settings.accepted_checks);
            report
                .refuse_blocked()
                .map_err(|error| WorkflowError::Failed(format!("preflight: {error}")))?;
            mirror.found = Some(found);
        }
        Ok(mirror)
    }

    /// Before the step `name`: a hop to this release, with those that follow it, or else a pool.
    pub(super) async fn check_before(
        &self,
        name: &str,
        next: Option<&Release>,
    ) -> WorkflowResult<()> {
        let Some(first) = self.found.as_ref().filter(|it| it.is_mirrored) else {
            return Ok(());
        };
        let mut find = FindMirrored::of(self.hops, &self.settings.registry);
        find.releases.retain(|later| next.is_some_and(|it| later.version > it.version));
        // Each is asked for before its own hop.
        find.unpinned.clear();
        find.releases.splice(..0, next.cloned());
        let again = FindPruned { find, accepted: self.settings.accepted_checks.clone() };
        check_again(self.run, name, again, first).await
    }
}

/// The acknowledgements as they are shown, with what is known of the one about sigstore.
/// upstream: sigstore-gate
pub(super) fn with_evidence(gates: &[AdminGate], found: Option<&MirrorFindings>) -> Vec<AdminGate> {
    let mut gates = gates.to_vec();
    let Some(found) = found else { return gates };
    let evidence = match &found.unread {
        Some(why) => format!("windlass could not check this: {why}"),
        None if !found.is_mirrored => "Checked: no mirror rule covers the releases".to_owned(),
        None => format!("Checked: {}", found.sigstore.join("; ")),
    };
    for gate in gates.iter_mut().filter(|it| it.key.contains("-sigstore-")) {
        gate.text = format!("{}\n  {evidence}.", gate.text);
    }
    gates
}
