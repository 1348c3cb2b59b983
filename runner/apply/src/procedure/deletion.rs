//! The options that let an update delete pods which block a drain.

use std::collections::BTreeSet;

use windlass_activities::drain::{PodDeletion, is_platform_namespace};
use windlass_history::report::format;
use windlass_runner::Failure;

use super::words::listed;

/// A replacement pod needs about this long to count toward its PDB.
const SHORTEST_SECONDS: u64 = 60;

#[derive(clap::Args, Clone, Debug, Default)]
pub struct DeletionArgs {
    /// Delete the pods of this namespace whose PDB blocks a node's drain; may be repeated
    #[arg(long, value_name = "NAMESPACE")]
    delete_blocking_pods: Vec<String>,
    /// How long such a pod must have blocked the drain [default: 30m]
    #[arg(long, value_name = "DURATION", requires = "delete_blocking_pods")]
    delete_blocking_pods_after: Option<String>,
}

impl DeletionArgs {
    pub(super) fn settings(&self) -> Result<Option<PodDeletion>, Failure> {
        if self.delete_blocking_pods.is_empty() {
            return Ok(None);
        }
        let next = "write it as in: --delete-blocking-pods-after 15m";
        let text = self.delete_blocking_pods_after.as_deref().unwrap_or("30m");
        let after = format::parse_duration(text).map_err(|why| Failure::usage(why, next))?;
        if after.as_secs() < SHORTEST_SECONDS {
            let why = format!("{text:?} is too short: a PDB needs at least a minute to recover");
            return Err(Failure::usage(why, next));
        }
        Ok(Some(PodDeletion {
            namespaces: deletable_namespaces(&self.delete_blocking_pods)?,
            after_seconds: after.as_secs(),
        }))
    }
}

/// Reads the values of `--delete-blocking-pods`.
pub fn deletable_namespaces(texts: &[String]) -> Result<BTreeSet<String>, Failure> {
    let refuse = |why: &str| {
        let next = "name your applications' namespaces, as in: --delete-blocking-pods shop,mail";
        Failure::usage(format!("--delete-blocking-pods {why}"), next)
    };
    let names = BTreeSet::from_iter(listed(texts));
    if names.is_empty() {
        return Err(refuse("names no namespace"));
    }
    for name in &names {
        let is_plain = name.chars().all(|c| matches!(c, 'a'..='z' | '0'..='9' | '-'));
        if !is_plain || name.len() > 63 || name.trim_matches('-') != name {
            return Err(refuse(&format!("{name:?} is not the name of a namespace")));
        }
        if is_platform_namespace(name) {
            return Err(refuse(&format!("{name}: the platform's pods are never deleted")));
        }
    }
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_named_namespaces_of_applications_are_taken() {
        let read = |names: &str, after: Option<&str>| {
            let args = DeletionArgs {
                delete_blocking_pods: vec![names.to_owned()],
                delete_blocking_pods_after: after.map(str::to_owned),
            };
            args.settings().map_err(|failure| failure.message)
        };
        assert_eq!(
            read("shop, mail,shop", None).unwrap().unwrap().to_string(),
            "pods in mail, shop whose PDB has blocked a drain for 30 min"
        );
        for (names, after, why) in [
            (",", None, "names no namespace"),
            ("shop-*", None, "is not the name"),
            ("shop/cart", None, "is not the name"),
            ("shop,openshift-storage", None, "never deleted"),
            ("kube-system", None, "never deleted"),
            ("shop", Some("59s"), "too short"),
        ] {
            assert!(read(names, after).unwrap_err().contains(why), "{names}");
        }
    }
}
