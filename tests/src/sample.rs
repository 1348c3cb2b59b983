//! Chooses and runs the cases of a proof: a seeded sample by default, or all of them.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};

use windlass_sim::Rng;

use crate::proof::on_paused_time;
use crate::seeds::{seeds, soaking};

/// The default number of cases for each proof.
const SAMPLE: usize = 2;

/// `WINDLASS_PROOFS` is `all`, or the number of cases for each proof.
fn sample_size() -> usize {
    match std::env::var("WINDLASS_PROOFS").as_deref() {
        Ok("all") => usize::MAX,
        Ok(number) => number.parse().expect("WINDLASS_PROOFS is all or a number"),
        Err(_) => SAMPLE,
    }
}

/// Whether the proofs run every case.
pub fn proving_all() -> bool {
    sample_size() == usize::MAX
}

/// Runs a sample of the named cases, each on its own paused runtime. `WINDLASS_CASE=TEXT` runs
/// instead the cases whose name contains the text.
///
/// # Panics
/// After the last case, with a list of all that failed.
pub fn prove_cases<T>(cases: impl IntoIterator<Item = (String, T)>, prove: impl AsyncFn(&str, T)) {
    prove_sample(sample_size(), cases, prove);
}

/// Like [`prove_cases`], with a sample that is one smaller.
pub(crate) fn prove_fewer_cases<T>(
    cases: impl IntoIterator<Item = (String, T)>,
    prove: impl AsyncFn(&str, T),
) {
    prove_sample(sample_size().max(2) - 1, cases, prove);
}

#[expect(clippy::needless_pass_by_value, reason = "callers write the closure in place")]
fn prove_sample<T>(
    size: usize,
    cases: impl IntoIterator<Item = (String, T)>,
    prove: impl AsyncFn(&str, T),
) {
    // Prints the seed if it is dropped by a panic.
    let mut seeds = seeds(1);
    let mut cases: Vec<(String, T)> = cases.into_iter().collect();
    if let Ok(text) = std::env::var("WINDLASS_CASE") {
        cases.retain(|(name, _)| name.contains(&text));
    } else {
        cases = sample(cases, size, seeds.next());
    }
    let total = cases.len();
    let failed = cases.into_iter().filter_map(|(name, case)| {
        let panic = catch_unwind(AssertUnwindSafe(|| on_paused_time(prove(&name, case)))).err()?;
        let cause = first_line(&*panic);
        let cause = cause.strip_prefix(&format!("{name}: ")).unwrap_or(cause);
        Some(format!("  {name}: {cause}"))
    });
    let failed: Vec<String> = failed.collect();
    assert!(
        failed.is_empty(),
        "{} of {total} cases failed; WINDLASS_CASE='its name' repeats one:\n{}",
        failed.len(),
        failed.join("\n")
    );
}

/// For a test with many costly cases: twice a proof's sample, and all of them in `tests/soak`.
pub fn sample_of_cases<T>(cases: impl IntoIterator<Item = T>) -> Vec<T> {
    sample(cases.into_iter().collect(), sample_size().saturating_mul(2), seeds(1).next())
}

/// For cases that all test one behaviour, such as the points at which a run is cut off. Returns
/// `size` of them in `tests/run`, and all of them in the release check.
pub fn sample_unless_soaking<T>(size: usize, cases: impl IntoIterator<Item = T>) -> Vec<T> {
    let size = if soaking() { usize::MAX } else { size };
    sample(cases.into_iter().collect(), size, seeds(1).next())
}

/// The gates to draw cases from. Each costs a run, so a default sample has only one.
pub(crate) fn sample_of_gates<T>(gates: Vec<T>) -> Vec<T> {
    if std::env::var("WINDLASS_CASE").is_ok() {
        return gates;
    }
    sample(gates, sample_size().div_ceil(SAMPLE), seeds(1).next())
}

/// One case from each of `size` equal parts, so that the sample is spread over the run.
fn sample<T>(cases: Vec<T>, size: usize, seed: Option<u64>) -> Vec<T> {
    if cases.len() <= size {
        return cases;
    }
    // Each test draws its own sample.
    let test = std::thread::current();
    let mut rng = Rng::new(seed.unwrap_or_default()).fork(test.name().unwrap_or_default());
    let total = cases.len() as u64;
    let size = size as u64;
    let chosen: Vec<u64> =
        (0..size).map(|part| rng.range(part * total / size..(part + 1) * total / size)).collect();
    (0..).zip(cases).filter_map(|(index, case)| chosen.contains(&index).then_some(case)).collect()
}

fn first_line(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
    text.and_then(|text| text.lines().next()).unwrap_or_default()
}
