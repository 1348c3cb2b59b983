//! Checks of the update path: availability, risks, signatures, reachability and compatibility.

use semver::Version;
use windlass_cluster::views::{ConditionalUpdate, Conditions as _, Status, View as _};
use windlass_common::check::FindingKey;
use windlass_common::release::Minor;

use super::{CheckFindings, CheckOutcome, Facts, Preflight};
use crate::credentials::annotation::minor_in;
use crate::credentials::state::{CredentialsMode, CredentialsState};
use crate::operator_limit::Limit;

/// Updates were retrieved and a channel leads to the target (F21). Without OCPBUGS-42880, a running
/// hop cannot be retargeted while an operator blocks minor updates (F24), so both are checked
/// before the first hop.
pub(super) fn path(facts: &Facts, plan: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    if plan.by_digest {
        found.fine("the releases are given by digest, so no update service is needed");
        return found.conclude("");
    }
    let version = &facts.version;
    let last = plan.last_hop();
    if let Some(refused) =
        version.condition("RetrievedUpdates").filter(|one| one.status == Status::False)
    {
        found.warn([format!(
            "updates can't be retrieved ({}): {}",
            refused.reason,
            refused.explanation()
        )]);
    }
    let channels = &version.status.desired.channels;
    let ending = format!("-{last}");
    let leading: Vec<&str> =
        channels.iter().map(String::as_str).filter(|channel| channel.ends_with(&ending)).collect();
    if !channels.is_empty() && leading.is_empty() && plan.releases.is_empty() {
        found.block([format!(
            "{} is not in any channel of {last}; update paths from older releases appear 45 to 90 \
             days after a new EUS release",
            version.status.desired.version
        )]);
    }
    let pinned: Vec<String> =
        plan.releases.iter().map(|release| release.version.to_string()).collect();
    if !pinned.is_empty() {
        found.fine(format!("pinned releases: {}", pinned.join(", ")));
    }
    if !leading.is_empty() {
        found.fine(format!("channels that have the target: {}", leading.join(", ")));
    } else if channels.is_empty() && pinned.is_empty() {
        let channel = &version.spec.channel;
        found.unknown(
            format!("the cluster lists no channels; the current one is {channel:?}"),
            "see `oc adm upgrade`",
        );
    }
    let remedy = if found.blocks() {
        "update to a newer patch release first, or wait until a channel of the target has yours"
    } else {
        "choose a channel that has the target with --channel, or fix the connection to the update \
         service (`oc adm upgrade`); without one, name the releases with --to-image"
    };
    found.conclude(remedy)
}

/// Each hop's release has no risks, or only risks accepted by name. One that could not be evaluated
/// (F31) counts as a risk.
pub(super) fn risks(facts: &Facts, plan: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    let conditional = &facts.version.status.conditional_updates;
    for hop in plan.minors() {
        let of_hop = |version: &str| {
            version.parse::<Version>().is_ok_and(|version| Minor::of(&version) == hop)
        };
        let pinned = plan
            .releases
            .iter()
            .find(|release| Minor::of(&release.version) == hop)
            .map(|release| release.version.to_string());
        let about: Vec<&ConditionalUpdate> = conditional
            .iter()
            .filter(|update| of_hop(&update.release.version))
            .filter(|update| pinned.as_ref().is_none_or(|pinned| update.release.version == *pinned))
            .collect();
        let free = facts.version.recommended().filter(|release| of_hop(&release.version));
        let free = free
            .filter(|release| pinned.as_ref().is_none_or(|pinned| release.version == *pinned))
            .count();
        let Some(newest) =
            about.iter().max_by_key(|update| update.release.version.parse::<Version>().ok())
        else {
            let retrieved = facts.version.says("RetrievedUpdates");
            if free > 0 {
                found.fine(format!("{hop}: no release with known risks"));
            } else if retrieved == Status::False {
                found.unknown(
                    format!("{hop}: the cluster can't retrieve updates, so it knows no risks"),
                    "the plan names those of --graph FILE; otherwise read the release notes",
                );
            } else {
                found.fine(format!(
                    "{hop}: not offered yet; the plan takes its risks from the update graph"
                ));
            }
            continue;
        };
        if free > 0 {
            found.fine(format!(
                "{hop}: releases without known risks: {free}; skipped because of risks: {}",
                about.len()
            ));
            continue;
        }
        found.judge_risks(newest, plan);
    }
    found.conclude(
        "read each risk; accept it with --accept-risk NAME, or wait for a release that fixes it",
    )
}

impl CheckFindings {
    fn judge_risks(&mut self, update: &ConditionalUpdate, plan: &Preflight) {
        let detail = update.conditions.iter().find(|condition| condition.kind == "Recommended");
        let recommended = detail.map(|condition| condition.status);
        let state = match recommended {
            Some(Status::False) => "applies",
            Some(Status::True) => "does not apply",
            Some(Status::Unknown) | None => "could not be evaluated",
        };
        for risk in &update.risks {
            let text = format!(
                "{}: risk {} {state}: {} {}",
                update.release.version, risk.name, risk.message, risk.url
            );
            let text = text.trim().to_owned();
            if recommended == Some(Status::True) {
                self.fine(text);
            } else if plan.accepted_risks.contains(&risk.name) {
                self.warn([format!("{text} (accepted)")]);
            } else {
                self.block([text]);
            }
        }
    }
}

