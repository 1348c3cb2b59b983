//! The tab "Report", with which the export also starts: who allowed what, and what the cluster did.

mod chart;
mod fleet;
mod header;
mod nodes;
mod page;
mod sections;

pub(super) use page::{ReportPlace, report};
