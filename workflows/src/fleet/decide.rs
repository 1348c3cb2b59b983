//! The rollout strategy, as a pure function.

use super::progress::{FleetProgress, MemberProgress, MemberState};

/// What a fleet does next. Clusters and waves go by position.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FleetDecision {
    /// The next cluster in the list may start, or another of its window group in its place.
    Start(usize),
    /// Nothing may start until a cluster that is under way has finished, or a wave has soaked.
    Wait,
    AskForWave(usize),
    AskAboutFailures,
    Finish,
}

pub fn decide(progress: &FleetProgress) -> FleetDecision {
    let FleetProgress { input, members, .. } = progress;
    let under_way = members.iter().filter(|one| one.is_under_way()).count();
    let when_idle = |decision| match under_way {
        0 => decision,
        _ => FleetDecision::Wait,
    };
    if is_stopped(progress) {
        return when_idle(FleetDecision::AskAboutFailures);
    }
    let is_pending = |one: &MemberProgress| one.state == MemberState::Pending;
    let next = members.iter().position(is_pending);
    let wave = next.map_or(input.waves.len(), |next| members[next].wave);
    let is_in_earlier_wave = |one: &MemberProgress| one.wave < wave && one.is_unsettled();
    if members.iter().any(is_in_earlier_wave) {
        return FleetDecision::Wait;
    }
    let Some(next) = next else {
        return FleetDecision::Finish;
    };
    if input.strategy.approve_waves && wave > 0 && !progress.approved_waves.contains(&wave) {
        return when_idle(FleetDecision::AskForWave(wave));
    }
    let going_on = members.iter().filter(|one| one.keeps_place());
    if under_way + going_on.count() >= input.max_concurrency(Some(&input.waves[wave])) {
        when_idle(FleetDecision::AskAboutFailures)
    } else if under_way < input.at_once(&input.waves[wave], progress.failures_against(wave)) {
        FleetDecision::Start(next)
    } else {
        FleetDecision::Wait
    }
}

/// Whether a canary cluster has failed, or more clusters than `maxFailures` allows.
pub fn is_stopped(progress: &FleetProgress) -> bool {
    progress.is_stopped()
}

/// The pending clusters among which the windows choose, if `first` is the next in the list.
pub(super) fn rivals(progress: &FleetProgress, first: usize) -> Vec<usize> {
    let planned = progress.input.members().map(|(_, one)| one.window_group);
    let groups: Vec<Option<usize>> = planned.collect();
    if groups[first].is_none() {
        return vec![first];
    }
    let is_rival = |index: &usize| {
        let member = &progress.members[*index];
        member.state == MemberState::Pending
            && member.wave == progress.members[first].wave
            && groups[*index] == groups[first]
    };
    (first..groups.len()).filter(is_rival).collect()
}

/// Whether an overdue run is open in a wave before that of the next cluster.
pub(super) fn is_wave_held(progress: &FleetProgress) -> bool {
    let mut members = progress.members.iter();
    let next = members.find(|one| one.state == MemberState::Pending);
    next.is_some_and(|next| failures(progress).any(|one| one.wave < next.wave && one.keeps_place()))
}

pub(super) fn failures(progress: &FleetProgress) -> impl Iterator<Item = &MemberProgress> {
    let members = progress.members.iter();
    members.filter(|one| one.is_counted_failure())
}
