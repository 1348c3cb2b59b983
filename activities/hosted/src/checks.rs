//! The checks of hosted clusters, and which of them users can accept.

use windlass_openshift::preflight::{NotAcceptable, acceptable_among, shared, table};

pub use windlass_openshift::preflight::table::hosted::*;

/// Resolves the id or number of a check that users may accept.
pub fn acceptable(name: &str) -> Result<Vec<String>, NotAcceptable> {
    let mut rows = HOSTED_CHECKS.to_vec();
    rows.extend([table::ACCESS, table::RECONCILERS]);
    rows.extend(table::blocking(shared::IN_HOSTED_CLUSTER));
    acceptable_among(&rows, name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shared_check_can_be_accepted_if_it_can_block_here_and_is_not_firm() {
        for name in ["installed-operators", "reconcilers", "P31", "P39"] {
            assert!(acceptable(name).is_ok(), "{name}");
        }
        for name in ["access", "P42"] {
            assert!(matches!(acceptable(name), Err(NotAcceptable::Firm { .. })));
        }
        for name in ["budgets", "single-replicas", ""] {
            assert!(matches!(acceptable(name), Err(NotAcceptable::Unknown { .. })));
        }
    }
}
