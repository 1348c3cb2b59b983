//! When two runs have the same change on record, so that the later one has taken it over.

use windlass_engine::OpenRun;
use windlass_workflows::fate::is_per_hosted_cluster;
use windlass_workflows::hosted::hosted_cluster;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ChangeId {
    cluster: Option<String>,
    /// Only where the key does not name it.
    hosted: Option<String>,
    key: String,
}

impl ChangeId {
    pub fn of(run: &OpenRun, key: &str) -> Self {
        let mut hosted = None;
        if is_per_hosted_cluster(key) {
            hosted = hosted_cluster(&run.input).map(String::from);
        }
        Self { cluster: run.cluster.clone(), hosted, key: key.to_owned() }
    }
}

/// Whether a run has ended with temporary changes in place.
pub fn has_leftovers(run: &OpenRun) -> bool {
    run.ended.is_some() && !run.held.is_empty()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::report::scene::records;

    #[test]
    fn the_restore_of_one_hosted_cluster_does_not_finish_that_of_another() {
        let id = |hosted: &str, key: &str| {
            let input = json!({"terms": {"cluster": hosted}});
            let run = OpenRun::fold(&records("hosted-restore", &input, &[])).unwrap();
            ChangeId::of(&run, key)
        };
        let restore = "unfinished/hosted-restore";
        assert_eq!(id("clusters/a", restore), id("clusters/a", restore));
        assert_ne!(id("clusters/a", restore), id("clusters/b", restore));
        let operator = "subscription/engine";
        assert_eq!(id("clusters/a", operator), id("clusters/b", operator));
    }
}
