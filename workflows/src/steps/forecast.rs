//! The forecast for the operators, before anything is changed.

use windlass_activities::operators::{Forecast, ForecastOperators, OperatorTerms};
use windlass_activities::preflight::AcceptedCheck;
use windlass_activities::update::path::Hop;
use windlass_activities::update::release::{Minor, Release};
use windlass_engine::{WorkflowError, WorkflowResult};

use crate::run::Run;
use crate::terms::Terms;

/// Fails at a dead end that was not accepted. Empty without terms, which runs of earlier builds lack.
pub(crate) async fn forecast(
    run: &Run,
    terms: Option<&OperatorTerms>,
    accepted: &[AcceptedCheck],
    from: Minor,
    hops: Vec<Minor>,
    hosted: bool,
) -> WorkflowResult<Forecast> {
    let Some(terms) = terms.cloned() else {
        return Ok(Forecast::default());
    };
    let read = ForecastOperators {
        terms,
        from,
        hops,
        hosted,
    };
    let forecast = run.step(read).await?;
    let blockers = forecast.findings.blockers(accepted);
    if blockers.is_empty() {
        Ok(forecast)
    } else {
        Err(WorkflowError::Failed(blockers.join("; ")))
    }
}

/// The same for an update of the cluster itself.
pub(crate) async fn forecast_update(
    run: &Run,
    terms: &Terms,
    from: &Release,
    hops: &[Hop],
) -> WorkflowResult<Forecast> {
    let from = Minor::of(&from.version);
    let hops = hops.iter().map(|hop| hop.minor).collect();
    forecast(
        run,
        terms.operators.as_ref(),
        &terms.accepted_checks,
        from,
        hops,
        false,
    )
    .await
}
