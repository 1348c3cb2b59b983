//! The forecast for the operators, before anything is changed.

use std::collections::BTreeMap;
use std::time::Duration;

use windlass_activities::operators::{Forecast, ForecastOperators};
use windlass_activities::preflight::AcceptChecks as _;
use windlass_activities::preflight::AcceptedCheck;
use windlass_engine::{WorkflowError, WorkflowResult};

use crate::run::Run;

/// A catalog that restarts lists no packages for a while.
const REREADS: u32 = 5;

/// Fails at a dead end that was not accepted, or if the channels and ranges are not those `planned`.
/// `read` is `None` if the input has no settings for operators, as in runs of earlier releases. The
/// forecast is then empty.
pub(crate) async fn forecast(
    run: &Run,
    read: Option<ForecastOperators>,
    accepted: &[AcceptedCheck],
    planned: &BTreeMap<String, String>,
) -> WorkflowResult<Forecast> {
    let Some(read) = read else {
        return Ok(Forecast::default());
    };
    let mut forecast = run.step(read.clone()).await?;
    for _ in 0..REREADS {
        if drift(&forecast, planned).is_empty() {
            break;
        }
        let pause = run.sleep(Duration::from_secs(60));
        pause.because("the catalogs to settle").await?;
        forecast = run.step(read.clone()).await?;
    }
    let blockers = [forecast.findings.blockers(accepted), drift(&forecast, planned)].concat();
    if blockers.is_empty() { Ok(forecast) } else { Err(WorkflowError::Failed(blockers.join("; "))) }
}

fn drift(forecast: &Forecast, planned: &BTreeMap<String, String>) -> Vec<String> {
    let line = |(slot, now): (&String, &String)| {
        let was = planned.get(slot).filter(|was| *was != now)?;
        Some(format!(
            "{slot}: the plan has [{was}], the catalogs now give [{now}]. Nothing was changed; plan \
             again"
        ))
    };
    forecast.findings.pins.iter().filter_map(line).collect()
}
