//! What keeps a runner from driving a run. Runners tell each other only a text, and may be of
//! different releases.

use windlass_cluster::lease::NO_LOGIN_TO_RENEW;

/// Begins the obstacle of a run whose runner does not answer.
pub const SILENT_RUNNER: &str = "the runner with pid ";

/// Begins the obstacle of every run while etcd is away or full.
pub const JOURNAL_AT: &str = "the journal at ";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ObstacleKind {
    /// Its history can't be read to the end.
    Damage,
    SilentRunner,
    JournalOutage,
    /// Its cluster is away, or taken.
    Cluster,
}

impl ObstacleKind {
    pub fn of(text: &str) -> Self {
        if windlass_etcd::is_damage(text) {
            Self::Damage
        } else if text.starts_with(SILENT_RUNNER) {
            Self::SilentRunner
        } else if text.starts_with(JOURNAL_AT) {
            Self::JournalOutage
        } else {
            Self::Cluster
        }
    }
}

/// Whether the cluster is out of reach because the runner's login has ended.
pub fn is_ended_login(obstacle: &str) -> bool {
    obstacle.starts_with(NO_LOGIN_TO_RENEW)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn obstacles_are_read_as_released() {
        for (text, kind) in [
            (
                "event 3 is unreadable; `windlass journal set-aside 01010101` exports it",
                ObstacleKind::Damage,
            ),
            ("the runner with pid 7 does not answer", ObstacleKind::SilentRunner),
            ("the journal at etcd://a/b does not answer", ObstacleKind::JournalOutage),
            ("can't reach the API server", ObstacleKind::Cluster),
        ] {
            assert_eq!(ObstacleKind::of(text), kind, "{text}");
        }
    }
}
