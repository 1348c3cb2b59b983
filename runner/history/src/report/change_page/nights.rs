//! The nights of a plan: each window in which the run works, and what it does there.

use windlass_activities::card::ClusterActivity as _;
use windlass_activities::hooks::is_hook_activity;
use windlass_activities::meaning::StepRole;
use windlass_activities::network::live::StartLiveMigration;
use windlass_activities::windows::Window;
use windlass_engine::{Effect, Timestamp};
use windlass_workflows::{PlacedStep, Plan, PlannedStep};

use crate::report::rows::activities::{is_irreversible, is_key_change, is_quiet, likeness};
use crate::report::rows::key_steps::{group_summary, grouped};
use crate::run::cards::has_role;

/// One row of the table of nights.
pub(super) struct PageNight {
    /// `None` for work that waits for no window.
    pub(super) window: Option<Window>,
    pub(super) planned: Option<Stretch>,
    pub(super) actual: Option<Stretch>,
}

/// The work of one night, from its first step to its last.
pub(super) struct Stretch {
    pub(super) begins: Timestamp,
    pub(super) ends: Timestamp,
    pub(super) work: Vec<String>,
}

/// Whether a step counts towards a night's length. A plan and a history are measured alike.
pub(super) fn is_work(activity: &str, class: Effect) -> bool {
    let awaits_work = activity.starts_with("await-") && !has_role(activity, StepRole::HealthWait);
    !activity.is_empty() && !is_quiet(activity) && (awaits_work || is_key_change(activity, class))
}

/// Whether a step can't be undone. A hook is the user's own matter.
pub(super) fn is_final(activity: &str, class: Effect) -> bool {
    is_irreversible(class) && !is_hook_activity(activity)
}

/// One line for each kind of these steps, which are pairs of an activity and a summary.
pub(super) fn summed_up<'a>(steps: impl Iterator<Item = (&'a str, &'a str)>) -> Vec<String> {
    let steps = steps.map(|(activity, summary)| (likeness(activity, summary), summary));
    let groups = grouped(steps.collect()).into_iter();
    groups.map(|it| group_summary(it[0], it.len())).collect()
}

pub(super) fn planned_nights(plan: &Plan) -> Vec<PageNight> {
    let has_windows = plan.calendar.as_ref().is_some_and(|it| !it.is_always_open());
    if !has_windows || plan.placements.is_empty() {
        return at_any_time(plan).into_iter().collect();
    }
    let windows: Vec<_> = plan
        .placements
        .chunk_by(|one, next| one.placement.window.ends == next.placement.window.ends)
        .collect();
    // A live migration is placed under the name of its first phase, and all its phases follow.
    let live = plan.steps.iter().find(|it| it.activity == StartLiveMigration::NAME.as_str());
    let name = |placed: &PlacedStep| {
        let Window { begins, ends } = placed.placement.window;
        let is_in_it = |at: Timestamp| (begins..ends).contains(&at);
        let live = live.filter(|it| it.expected_at.is_some_and(is_in_it));
        live.map_or(&placed.step, |it| &it.summary).clone()
    };
    let mut nights = Vec::new();
    for (index, placed) in windows.iter().enumerate() {
        let first = placed[0].placement;
        let next = windows.get(index + 1).map(|it| it[0].placement.begin_at);
        let ends = end_of_work(plan, first.window, next);
        let mut work: Vec<String> = placed.iter().map(name).collect();
        work.dedup();
        nights.push(PageNight {
            window: Some(first.window),
            planned: Some(Stretch {
                begins: first.begin_at,
                ends: ends.unwrap_or(first.begin_at),
                work,
            }),
            actual: None,
        });
    }
    nights
}

/// When the last step ends that begins before the `next` night. Rounds that go on in the next night
/// use their window up.
fn end_of_work(plan: &Plan, window: Window, next: Option<Timestamp>) -> Option<Timestamp> {
    let is_earlier = |at: Timestamp| next.is_none_or(|next| at < next);
    let end = |(index, step): (usize, &PlannedStep)| {
        step.expected_at.filter(|at| is_earlier(*at))?;
        if !step.is_in_rounds() {
            let counts = is_work(&step.activity, step.class);
            return step.expected_end().filter(|_| counts);
        }
        let ends = plan.steps.get(index + 1)?.expected_at?;
        Some(if is_earlier(ends) { ends } else { window.ends })
    };
    plan.steps.iter().enumerate().filter_map(end).max()
}

fn at_any_time(plan: &Plan) -> Option<PageNight> {
    let steps = || plan.steps.iter().filter(|it| is_work(&it.activity, it.class));
    let named = |is_named: fn(&str, Effect) -> bool| {
        let steps = steps().filter(|it| is_named(&it.activity, it.class));
        summed_up(steps.map(|it| (it.activity.as_str(), it.summary.as_str())))
    };
    let mut work = named(is_final);
    if work.is_empty() {
        work = named(is_key_change);
    }
    Some(PageNight {
        window: None,
        planned: Some(Stretch {
            begins: steps().next()?.expected_at?,
            ends: steps().filter_map(PlannedStep::expected_end).max()?,
            work,
        }),
        actual: None,
    })
}
