//! A member's answers, as `etcdctl` prints them.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use windlass_sim_common::world::shape::hosted_etcd::EtcdVersion;

use super::disk::{ListedPeer, MemberDisk, RaftProposal, derive_id};
use super::raft::{EtcdRaft, ModelMember, TIMEOUT};
use crate::etcd::command::EtcdCommand;

const NOT_ENOUGH_STARTED: &str =
    "etcdserver: re-configuration failed due to not enough started members";
const UNHEALTHY: &str = "etcdserver: unhealthy cluster";

/// An answer in both output formats, or the error.
pub(super) type Printed = Result<(Value, String), String>;

/// Drops the fields that have their zero value, as Go's encoder does.
fn sparse(mut object: Value) -> Value {
    if let Some(fields) = object.as_object_mut() {
        let is_zero = |value: &Value| {
            value.is_null()
                || value == 0
                || value == ""
                || value.as_array().is_some_and(Vec::is_empty)
        };
        fields.retain(|_, value| !is_zero(value));
    }
    object
}

fn member_header(disk: &MemberDisk) -> Value {
    json!({ "cluster_id": disk.cluster_id, "member_id": disk.id, "raft_term": disk.term })
}

fn header(disk: &MemberDisk) -> Value {
    let mut header = member_header(disk);
    header["revision"] = json!(disk.database.revision);
    header
}

fn member(id: u64, peer: &ListedPeer) -> Value {
    sparse(json!({
        "ID": id,
        "name": peer.name,
        "peerURLs": [peer.peer_url],
        "clientURLs": peer.client_url.as_slice(),
    }))
}

fn members(disk: &MemberDisk) -> Value {
    let all = disk.peers.iter().map(|(id, peer)| member(*id, peer));
    json!({ "header": member_header(disk), "members": all.collect::<Value>() })
}

fn alarm_lines(disk: &MemberDisk) -> Vec<String> {
    let alarms = disk.database.alarms.iter();
    alarms.map(|(id, alarm)| format!("memberID:{id} alarm:{} ", alarm.name())).collect()
}

fn lines(all: impl IntoIterator<Item = String>) -> String {
    all.into_iter().map(|line| line + "\n").collect()
}

impl ModelMember {
    /// Fails a linearizable request without a leader.
    fn led(&self) -> Result<&MemberDisk, String> {
        let disk = self.leader.map(|_| &self.disk);
        disk.ok_or_else(|| TIMEOUT.to_owned())
    }

    pub(super) fn status(&self, url: &str) -> (Value, String) {
        let disk = &self.disk;
        let mut errors = alarm_lines(disk);
        if self.leader.is_none() {
            errors.insert(0, "etcdserver: no leader".to_owned());
        }
        let size = disk.database.size();
        let index = disk.index();
        let version = self.version.release();
        let mut status = sparse(json!({
            "header": header(disk),
            "version": version,
            "dbSize": size,
            "leader": self.leader,
            "raftIndex": index,
            "raftTerm": disk.term,
            "raftAppliedIndex": index,
            "errors": errors,
            "dbSizeInUse": size,
        }));
        if self.version >= EtcdVersion::V3_6 {
            status["storageVersion"] = json!("3.6.0");
            status["dbSizeQuota"] = json!(8_u64 << 30);
            status["downgradeInfo"] = json!({});
        }
        let line = format!(
            "{url}, {:x}, {version}, {} kB, {}, false, {}, {index}, {index}, {}\n",
            disk.id,
            size / 1000,
            self.leader == Some(disk.id),
            disk.term,
            errors.join(", "),
        );
        (json!({ "Endpoint": url, "Status": status }), line)
    }

    pub(super) fn health(&self, url: &str) -> Printed {
        let alarms = self.led()?.database.alarms.iter();
        let alarms: Vec<&str> = alarms.map(|(_, alarm)| alarm.name()).collect();
        if !alarms.is_empty() {
            return Err(format!("Active Alarm(s): {} ", alarms.join(" ")));
        }
        let line = format!("{url} is healthy: successfully committed proposal: took = 9ms\n");
        Ok((json!({ "endpoint": url, "health": true, "took": "9ms" }), line))
    }

    pub(super) fn hash(&self, url: &str, asked: u64) -> Printed {
        let database = &self.disk.database;
        let is_old = self.version == EtcdVersion::V3_4;
        let oldest = database.compacted.map_or(0, |at| at + u64::from(is_old));
        if asked > 0 && asked < oldest {
            return Err("etcdserver: mvcc: required revision has been compacted".to_owned());
        }
        if asked > database.revision {
            return Err("etcdserver: mvcc: required revision is a future revision".to_owned());
        }
        let revision = if asked == 0 { database.revision } else { asked };
        let hash = database.hash(revision);
        let compacted = database.compacted.map_or(json!(-1), Value::from);
        let mut answer =
            json!({ "header": header(&self.disk), "hash": hash, "compact_revision": compacted });
        if self.version >= EtcdVersion::V3_6 {
            answer["hash_revision"] = json!(revision);
        }
        let line = format!("{url}, {hash}\n");
        Ok((json!({ "Endpoint": url, "HashKV": answer }), line))
    }

