//! Compares this machine's clock with the cluster's, for decisions that depend on the time of day.

use std::fmt;
use std::time::Duration;

use http::Request;
use windlass_engine::Timestamp;

use crate::Cluster;

/// How far the two clocks may differ.
const TOLERANCE: Duration = Duration::from_mins(2);

/// The same in real time, for a simulated cluster whose clock runs fast.
const REAL_TOLERANCE: Duration = Duration::from_secs(5);

/// How long an answer that showed no fault holds.
const ANSWER_HOLDS: Duration = Duration::from_secs(60);

/// How long the cluster may take to tell its time.
const ANSWER_LIMIT: Duration = Duration::from_secs(30);

/// The two clocks disagree.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ClockFault {
    pub ours: Timestamp,
    pub theirs: Timestamp,
}

impl fmt::Display for ClockFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let minute = |at: Timestamp| at.to_datetime().format("%Y-%m-%d %H:%M UTC");
        write!(
            f,
            "this machine's clock shows {}, but the cluster's shows {}; set the one that is wrong",
            minute(self.ours),
            minute(self.theirs)
        )
    }
}

impl Cluster {
    /// Whether the clocks differ by minutes. It asks the cluster, unless an answer of the last
    /// minute showed that they don't. If the cluster does not answer, its last answer decides.
    pub async fn clock_fault(&self) -> Option<ClockFault> {
        if self.is_none() {
            return None;
        }
        let transport = &self.transport;
        let tolerance = TOLERANCE.max(REAL_TOLERANCE.mul_f64(transport.clock.speed()));
        let before = transport.clock.now();
        let earlier = transport.time.last_date();
        if let Some((theirs, ours)) = earlier
            && apart(theirs, ours) <= tolerance
            && apart(ours, before) <= ANSWER_HOLDS
        {
            return None;
        }
        self.ask_for_date().await;
        let latest = transport.time.last_date();
        let (theirs, ours) = latest?;
        // A new answer was written between the request and its arrival.
        let asked_at = if latest == earlier { ours } else { before.min(ours) };
        let is_apart = asked_at.since(theirs) > tolerance || theirs.since(ours) > tolerance;
        is_apart.then_some(ClockFault { ours, theirs })
    }

    /// Any answer has a `Date` header, also a refusal, so the outcome does not matter.
    async fn ask_for_date(&self) {
        let mut request = Request::new(Vec::new());
        *request.uri_mut() = http::Uri::from_static("/version");
        let client = self.transport.client();
        let answer = self.transport.send_once(client, request);
        if !matches!(tokio::time::timeout(ANSWER_LIMIT, answer).await, Ok(Ok(_))) {
            tracing::debug!("the request for the cluster's time has failed");
        }
    }
}

fn apart(one: Timestamp, other: Timestamp) -> Duration {
    one.since(other).max(other.since(one))
}
