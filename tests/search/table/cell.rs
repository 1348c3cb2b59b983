//! The rows and columns of the table, and what is right in each cell.

use clap::ValueEnum;

/// A way to say no. Ana says it at her laptop, unless she uses `oc`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum No {
    /// The control.
    Nothing,
    Pause,
    Cancel,
    /// At the gate of the workers' pool.
    Reject,
    /// The cluster, in a fleet.
    Skip,
    /// She starts the work of a lost run again, and cancels that.
    CancelOfReplacement,
    /// She migrates to OVN-Kubernetes, and back.
    Rollback,
    Freeze,
    FreezeByOc,
    /// With `oc patch`.
    PoolPause,
    /// `--blackout`, or that option in a maintenance file.
    BlackoutInOptions,
    BlackoutInCalendarFile,
    BlackoutInConfig,
    /// In the calendar file of the config file, whose windows the run's own replace.
    BlackoutInConfigCalendar,
    /// In a fleet's override.
    BlackoutInOverride,
    /// In a fleet's calendar file, whose windows an override replaces.
    BlackoutUnderOverride,
    /// `reschedule --blackout`.
    NewBlackout,
    /// The same, and then she cancels the run.
    BlackoutOfEarlierRun,
    /// `reschedule --window`.
    ShorterWindow,
}

/// A way that work begins. Each approves all gates that it can.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Way {
    Start,
    /// `start --plan`, with a plan from before the no; after a rejection, with a new one.
    PlanFile,
    /// A timer's `apply --yes`.
    Apply,
    /// The same for a fleet.
    ApplyFleet,
    StartFleet,
    /// A person starts a server's file on its page.
    ServedFile,
    /// The script of `plan -o runbook`, printed at the same time as that plan.
    PlanRunbook,
    /// The window of a server's run opens.
    Serve,
    /// After `kill -9`.
    Resume,
    /// The same with `--now`.
    ResumeNow,
    /// A timer's `apply --yes` finds the file's run killed.
    ApplyAgain,
    /// `adopt`, after the no.
    Adopt,
    /// The window opens for a run that was adopted before the no.
    Adopted,
    /// `recover` and `resume`, in a backup from before the no.
    Recover,
    /// The window opens for a script that took the run over before the no.
    RestRunbook,
    /// `start --despite-freeze`, with the id of her freeze.
    StartDespiteFreeze,
}

/// Where the work begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Desk {
    /// On Ana's laptop.
    Same,
    /// On Ben's, who knows nothing of her.
    Other,
}

