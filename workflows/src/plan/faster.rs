//! Says which option would save a window, by placing the whole run in its calendar again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use windlass_activities::openshift::estimate::{Estimated, at_once};
use windlass_activities::openshift::round::AwaitRound;
use windlass_activities::preflight::PlanFindings;
use windlass_activities::update::control_plane::AwaitControlPlane;
use windlass_activities::windows::{FindWindow, Placement};
use windlass_engine::Timestamp;
use windlass_engine::dry_run::DryRunStep;

use super::nights::Nights;
use super::oracle::Draft;
use super::predicted::{input, is};
use crate::update::HOP_WORK;
use crate::update::settings::UpdateSettings;

/// `--expect-hop` is advised in quarters of an hour.
const HOP_STEP_SECONDS: u64 = 15 * 60;

const SLOTS_RISK: &str = "leaves less spare capacity";
const HOP_RISK: &str = "a slower hop may overrun its window";

/// A higher `maxUnavailable`, by pool.
type RaisedPools<'a> = BTreeMap<&'a str, u32>;

enum TimelinePart<'a> {
    /// The wait for a window in which this step has so many seconds.
    Window(String, u64),
    Hop,
    Rounds(&'a Nights),
    Work(Duration),
}

struct RunTimeline<'a> {
    settings: &'a UpdateSettings,
    begins: Timestamp,
    parts: Vec<TimelinePart<'a>>,
}

/// At most one line for each option.
pub(super) fn advice(draft: &Draft) -> Vec<String> {
    let timeline = RunTimeline::of(draft);
    timeline.map_or_else(Vec::new, |it| it.advice(&draft.findings))
}

impl<'a> RunTimeline<'a> {
    /// `None` unless it is a run in rounds that reaches its end.
    fn of(draft: &'a Draft) -> Option<Self> {
        let settings = &draft.options.settings;
        if !settings.rounds || draft.dry_run.end.is_err() {
            return None;
        }
        let begins = draft.steps().first()?.begins;
        let mut opens = begins;
        let mut parts = Vec::new();
        for timed in draft.steps() {
            let work = timed.ends.max(opens).since(timed.begins.max(opens));
            let mut part = TimelinePart::Work(work);
            if let DryRunStep::Activity { asked, result } = &timed.what {
                let is_now = |it: &&Nights| (it.begins, it.ends) == (timed.begins, timed.ends);
                if let Some(find) = input::<FindWindow>(asked) {
                    opens = result.as_ref().ok()?.to::<Placement>().ok()?.begin_at;
                    part = TimelinePart::Window(find.step, find.need_seconds);
                } else if is::<AwaitControlPlane>(asked) {
                    part = TimelinePart::Hop;
                } else if is::<AwaitRound>(asked)
                    && let Some(nights) = draft.nights.iter().find(is_now)
                {
                    part = TimelinePart::Rounds(nights);
                }
            }
            parts.push(part);
        }
        Some(Self {
            settings,
            begins,
            parts,
        })
    }

    /// In how many windows the run works; `None` if they run out.
    fn windows(&self, raised: &RaisedPools<'_>, hop_seconds: Option<u64>) -> Option<usize> {
        let calendar = self.settings.windows.as_ref()?;
        let hop = self.settings.estimates().hop;
        let cut = hop_seconds.map_or(0, |it| hop.p90_seconds - it);
        // A plan takes half of the option as the median, but the option makes no hop faster.
        let median = hop.p50_seconds.max(hop_seconds.unwrap_or(0) / 2);
        let mut now = self.begins;
        let mut last_of_step = BTreeMap::new();
        let mut closes = BTreeSet::new();
        for part in &self.parts {
            now = match part {
                TimelinePart::Window(step, needs) => {
                    let needs = needs.saturating_sub(cut * u64::from(step.starts_with(HOP_WORK)));
                    let placement = calendar.place(now, Duration::from_secs(needs)).ok()?;
                    last_of_step.insert(step, placement.window.ends);
                    placement.begin_at
                }
                TimelinePart::Hop => now.plus(Duration::from_secs(median)),
                TimelinePart::Rounds(planned) => {
                    let mut pool = planned.pool.clone();
                    if let Some(slots) = raised.get(pool.name.as_str()) {
                        pool.max_unavailable = slots.to_string();
                    }
                    let nights = Nights::of(self.settings, pool, now, planned.has_rhel);
                    if nights.refusal.is_some() {
                        return None;
                    }
                    closes.extend(nights.windows.iter().map(|(it, _)| it.window.ends));
                    nights.ends
                }
                TimelinePart::Work(time) => now.plus(*time),
            };
        }
        closes.extend(last_of_step.into_values());
        Some(closes.len())
    }

    fn advice(&self, found: &PlanFindings) -> Vec<String> {
        let unraised = RaisedPools::new();
        let Some(planned) = self.windows(&unraised, None).filter(|it| *it > 1) else {
            return Vec::new();
        };
        let allowed = self.allowed(found);
        let is_vital = |pool: &&str| found.vital_pools.iter().any(|it| it == pool);
        let mut safe = allowed.clone();
        safe.retain(|pool, _| !is_vital(pool));
        let slots = self.lowest(planned, &safe, None);
        let hop = self.shorter_hop(planned, &unraised);
        if slots.is_none()
            && hop.is_none()
            && let Some((_, minutes)) = self.shorter_hop(planned, &safe)
            && let Some((saved, raised)) = self.lowest(planned, &safe, Some(minutes * 60))
        {
            return vec![
                format!("{} {SLOTS_RISK}; together with it,", option(&raised)),
                format!(
                    "--expect-hop {minutes}m saves {saved} of {planned} windows, but {HOP_RISK}"
                ),
            ];
        }
        let mut lines = Vec::new();
        if let Some((saved, raised)) = slots {
            let option = option(&raised);
            lines.push(format!(
                "{option} saves {saved} of {planned} windows, but {SLOTS_RISK}"
            ));
        } else if let Some((_, raised)) = self.lowest(planned, &allowed, None) {
            let vital: Vec<&str> = raised.into_keys().filter(is_vital).collect();
            let pools = vital.join(" and ");
            lines.push(format!(
                "--max-unavailable is not advised: routers or storage run in pool {pools}"
            ));
        }
        lines.extend(hop.map(|(saved, minutes)| {
            format!("--expect-hop {minutes}m saves {saved} of {planned} windows, but {HOP_RISK}")
        }));
        lines
    }

