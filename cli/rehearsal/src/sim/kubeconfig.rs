//! One kubeconfig for several simulated clusters.

use std::io::{self, Write as _};
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_engine::journal::private;
use windlass_runner::Failure;

#[derive(Default, Serialize, Deserialize)]
pub struct MergedKubeconfig {
    clusters: Vec<Value>,
    contexts: Vec<Value>,
    users: Vec<Value>,
}

impl MergedKubeconfig {
    /// Adds a simulator's kubeconfig. Its context `sim` becomes `name`, and any other `name-OTHER`.
    pub fn add(&mut self, name: &str, path: &Path) -> Result<(), Failure> {
        let read = std::fs::read_to_string(path)
            .and_then(|text| serde_saphyr::from_str::<Self>(&text).map_err(io::Error::other));
        let mut added = read.map_err(|e| Failure::io("reading", path, &e))?;
        let rename = |field: &mut Value| {
            *field = match field.as_str().unwrap_or_default() {
                "sim" => name.into(),
                other => format!("{name}-{other}").into(),
            };
        };
        for entry in added.clusters.iter_mut().chain(&mut added.users) {
            rename(&mut entry["name"]);
        }
        for entry in &mut added.contexts {
            rename(&mut entry["name"]);
            rename(&mut entry["context"]["cluster"]);
            rename(&mut entry["context"]["user"]);
        }
        self.clusters.extend(added.clusters);
        self.contexts.extend(added.contexts);
        self.users.extend(added.users);
        Ok(())
    }

    /// The first context is the current one.
    pub fn write(&self, path: &Path) -> Result<(), Failure> {
        let document = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": self.clusters,
            "contexts": self.contexts,
            "current-context": self.contexts.first().map(|first| &first["name"]),
            "users": self.users,
        });
        // A kubeconfig may be JSON, in which no writer folds the long certificate lines.
        private::create(path)
            .and_then(|mut file| writeln!(file, "{document:#}"))
            .map_err(|e| Failure::io("writing", path, &e))
    }
}