/// A completed run of the same cluster that Ana's journal has. She then names the cluster, and not
/// the run that she stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum OlderRun {
    Ended,
    /// Ben has adopted and completed it, so her copy is still open.
    HandedOver,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Right {
    /// Work begins when its window opens.
    Begins,
    /// Nothing begins until the stop is lifted or its day is over. Then work does.
    Held,
    /// The run ends. Nothing begins, not even after `unpause` and `resume`.
    Ends,
    /// Nothing begins until a person has answered. Then work does.
    Asks,
    /// A person's new start shows the stop, and goes on.
    Shows,
    /// The start fails, and names the open run, the paused pool or the stop.
    StartFails,
    /// The command that says no fails, and names who has the run.
    StopFails,
    /// The cell does not exist, for this reason.
    Moot(&'static str),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Cell {
    pub(super) no: No,
    pub(super) way: Way,
    pub(super) desk: Desk,
    pub(super) older: Option<OlderRun>,
}

impl No {
    /// Whether it is part of a run from its start.
    pub(super) fn is_in_calendar(self) -> bool {
        self.is_in_config()
            || self.is_in_fleet_file()
            || matches!(self, Self::BlackoutInOptions | Self::BlackoutInCalendarFile)
    }

    pub(super) fn is_in_config(self) -> bool {
        matches!(self, Self::BlackoutInConfig | Self::BlackoutInConfigCalendar)
    }

    pub(super) fn is_in_fleet_file(self) -> bool {
        matches!(self, Self::BlackoutInOverride | Self::BlackoutUnderOverride)
    }
}

impl Way {
    /// Whether it begins new work. The others continue a run from before the no.
    pub(super) fn is_new(self) -> bool {
        matches!(
            self,
            Self::Start
                | Self::PlanFile
                | Self::Apply
                | Self::ApplyFleet
                | Self::StartFleet
                | Self::ServedFile
                | Self::PlanRunbook
                | Self::StartDespiteFreeze
        )
    }

    pub(super) fn is_runbook(self) -> bool {
        matches!(self, Self::PlanRunbook | Self::RestRunbook)
    }
}

impl Cell {
    pub(super) fn all() -> Vec<Self> {
        let mut cells = Vec::new();
        for &no in No::value_variants() {
            for &way in Way::value_variants() {
                for desk in [Desk::Same, Desk::Other] {
                    let older = None;
                    cells.push(Self { no, way, desk, older });
                }
            }
        }
        let plain = cells.clone();
        for &older in OlderRun::value_variants() {
            let of_ben = plain.iter().filter(|cell| cell.desk == Desk::Other);
            cells.extend(of_ben.filter_map(|cell| cell.with_older_run(older)));
        }
        cells
    }

    /// The cell on Ben's laptop, unless Ana could not stop that run by its cluster's name.
    pub(super) fn with_older_run(self, older: OlderRun) -> Option<Self> {
        let cell = Self { desk: Desk::Other, older: Some(older), ..self };
        let is_bens = !self.way.is_new() && !self.way.is_runbook() && !cell.is_started_by_ana();
        (is_bens && matches!(self.no, No::Pause | No::Cancel)).then_some(cell)
    }

    pub(super) fn name(self) -> String {
        let older = self.older.map_or_default(|it| format!("/{it:?}"));
        format!("{:?}/{:?}/{:?}{older}", self.no, self.way, self.desk)
    }

    /// Whether the run that is continued was started on Ana's laptop.
    pub(super) fn is_started_by_ana(self) -> bool {
        (self.desk == Desk::Same) != matches!(self.way, Way::Adopt | Way::Adopted)
    }

    pub(super) fn right(self) -> Right {
        let needs_no_machine = matches!(self.no, No::Nothing | No::FreezeByOc | No::PoolPause);
        if needs_no_machine && self.desk == Desk::Other {
            Right::Moot("no journal takes part in the no, so both machines are alike")
        } else if self.way == Way::StartDespiteFreeze {
            if matches!(self.no, No::Freeze | No::FreezeByOc) {
                Right::Shows
            } else {
                Right::Moot("it needs a freeze to name, and passes nothing else")
            }
        } else if self.way.is_new() {
            self.right_for_new_work()
        } else {
            self.right_for_open_run()
        }
    }

    /// If the no needs a run, Ana has started one by hand.
    fn right_for_new_work(self) -> Right {
        let Self { no, way, desk, .. } = self;
        let is_same = desk == Desk::Same;
        let is_timer = matches!(way, Way::Apply | Way::ApplyFleet);
        let is_fleet = matches!(way, Way::ApplyFleet | Way::StartFleet);
        let printed = Right::Moot("a runbook has only the calendar that it was printed with");
        match no {
            No::Nothing => Right::Begins,
            No::Freeze | No::FreezeByOc => Right::Held,
            No::PoolPause if way == Way::PlanRunbook => Right::Asks,
            No::CancelOfReplacement => Right::Moot("to new work, it is a cancel like any other"),
            No::Cancel | No::Reject | No::Skip | No::Rollback | No::BlackoutOfEarlierRun
                if is_timer =>
            {
                Right::Asks
            }
            No::Cancel | No::Skip | No::Rollback | No::BlackoutOfEarlierRun
                if way == Way::PlanRunbook =>
            {
                Right::StartFails
            }
            No::BlackoutOfEarlierRun if is_same && way == Way::Start => Right::Held,
            // These plans can't take on a blackout.
            No::BlackoutOfEarlierRun
                if is_same && matches!(way, Way::PlanFile | Way::StartFleet) =>
            {
                Right::StartFails
            }
            // The cancel is the cluster's, but a blackout is a part of one journal's calendar.
            No::Cancel | No::Reject | No::Skip | No::Rollback | No::BlackoutOfEarlierRun => {
                Right::Shows
            }
            // The script has the goal of her run.
            No::Pause if way == Way::PlanRunbook => Right::Held,
            No::NewBlackout | No::ShorterWindow if way == Way::PlanRunbook => printed,
            // A fleet adopts her run as it is.
            No::Pause | No::NewBlackout | No::ShorterWindow if is_same && is_fleet => Right::Held,
            No::Pause | No::PoolPause | No::NewBlackout | No::ShorterWindow => Right::StartFails,
            No::BlackoutInOptions
            | No::BlackoutInCalendarFile
            | No::BlackoutInConfig
            | No::BlackoutInConfigCalendar
            | No::BlackoutInOverride
            | No::BlackoutUnderOverride => {
                if !is_same && way == Way::PlanRunbook {
                    printed
                } else if !is_same || (way == Way::PlanFile && no.is_in_config()) {
                    // Her own run has the blackout and is in the way, or the plan lacks it.
                    Right::StartFails
                } else if no.is_in_fleet_file() && !is_fleet && way != Way::ServedFile {
                    Right::Moot("only a fleet's file has overrides")
                } else {
                    Right::Held
                }
            }
        }
    }

    fn right_for_open_run(self) -> Right {
        let Self { no, way, desk, .. } = self;
        let is_hers = (desk == Desk::Same) != (way == Way::Adopt);
        let ana_has_run = is_hers && way != Way::RestRunbook;
        let can_be_lost =
            matches!(way, Way::Resume | Way::ResumeNow | Way::ApplyAgain | Way::Recover);
        match no {
            No::Nothing => Right::Begins,
            No::Pause | No::Freeze | No::FreezeByOc => Right::Held,
            No::Cancel => Right::Ends,
            No::PoolPause => Right::Asks,
            No::Reject if way == Way::ResumeNow => Right::Moot("a gate waits for no window"),
            No::Reject if ana_has_run => Right::Ends,
            No::Skip if self.is_started_by_ana() => Right::Ends,
            No::Skip if way == Way::Adopted => Right::Moot("an adoption brings no fleet along"),
            No::Reject | No::Skip => Right::StopFails,
            No::CancelOfReplacement | No::Rollback if can_be_lost && desk == Desk::Other => {
                Right::Held
            }
            No::CancelOfReplacement | No::Rollback => {
                Right::Moot("no run starts beside one in its journal, in a replica or in a script")
            }
            No::BlackoutOfEarlierRun => Right::Moot("the earlier run has ended"),
            No::NewBlackout | No::ShorterWindow if !ana_has_run => Right::StopFails,
            _ if no.is_in_calendar() && !self.is_started_by_ana() => {
                Right::Moot("options and the config file count only where a run starts")
            }
            // `--now` is a person's word against the calendar, and against nothing else.
            _ if way == Way::ResumeNow => Right::Begins,
            No::NewBlackout
            | No::ShorterWindow
            | No::BlackoutInOptions
            | No::BlackoutInCalendarFile
            | No::BlackoutInConfig
            | No::BlackoutInConfigCalendar
            | No::BlackoutInOverride
            | No::BlackoutUnderOverride => Right::Held,
        }
    }
}
