//! What the members report, and what must hold after a run.

use std::collections::BTreeMap;
use std::io;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use windlass_sim_common::store::resources::PODS;
use windlass_sim_common::world::json::{name, text};

use super::objects::is_member;
use super::plane::EtcdPlane;

/// A member's own view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdMemberFacts {
    pub name: String,
    pub id: u64,
    pub cluster_id: u64,
    pub leader: Option<u64>,
    pub term: u64,
    pub index: u64,
    pub revision: u64,
    /// `endpoint hashkv` at its revision.
    pub hash: u64,
    /// The number of keys.
    pub keys: usize,
    /// The sorted names in its member list; empty without a quorum.
    pub listed: Vec<String>,
    /// Alarms, and the lack of a leader.
    pub errors: Vec<String>,
}

fn entries(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

impl EtcdPlane {
    pub(super) fn keys(&mut self, member: &str) -> io::Result<BTreeMap<String, String>> {
        // A linearizable read waits for a follower to catch up, but needs a quorum.
        let has_quorum = self.healthy().iter().any(|name| name == member);
        let consistency = if has_quorum { "l" } else { "s" };
        let words = ["get", "", "--prefix", "--consistency", consistency];
        let answer = self.etcdctl_json(member, &words)?;
        let decode = |entry: &Value, field: &str| {
            let bytes = STANDARD.decode(text(entry, field)).map_err(io::Error::other)?;
            io::Result::Ok(String::from_utf8_lossy(&bytes).into_owned())
        };
        entries(&answer["kvs"])
            .map(|entry| Ok((decode(entry, "/key")?, decode(entry, "/value")?)))
            .collect()
    }

    fn facts(&mut self, member: &str) -> io::Result<EtcdMemberFacts> {
        let keys = self.keys(member)?.len();
        let status = self.etcdctl_json(member, &["endpoint", "status"])?;
        let status = &status[0]["Status"];
        let hash = self.etcdctl_json(member, &["endpoint", "hashkv"])?;
        let mut listed = vec![];
        if self.healthy().iter().any(|name| name == member) {
            let list = self.etcdctl_json(member, &["member", "list"])?;
            listed.extend(entries(&list["members"]).map(|entry| text(entry, "/name").to_owned()));
            listed.sort_unstable();
        }
        let number = |value: &Value| value.as_u64().unwrap_or(0);
        let errors = entries(&status["errors"]).filter_map(Value::as_str);
        Ok(EtcdMemberFacts {
            name: member.to_owned(),
            id: number(&status["header"]["member_id"]),
            cluster_id: number(&status["header"]["cluster_id"]),
            leader: status["leader"].as_u64(),
            term: number(&status["raftTerm"]),
            index: number(&status["raftIndex"]),
            revision: number(&status["header"]["revision"]),
            hash: number(&hash[0]["HashKV"]["hash"]),
            keys,
            listed,
            errors: errors.map(str::to_owned).collect(),
        })
    }

    /// The members that answer.
    pub(super) fn members(&mut self) -> Vec<EtcdMemberFacts> {
        let mut running = self.names();
        running.retain(|member| self.is_up(member));
        let answers = running.iter().map(|member| self.facts(member));
        answers.filter_map(Result::ok).collect()
    }

    pub(super) fn check(&mut self) -> Vec<String> {
        let mut found = self.violations.clone();
        let ns = self.namespace.clone();
        for pod in self.store.list_in(&PODS, &ns) {
            let mut claims = entries(&pod["spec"]["volumes"])
                .map(|volume| text(volume, "/persistentVolumeClaim/claimName"));
            let stays = !is_member(&pod) && pod["metadata"]["deletionTimestamp"].is_null();
            if let Some(claim) = claims.find(|claim| stays && claim.starts_with("data-etcd-")) {
                found.push(format!("etcd in {ns}: pod {} still mounts {claim}", name(&pod)));
            }
        }
        // A difference that the shape set up is no violation.
        if !self.restarted {
            return found;
        }
        let mut members = self.members();
        members.retain(|member| !member.listed.is_empty());
        for pair in members.windows(2) {
            let [one, other] = pair else { continue };
            let both = format!("etcd in {ns}: {} and {}", one.name, other.name);
            if (one.revision, one.hash) != (other.revision, other.hash) {
                let counts = format!("{} and {} keys", one.keys, other.keys);
                found.push(format!("{both} have different data ({counts})"));
            }
            if one.listed != other.listed {
                found.push(format!("{both} list different members"));
            }
        }
        found
    }
}