    /// Since 3.5 the list needs a quorum, unless a serializable one is requested.
    pub(super) fn member_list(&self, command: &EtcdCommand) -> Printed {
        if command.version > EtcdVersion::V3_4 && command.flag("consistency") != Some("s") {
            self.led()?;
        }
        let rows = self.disk.peers.iter().map(|(id, peer)| {
            let ListedPeer { name, peer_url, .. } = peer;
            let state = if name.is_empty() { "unstarted" } else { "started" };
            let client = peer.client_url.as_deref().unwrap_or_default();
            format!("{id:x}, {state}, {name}, {peer_url}, {client}, false")
        });
        Ok((members(&self.disk), lines(rows)))
    }

    pub(super) fn alarms(&self) -> Printed {
        let disk = self.led()?;
        let alarms = disk.database.alarms.iter();
        let alarms: Value =
            alarms.map(|(id, alarm)| json!({ "memberID": id, "alarm": alarm.number() })).collect();
        let header = (self.version > EtcdVersion::V3_4).then(|| header(disk));
        let answer = sparse(json!({ "header": header, "alarms": alarms }));
        Ok((answer, lines(alarm_lines(disk))))
    }

    /// Even a linearizable read returns this member's own keys.
    pub(super) fn get(&self, command: &EtcdCommand, limit: u64) -> Printed {
        if command.flag("consistency") != Some("s") {
            self.led()?;
        }
        let wanted = command.argument(0);
        let mut keys = self.disk.database.keys();
        keys.retain(|key, _| {
            *key == wanted || (command.is_set("prefix") && key.starts_with(wanted))
        });
        let limit = usize::try_from(limit).ok().filter(|limit| *limit > 0);
        let mut entries = vec![];
        let mut rows = vec![];
        for (key, stored) in keys.iter().take(limit.unwrap_or(usize::MAX)) {
            let value = if command.is_set("keys-only") { "" } else { stored.value };
            entries.push(sparse(json!({
                "key": STANDARD.encode(key),
                "create_revision": stored.created,
                "mod_revision": stored.modified,
                "version": stored.version,
                "value": STANDARD.encode(value),
            })));
            if !command.is_set("print-value-only") {
                rows.push((*key).to_owned());
            }
            rows.push(value.to_owned());
        }
        let more = (entries.len() < keys.len()).then_some(true);
        let header = header(&self.disk);
        let answer = json!({ "header": header, "kvs": entries, "more": more, "count": keys.len() });
        Ok((sparse(answer), lines(rows)))
    }
}

impl EtcdRaft {
    pub(super) fn put(&mut self, name: &str, key: &str, value: &str) -> Printed {
        let proposal = RaftProposal::Set(key.to_owned(), Some(value.to_owned()));
        self.propose(name, [proposal])?;
        let answer = json!({ "header": header(&self.servers[name].disk) });
        Ok((answer, "OK\n".to_owned()))
    }

    /// Lifts every alarm, and prints those that there were.
    pub(super) fn disarm(&mut self, name: &str) -> Printed {
        let lifted = self.servers[name].alarms()?;
        self.propose(name, [RaftProposal::Disarm])?;
        Ok(lifted)
    }

    /// A new member's id depends on the time, so it differs from the id that it had before.
    pub(super) fn add_member(&mut self, name: &str, url: &str, unix_time: i64) -> Printed {
        let mut disk = self.servers[name].disk.clone();
        let listed = disk.peers.len();
        let started = disk.peers.values().filter(|p| !p.name.is_empty()).count();
        if listed > 1 && started <= listed.div_ceil(2) {
            return Err(NOT_ENOUGH_STARTED.to_owned());
        }
        if self.connected(name).len() < listed {
            return Err(UNHEALTHY.to_owned());
        }
        if disk.peers.values().any(|peer| peer.peer_url == url) {
            return Err("etcdserver: Peer URLs already exists".to_owned());
        }
        let id = derive_id(format!("{url}{unix_time}").as_bytes());
        if disk.removed.contains(&id) {
            return Err("etcdserver: member not found".to_owned());
        }
        let peer = ListedPeer { name: String::new(), peer_url: url.to_owned(), client_url: None };
        self.propose(name, [RaftProposal::Add(id, peer.clone())])?;
        let added = member(id, &peer);
        disk.peers.insert(id, peer);
        let mut answer = members(&disk);
        answer["member"] = added;
        let line = format!("Member {id:16x} added to cluster {:16x}\n", disk.cluster_id);
        Ok((answer, line))
    }

    pub(super) fn remove_member(&mut self, name: &str, id: u64) -> Printed {
        let mut disk = self.servers[name].disk.clone();
        let listed = disk.peers.len();
        let was_listed = disk.peers.remove(&id).is_some();
        if disk.peers.values().filter(|p| !p.name.is_empty()).count() < disk.quorum() {
            return Err(NOT_ENOUGH_STARTED.to_owned());
        }
        let connected = self.connected(name);
        let is_active = connected.iter().any(|n| self.servers[n].disk.id == id);
        if is_active && connected.len() <= listed.div_ceil(2) {
            return Err(UNHEALTHY.to_owned());
        }
        self.servers[name].led()?;
        if !was_listed {
            return Err("etcdserver: member not found".to_owned());
        }
        self.propose(name, [RaftProposal::Remove(id)])?;
        let cluster = disk.cluster_id;
        let line = format!("Member {id:16x} removed from cluster {cluster:16x}\n");
        Ok((members(&disk), line))
    }
}
