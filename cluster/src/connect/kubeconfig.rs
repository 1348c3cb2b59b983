//! Reads kubeconfigs as kubectl does: file lookup, merging and empty fields.
//!
//! The kube crate rejects much that kubectl accepts, so it gets the parsed result instead of the
//! files.

use std::collections::{HashMap, HashSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::Value;
use windlass_input::decode;
use windlass_input::limits::{CERTIFICATES, KUBECONFIG};

use crate::connect::error::ConnectError;

/// The kubeconfigs that were parsed last, the newest first. Each cluster of a fleet reads its file
/// many times, and one file may hold them all.
static PARSED: Mutex<Vec<(Fingerprint, Arc<Kubeconfig>)>> = Mutex::new(Vec::new());
const MOST_PARSED: usize = 8;

/// The path and the content's hash of each file. A new login may keep a file's size and time.
type Fingerprint = Vec<(PathBuf, blake3::Hash)>;

/// A kubeconfig, merged from its files.
#[derive(Default)]
pub(super) struct Kubeconfig {
    clusters: Vec<KubeconfigEntry<ClusterEntry>>,
    users: Vec<KubeconfigEntry<UserEntry>>,
    contexts: Vec<KubeconfigEntry<ContextEntry>>,
    current_context: Option<String>,
}

/// An entry and its file's directory, the base for relative paths.
struct KubeconfigEntry<T> {
    name: String,
    folder: PathBuf,
    value: T,
}

/// A resolved context. Strings are non-empty; paths are absolute or relative to the working
/// directory.
#[derive(Default)]
pub(super) struct ResolvedContext {
    pub(super) cluster: ClusterEntry,
    pub(super) user: UserEntry,
    pub(super) namespace: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct KubeconfigFile {
    clusters: Option<Vec<NamedCluster>>,
    users: Option<Vec<NamedUser>>,
    contexts: Option<Vec<NamedContext>>,
    current_context: Option<String>,
}

#[derive(Deserialize)]
struct NamedCluster {
    name: Option<String>,
    cluster: Option<ClusterEntry>,
}

#[derive(Deserialize)]
struct NamedUser {
    name: Option<String>,
    user: Option<UserEntry>,
}

#[derive(Deserialize)]
struct NamedContext {
    name: Option<String>,
    context: Option<ContextEntry>,
}

#[derive(Clone, Default, Deserialize)]
struct ContextEntry {
    cluster: Option<String>,
    user: Option<String>,
    namespace: Option<String>,
}

/// How to reach and verify a server.
#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct ClusterEntry {
    pub(super) server: Option<String>,
    pub(super) tls_server_name: Option<String>,
    pub(super) insecure_skip_tls_verify: Option<bool>,
    pub(super) certificate_authority: Option<String>,
    pub(super) certificate_authority_data: Option<String>,
    pub(super) proxy_url: Option<String>,
    pub(super) disable_compression: Option<bool>,
    extensions: Option<Vec<Extension>>,
}

#[derive(Clone, Deserialize)]
struct Extension {
    name: Option<String>,
    extension: Option<Value>,
}

#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct UserEntry {
    pub(super) client_certificate: Option<String>,
    pub(super) client_certificate_data: Option<String>,
    pub(super) client_key: Option<String>,
    pub(super) client_key_data: Option<String>,
    pub(super) token: Option<String>,
    #[serde(rename = "tokenFile")]
    pub(super) token_file: Option<String>,
    pub(super) username: Option<String>,
    pub(super) password: Option<String>,
    #[serde(rename = "as")]
    pub(super) impersonate: Option<String>,
    #[serde(rename = "as-uid")]
    pub(super) impersonate_uid: Option<String>,
    #[serde(rename = "as-groups")]
    pub(super) impersonate_groups: Option<Vec<String>>,
    #[serde(rename = "as-user-extra")]
    pub(super) impersonate_extra: Option<HashMap<String, Vec<String>>>,
    pub(super) auth_provider: Option<ProviderEntry>,
    pub(super) exec: Option<ExecEntry>,
}

