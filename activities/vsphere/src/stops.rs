//! The runner asks for stops before an attempt. A login and several reads then precede the first
//! write, so a step that can't be undone asks again.

use windlass_cluster::Cluster;
use windlass_cluster::lease::{self, Stop};
use windlass_engine::{ActivityContext, ActivityError, RunId};

/// The cluster's stops when an attempt began. The runner has let it pass these.
pub(crate) struct KnownStops(Vec<Stop>);

impl KnownStops {
    pub(crate) async fn read(cx: &ActivityContext<Cluster>) -> Result<Self, ActivityError> {
        Ok(Self(lease::read_stops(cx.world()).await?.stops))
    }

    /// The runner then decides whether the next attempt may begin.
    pub(crate) async fn postpone_if_stopped(
        &self,
        cx: &ActivityContext<Cluster>,
    ) -> Result<(), ActivityError> {
        let Self(stops) = Self::read(cx).await?;
        let run = cx.attempt().run;
        if stops.iter().any(|stop| self.may_hold(stop, run)) {
            let why = "a stop has come before the first write";
            return Err(ActivityError::transient(ActivityError::POSTPONED, why));
        }
        // A new calendar is not among the cluster's stops.
        cx.confirm().await
    }

    fn may_hold(&self, stop: &Stop, run: RunId) -> bool {
        stop.pauses(run) || stop.ends(run) || !self.0.contains(stop)
    }
}

#[cfg(test)]
mod tests {
    use windlass_cluster::lease::StopKind;

    use super::*;

    #[test]
    fn a_new_stop_and_one_of_the_run_itself_hold_the_first_write() {
        let [ours, other] = ["a", "b"].map(|key| RunId::of_key("test", key));
        for (kind, run, holds_if_known) in [
            (StopKind::Cancel, Some(ours), true),
            (StopKind::Pause, Some(ours), true),
            (StopKind::Cancel, Some(other), false),
            // A person has started the run despite it.
            (StopKind::Freeze, None, false),
        ] {
            let stop = Stop { kind, run, ..Stop::default() };
            assert!(KnownStops(Vec::new()).may_hold(&stop, ours), "{stop:?}");
            let known = KnownStops(vec![stop.clone()]);
            assert_eq!(known.may_hold(&stop, ours), holds_if_known, "{stop:?}");
        }
    }
}