/// OLM-installed operators are compatible with each hop (F20).
pub(super) fn installed_operators(facts: &Facts, plan: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    let hops: Vec<Minor> = plan
        .minors()
        .into_iter()
        .filter(|hop| facts.minor().is_none_or(|here| *hop > here))
        .collect();
    for operator in facts.installed.all() {
        let name = format!("{}/{}", operator.namespace_name(), operator.name());
        let Some(most) = Limit::written_on(operator) else {
            continue;
        };
        let Some(most) = minor_in(&most) else {
            found.warn([format!(
                "{name} has olm.maxOpenShiftVersion {most:?}, which is not a release"
            )]);
            continue;
        };
        match hops.iter().position(|hop| *hop > most) {
            Some(_) if plan.updates_operators => {
                found.fine(format!("{name} supports up to {most}; see the forecast"));
            }
            Some(0) => found.block([format!(
                "{name} supports up to {most}, but the first update goes to {}",
                hops[0]
            )]),
            Some(later) => {
                found.warn([format!(
                    "{name} supports up to {most}: update it before the cluster goes to {}",
                    hops[later]
                )]);
            }
            None => found.fine(format!("{name} supports up to {most}")),
        }
    }
    found.unread("installed operators", &facts.installed);
    if found.fine.is_empty() {
        found.fine(format!("{} installed, none with an upper limit", facts.installed.all().len()));
    }
    found.conclude(
        "update these operators (`oc get subscriptions.operators.coreos.com -A`); those for a later \
         release, between the updates; --operators update has the run do that",
    )
}

/// Manual credentials are prepared for each hop (F29): the annotation is a release, and every
/// secret exists. Never blocks, because the run prompts before the hop.
pub(super) fn credentials(facts: &Facts, plan: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    found.unread("cloud credentials", &facts.credentials);
    if let Some(state) = facts.credentials.seen() {
        found.fine(format!("credentials mode {}", state.mode));
        if state.mode == CredentialsMode::Manual {
            found.warn(
                state
                    .missing_secrets
                    .iter()
                    .map(|secret| format!("secret {secret} is missing, and an operator needs it")),
            );
            found.prepared(state, plan);
        }
    }
    if found.fine.is_empty() {
        found.fine("the cluster has no credentials operator");
    }
    found.conclude(
        "prepare them as described under \"Cloud credentials\" in \
         docs/update/eus-update.md; the run asks before each update that needs it, and does part \
         of the work with --credentials-commands or --credentials-manifests DIR",
    )
}

impl CheckFindings {
    /// Once prepared for a hop, the annotation must be set again for the next.
    fn prepared(&mut self, state: &CredentialsState, plan: &Preflight) {
        let minors: Vec<Minor> = plan.minors().into_iter().filter(|hop| *hop > state.at).collect();
        let Some(first) = minors.first() else { return };
        match state.upgradeable_to.as_deref().map(|to| (to, minor_in(to))) {
            None => self.warn([format!(
                "credentials are managed by hand and not marked as prepared for {first}"
            )]),
            Some((to, None)) => {
                self.warn([format!(
                    "the cluster ignores upgradeable-to {to:?}, which is not a release; write it \
                     as {first}"
                )]);
            }
            Some((to, Some(minor))) if minor < *first => {
                self.warn([format!(
                    "credentials are prepared for {to}, but the next update goes to {first}"
                )]);
            }
            Some((to, Some(_))) => self.fine(format!("prepared for {to}")),
        }
    }
}

/// Node disk space needed for a release image plus the OS image.
const DISK_GIBIBYTES: i128 = 20;

/// Nodes have room for the new images (F8).
pub(super) fn images(facts: &Facts, plan: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    for node in &facts.nodes {
        if let Some(pressure) = node.holds("DiskPressure") {
            let object = format!("node {}", node.name());
            let line = format!("{object} has disk pressure: {}", pressure.explanation());
            let key = FindingKey::new("images", object, "disk-pressure");
            let is_awaited = !facts.is_recheck && plan.has_hop(facts) && !node.is_windows();
            super::nodes::add_skipped(&mut found, key, line, is_awaited);
            found.only_on([node.name()]);
        }
        let disk = node
            .status
            .allocatable
            .get("ephemeral-storage")
            .and_then(windlass_cluster::views::Quantity::milli);
        if let Some(bytes) =
            disk.map(|milli| milli / 1000).filter(|bytes| *bytes < DISK_GIBIBYTES << 30)
        {
            found.warn([format!(
                "node {} has only {} GiB of disk for images and pods",
                node.name(),
                bytes >> 30
            )]);
        }
    }
    found.unread("signatures and mirrors", &facts.has_mirror_rules);
    if facts.nodes.len() == 1 {
        found.fine(
            "single node: pull the release's images before the window (--prepull), because \
             everything is down during the update",
        );
    }
    found.fine("no node reports disk pressure or a small disk");
    found.conclude("free disk space on these nodes")
}