/// An OpenID Connect login.
#[derive(Clone, Default, Deserialize)]
pub(super) struct ProviderEntry {
    pub(super) name: Option<String>,
    pub(super) config: Option<HashMap<String, Option<String>>>,
}

/// A credential plugin.
#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ExecEntry {
    pub(super) api_version: Option<String>,
    pub(super) command: Option<String>,
    pub(super) args: Option<Vec<String>>,
    pub(super) env: Option<Vec<Variable>>,
    pub(super) install_hint: Option<String>,
    pub(super) interactive_mode: Option<String>,
    pub(super) provide_cluster_info: Option<bool>,
}

/// A plugin's environment variable.
#[derive(Clone, Default, Deserialize)]
pub(super) struct Variable {
    pub(super) name: Option<String>,
    pub(super) value: Option<String>,
}

impl Kubeconfig {
    /// Reads the file that was named, or those of `$KUBECONFIG`, or the one in the home directory.
    /// In a pod, its service account may stand in for them.
    pub(super) fn read(connection: &Connection) -> Result<Arc<Self>, ConnectError> {
        let Some(of_pod) = connection.pod_kubeconfig()? else {
            return Self::merged(&connection.files());
        };
        let mut whole = Self::default();
        whole.add(Path::new("kubeconfig"), of_pod.to_string().into_bytes())?;
        Ok(Arc::new(whole))
    }

    pub(super) fn current_context(&self) -> Option<&str> {
        self.current_context.as_deref()
    }

    /// Merges files; the first to define a name or the current context wins. Missing files are
    /// skipped unless all are missing.
    pub(super) fn merged(paths: &[PathBuf]) -> Result<Arc<Self>, ConnectError> {
        let mut files = Vec::new();
        let mut missing = None;
        for path in paths {
            match KUBECONFIG.read(path) {
                Ok(bytes) => files.push((path.clone(), bytes)),
                Err(error) if error.kind() == ErrorKind::NotFound => {
                    missing.get_or_insert((path, error));
                }
                Err(error) => {
                    return Err(ConnectError::NoKubeconfig {
                        path: path.clone(),
                        cause: error.to_string(),
                    });
                }
            }
        }
        match missing {
            Some((path, error)) if files.is_empty() => {
                Err(ConnectError::NoKubeconfig { path: path.clone(), cause: error.to_string() })
            }
            Some(_) | None => Self::parsed(files),
        }
    }

    fn parsed(files: Vec<(PathBuf, Vec<u8>)>) -> Result<Arc<Self>, ConnectError> {
        let fingerprint: Fingerprint =
            files.iter().map(|(path, bytes)| (path.clone(), blake3::hash(bytes))).collect();
        if let Some((_, whole)) = PARSED.lock().iter().find(|(known, _)| *known == fingerprint) {
            return Ok(whole.clone());
        }
        let mut whole = Self::default();
        for (path, bytes) in files {
            whole.add(&path, bytes)?;
        }
        let whole = Arc::new(whole);
        let paths = |of: &Fingerprint| of.iter().map(|(path, _)| path.clone()).collect::<Vec<_>>();
        let mut parsed = PARSED.lock();
        // An earlier version has credentials that are no longer needed.
        parsed.retain(|(known, _)| paths(known) != paths(&fingerprint));
        parsed.insert(0, (fingerprint, whole.clone()));
        parsed.truncate(MOST_PARSED);
        Ok(whole)
    }

    /// Resolves a kubeconfig that came from a cluster. It can't name this machine's files, programs
    /// or a proxy: only inline certificates and tokens count.
    pub(super) fn foreign(bytes: &[u8]) -> Result<ResolvedContext, ConnectError> {
        let mut whole = Self::default();
        whole.add(Path::new("kubeconfig"), bytes.to_vec())?;
        let ResolvedContext { cluster, user, .. } = whole.target(None)?;
        Ok(ResolvedContext {
            cluster: ClusterEntry {
                server: cluster.server,
                tls_server_name: cluster.tls_server_name,
                certificate_authority_data: cluster.certificate_authority_data,
                ..ClusterEntry::default()
            },
            user: UserEntry {
                client_certificate_data: user.client_certificate_data,
                client_key_data: user.client_key_data,
                token: user.token,
                ..UserEntry::default()
            },
            namespace: None,
        })
    }

