//! A command's clock: the system's, or the accelerated one that a simulated cluster declares in its
//! kubeconfig.
//!
//! When hours pass in seconds, a worker sleeping 30 real seconds between polls would miss
//! everything.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use serde::Deserialize;
use windlass_cluster::{Connection, Settings};
use windlass_engine::{Clock, SystemClock, Timestamp};

/// The kubeconfig extension that `windlass sim` writes. A build without the simulator reads it too.
const EXTENSION: &str = "windlass.sim/clock";

/// With this variable at 1, a simulated cluster's runs use real registries, vCenters and programs.
const REAL_OUTSIDE: &str = "WINDLASS_SIM_REAL_OUTSIDE";

/// Settings for the selected cluster. Kubeconfig errors are reported on connect, not here.
pub(crate) fn settings(connection: &Connection) -> Settings {
    match from_kubeconfig(connection) {
        Some(clock) => {
            let mut settings = Settings::simulated(Arc::new(clock));
            if std::env::var_os(REAL_OUTSIDE).is_some_and(|value| value == "1") {
                settings.external = settings.external.with_real_outside();
            }
            settings
        }
        None => Settings::default(),
    }
}

fn from_kubeconfig(connection: &Connection) -> Option<AcceleratedClock> {
    serde_json::from_value(connection.extension(EXTENSION)?).ok()
}

/// A clock that runs faster than the machine's.
#[derive(Clone, Copy, Debug, Deserialize)]
struct AcceleratedClock {
    /// System time when the cluster started.
    began_micros: i64,
    /// The cluster's time at that moment.
    showed_micros: i64,
    /// Simulated seconds per real second.
    speed: f64,
}

impl Clock for AcceleratedClock {
    #[expect(clippy::cast_possible_truncation, reason = "a simulation covers years, not aeons")]
    fn now(&self) -> Timestamp {
        let passed = SystemClock.now().since(Timestamp::from_micros(self.began_micros));
        Timestamp::from_micros(
            self.showed_micros + (passed.as_secs_f64() * self.speed * 1e6) as i64,
        )
    }

    fn sleep_until(&self, at: Timestamp) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(async move {
            loop {
                let left = at.since(self.now());
                if left.is_zero() {
                    return;
                }
                SystemClock.sleep_until(SystemClock.now().plus(left.div_f64(self.speed))).await;
            }
        })
    }

    fn speed(&self) -> f64 {
        self.speed
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_stretched_clock_runs_faster_from_where_it_began() {
        let second = Duration::from_secs(1);
        let began = Timestamp::from_micros(SystemClock.now().as_micros() - 1_000_000);
        let clock =
            AcceleratedClock { began_micros: began.as_micros(), showed_micros: 0, speed: 600.0 };
        let shown = clock.now().since(Timestamp::from_micros(0));
        let passed = SystemClock.now().since(began);
        assert!(shown >= second * 600, "{shown:?}");
        assert!(shown <= passed * 600 + second, "{shown:?} after {passed:?}");
    }
}
