//! Everything that needs the simulator: its clusters, dumps, and rehearsals with their reports.

pub mod baseline;
pub mod cluster;
mod comparison;
pub mod dump;
pub mod fleet;
mod hosted_report;
pub mod kubeconfig;
pub mod person;
pub mod report;
mod reported;
mod rule;
mod transcript;
pub mod workflows;

/// Lets time jump from timer to timer. Timers fire on whole milliseconds of the runtime's clock, so
/// this waits for one. Otherwise simulated times would get a fraction that differs in each process.
pub async fn pause_time() {
    tokio::time::pause();
    tokio::time::sleep(std::time::Duration::from_millis(1)).await;
}
