//! Common fault properties: start, duration and targets.

use super::When;

/// The properties shared by all faults.
#[derive(Clone, Copy, Debug, Default)]
pub struct FaultParameters<'a> {
    pub when: When,
    /// `None` if it doesn't end by itself.
    pub minutes: Option<f64>,
    pub node: Option<&'a str>,
    pub operator: Option<&'a str>,
    pub pool: Option<&'a str>,
    pub workload: Option<&'a str>,
    pub releases: [Option<&'a str>; 2],
}

impl<'a> FaultParameters<'a> {
    pub(super) fn of(when: When, minutes: Option<f64>) -> Self {
        Self { when, minutes, ..Self::default() }
    }

    pub(super) fn node(self, node: &'a str) -> Self {
        Self { node: Some(node), ..self }
    }

    pub(super) fn operator(self, operator: &'a str) -> Self {
        Self { operator: Some(operator), ..self }
    }

    pub(super) fn pool(self, pool: &'a str) -> Self {
        Self { pool: Some(pool), ..self }
    }

    pub(super) fn releases(self, from: Option<&'a str>, to: Option<&'a str>) -> Self {
        Self { releases: [from, to], ..self }
    }
}
