//! Chooses among the offered updates. Pure.

use semver::Version;
use windlass_common::release::{Minor, Release};
use windlass_common::text::list;
use windlass_engine::ActivityError;

use super::offers::{AvailableUpdates, Offer};
use super::{Risk, Wanted};

/// Maximum alternative releases listed in an error.
const MAX_LISTED: usize = 3;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Choice {
    pub(super) release: Release,
    pub(super) risks: Vec<Risk>,
    pub(super) notes: Vec<String>,
}

/// Finds the requested release, or explains why it is forbidden or unavailable.
pub(super) fn choose(
    from: &Release,
    wanted: &Wanted,
    market: &AvailableUpdates,
    accepted: &[String],
) -> Result<Choice, ActivityError> {
    let offers = with_accepted(market, accepted);
    match wanted {
        Wanted::Newest | Wanted::NewestPatch => newest(from, wanted, market, offers, accepted),
        Wanted::Version(version) => {
            refuse_direction(from, version)?;
            let Some(offer) = offers.iter().find(|offer| offer.release.version == *version) else {
                return Err(not_offered(from, &version.to_string(), Some(version), market));
            };
            settle(from, offer.clone(), accepted)
        }
        Wanted::Digest(image) => by_digest(from, image, market, &offers, accepted),
        Wanted::Current => choose(from, &Wanted::Version(from.version.clone()), market, accepted),
    }
}

/// The offers with accepted risks marked, newest first.
fn with_accepted(market: &AvailableUpdates, accepted: &[String]) -> Vec<Offer> {
    let mut offers = market.offers.clone();
    offers
        .iter_mut()
        .flat_map(|offer| &mut offer.risks)
        .for_each(|risk| risk.accepted = accepted.contains(&risk.name));
    offers.sort_by(|a, b| b.release.version.cmp(&a.release.version));
    offers
}

fn newest(
    from: &Release,
    wanted: &Wanted,
    market: &AvailableUpdates,
    offers: Vec<Offer>,
    accepted: &[String],
) -> Result<Choice, ActivityError> {
    if market.unread.is_some() {
        return Err(no_list(market));
    }
    refuse_unknown_risks(
        accepted,
        offers.iter().flat_map(|offer| &offer.risks),
        "any update on offer",
    )?;
    let near = |offer: &Offer| refuse_direction(from, &offer.release.version).is_ok();
    let mut offers: Vec<Offer> = offers.into_iter().filter(near).collect();
    let mut update = "update";
    if *wanted == Wanted::NewestPatch {
        offers.retain(|offer| Minor::of(&offer.release.version) == Minor::of(&from.version));
        update = "patch update";
    }
    let clean = |offer: &Offer| !offer.risks.iter().any(Risk::blocks);
    let Some(chosen) = offers.iter().position(clean).or_else(|| (!offers.is_empty()).then_some(0))
    else {
        let message = format!(
            "no {update} is offered from {} by {}; wait until there is one, or choose another \
             channel",
            from.title(),
            market.source
        );
        return Err(ActivityError::permanent("no-update", message));
    };
    let mut choice = settle(from, offers[chosen].clone(), &[])?;
    choice.notes.extend(offers[..chosen].iter().map(|offer| {
        let open: Vec<&str> = offer
            .risks
            .iter()
            .filter(|risk| risk.blocks())
            .map(|risk| risk.name.as_str())
            .collect();
        format!(
            "{} is newer, but has risks that were not accepted ({})",
            offer.release.version,
            open.join(", ")
        )
    }));
    Ok(choice)
}

fn by_digest(
    from: &Release,
    image: &str,
    market: &AvailableUpdates,
    offers: &[Offer],
    accepted: &[String],
) -> Result<Choice, ActivityError> {
    check_pullspec(image).map_err(|error| ActivityError::permanent("not-a-digest", error))?;
    let asked = Release::unnamed(image);
    if asked.digest() == from.digest() {
        return Err(already_there(from));
    }
    // A mirror has the same digest under another name; request the image as the user wrote it.
    if let Some(offer) = offers.iter().find(|offer| offer.release.digest() == asked.digest()) {
        refuse_direction(from, &offer.release.version)?;
        let release = Release { version: offer.release.version.clone(), image: image.to_owned() };
        return settle(from, Offer { release, risks: offer.risks.clone() }, accepted);
    }
    if let Some(known) =
        market.unreachable.iter().find(|release| release.digest() == asked.digest())
    {
        refuse_direction(from, &known.version)?;
        return Err(not_offered(
            from,
            &format!("{} ({})", known.version, asked.digest()),
            Some(&known.version),
            market,
        ));
    }
    refuse_unknown_risks(accepted, [].into_iter(), asked.digest())?;
    let why = market
        .unread
        .as_deref()
        .map_or_else(|| format!("it is not in {}", market.source), str::to_owned);
    let note = format!(
        "the version of {} is unknown ({why}): the cluster itself checks signature, version and \
         direction when it accepts the image",
        asked.digest()
    );
    Ok(Choice { release: asked, risks: Vec::new(), notes: vec![note] })
}

