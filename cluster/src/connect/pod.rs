//! The login of a pod, as a kubeconfig that is never on disk.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::connect::error::ConnectError;
use crate::connect::kubeconfig::Connection;

/// Names the directory with the service account's `token` and `ca.crt`. It is not looked for: a CI
/// job also runs in a pod, with an account that is not meant for us.
const ACCOUNT: &str = "WINDLASS_SERVICE_ACCOUNT";

const CONTEXT: &str = "in-cluster";

impl Connection {
    /// The cluster that this process runs in; `None` unless it was given a service account.
    pub fn in_cluster() -> Option<Self> {
        variable(ACCOUNT).map(|_| Self { kubeconfig: None, context: Some(CONTEXT.to_owned()) })
    }

    /// The pod's kubeconfig, if this connection names its context, or has nothing else.
    pub(super) fn pod_kubeconfig(&self) -> Result<Option<Value>, ConnectError> {
        let Some(account) = variable(ACCOUNT).map(PathBuf::from) else {
            return Ok(None);
        };
        let is_meant = match self.context.as_deref() {
            None | Some("") => {
                self.kubeconfig.is_none() && !self.files().iter().any(|file| file.exists())
            }
            Some(name) => name == CONTEXT,
        };
        if !is_meant {
            return Ok(None);
        }
        let required = |name: &str| {
            variable(name).ok_or_else(|| ConnectError::BadKubeconfig {
                cause: format!("{ACCOUNT} is set, but not {name}, which every pod has"),
            })
        };
        let host = required("KUBERNETES_SERVICE_HOST")?;
        let port = required("KUBERNETES_SERVICE_PORT")?;
        Ok(Some(kubeconfig(&account, &host, &port)))
    }
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// As a `tokenFile`, the token is read again while the kubelet rotates it.
fn kubeconfig(account: &Path, host: &str, port: &str) -> Value {
    let server = if host.contains(':') {
        format!("https://[{host}]:{port}")
    } else {
        format!("https://{host}:{port}")
    };
    let cluster = json!({"server": server, "certificate-authority": account.join("ca.crt")});
    json!({
        "clusters": [{"name": CONTEXT, "cluster": cluster}],
        "users": [{"name": CONTEXT, "user": {"tokenFile": account.join("token")}}],
        "contexts": [{"name": CONTEXT, "context": {"cluster": CONTEXT, "user": CONTEXT}}],
        "current-context": CONTEXT,
    })
}