    fn add(&mut self, path: &Path, bytes: Vec<u8>) -> Result<(), ConnectError> {
        let documents: Vec<KubeconfigFile> = decode(bytes)
            .and_then(|text| KUBECONFIG.lenient_yaml_documents(&text))
            .map_err(|error| ConnectError::MalformedKubeconfig { path: path.to_owned(), error })?;
        let folder = path.parent().unwrap_or(Path::new("")).to_owned();
        for file in documents {
            let clusters =
                file.clusters.into_iter().flatten().map(|entry| (entry.name, entry.cluster));
            append(&mut self.clusters, &folder, clusters);
            let users = file.users.into_iter().flatten().map(|entry| (entry.name, entry.user));
            append(&mut self.users, &folder, users);
            let contexts =
                file.contexts.into_iter().flatten().map(|entry| (entry.name, entry.context));
            append(&mut self.contexts, &folder, contexts);
            self.current_context = self.current_context.take().or(present(file.current_context));
        }
        Ok(())
    }

    pub(super) fn context_names(&self) -> Vec<String> {
        self.contexts.iter().map(|context| context.name.clone()).collect()
    }

    /// Resolves the named context, or the current one.
    pub(super) fn target(&self, context: Option<&str>) -> Result<ResolvedContext, ConnectError> {
        let there = || self.context_names();
        let named = context.filter(|name| !name.is_empty()).or(self.current_context.as_deref());
        let name = named.ok_or_else(|| ConnectError::NoContext { there: there() })?;
        let Some(context) = self.contexts.iter().find(|context| context.name == name) else {
            return Err(ConnectError::UnknownContext { name: name.to_owned(), there: there() });
        };
        let ContextEntry { cluster, user, namespace } = context.value.clone();
        let wanted = cluster.unwrap_or_default();
        let Some(cluster) = self.clusters.iter().find(|cluster| cluster.name == wanted) else {
            return Err(ConnectError::BadKubeconfig {
                cause: format!("context {name} names cluster {wanted:?}, which is not in it"),
            });
        };
        // A missing user means anonymous: `kubectl proxy` needs no login.
        let user = self.users.iter().find(|entry| Some(&entry.name) == user.as_ref());
        let user = user.map_or_default(|user| user.value.clone().in_folder(&user.folder));
        Ok(ResolvedContext {
            cluster: cluster.value.clone().in_folder(&cluster.folder),
            user,
            namespace: present(namespace),
        })
    }
}

fn append<T: Default>(
    to: &mut Vec<KubeconfigEntry<T>>,
    folder: &Path,
    entries: impl Iterator<Item = (Option<String>, Option<T>)>,
) {
    let mut names: HashSet<String> = to.iter().map(|entry| entry.name.clone()).collect();
    for (name, value) in entries {
        let name = name.unwrap_or_default();
        if names.insert(name.clone()) {
            to.push(KubeconfigEntry {
                name,
                folder: folder.to_owned(),
                value: value.unwrap_or_default(),
            });
        }
    }
}

/// Treats an empty string as absent.
fn present(text: Option<String>) -> Option<String> {
    text.filter(|text| !text.is_empty())
}

fn absolute(folder: &Path, path: Option<String>) -> Option<String> {
    present(path).map(|path| folder.join(path).to_string_lossy().into_owned())
}

impl ClusterEntry {
    fn in_folder(self, folder: &Path) -> Self {
        Self {
            server: present(self.server),
            tls_server_name: present(self.tls_server_name),
            certificate_authority: absolute(folder, self.certificate_authority),
            certificate_authority_data: present(self.certificate_authority_data),
            proxy_url: present(self.proxy_url),
            disable_compression: self.disable_compression,
            insecure_skip_tls_verify: self.insecure_skip_tls_verify,
            extensions: self.extensions,
        }
    }

