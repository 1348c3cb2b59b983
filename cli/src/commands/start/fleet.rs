//! `windlass start fleet`

use windlass_runner::report::format;
use windlass_runner::{Failure, FailureClass, FleetStart, StartOptions};
use windlass_workflows::fleet::FleetInput;

use super::Consent;
use crate::app::App;
use crate::exit::{Exit, Outcome};
use crate::fleet::{FleetArgs, FleetPlan, render};
use crate::output::ui::Format;
use crate::procedure::typed;

pub(super) async fn run(app: &App, args: &FleetArgs, consent: &Consent) -> Outcome {
    let plan = args.plan(app).await?;
    let shown = render::text(&plan);
    app.ui.page(&shown);
    let digest = plan.digest();
    let is_agreed = consent.digest.is_some() || consent.yes;
    // A person is asked about the blocked clusters; --yes does not leave any out.
    plan.refuse_blocked(args.leave_out_blocked || (app.ui.asks && !is_agreed))?;
    let (input, approvals) = approved(&plan, consent)?;
    if let Some(given) = consent.digest.as_ref().filter(|given| **given != digest) {
        return Err(Failure::usage(
            format!("you approved plan {given}, but the plan for this fleet is now {digest}"),
            format!("read it above, then approve it with --digest {digest}"),
        ));
    }
    if !is_agreed && !confirm(app, &plan).await? {
        app.ui.info("nothing was changed");
        return Ok(Exit::NeedsPerson);
    }
    for (id, member) in &plan.members {
        app.runner.remember_endpoint(id, &member.endpoint)?;
    }
    let first = input.members().next().map(|(_, first)| first.id.as_str());
    let clock = app.runner.clock_of(first);
    drop(plan);
    let start = FleetStart {
        input,
        digest,
        options: StartOptions {
            shown,
            approvals,
            reason: consent.reason.clone(),
            replica: consent.replica.options(),
        },
    };
    let (run, driver) = app.runner.start_fleet(start, &clock).await?;
    let exit = consent.follow(app, run, driver).await?;
    if app.ui.format != Format::Table || !consent.detach {
        crate::commands::status::print(app, run).await?;
    }
    Ok(exit)
}

/// The input with the clusters' approved gates, and the fleet's own.
fn approved(plan: &FleetPlan, consent: &Consent) -> Result<(FleetInput, Vec<String>), Failure> {
    let mut own = plan.wave_gates();
    let gates: Vec<String> = plan
        .cluster_gates()
        .into_keys()
        .chain(own.clone())
        .collect();
    if let Some(unknown) = consent.approve.iter().find(|name| !gates.contains(name)) {
        let next = match gates.len() {
            0 => "leave --approve out".to_owned(),
            _ => format!("its gates are: {}", gates.join(", ")),
        };
        return Err(Failure::usage(
            format!("the plan has no gate {unknown}"),
            next,
        ));
    }
    let is_approved = |gate: &String| consent.yes || consent.approve.contains(gate);
    let mut input = plan.input.clone();
    for member in input.waves.iter_mut().flat_map(|wave| &mut wave.clusters) {
        member.approvals = plan.members[&member.id].prepared.plan.gates();
        member.approvals.retain(is_approved);
    }
    own.retain(is_approved);
    Ok((input, own))
}

async fn confirm(app: &App, plan: &FleetPlan) -> Result<bool, Failure> {
    if !app.ui.asks {
        return Err(Failure::new(
            FailureClass::NeedsPerson,
            "nothing was changed: there is no terminal to confirm on. --digest starts exactly \
             this plan; --yes instead also pre-approves its gates",
            typed(std::env::args().chain(["--digest".to_owned(), plan.digest()])),
        ));
    }
    let without = match plan.blocked.len() {
        0 => String::new(),
        blocked => format!(", without the {blocked} that can't start"),
    };
    let clusters = format::count(plan.members.len(), "cluster");
    let question = format!("Start this fleet of {clusters}{without}? [y/N]");
    Ok(app.ui.confirm(&question).await)
}
