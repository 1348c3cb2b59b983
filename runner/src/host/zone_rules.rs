//! Compares this machine's time zone rules with the bundled ones, which age.

use std::path::PathBuf;
use std::time::Duration;

use windlass_activities::windows::{Calendar, Zone};
use windlass_engine::Timestamp;
use windlass_input::limits::HAND_WRITTEN;
use windlass_workflows::Plan;

/// Windows are compared for this long after a plan's last step, since runs start and end late.
const SLIP: Duration = Duration::from_hours(720);

/// A warning if this machine gives one of the plan's windows another offset. A machine without zone
/// files, such as a container, has nothing to compare.
pub(crate) fn warning(plan: &Plan, now: Timestamp) -> Option<String> {
    let calendar = plan.calendar.as_ref()?;
    let zone = Zone::named(&calendar.zone)?;
    let directory = std::env::var_os("TZDIR").filter(|it| !it.is_empty());
    let directory = PathBuf::from(directory.unwrap_or_else(|| "/usr/share/zoneinfo".into()));
    let tzif = HAND_WRITTEN.read(directory.join(zone.name())).ok()?;
    let last_step = plan.steps.iter().filter_map(|it| it.expected_at).max();
    compare(calendar, &tzif, now, last_step.unwrap_or(now).plus(SLIP))
}

fn compare(calendar: &Calendar, tzif: &[u8], from: Timestamp, until: Timestamp) -> Option<String> {
    let zone = Zone::named(&calendar.zone)?;
    let edges = calendar
        .windows_from(from)
        .flat_map(|window| [window.begins.max(from), window.ends])
        .take_while(|at| *at <= until);
    let (at, of_host) = zone.first_difference(tzif, edges)?;
    let local = calendar.local(at);
    Some(format!(
        "time zone rules differ: on {}, {zone} is UTC{} for windlass (rules {}) and UTC{of_host} for \
         this machine; windows follow windlass, so update it or the package tzdata, whichever is \
         older, or write the windows in UTC",
        local.date_naive(),
        local.offset(),
        Zone::rules_version(),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A zone file of version 1, with one offset and no transition (RFC 8536).
    fn fixed(hours: i32) -> Vec<u8> {
        let mut tzif = b"TZif".to_vec();
        tzif.resize(36, 0);
        tzif.extend([1, 4, hours * 3600].map(i32::to_be_bytes).concat());
        tzif.extend(b"\0\0ABC\0");
        tzif
    }

    #[test]
    fn only_another_offset_in_a_window_of_the_plan_warns() {
        let window = ["Sat 22:00-06:00 Europe/Berlin".to_owned()];
        let calendar = Calendar::from_flags(&window, &[], "UTC").unwrap().unwrap();
        // 2027-01-15 08:00 UTC, a Friday.
        let now = Timestamp::from_micros(1_800_000_000_000_000);
        let check =
            |tzif: &[u8], months: u32| compare(&calendar, tzif, now, now.plus(SLIP * months));
        assert_eq!(check(&fixed(1), 1), None);
        assert_eq!(check(b"no zone file", 1), None);
        for (hours, months, ours) in [
            (2, 1, "on 2027-01-16, Europe/Berlin is UTC+01:00"),
            (1, 3, "on 2027-03-28, Europe/Berlin is UTC+02:00"),
        ] {
            let warning = check(&fixed(hours), months).unwrap();
            let theirs = format!("UTC+0{hours}:00 for this machine");
            assert!(warning.contains(ours) && warning.contains(&theirs), "{warning}");
        }
    }
}
