//! The summary shown before approval: cluster, target, impact and schedule.

use std::time::Duration;

use windlass_activities::parse;
use windlass_activities::release::Minor;
use windlass_activities::windows::{Blackout, Calendar, RecurringWindow};
use windlass_workflows::Plan;
use windlass_workflows::plan::Outline;

use crate::report::forecast::ends_about;
use crate::report::format::{self, PushLine as _};
use crate::report::printable::{GUTTER, LONGEST};

/// `eus-update of cluster harbour-k8l84 from 4.16.21 to 4.18.5`
pub fn title(plan: &Plan, outline: &Outline) -> String {
    if plan.cluster == windlass_cluster::Cluster::NONE {
        return format!("{} on this machine, without a cluster", plan.workflow);
    }
    let cluster = outline.cluster_name.as_ref().unwrap_or(&plan.cluster);
    if let Some(hosted) = &outline.hosted_cluster {
        let path = outline.from.iter().zip(outline.updates.last());
        let path = path.map(|(from, to)| format!(" from {from} to {to}")).next();
        let path = path.unwrap_or_default();
        return format!("{} of {hosted}{path}, on cluster {cluster}", plan.workflow);
    }
    match (&outline.from, outline.updates.last()) {
        (Some(from), Some(to)) => {
            format!("{} of cluster {cluster} from {from} to {to}", plan.workflow)
        }
        (Some(from), None) => format!("{} of cluster {cluster} at {from}", plan.workflow),
        (None, _) => format!("{} on cluster {cluster}", plan.workflow),
    }
}

/// `1 minor update (4.16 to 4.17)`. A release that is known only by its digest may be of any kind.
fn updates(outline: &Outline) -> Option<String> {
    let minor = |text: &String| match parse::version(text) {
        Ok(version) => Some(Minor::of(&version)),
        Err(_) => parse::minor(text).ok(),
    };
    let to = minor(outline.updates.last()?);
    let count = outline.updates.len();
    Some(match outline.from.as_ref().and_then(minor).zip(to) {
        Some((from, to)) if from < to => {
            format!("{} ({from} to {to})", format::count(count, "minor update"))
        }
        Some((from, to)) if from == to => format::count(count, "patch update"),
        Some(_) | None => format::count(count, "update"),
    })
}

/// `1 patch update, 9 nodes reboot, 3 approvals, about 3 h (P90 7 h)`, and a line on the windows.
pub fn summary(outline: &Outline) -> String {
    let updates = updates(outline);
    let nodes = match outline.nodes_rebooted {
        0 if outline.drains_every_node => "every node drains and may reboot".to_owned(),
        0 => "no node reboots".to_owned(),
        1 => "1 node reboots".to_owned(),
        nodes => format!("{nodes} nodes reboot"),
    } + outline.changes.caveat;
    let approvals = if outline.approvals == 0 {
        "no approvals".to_owned()
    } else {
        format::count(outline.approvals, "approval")
    };
    let time =
        format!("about {} (P90 {})", rounded(outline.p50_seconds), rounded(outline.p90_seconds));
    let work = updates.into_iter().chain([nodes, approvals, time]);
    let work = work.collect::<Vec<_>>().join(", ");
    let Some(ends) = outline.ends.filter(|_| outline.windows > 0) else {
        return work;
    };
    let windows = format::count(usize::try_from(outline.windows).unwrap_or(usize::MAX), "window");
    let paused = match outline.paused_seconds {
        0 => String::new(),
        seconds => format!(", pools paused for {}", rounded(seconds)),
    };
    let overrun = match outline.overrun_seconds {
        0 => String::new(),
        seconds => format!(" and about {} after the close", rounded(seconds)),
    };
    let ends = ends_about(ends);
    format!("{work}\n{windows}{overrun}, {ends}{paused}")
}

/// The parsed calendar: its windows and blackouts.
pub fn calendar(calendar: &Calendar) -> Vec<(&'static str, String)> {
    let weekly = calendar.slots.iter().map(slot);
    let once = calendar.once.iter().map(|once| {
        let [from, until] = [&once.from, &once.until].map(|at| at.0.format("%a %Y-%m-%d %H:%M"));
        format!("{from} to {until}")
    });
    let windows =
        weekly.chain(once).map(|window| ("window", format!("{window} {}", calendar.zone)));
    windows.chain(calendar.blackouts.iter().map(|closed| ("no work", blackout(closed)))).collect()
}

fn slot(slot: &RecurringWindow) -> String {
    match slot {
        RecurringWindow::Weekly { days, from, until, only } => {
            let days: Vec<String> = days.iter().map(|day| day.0.to_string()).collect();
            let days = if days.len() == 7 { "daily".to_owned() } else { days.join(", ") };
            format!("{} {from} to {until}", only.describe(&days))
        }
        RecurringWindow::Cron { cron, length } => {
            format!("cron {} for {}", cron.as_str(), format::duration(*length))
        }
    }
}

