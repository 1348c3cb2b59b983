//! What a server records beside its rules, so that a command can keep them while no server runs.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use windlass_cluster::own_secrets::{TOKEN_FILE_VARIABLE, TOKEN_VARIABLE};
use windlass_engine::secrets::remember;
use windlass_input::limits::LOGIN;

use super::ApprovalRules;
use super::rules::{RECORD_AGAIN, RULES};
use crate::connect::contexts::is_generated;
use crate::documents::Document;
use crate::failure::{Failure, FailureClass};
use crate::host::identity::current_user;
use crate::rollout::NamePattern;
use crate::runner::Runner;

const TEAM: Document<Team> = Document::new("approval-team.json", RECORD_AGAIN);

/// A token's plain hash signs the server's cookies, so the journal gets another one.
const FINGERPRINT_CONTEXT: &str = "windlass 2026 fingerprint of a person's token";

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Team {
    people: Vec<Person>,
    /// The names that the server's kubeconfig has for each API server with a rule.
    pub(super) contexts: BTreeMap<String, Vec<String>>,
}

/// One token of a server, and the patterns of the clusters on which it has each role.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Person {
    pub name: String,
    /// The token's [`fingerprint`].
    pub token: String,
    pub operator: Vec<String>,
    pub approver: Vec<String>,
}

/// Recognizes a token, and can't be used in its place.
pub fn fingerprint(token: &str) -> String {
    let key = blake3::derive_key(FINGERPRINT_CONTEXT, token.as_bytes());
    blake3::Hash::from_bytes(key).to_hex().to_string()
}

impl Person {
    pub(super) fn require_operator(&self, clusters: &[String]) -> Result<(), Failure> {
        self.require("operator", &self.operator, clusters)
    }

    pub(super) fn require_approver(&self, clusters: &[String]) -> Result<(), Failure> {
        self.require("approver", &self.approver, clusters)
    }

    fn require(&self, role: &str, patterns: &[String], clusters: &[String]) -> Result<(), Failure> {
        let patterns: Vec<NamePattern> = patterns.iter().cloned().map(NamePattern).collect();
        let is_lacking = |cluster: &&String| !patterns.iter().any(|it| it.matches(cluster));
        let Some(cluster) = clusters.iter().find(is_lacking) else {
            return Ok(());
        };
        Err(Failure::new(
            FailureClass::Forbidden,
            format!("{} lacks the role {role} on cluster {cluster}", self.name),
            "ask someone who has it, or the administrator of the server",
        ))
    }
}

/// The token that a command was given. Why it can't be read matters only where a rule asks for it.
pub struct PresentedToken {
    fingerprint: Result<String, String>,
}

impl PresentedToken {
    /// From `WINDLASS_TOKEN`, or else the file that `WINDLASS_TOKEN_FILE` names.
    pub fn from_env() -> Option<Self> {
        let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
        let token = match variable(TOKEN_VARIABLE) {
            Some(token) => Ok(token),
            None => LOGIN.value(&variable(TOKEN_FILE_VARIABLE)?, "token"),
        };
        let token = token.inspect(|token| remember(token));
        Some(Self { fingerprint: token.map(|token| fingerprint(token.trim())) })
    }
}

impl Runner {
    /// Makes its decisions those of the token's owner, where a rule applies. Not for a server,
    /// whose requests are those of many people.
    #[must_use]
    pub fn presenting(mut self, token: Option<PresentedToken>) -> Self {
        self.token = token.map(Arc::new);
        self
    }

    /// The name for a request's own text: that of a valid token, or else the user of this process.
    /// A token that is not valid is reported when the request is sent.
    pub fn user_name(&self) -> String {
        if let Ok(Some(person)) = self.token_owner() {
            return person.name;
        }
        let simulated = self.simulated.as_ref().and_then(|host| host.user());
        simulated.unwrap_or_else(current_user)
    }

    /// Replaces the rules of a journal that exists, and the people who may decide under them.
    pub fn record_approval_rules(
        &self,
        rules: &ApprovalRules,
        people: Vec<Person>,
    ) -> Result<(), Failure> {
        let team = if rules.is_empty() {
            Team::default()
        } else {
            let contexts = self.ruled_contexts(rules);
            Team { people, contexts }
        };
        self.record(&RULES, rules)?;
        self.record(&TEAM, &team)
    }

    pub(super) fn team(&self) -> Result<Team, Failure> {
        self.recorded(&TEAM)
    }

    /// `None` without a token.
    pub(crate) fn token_owner(&self) -> Result<Option<Person>, Failure> {
        let Some(token) = &self.token else {
            return Ok(None);
        };
        let fingerprint = token.fingerprint.as_ref().map_err(|why| {
            let next = format!("set {TOKEN_FILE_VARIABLE} to a file that has only your token");
            Failure::usage(why.clone(), next)
        })?;
        let mut people = self.team()?.people.into_iter();
        match people.find(|person| person.token == *fingerprint) {
            Some(person) => Ok(Some(person)),
            None => Err(Failure::new(
                FailureClass::Forbidden,
                "your token is none of those that this journal's server has recorded",
                "give only the token, without your name; a server records its --token-file when it \
                 starts, and at SIGHUP",
            )),
        }
    }

    fn ruled_contexts(&self, rules: &ApprovalRules) -> BTreeMap<String, Vec<String>> {
        let mut contexts = BTreeMap::<String, Vec<String>>::new();
        // For a cluster that it does not know, a runner tries its own kubeconfig.
        for access in self.candidates("") {
            let own = access.connection().map(windlass_cluster::Connection::context_servers);
            for (name, server) in own.unwrap_or_default() {
                if !is_generated(&name) && rules.rule_for(std::slice::from_ref(&name)).applies() {
                    contexts.entry(server).or_default().push(name);
                }
            }
        }
        contexts
    }
}
