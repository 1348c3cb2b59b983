//! `windlass reschedule`

use windlass_apply::application::print_calendars;
use windlass_apply::procedure::calendar::CalendarArgs;
use windlass_runner::{CalendarEdit, ChangeAuthor, Failure};

use crate::app::App;
use crate::exit::{Exit, Outcome};
use crate::steer;

/// Change the windows or blackouts of an open run, or of all clusters of a fleet.
///
/// New windows replace the present ones. Blackouts add up until they are lifted. Less time applies
/// at once; more time needs an approval. Work that has started goes on.
#[derive(clap::Args)]
#[command(mut_arg("window", |arg| arg.help(WINDOW_HELP)))]
pub(crate) struct Args {
    /// The run: its id, a part of it, or its cluster's or fleet's name [default: the only open run]
    run: Option<String>,
    #[command(flatten)]
    calendar: CalendarArgs,
    /// Days to take out of the blackouts: "2026-12-28" or "2026-12-28 - 2026-12-30"; may be repeated
    #[arg(long, value_name = "DAYS")]
    lift_blackout: Vec<String>,
    /// Why, for the record
    #[arg(long, value_name = "TEXT")]
    reason: String,
}

const WINDOW_HELP: &str = "When work is allowed from now on: \"Sat,Sun 22:00-06:00 \
     Europe/Berlin\"; may be repeated [default: the present windows]";

pub(crate) async fn run(app: &App, args: Args) -> Outcome {
    let run = app.runs().await?.resolve_or_open(args.run.as_deref())?;
    if args.reason.trim().is_empty() {
        return Err(Failure::usage("the reason is empty", "say why"));
    }
    let given = args.calendar.calendar()?;
    let edit = CalendarEdit::new(given, args.calendar.has_windows(), &args.lift_blackout)?;
    let author = ChangeAuthor {
        by: &app.runner.user_name(),
        reason: Some(&args.reason),
        is_operator: false,
    };
    app.runner.refuse_old_copy(run).await?;
    let outcome = app.runner.reschedule(run, &edit, author).await?;
    print_calendars(&app.apply_context(), run, &outcome);
    if let Some(delivery) = outcome.delivery {
        steer::print_next(app, run, delivery);
    }
    Ok(Exit::Done)
}
