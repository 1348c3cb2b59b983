//! The names by which people know a fleet's clusters, and their gates.

/// The name without the project and the user, if `oc login` has made it up:
/// `prod-1-example-com` for `default/api-prod-1-example-com:6443/ana`.
pub fn short_name(name: &str) -> &str {
    let mut parts = name.splitn(3, '/');
    let (Some(_), Some(server), Some(_)) = (parts.next(), parts.next(), parts.next()) else {
        return name;
    };
    if !server.contains(':') {
        return name;
    }
    let server = server.strip_prefix("api-").unwrap_or(server);
    server.strip_suffix(":6443").unwrap_or(server)
}

/// The name under which a fleet keeps the approval of a cluster's gate until that cluster's turn.
/// The fleet itself never opens such a gate.
pub fn member_gate(gate: &str, cluster: &str) -> String {
    format!("{gate}@{cluster}")
}

/// The inverse of [`member_gate`]. A cluster's name may have an `@`, and so may the fleet's gate
/// about its changed plan.
pub fn split_member_gate(name: &str) -> Option<(&str, &str)> {
    let parts = name.split_once('@');
    parts.filter(|(gate, _)| !gate.starts_with(CHANGE_GATE))
}

/// Begins the gate for a cluster whose plan has changed.
pub(super) const CHANGE_GATE: &str = "changed-";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_names_of_oc_login_are_shortened() {
        for (name, short) in [
            ("default/api-prod-1-example-com:6443/ana", "prod-1-example-com"),
            ("shop/api-eu-example-com:443/kube:admin", "eu-example-com:443"),
            ("clusters/prod-1", "clusters/prod-1"),
            ("eu/prod/1", "eu/prod/1"),
            ("api-1", "api-1"),
        ] {
            assert_eq!(short_name(name), short);
        }
    }

    #[test]
    fn a_gate_of_the_fleet_is_no_gate_of_a_cluster() {
        let name = member_gate("release-pool-worker", "admin@east");
        assert_eq!(split_member_gate(&name), Some(("release-pool-worker", "admin@east")));
        assert_eq!(split_member_gate("changed-admin@east-1a2b3c4d"), None);
        assert_eq!(split_member_gate("wave-prod"), None);
    }
}
