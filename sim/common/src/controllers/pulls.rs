//! The pulls that an update and a client's pods make on a disconnected cluster. On any other
//! cluster they all succeed.

use chrono::TimeDelta;
use serde_json::{Value, json};

use super::ReconcileContext;
use super::informer::{CachedPod, PodKey};
use crate::releases::is_of_release;
use crate::store::resources::PODS;
use crate::world::graph::release_images;
use crate::world::json::{annotation, text};
use crate::world::operators::MACHINE_CONFIG;
use crate::world::pools::mco;

/// The time until a failed pull is tried again.
pub const BACK_OFF: TimeDelta = TimeDelta::minutes(2);

/// An operator, one of its components, and whether that runs on every node.
const OPERANDS: [(&str, &str, bool); 8] = [
    ("etcd", "etcd", false),
    ("kube-apiserver", "cluster-kube-apiserver-operator", false),
    ("kube-apiserver", "hyperkube", false),
    ("monitoring", "prometheus-node-exporter", true),
    ("dns", "coredns", true),
    ("network", "multus-cni", true),
    ("network", "ovn-kubernetes", true),
    (MACHINE_CONFIG, "machine-config-operator", true),
];

impl ReconcileContext<'_> {
    /// Pulls on the control plane, or on all nodes. Fails with the first node that can't.
    pub fn pull(&self, image: &str, on_all: bool) -> Result<(), String> {
        let Some(mirror) = &self.shared.backends.mirror else {
            return Ok(());
        };
        let mut tried = vec![];
        for (node, object) in &self.informer.nodes {
            let config = annotation(object, &mco("currentConfig"));
            let is_asked = on_all || self.informer.masters.contains(node);
            if is_asked && !config.is_empty() && !tried.contains(&config) {
                tried.push(config);
                let pulled = mirror.pull_with(config, image);
                pulled.map_err(|why| format!("{node} failed to pull {image}: {why}"))?;
            }
        }
        Ok(())
    }

    /// Pulls what an operator needs of a release. Paused pools run its DaemonSets too.
    pub fn pull_operands(&self, operator: &str, release: &str) -> Result<(), String> {
        if self.shared.backends.mirror.is_none() {
            return Ok(());
        }
        for (name, image) in release_images(release) {
            let mut operands = OPERANDS.iter();
            if let Some((.., on_all)) = operands.find(|it| (it.0, it.1) == (operator, name)) {
                self.pull(&image, *on_all)?;
            }
        }
        // The version operator has moved to a rebooted node, with the new release's policy.
        if operator == MACHINE_CONFIG {
            self.pull(release, false)?;
        }
        Ok(())
    }

    /// Pulls a release's operating system. The daemon has written the new config's files by then.
    pub fn pull_system(&self, config: &str, release: &str) -> Result<(), String> {
        let Some(mirror) = &self.shared.backends.mirror else {
            return Ok(());
        };
        let mut images = release_images(release).into_iter();
        let system = images.find(|(name, _)| *name == "rhel-coreos");
        system.map_or(Ok(()), |(_, image)| {
            let pulled = mirror.pull_with(config, &image);
            pulled.map_err(|why| format!("failed to update OS to {image}: {why}"))
        })
    }

    /// Pulls an image on one node, if it belongs to a release.
    pub fn pull_on(&self, node: &str, image: &str) -> Result<(), String> {
        match &self.shared.backends.mirror {
            Some(mirror) if is_of_release(image) => mirror.pull(node, image),
            Some(_) | None => Ok(()),
        }
    }

    /// Pulls the images of a pod that runs once. If that fails, its containers keep waiting.
    pub(super) fn pull_for(&self, key: &PodKey, pod: &CachedPod) -> bool {
        let spec = &pod.object["spec"];
        if self.shared.backends.mirror.is_none() || spec["restartPolicy"] != "Never" {
            return true;
        }
        let is_again = pod.object["status"]["containerStatuses"].is_array();
        let mut is_pulled = true;
        let status = |container: &Value| {
            let image = text(container, "/image");
            let waiting = match self.pull_on(&pod.node, image) {
                Ok(()) => json!({ "reason": "ContainerCreating" }),
                Err(why) => {
                    is_pulled = false;
                    pull_failure(image, &why, is_again)
                }
            };
            json!({
                "name": container["name"],
                "image": image,
                "imageID": "",
                "ready": false,
                "restartCount": 0,
                "state": { "waiting": waiting },
            })
        };
        let containers = spec["containers"].as_array().into_iter().flatten();
        let statuses: Value = containers.map(status).collect();
        if !is_pulled {
            self.modify(&PODS, Some(&key.0), &key.1, |pod| {
                pod["status"]["containerStatuses"] = statuses;
            });
        }
        is_pulled
    }
}

fn pull_failure(image: &str, why: &str, is_again: bool) -> Value {
    if is_again {
        let message = format!("Back-off pulling image {image:?}: ErrImagePull: {why}");
        json!({ "reason": "ImagePullBackOff", "message": message })
    } else {
        json!({ "reason": "ErrImagePull", "message": why })
    }
}