/// Rejects unaccepted risks, and notes anything unusual.
fn settle(from: &Release, offer: Offer, accepted: &[String]) -> Result<Choice, ActivityError> {
    let Offer { release, risks } = offer;
    refuse_unknown_risks(accepted, risks.iter(), &release.version.to_string())?;
    let open: Vec<&Risk> = risks.iter().filter(|risk| risk.blocks()).collect();
    if !open.is_empty() {
        let lines: Vec<String> = open.iter().map(ToString::to_string).collect();
        let flags: Vec<String> =
            open.iter().map(|risk| format!("--accept-risk {}", risk.name)).collect();
        let message = format!(
            "{} has risks that were not accepted:\n{}\nchoose another release, or accept them by \
             name: {}",
            release.version,
            lines.join("\n"),
            flags.join(" ")
        );
        return Err(ActivityError::permanent("risk-not-accepted", message));
    }
    let mut notes = Vec::new();
    let here = Minor::of(&from.version);
    let there = Minor::of(&release.version);
    if here != there {
        notes.push(format!("this is a minor update, {here} to {there}: it can't be rolled back"));
    }
    let overruled = risks
        .iter()
        .filter(|risk| risk.accepted && risk.state != windlass_cluster::views::Status::True);
    notes.extend(overruled.map(|risk| format!("accepted by name: {risk}")));
    Ok(Choice { release, risks, notes })
}

fn refuse_direction(from: &Release, to: &Version) -> Result<(), ActivityError> {
    let here = Minor::of(&from.version);
    let there = Minor::of(to);
    if *to == from.version {
        return Err(already_there(from));
    }
    if *to < from.version {
        let message = format!(
            "{to} is older than {}, and clusters can't be downgraded; choose a newer release",
            from.version
        );
        return Err(ActivityError::permanent("downgrade", message));
    }
    if there > here.next() {
        let message = format!(
            "{to} is more than one minor release above {}; update to {} first, or use eus-update \
             for two",
            from.version,
            here.next()
        );
        return Err(ActivityError::permanent("giant-hop", message));
    }
    Ok(())
}

fn already_there(from: &Release) -> ActivityError {
    ActivityError::permanent(
        "already-there",
        format!("the cluster is already at {}; there is nothing to do", from.title()),
    )
}

fn no_list(market: &AvailableUpdates) -> ActivityError {
    let message = format!(
        "no list of updates could be read: {}, or give the release by digest with --to-image",
        market.refusal
    );
    ActivityError::permanent("no-list", message)
}

fn not_offered(
    from: &Release,
    asked: &str,
    version: Option<&Version>,
    market: &AvailableUpdates,
) -> ActivityError {
    if market.unread.is_some() {
        return no_list(market);
    }
    let close = close_ones(market, version);
    let known = market.unreachable.iter().any(|release| Some(&release.version) == version);
    let known =
        if known { "; it is in the channel, but there is no update path to it" } else { "" };
    let advice = if market.offers.is_empty() {
        "wait until it is, or choose another channel with --channel"
    } else {
        "choose one of these"
    };
    let message = format!(
        "{asked} is not offered from {} by {}{known} (offered: {close}); {advice}",
        from.title(),
        market.source
    );
    ActivityError::permanent("not-offered", message)
}

/// The offers that are nearest to a version.
fn close_ones(market: &AvailableUpdates, version: Option<&Version>) -> String {
    let distance = |offer: &&Offer| {
        version.map_or((0, 0), |wanted| {
            let near = &offer.release.version;
            (Minor::of(near).distance(Minor::of(wanted)), near.patch.abs_diff(wanted.patch))
        })
    };
    let mut offers: Vec<&Offer> = market.offers.iter().collect();
    offers.sort_by_key(distance);
    let named: Vec<String> = offers.iter().map(|offer| offer.release.version.to_string()).collect();
    if named.is_empty() {
        return "none".to_owned();
    }
    list::entries(&named, MAX_LISTED).join(", ")
}

/// A misspelled risk would otherwise appear to be accepted.
fn refuse_unknown_risks<'a>(
    accepted: &[String],
    known: impl Iterator<Item = &'a Risk>,
    who: &str,
) -> Result<(), ActivityError> {
    let known: std::collections::BTreeSet<&str> = known.map(|risk| risk.name.as_str()).collect();
    let Some(unknown) = accepted.iter().find(|name| !known.contains(name.as_str())) else {
        return Ok(());
    };
    let known = if known.is_empty() {
        "none".to_owned()
    } else {
        known.into_iter().collect::<Vec<_>>().join(", ")
    };
    let message = format!(
        "there is no risk {unknown:?} for {who} (risks: {known}); correct or remove that \
         --accept-risk"
    );
    Err(ActivityError::permanent("unknown-risk", message))
}

/// A tag may be moved between the plan and the update; only a digest names one image.
pub(super) fn check_pullspec(image: &str) -> Result<(), String> {
    let digest = image
        .split_once("@sha256:")
        .filter(|(repository, _)| !repository.is_empty())
        .map(|(_, digest)| digest);
    if digest.is_some_and(|digest| {
        digest.len() == 64 && digest.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
    }) {
        return Ok(());
    }
    Err(format!(
        "{image:?} is not an image with a digest; write REPOSITORY@sha256: and 64 hexadecimal \
         digits, which `oc adm release info IMAGE -o jsonpath={{.digest}}` prints"
    ))
}

#[cfg(test)]
mod tests;
