//! What the earlier steps of a run tell about the next one.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use windlass_activities::check::AcceptedFindings;
use windlass_activities::network::NetworkPlugin;
use windlass_activities::network::check::CheckMigration;
use windlass_activities::network::prepared::CheckPrepared;
use windlass_activities::network::reboot::{Boots, ReadBoots};
use windlass_activities::network::switch::SwitchPlugin;
use windlass_activities::openshift::channel::AwaitUpdatesRetrieved;
use windlass_activities::openshift::round::AwaitRound;
use windlass_activities::openshift::verify::FinalVerification;
use windlass_activities::ovn_central::check::{CentralReport, CheckCentral};
use windlass_activities::ovn_central::kick::KickServer;
use windlass_activities::ovn_central::label::LabelNode;
use windlass_activities::ovn_central::members::AwaitMembers;
use windlass_activities::release::Release;
use windlass_activities::update::control_plane::AwaitControlPlane;
use windlass_activities::update::path::ResolvePath;
use windlass_activities::update::target::ResolveTarget;
use windlass_activities::update::waiting_change::WaitingChange;
use windlass_activities::windows::{FindWindow, Window};
use windlass_engine::Timestamp;
use windlass_workflows::plan::Draft;

use super::call::ActivityUse;
use super::text::sh;

/// The nights after the planned end, for work that takes longer.
const SPARE_NIGHTS: usize = 7;

pub(super) struct KnownSoFar<'a> {
    pub(super) draft: &'a Draft,
    pub(super) accepted: AcceptedFindings,
    pub(super) nights: Vec<Window>,
    /// When the last step that needs a window is placed, and how long it needs.
    placed_at: Timestamp,
    pub(super) needs: Duration,
    /// That of the control plane, in an update.
    pub(super) release: Option<Release>,
    pub(super) hops_done: usize,
    /// What `--to current` rolls.
    pub(super) changes: Vec<WaitingChange>,
    /// Whether the releases come from a channel.
    pub(super) has_offers: bool,
    pub(super) has_rounds: bool,
    /// Whether it is the offline migration from OpenShift SDN, from its start.
    pub(super) leaves_sdn: bool,
    /// The boot IDs that the run itself has seen before the switch.
    pub(super) prepared_boots: BTreeSet<String>,
    /// Each reading of the boot IDs, and its time.
    pub(super) boots: Vec<(Boots, Timestamp)>,
    pub(super) central: Option<CentralReport>,
    /// The members of ovn-central, once the run has changed them.
    pub(super) members: Option<Vec<IpAddr>>,
    /// How many writes take members out of ovn-central, up to and including this step.
    pub(super) removals: usize,
}

impl<'a> KnownSoFar<'a> {
    pub(super) fn at_start(draft: &'a Draft) -> Self {
        Self {
            draft,
            accepted: draft.preflight.accepted_findings(),
            nights: nights(draft),
            placed_at: Timestamp::default(),
            needs: draft.hop_needs(),
            release: None,
            hops_done: 0,
            changes: Vec::new(),
            has_offers: false,
            has_rounds: false,
            leaves_sdn: false,
            prepared_boots: BTreeSet::new(),
            boots: Vec::new(),
            central: None,
            members: None,
            removals: 0,
        }
    }

    pub(super) fn learn(&mut self, call: &ActivityUse<'_>) {
        if let Some(find) = call.input::<FindWindow>() {
            self.needs = Duration::from_secs(find.need_seconds);
            self.placed_at = call.output::<FindWindow>().map_or(call.ends, |it| it.begin_at);
        } else if let Some(path) = call.output::<ResolvePath>() {
            self.release = Some(path.from);
        } else if let Some(target) = call.output::<ResolveTarget>() {
            self.release = Some(target.from);
            self.changes = target.changes.unwrap_or_default();
        } else if let Some(updated) = call.output::<AwaitControlPlane>() {
            self.release = Some(updated.release);
            self.hops_done += 1;
        } else if call.is::<AwaitUpdatesRetrieved>() {
            self.has_offers = true;
        } else if let Some(FinalVerification { accepted, .. }) = call.input() {
            // The rest of an open run has no preflight.
            self.accepted.extend(accepted);
        } else if call.is::<AwaitRound>() {
            self.has_rounds = true;
        } else if let Some(check) = call.input::<CheckMigration>() {
            self.leaves_sdn =
                check.from == NetworkPlugin::OpenShiftSdn && !check.live && !check.adopt;
        } else if let Some(prepared) = call.output::<CheckPrepared>() {
            self.prepared_boots = prepared.boot_ids;
        } else if call.output::<SwitchPlugin>().is_some_and(|it| it.already) {
            self.prepared_boots.clear();
        } else if let Some(boots) = call.output::<ReadBoots>() {
            self.boots.push((boots, call.ends));
        } else if let Some(report) = call.output::<CheckCentral>() {
            self.central.get_or_insert(report);
        } else if let Some(wait) = call.input::<AwaitMembers>() {
            self.members = Some(wait.members);
        } else if call.is::<KickServer>() || call.input::<LabelNode>().is_some_and(|it| !it.central)
        {
            self.removals += 1;
        }
    }

    /// The number of the night that is open then, or comes next.
    pub(super) fn night_at(&self, at: Timestamp) -> usize {
        1 + self.nights.iter().take_while(|it| it.ends <= at).count()
    }

    /// A call of a shell function that takes the step's night, and the time that it needs.
    pub(super) fn in_night(&self, function: &str, needs: Duration) -> String {
        let night = self.night_at(self.placed_at);
        format!("{function} {night} {}", needs.as_secs())
    }

    /// The lines right before a disruption: the shell function that waits for its time, and its
    /// checks. Those take time too, so the window and the stops are read once more after them.
    pub(super) fn before_disruption(
        &self,
        wait: &str,
        needs: Duration,
        checks: impl IntoIterator<Item = String>,
    ) -> Vec<String> {
        let mut lines = vec![sh!("while true; do")];
        lines.push(format!("  {}", self.in_night(wait, needs)));
        lines.extend(checks.into_iter().map(|check| format!("  {check}")));
        lines.push(format!("  {} && break", self.in_night("may_begin", needs)));
        lines.push(sh!("done"));
        lines
    }

    pub(super) fn when(&self, at: Timestamp) -> String {
        let Some(calendar) = &self.draft.options.windows else {
            return "any time".to_owned();
        };
        let night = self.night_at(at);
        match self.nights.get(night - 1) {
            Some(window) if window.begins <= at => {
                format!("night {night}, at about {}", calendar.local_text(at))
            }
            Some(window) => {
                let opens = calendar.local_text(window.begins);
                format!("before night {night}, which begins {opens}")
            }
            None => "after the last night".to_owned(),
        }
    }
}

fn nights(draft: &Draft) -> Vec<Window> {
    let mut nights = Vec::new();
    let steps = draft.steps();
    let (Some(calendar), Some(first), Some(last)) =
        (&draft.options.windows, steps.first(), steps.last())
    else {
        return nights;
    };
    let mut from = first.begins;
    let mut spare = 0;
    while spare < SPARE_NIGHTS
        && let Ok(window) = calendar.first_from(from)
        && window.ends > from
    {
        if from > last.ends {
            spare += 1;
        }
        nights.push(window);
        from = window.ends;
    }
    nights
}
