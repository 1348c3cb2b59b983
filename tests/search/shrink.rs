//! Makes a failing story as short and plain as it can be.

use super::setting::{Launch, Replica, SIMPLEST_POOLS};
use super::story::{Cue, Deed, Story, fits};

/// Tries each simplification in turn, until none is left with which the story still `fails`.
pub(super) fn shrink(mut story: Story, mut fails: impl FnMut(&Story) -> bool) -> Story {
    let mut next = 0;
    let mut has_shrunk = false;
    loop {
        match simpler(&story).into_iter().nth(next) {
            Some(candidate) if fails(&candidate) => {
                story = candidate;
                has_shrunk = true;
            }
            Some(_) => next += 1,
            None if has_shrunk => (next, has_shrunk) = (0, false),
            None => return story,
        }
    }
}

fn simpler(story: &Story) -> Vec<Story> {
    let mut all = Vec::new();
    let mut add = |applies: bool, change: &dyn Fn(&mut Story)| {
        let mut candidate = story.clone();
        change(&mut candidate);
        let is_possible = candidate.events.iter().all(|(_, deed)| fits(*deed, &candidate.setting));
        if applies && is_possible {
            all.push(candidate);
        }
    };
    for (index, (_, deed)) in story.events.iter().enumerate().rev() {
        add(true, &|it| {
            // The next deed of the same scene inherits its cue.
            let (cue, _) = it.events.remove(index);
            if let Some((next @ Cue::Unattended { .. }, _)) = it.events.get_mut(index)
                && !matches!(cue, Cue::Unattended { .. })
            {
                *next = cue;
            }
        });
        if let Deed::SayTwice(verb, cluster) = *deed {
            add(true, &|it| it.events[index].1 = Deed::Say(verb, cluster));
        }
    }
    let setting = &story.setting;
    for option in &setting.options {
        add(true, &|it| it.setting.options.retain(|one| one != option));
    }
    for hook in &setting.hooks {
        add(true, &|it| it.setting.hooks.retain(|one| one != hook));
    }
    add(setting.clusters() > 1, &|it| {
        it.setting.launch = Launch::Fleet(1);
    });
    add(setting.launch != Launch::Start, &|it| {
        it.setting.launch = Launch::Start;
    });
    add(setting.has_empty_pool, &|it| {
        it.setting.has_empty_pool = false;
    });
    add(setting.is_served, &|it| it.setting.is_served = false);
    add(setting.windows.is_some(), &|it| it.setting.windows = None);
    add(setting.pools != SIMPLEST_POOLS, &|it| {
        it.setting.pools = SIMPLEST_POOLS;
    });
    add(setting.replica != Replica::InCluster, &|it| {
        it.setting.replica = Replica::InCluster;
    });
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::search::story::{Mishap, Verb};

    #[test]
    fn only_what_a_failure_needs_is_left() {
        let needed = [Deed::Machine(Mishap::Kill), Deed::Say(Verb::Cancel, 0)];
        let mut story = Story::of(1);
        story.setting.is_served = true;
        let noise = std::mem::take(&mut story.events);
        for deed in needed {
            story.events.extend(noise.iter().filter(|(_, it)| !needed.contains(it)));
            story.events.push((Cue::Write(1), deed));
        }
        let has = |story: &Story, deed| story.events.iter().any(|(_, it)| *it == deed);
        let shrunk = shrink(story, |it| needed.iter().all(|deed| has(it, *deed)));
        assert_eq!(shrunk.events, needed.map(|deed| (Cue::Write(1), deed)));
        assert!(!shrunk.setting.is_served);
    }
}