fn blackout(closed: &Blackout) -> String {
    let days = closed.days("%a %Y-%m-%d");
    if closed.reason.is_empty() { days } else { format!("{days} ({})", closed.reason) }
}

/// Shown just above the prompt, since the plan may have scrolled away.
pub fn text(plan: &Plan, outline: &Outline) -> String {
    let mut text = String::new();
    text.line(title(plan, outline));
    for line in summary(outline).lines() {
        text.line(line);
    }
    for (label, entry) in plan.calendar.iter().flat_map(calendar) {
        text.line(format!("{label}: {entry}"));
    }
    if !plan.local.is_empty() {
        text.line("on this machine:");
        text.push_str(&local(&plan.local));
    }
    text
}

/// A run's local effects. Never truncated: the end of a long command could hide anything.
pub fn local(uses: &[String]) -> String {
    let mut text = String::new();
    for line in uses {
        let letters: Vec<char> = line.chars().collect();
        // An escaped character expands to at most ten.
        for (number, part) in letters.chunks(LONGEST / 16).enumerate() {
            let part = String::from_iter(part).replace('\n', "\\n");
            text.line(format!("  {}{part}", if number == 0 { "" } else { GUTTER }));
        }
    }
    text
}

/// An estimate in one unit, since it is no more exact than that: `81 min`, `3 h`, `32 h`, `5 d`.
pub fn rounded(seconds: u64) -> String {
    match seconds {
        0..5_400 => format!("{} min", seconds.div_ceil(60).max(1)),
        5_400..172_800 => format!("{} h", (seconds + 1_800) / 3_600),
        172_800.. => format::duration(Duration::from_secs((seconds + 43_200) / 86_400 * 86_400)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_estimate_has_one_unit() {
        let check = |seconds: u64, expect: &str| assert_eq!(rounded(seconds), expect, "{seconds}");
        check(0, "1 min");
        check(81 * 60, "81 min");
        check(197 * 60, "3 h");
        check(32 * 3600 + 60, "32 h");
        check(5 * 86_400 + 3600, "5 d");
    }

    #[test]
    fn the_summary_says_whether_a_minor_release_is_crossed() {
        for (to, expect) in [
            ("4.16.25", "1 patch update"),
            ("4.17.9", "1 minor update (4.16 to 4.17)"),
            ("sha256:0123", "1 update"),
        ] {
            let outline = Outline {
                from: Some("4.16.21".to_owned()),
                updates: vec![to.to_owned()],
                ..Outline::default()
            };
            assert_eq!(updates(&outline).unwrap(), expect);
        }
    }

    #[test]
    fn summary_counts_the_planned_work() {
        let updates = vec!["4.17.11".to_owned(), "4.18.5".to_owned()];
        let long = Outline {
            updates,
            nodes_rebooted: 9,
            approvals: 3,
            p50_seconds: 11_820,
            p90_seconds: 115_200,
            ..Outline::default()
        };
        assert_eq!(summary(&long), "2 updates, 9 nodes reboot, 3 approvals, about 3 h (P90 32 h)");
        let short = Outline {
            nodes_rebooted: 1,
            approvals: 1,
            p50_seconds: 60,
            p90_seconds: 300,
            ..Outline::default()
        };
        assert_eq!(summary(&short), "1 node reboots, 1 approval, about 1 min (P90 5 min)");
        assert_eq!(
            summary(&Outline::default()),
            "no node reboots, no approvals, about 1 min (P90 1 min)"
        );
    }

    #[test]
    fn calendar_is_shown_as_parsed() {
        let texts = |texts: &[&str]| texts.iter().map(|&text| text.to_owned()).collect::<Vec<_>>();
        let windows = texts(&[
            "Sat,Sun 22:00-06:00 Europe/Berlin",
            "daily 12:00-13:00",
            "2026-12-22 18:00..2026-12-24 18:00",
        ]);
        let blackouts = texts(&["2026-12-24..2027-01-02 year end", "2026-12-13"]);
        let understood = Calendar::from_flags(&windows, &blackouts, "UTC")
            .expect("it can be read")
            .expect("there are windows");
        let expect = [
            ("window", "Sat, Sun 22:00 to 06:00 Europe/Berlin"),
            ("window", "daily 12:00 to 13:00 Europe/Berlin"),
            ("window", "Tue 2026-12-22 18:00 to Thu 2026-12-24 18:00 Europe/Berlin"),
            ("no work", "Thu 2026-12-24 to Sat 2027-01-02 (year end)"),
            ("no work", "Sun 2026-12-13"),
        ];
        assert_eq!(calendar(&understood), expect.map(|(label, text)| (label, text.to_owned())));
    }
}