    /// What capacity and PDBs allow, where that is more than a pool has.
    fn allowed(&self, found: &PlanFindings) -> RaisedPools<'_> {
        let mut allowed = RaisedPools::new();
        for part in &self.parts {
            if let TimelinePart::Rounds(Nights { pool, .. }) = part
                && let Some(&most) = found.at_once.get(pool.name.as_str())
                && most > at_once(pool.nodes, &pool.max_unavailable)
            {
                allowed.insert(pool.name.as_str(), most);
            }
        }
        allowed
    }

    /// How many windows the `allowed` values save, if any, and the lowest values that save as many.
    fn lowest<'p>(
        &self,
        planned: usize,
        allowed: &RaisedPools<'p>,
        hop_seconds: Option<u64>,
    ) -> Option<(usize, RaisedPools<'p>)> {
        let fewest = self
            .windows(allowed, hop_seconds)
            .filter(|it| *it < planned)?;
        let is_enough = |raised: &RaisedPools<'_>| {
            self.windows(raised, hop_seconds)
                .is_some_and(|it| it <= fewest)
        };
        let mut raised = allowed.clone();
        for (&pool, &most) in allowed {
            raised.remove(pool);
            for slots in 2..=most {
                if is_enough(&raised) {
                    break;
                }
                raised.insert(pool, slots);
            }
        }
        Some((planned - fewest, raised))
    }

    /// The most windows saved, and the most minutes that do so. Those stay a third above the median.
    fn shorter_hop(&self, planned: usize, raised: &RaisedPools<'_>) -> Option<(usize, u64)> {
        let estimates = self.settings.estimates();
        if Estimated::Hop.is_given_in(&estimates.source.join("\n")) {
            return None;
        }
        let least = (estimates.hop.p50_seconds * 4 / 3).div_ceil(HOP_STEP_SECONDS);
        let steps = least..estimates.hop.p90_seconds.div_ceil(HOP_STEP_SECONDS);
        let tried = steps.filter_map(|step| {
            let seconds = step * HOP_STEP_SECONDS;
            let windows = self.windows(raised, Some(seconds))?;
            Some((planned.saturating_sub(windows), seconds / 60))
        });
        tried.max().filter(|(saved, _)| *saved > 0)
    }
}

fn option(raised: &RaisedPools<'_>) -> String {
    let values = raised.iter().map(|(pool, slots)| format!("{pool}={slots}"));
    format!("--max-unavailable {}", values.collect::<Vec<_>>().join(","))
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    /// Nights of four hours, hops of 81 minutes, and pools `a` and `b` with nodes of 18 minutes.
    fn advise(hops: u32, nodes: u32, vital: &[&str]) -> Vec<String> {
        let slot = json!({"days": ["thu"], "from": "00:00", "until": "04:00"});
        let settings = json!({"windows": {"zone": "UTC", "slots": [slot]}});
        let settings: UpdateSettings = from_value(settings).unwrap();
        let begins = Timestamp::from_micros(0);
        let pools = ["a", "b"].map(|name| {
            let pool = json!({"name": name, "paused": true, "target": "new", "rolled_out": "old",
                "nodes": nodes, "max_unavailable": "1"});
            Nights::of(&settings, from_value(pool).unwrap(), begins, false)
        });
        let window = |hop| TimelinePart::Window(format!("{HOP_WORK} {hop}"), 3 * 3600);
        let parts = (0..hops).flat_map(|hop| [window(hop), TimelinePart::Hop]);
        let timeline = RunTimeline {
            settings: &settings,
            begins,
            parts: parts
                .chain(pools.iter().map(TimelinePart::Rounds))
                .collect(),
        };
        timeline.advice(&PlanFindings {
            at_once: ["a", "b"].map(|name| (name.to_owned(), 3)).into(),
            vital_pools: vital.iter().map(ToString::to_string).collect(),
            ..PlanFindings::default()
        })
    }

    #[test]
    fn an_option_is_advised_if_it_safely_saves_a_window_of_the_whole_run() {
        let check = |lines: Vec<String>, start: &str| {
            assert!(lines.len() == 1 && lines[0].starts_with(start), "{lines:?}");
        };
        assert_eq!(advise(0, 4, &[]), [""; 0]);
        check(advise(0, 7, &[]), "--max-unavailable b=2 saves 1 of 2");
        check(advise(0, 7, &["b"]), "--max-unavailable a=2 saves 1 of 2");
        check(
            advise(0, 7, &["a", "b"]),
            "--max-unavailable is not advised",
        );
        check(advise(2, 1, &[]), "--expect-hop 150m saves 1 of 2");
        // The nodes need the second night anyway.
        assert_eq!(advise(2, 3, &["a", "b"]), [""; 0]);
        let both = advise(2, 3, &[]).join(" ");
        assert!(
            both.contains("a=2,b=3 ") && both.contains("with it, --expect-hop 150m saves 1"),
            "{both}"
        );
    }
}
