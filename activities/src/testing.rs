//! Release fixtures for unit tests.

use windlass_cluster::Snapshot;
use windlass_cluster::testing::fixtures::{at, operator, version};
use windlass_cluster::views::PublishedRelease;

use crate::update::release::Release;

pub(crate) fn release(version: &str) -> Release {
    Release {
        version: version.parse().unwrap(),
        image: format!("registry.example.com/release@sha256:{version}"),
    }
}

pub(crate) fn offer(version: &str, channels: &[&str]) -> PublishedRelease {
    let channels = channels.iter().map(|&name| name.to_owned()).collect();
    PublishedRelease {
        version: version.to_owned(),
        image: release(version).image,
        channels,
        architecture: None,
    }
}

/// Completes a control-plane update that started an hour ago.
pub(crate) fn updated_to(snapshot: &mut Snapshot, release: &Release) {
    let text = release.version.to_string();
    version(snapshot, |version| {
        version.spec.desired_update = Some(windlass_cluster::views::DesiredUpdate {
            version: text.clone(),
            image: release.image.clone(),
            ..Default::default()
        });
        version.status.desired = PublishedRelease {
            version: text.clone(),
            image: release.image.clone(),
            ..Default::default()
        };
        let mut entry = version.status.history[0].clone();
        entry.started_time = Some(at(-60).to_datetime());
        entry.completion_time = Some(at(-1).to_datetime());
        (entry.version, entry.image) = (text.clone(), release.image.clone());
        version.status.history.insert(0, entry);
    });
    for name in snapshot.operators.keys().cloned().collect::<Vec<_>>() {
        operator(snapshot, &name, |operator| {
            operator.status.versions[0].version.clone_from(&text);
        });
    }
}
