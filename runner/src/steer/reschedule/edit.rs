//! What a person wants changed in a calendar.

use chrono::TimeDelta;
use windlass_activities::windows::{Blackout, Calendar};
use windlass_engine::Timestamp;

use crate::failure::Failure;
use crate::plan::{CalendarSource, combine_calendars};

/// A blackout stays until it is lifted by name, also under new windows.
#[derive(Clone, Debug)]
pub struct CalendarEdit {
    /// Its blackouts are added.
    given: Option<Calendar>,
    /// Whether the windows of `given` replace the present ones.
    has_windows: bool,
    lifted: Vec<Blackout>,
}

impl CalendarEdit {
    /// `lifted` are days as `--blackout` takes them.
    pub fn new(
        given: Option<Calendar>,
        has_windows: bool,
        lifted: &[String],
    ) -> Result<Self, Failure> {
        let lifted = Calendar::from_flags(&[], lifted, "UTC")?;
        if given.is_none() && lifted.is_none() {
            return Err(Failure::usage(
                "nothing says how the calendar should change",
                "give windows, a blackout, or a blackout to lift",
            ));
        }
        Ok(Self { given, has_windows, lifted: lifted.map_or_default(|days| days.blackouts) })
    }

    /// From the texts of `--window`, `--blackout` and `--lift-blackout`.
    pub fn parse(
        windows: &[String],
        blackouts: &[String],
        lifted: &[String],
    ) -> Result<Self, Failure> {
        let given =
            Calendar::from_flags(windows, blackouts, windlass_history::local_time::zone_name())?;
        Self::new(given, !windows.is_empty(), lifted)
    }

    /// Fails if it only adds blackouts that are over in every zone, as after a typo in the year.
    pub(super) fn refuse_past(&self, now: Timestamp) -> Result<(), Failure> {
        let Some(given) = self.given.as_ref() else {
            return Ok(());
        };
        let yesterday = (now.to_datetime() - TimeDelta::days(1)).date_naive();
        match given.blackouts.iter().max_by_key(|one| one.last) {
            Some(latest) if latest.last < yesterday && !self.has_windows => Err(Failure::usage(
                format!("nothing was changed: the blackout {latest} is over"),
                "check its year, and repeat the command",
            )),
            Some(_) | None => Ok(()),
        }
    }

    /// Fails for days to lift that none of these calendars has a blackout on.
    pub(super) fn check<'a>(
        &self,
        calendars: impl Iterator<Item = &'a Calendar>,
    ) -> Result<(), Failure> {
        let blackouts: Vec<&Blackout> = calendars.flat_map(|one| &one.blackouts).collect();
        let is_unknown = |days: &&Blackout| !blackouts.iter().any(|one| overlap(one, days));
        match self.lifted.iter().find(is_unknown) {
            Some(days) => Err(Failure::usage(
                format!("nothing was changed: there is no blackout on {days}"),
                "`windlass status` of a cluster's run shows its next blackouts",
            )),
            None => Ok(()),
        }
    }

    /// `None` means any time.
    pub(super) fn applied_to(
        &self,
        present: Option<&Calendar>,
    ) -> Result<Option<Calendar>, Failure> {
        let mut sources = Vec::new();
        match self.given.clone() {
            Some(given) if self.has_windows => sources.push(CalendarSource::Whole(given)),
            Some(given) => sources.push(CalendarSource::Days(given)),
            None => {}
        }
        if let Some(mut present) = present.cloned() {
            for days in &self.lifted {
                let rests = present.blackouts.iter().flat_map(|one| without(one, days));
                present.blackouts = rests.collect();
            }
            sources.push(CalendarSource::Whole(present));
        }
        combine_calendars(&sources)
    }
}

/// Days of each month lift only the blackout that has the same ones.
fn overlap(blackout: &Blackout, lifted: &Blackout) -> bool {
    blackout.first <= lifted.last
        && lifted.first <= blackout.last
        && (lifted.monthly.is_none() || lifted.monthly == blackout.monthly)
}

/// What is left of a blackout before and after `days`.
fn without(blackout: &Blackout, days: &Blackout) -> Vec<Blackout> {
    if !overlap(blackout, days) {
        return vec![blackout.clone()];
    }
    let before = days.first.pred_opt().map(|last| (blackout.first, last));
    let after = days.last.succ_opt().map(|first| (first, blackout.last));
    // An empty span is no blackout.
    let rest =
        |(first, last)| (first <= last).then(|| Blackout { first, last, ..blackout.clone() });
    before.into_iter().chain(after).filter_map(rest).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn windows_in_another_zone_lift_no_hour_of_a_blackout() {
        let window = |zone: &str| [format!("daily 01:00-23:00 {zone}")];
        let days = ["2027-02-01 sale".to_owned()];
        let present = Calendar::from_flags(&window("UTC"), &days, "UTC").unwrap();
        let edit = CalendarEdit::parse(&window("Asia/Tokyo"), &[], &[]).unwrap();
        let changed = edit.applied_to(present.as_ref()).unwrap().unwrap();
        let days: Vec<String> = changed.blackouts.iter().map(ToString::to_string).collect();
        assert_eq!(days, ["2027-02-01 (sale)", "2027-02-02 (sale, UTC time)"]);
        assert_eq!(edit.applied_to(Some(&changed)).unwrap(), Some(changed));
    }

    #[test]
    fn days_of_each_month_follow_the_zone_and_can_be_lifted() {
        let days = ["last day of month".to_owned(), "2027-03-10".to_owned()];
        let present = Calendar::from_flags(&[], &days, "UTC").unwrap();
        let check = |window: &[String], lifted: &[String], expect: &str| {
            let edit = CalendarEdit::parse(window, &[], lifted).unwrap();
            let changed = edit.applied_to(present.as_ref()).unwrap().unwrap();
            let days: Vec<String> = changed.blackouts.iter().map(ToString::to_string).collect();
            assert_eq!(days.join("; "), expect);
        };
        check(&[], &days[..1], "2027-03-10");
        check(
            &[],
            &["2027-02-28".to_owned()],
            "last day of month, until 2027-02-27; last day of month, from 2027-03-01; 2027-03-10",
        );
        check(
            &["daily 01:00-23:00 Asia/Tokyo".to_owned()],
            &[],
            "last day of month; 2027-03-10; first day of month (UTC time); 2027-03-11 (UTC time)",
        );
    }
}
