//! The files that say who may log in and do what, and the certificate. They can be read again.

use std::path::{Path, PathBuf};

use tokio_rustls::TlsAcceptor;
use windlass_runner::approval::{ApprovalRules, Person};
use windlass_runner::{Failure, Runner};

use super::login::Visitor;
use super::options::HttpOptions;
use super::tls;
use super::tokens::AccessTokens;
use crate::access::{Caller, RolesFile};

pub(crate) struct Credentials {
    options: HttpOptions,
    journal: PathBuf,
    pub(crate) tokens: AccessTokens,
    /// Without it, every login has every role.
    roles: Option<RolesFile>,
    pub(super) tls: Option<TlsAcceptor>,
}

impl Credentials {
    /// Changes nothing in the journal directory, which need not exist.
    pub(crate) fn read(options: &HttpOptions, journal: &Path) -> Result<Self, Failure> {
        let roles = options.roles_file.as_deref().map(RolesFile::read);
        Ok(Self {
            options: options.clone(),
            journal: journal.to_owned(),
            roles: roles.transpose()?,
            tokens: tokens(options, journal)?,
            tls: options.tls.as_ref().map(tls::acceptor).transpose()?,
        })
    }

    /// A forgotten option must not lift the rules.
    pub(crate) fn check_rules(&self, runner: &Runner) -> Result<(), Failure> {
        if self.roles.is_some() || runner.approval_rules()?.is_empty() {
            return Ok(());
        }
        Err(Failure::usage(
            "this journal has rules about approvals, so its servers need a roles file",
            "add --roles-file FILE; a file without `require` lines lifts the rules",
        ))
    }

    /// Call it with the journal's lock held.
    pub(crate) fn save(&self, runner: &Runner) -> Result<(), Failure> {
        self.tokens.save()?;
        match self.rules() {
            Some((rules, people)) => runner.record_approval_rules(&rules, people),
            None => Ok(()),
        }
    }

    /// What the journal records of the roles file, if there is one.
    pub(super) fn rules(&self) -> Option<(ApprovalRules, Vec<Person>)> {
        let rules = self.roles.as_ref()?.rules.clone();
        let mut people = Vec::new();
        for token in self.tokens.all() {
            let caller = self.caller(&Visitor::of_token(token, "", false));
            people.push(caller.person(token.fingerprint.clone()));
        }
        Some((rules, people))
    }

    /// Each file stands alone, so that a bad certificate keeps no removed token valid. Returns a
    /// line for the log about each.
    pub(super) fn reload(&mut self) -> Vec<String> {
        let tokens = tokens(&self.options, &self.journal).and_then(|tokens| {
            tokens.save()?;
            self.tokens = tokens;
            Ok(())
        });
        let mut lines = vec![outcome("tokens", tokens)];
        if let Some(path) = &self.options.roles_file {
            let roles = RolesFile::read(path).map(|roles| self.roles = Some(roles));
            lines.push(outcome("roles", roles));
        }
        if let Some(files) = &self.options.tls {
            let tls = tls::acceptor(files).map(|tls| self.tls = Some(tls));
            lines.push(outcome("certificate", tls));
        }
        lines
    }

    pub(super) fn caller(&self, visitor: &Visitor) -> Caller {
        let name = visitor.name.clone();
        let mut caller = match &self.roles {
            Some(roles) => roles.caller(name, &visitor.groups),
            None => Caller::unlimited(name),
        };
        caller.is_verified = visitor.is_verified;
        if visitor.may_steer { caller } else { caller.into_viewer() }
    }
}

fn tokens(options: &HttpOptions, journal: &Path) -> Result<AccessTokens, Failure> {
    let tokens = match &options.token_file {
        Some(path) => AccessTokens::read(path)?,
        None => AccessTokens::of_journal(journal)?,
    };
    if options.roles_file.is_some() && !tokens.are_named() {
        return Err(Failure::usage(
            format!(
                "roles need a name for each token, but {} is shared, and a name typed at login \
                 proves nothing",
                tokens.path().display()
            ),
            "give --token-file a file with one `NAME TOKEN` per line",
        ));
    }
    Ok(tokens)
}

fn outcome(what: &str, read: Result<(), Failure>) -> String {
    match read {
        Ok(()) => format!("reloaded the {what}"),
        Err(Failure { message, next, .. }) => format!("kept the old {what}: {message}; {next}"),
    }
}
