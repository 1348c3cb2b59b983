//! Machine health checks that stay active while nodes reboot.

use std::convert::Infallible;

use windlass_cluster::Cluster;
use windlass_cluster::shell::quote;
use windlass_cluster::views::View as _;
use windlass_common::card::minutes;
use windlass_common::condition::{Concern, Reason};
use windlass_common::text::list::and_more;
use windlass_engine::{ActivityContext, Observer};
use windlass_openshift::machine_health::{NAMESPACE, PAUSED, can_be_paused, health_checks};

use super::{Warning, WarningKind};

/// What the last read found. It is kept in the run's memory, beside the wait's snapshots.
#[derive(Clone, Default)]
pub(super) struct ActiveChecks {
    names: Vec<String>,
    error: Option<String>,
}

impl ActiveChecks {
    pub(super) async fn read(cluster: &Cluster) {
        let read = health_checks(cluster).await;
        let Some(observer) = Observer::current() else {
            return;
        };
        observer.with_memory(|known: &mut Self| match read {
            Ok(checks) => {
                let active =
                    checks.iter().filter(|it| can_be_paused(it) && it.annotation(PAUSED).is_none());
                known.names = active.map(|it| it.name().to_owned()).collect();
                known.error = None;
            }
            Err(error) => known.error = Some(error.to_string()),
        });
    }

    pub(super) async fn keep_reading(cx: &ActivityContext<Cluster>) -> Infallible {
        loop {
            cx.sleep(minutes(2)).await;
            Self::read(cx.world()).await;
        }
    }

    pub(super) fn warning(&self) -> Option<Warning> {
        if self.names.is_empty() {
            return None;
        }
        let quoted = self.names.iter().map(quote).collect::<Vec<_>>().join(" ");
        Some(Warning {
            kind: WarningKind::HealthChecks,
            pool: None,
            text: format!(
                "a machine health check that is not paused can delete a rebooting node: {}",
                and_more(&self.names, 4)
            ),
            remedy: format!("oc -n {NAMESPACE} annotate machinehealthcheck {quoted} {PAUSED}="),
        })
    }

    pub(super) fn unread(&self) -> Option<Reason> {
        let what = format!("can't be read: {}", self.error.as_ref()?);
        Some(Reason::waiting("the machine health checks", what).graded(Concern::Odd))
    }
}