    /// The cluster info passed to login plugins that request it.
    pub(super) fn for_plugins(&self) -> Result<Value, ConnectError> {
        let authority = content(
            "certificate-authority",
            self.certificate_authority_data.as_deref(),
            self.certificate_authority.as_deref(),
        )?;
        let told = [
            ("server", self.server.clone().map(Value::from)),
            ("tls-server-name", self.tls_server_name.clone().map(Value::from)),
            ("insecure-skip-tls-verify", self.insecure_skip_tls_verify.map(Value::from)),
            ("certificate-authority-data", authority.map(|text| BASE64.encode(text).into())),
            ("proxy-url", self.proxy_url.clone().map(Value::from)),
            ("config", self.extension("client.authentication.k8s.io/exec").cloned()),
        ];
        Ok(told
            .into_iter()
            .filter_map(|(name, value)| Some((name.to_owned(), value?)))
            .collect::<serde_json::Map<_, _>>()
            .into())
    }

    pub(super) fn extension(&self, name: &str) -> Option<&Value> {
        self.extensions
            .iter()
            .flatten()
            .find(|extension| extension.name.as_deref() == Some(name))?
            .extension
            .as_ref()
    }
}

impl UserEntry {
    fn in_folder(self, folder: &Path) -> Self {
        Self {
            client_certificate: absolute(folder, self.client_certificate),
            client_certificate_data: present(self.client_certificate_data),
            client_key: absolute(folder, self.client_key),
            client_key_data: present(self.client_key_data),
            token: present(self.token),
            token_file: absolute(folder, self.token_file),
            username: present(self.username),
            password: present(self.password),
            impersonate: present(self.impersonate),
            impersonate_uid: present(self.impersonate_uid),
            exec: self.exec.map(|exec| exec.in_folder(folder)),
            ..self
        }
    }
}

impl ExecEntry {
    /// A command without a slash is looked up in `$PATH`.
    fn in_folder(self, folder: &Path) -> Self {
        let command = match present(self.command) {
            Some(command) if command.contains('/') => absolute(folder, Some(command)),
            other => other,
        };
        Self { command, ..self }
    }
}

/// Reads inline data, or else the file. Go's decoder ignores line breaks.
pub(super) fn content(
    field: &str,
    data: Option<&str>,
    file: Option<&str>,
) -> Result<Option<Vec<u8>>, ConnectError> {
    let fault = |cause: String| ConnectError::BadKubeconfig { cause };
    if let Some(data) = data {
        let dense: String = data.split_whitespace().collect();
        return BASE64
            .decode(dense)
            .map(Some)
            .map_err(|_| fault(format!("{field}-data is not valid base64")));
    }
    let Some(file) = file else { return Ok(None) };
    CERTIFICATES
        .read(file)
        .map(Some)
        .map_err(|error| fault(format!("{field} {file} can't be read: {error}")))
}

/// Selects a kubeconfig and context, as kubectl does.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Connection {
    /// A file, or a list as in `$KUBECONFIG`. Defaults to that variable, then the file in the home directory.
    pub kubeconfig: Option<PathBuf>,
    /// Defaults to the current context.
    pub context: Option<String>,
}

impl Connection {
    /// The kubeconfig's files, in the order in which they are merged.
    pub(super) fn files(&self) -> Vec<PathBuf> {
        let list = match &self.kubeconfig {
            Some(path) if path.exists() => return vec![path.clone()],
            Some(list) => Some(list.clone().into_os_string()),
            None => std::env::var_os("KUBECONFIG").filter(|list| !list.is_empty()),
        };
        let Some(list) = list else {
            let default = std::env::home_dir().map(|home| home.join(".kube/config"));
            return default.into_iter().collect();
        };
        std::env::split_paths(&list).filter(|path| !path.as_os_str().is_empty()).collect()
    }
}
