//! Runs cases concurrently, since they mostly wait for elections and rollouts.

use std::thread;

use anyhow::{Result, ensure};
use futures::future::LocalBoxFuture;
use parking_lot::Mutex;

use crate::seeds::soaking;

/// This many clusters keep two cores busy without missing election timeouts.
const AT_ONCE: usize = 8;

/// A case's name and body, which gets its own runtime.
pub type Case = (&'static str, fn() -> LocalBoxFuture<'static, Result<()>>);

/// Runs all cases, or the one in `WINDLASS_CASE`, each on its own thread and runtime.
///
/// # Errors
/// Lists the name and cause of each failure.
pub fn try_all(cases: &[Case]) -> Result<()> {
    let wanted = std::env::var("WINDLASS_CASE").ok();
    let mut chosen = cases
        .iter()
        .filter(|(name, _)| wanted.as_ref().is_none_or(|wanted| name.contains(wanted.as_str())));
    let next = Mutex::new(&mut chosen);
    let failed = Mutex::new(Vec::new());
    thread::scope(|scope| {
        for _ in 0..AT_ONCE {
            scope.spawn(|| {
                loop {
                    let case = next.lock().next();
                    let Some((name, run)) = case else { return };
                    let started = std::time::Instant::now();
                    if let Err(error) = alone(*run) {
                        failed.lock().push(format!("{name}: {error:#}"));
                    }
                    println!("{name}: {:.0} s", started.elapsed().as_secs_f64());
                }
            });
        }
    });
    let failed = failed.into_inner();
    ensure!(failed.is_empty(), "{} failed:\n{}", failed.len(), failed.join("\n\n"));
    Ok(())
}

/// Runs the first `count` cases. The release check and `WINDLASS_CASE` use all cases.
///
/// # Errors
/// Same as [`try_all`].
pub fn try_first(count: usize, cases: &[Case]) -> Result<()> {
    let all = soaking() || std::env::var_os("WINDLASS_CASE").is_some();
    try_all(if all { cases } else { &cases[..count] })
}

fn alone(run: fn() -> LocalBoxFuture<'static, Result<()>>) -> Result<()> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(run())
}
