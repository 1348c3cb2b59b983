//! What an operator does with `etcdctl`.

use std::process::Command;

use serde_json::Value;

use super::members::{EtcdMembers, ROOT_LOGIN};
use super::programs::output;
use crate::served::try_until;

impl EtcdMembers {
    /// Runs `etcdctl` as root on the undisturbed members until it succeeds, and returns its stdout.
    #[track_caller]
    pub fn etcdctl(&self, args: &[&str]) -> String {
        try_until(&format!("etcdctl {args:?}"), || self.try_etcdctl(args))
    }

    /// Waits until an undisturbed member leads.
    pub fn leader(&self) -> usize {
        try_until("a leader", || {
            let statuses = self.statuses();
            let mut members = self.undisturbed().into_iter();
            let leader = members.find(|(_, url)| {
                statuses.iter().any(|member| {
                    let status = &member["Status"];
                    member["Endpoint"] == *url && status["leader"] == status["header"]["member_id"]
                })
            });
            leader.map(|(index, _)| index).ok_or(format!("{statuses:?}"))
        })
    }

    pub fn revision(&self) -> i64 {
        let answer = self.json(&["get", "no-such-key"]);
        let revision = answer["header"]["revision"].as_i64();
        revision.expect("an answer has a revision")
    }

    pub fn keys(&self, prefix: &str) -> Vec<String> {
        let keys = self.etcdctl(&["get", "--prefix", "--keys-only", prefix]);
        let keys = keys.lines().filter(|line| !line.is_empty());
        keys.map(str::to_owned).collect()
    }

    /// Discards every revision before the current one.
    pub fn compact(&self) {
        let revision = self.revision().to_string();
        try_until("a compaction", || {
            match self.try_etcdctl(&["compact", "--physical", &revision]) {
                Err(error) if !error.contains("has been compacted") => Err(error),
                Ok(_) | Err(_) => Ok(()),
            }
        });
    }

    /// Ends a NOSPACE alarm, if enough was deleted or overwritten.
    pub fn free_space(&self) {
        self.compact();
        self.etcdctl(&["defrag"]);
        self.etcdctl(&["alarm", "disarm"]);
    }

    /// Ends every lease, as if its holder had been silent.
    pub fn revoke_leases(&self) {
        for lease in self.etcdctl(&["lease", "list"]).lines().skip(1) {
            try_until("a lease to be revoked", || {
                match self.try_etcdctl(&["lease", "revoke", lease]) {
                    Err(error) if !error.contains("lease not found") => Err(error),
                    Ok(_) | Err(_) => Ok(()),
                }
            });
        }
    }

    /// Adds a user who may read and write the keys under `prefix`, and requires logins from now on.
    pub fn add_user(&mut self, name: &str, password: &str, prefix: &str) {
        self.etcdctl(&["user", "add", &format!("{name}:{password}")]);
        self.etcdctl(&["role", "add", name]);
        let grant = ["role", "grant-permission", "--prefix"];
        self.etcdctl(&[&grant[..], &[name, "readwrite", prefix]].concat());
        self.etcdctl(&["user", "grant-role", name, name]);
        if !self.has_users {
            self.etcdctl(&["user", "add", ROOT_LOGIN]);
            self.etcdctl(&["auth", "enable"]);
            self.has_users = true;
        }
    }

    /// `etcdctl` as root on the undisturbed members.
    pub fn etcdctl_command(&self) -> Command {
        let urls: Vec<String> = self.undisturbed().into_iter().map(|(_, url)| url).collect();
        self.etcdctl_at(&urls.join(","))
    }

    fn statuses(&self) -> Vec<Value> {
        let statuses = self.json(&["endpoint", "status"]);
        statuses.as_array().expect("it is a list").clone()
    }

    fn json(&self, args: &[&str]) -> Value {
        let printed = self.etcdctl(&[args, &["--write-out", "json"]].concat());
        serde_json::from_str(&printed).expect("etcdctl prints JSON")
    }

    fn try_etcdctl(&self, args: &[&str]) -> Result<String, String> {
        output(self.etcdctl_command().args(args))
    }
}
