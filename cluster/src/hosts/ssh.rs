//! Runs commands over the system's `ssh`, with the user's agent, known hosts and jump hosts.

use std::net::IpAddr;

use futures::FutureExt as _;
use windlass_engine::ActivityError;

use crate::client::Cluster;
use crate::command::{CommandLimits, CommandOutput, tail};
use crate::error::{ApiCall, CallFailure};
use crate::exec::CommandEffect;
use crate::external::{SSH_FAILED, SSH_MISSING, SshCommand};
use crate::sent::Sending;

/// An SSH target.
pub struct Ssh<'a> {
    cluster: &'a Cluster,
    address: IpAddr,
    user: &'a str,
}

impl<'a> Ssh<'a> {
    /// Does not connect yet. Rejects a user name that `ssh` would parse as an option or host.
    pub fn new(
        cluster: &'a Cluster,
        address: IpAddr,
        user: &'a str,
    ) -> Result<Self, ActivityError> {
        let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.');
        if user.is_empty() || user.starts_with('-') || !user.chars().all(plain) {
            return Err(ActivityError::permanent(
                "bad-user",
                format!("{user:?} is not a valid user name; plan again"),
            ));
        }
        Ok(Self { cluster, address, user })
    }

    /// The `ssh` destination: USER@ADDRESS.
    pub fn place(&self) -> String {
        format!("{}@{}", self.user, self.address)
    }

    /// Runs a fenced command as root, without a local shell.
    pub async fn command(
        &self,
        words: &[&str],
        effect: CommandEffect,
    ) -> Result<CommandOutput, ActivityError> {
        self.command_within(words, effect, CommandLimits::QUICK).await
    }

    /// The same for a command that takes longer, or prints more.
    pub async fn command_within(
        &self,
        words: &[&str],
        effect: CommandEffect,
        limits: CommandLimits,
    ) -> Result<CommandOutput, ActivityError> {
        if !self.cluster.external.hosts.has_ssh() {
            return Err(ActivityError::permanent("no-ssh", SSH_MISSING));
        }
        let verb = match effect {
            CommandEffect::Read => "get",
            CommandEffect::Write => "create",
        };
        let resource = "ssh".to_owned();
        let name = Some(self.place());
        let call = ApiCall { verb, group: String::new(), resource, namespace: None, name };
        let operation = async {
            let is_write = effect == CommandEffect::Write;
            let sending = Sending::command(is_write, "SSH", self.place(), words);
            let outcome = self.run_unfenced(words, limits).await;
            sending.exited(&outcome);
            let ended = outcome?;
            if ended.code != SSH_FAILED {
                return Ok(ended);
            }
            let said = ended.describe();
            Err(CallFailure::Lost(format!(
                "{}; `ssh {}` must log in without a prompt",
                tail(&said),
                self.place()
            )))
        };
        // Before the fence: nothing may wait between the lease check and the command.
        let _login = self.cluster.external.logins.acquire().await;
        Ok(self.cluster.fenced(call, Some(words), operation).boxed().await?)
    }

    /// Reads a file as root. A failed login is not an error: it shows in the exit code.
    pub async fn read_file(&self, path: &str) -> Result<CommandOutput, CallFailure> {
        let _login = self.cluster.external.logins.acquire().await;
        self.run_unfenced(&["cat", path], CommandLimits::QUICK).await
    }

    async fn run_unfenced(
        &self,
        words: &[&str],
        limits: CommandLimits,
    ) -> Result<CommandOutput, CallFailure> {
        let command = SshCommand { address: self.address, user: self.user, words, limits };
        self.cluster.external.hosts.run(&self.cluster.transport, command).await
    }
}

#[cfg(test)]
mod tests;
