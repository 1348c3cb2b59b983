//! The hooks of a run, as its input has them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::{Cluster, PlainHttp};
use windlass_common::rbac::{Permission, lacking};
use windlass_engine::archive::Redactor;

use super::command::HookCommand;
use super::context::{HOOK, HookPoint, PriorValues};
use super::http::HookRequest;
use super::job::HookJob;
use super::patch::HookPatch;
use super::wait::HookWait;
use crate::preflight::table::options::HOOKS;
use crate::preflight::{Check, CheckFindings};

/// It is part of the names of Jobs.
const LONGEST_NAME: usize = 30;

const LONGEST_TIMEOUT_SECONDS: u64 = 12 * 3600;

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Hooks {
    /// In the order of the file.
    pub all: Vec<Hook>,
    /// Each hook takes its expected time, and does nothing.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_rehearsal: bool,
    /// What the patches replaced that an earlier run left in force, by hook. This run takes them over.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub left_patches: BTreeMap<String, PriorValues>,
}

/// The kinds of a run's parts that hooks come before and after.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StageKind {
    Run,
    /// A maintenance window in which the run disrupts something.
    Window,
    /// An update of the control plane.
    Hop,
    /// The rollout of a pool, over as many windows as it takes.
    Pool,
    /// The updates of operators before, between or after the hops.
    Operators,
    /// Any other disruptive step. In a hook, every disruptive step.
    Step,
}

impl StageKind {
    /// A stage's name without its kind: `worker` for `pool-worker`.
    pub fn short(self, name: &str) -> &str {
        match (self, name.split_once('-')) {
            (Self::Window | Self::Hop | Self::Pool | Self::Operators, Some((_, rest))) => rest,
            (_, _) => name,
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Hook {
    pub name: String,
    pub point: HookPoint,
    pub stage: StageKind,
    /// The names of its stages; all of the kind if empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub only: Vec<String>,
    /// A failure only warns.
    #[serde(default)]
    pub is_optional: bool,
    pub work: TimedAction,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undo: Option<TimedAction>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TimedAction {
    pub action: HookAction,
    pub expect_seconds: u64,
    pub timeout_seconds: u64,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HookAction {
    Command(HookCommand),
    Http(HookRequest),
    Job(HookJob),
    Patch(HookPatch),
    Wait(HookWait),
}

impl Hooks {
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Validates everything that needs no request, for an input from another machine.
    pub fn check(&self) -> Result<(), String> {
        (0..self.all.len()).try_for_each(|index| self.all[index].check(&self.all[..index]))
    }

    /// What the run really does.
    fn actions(&self) -> impl Iterator<Item = (&str, &HookAction)> {
        let real = self.all.iter().filter(|_| !self.is_rehearsal);
        real.flat_map(|hook| hook.works().map(|it| (hook.name.as_str(), &it.action)))
    }

    /// The programs, files and URLs that they use from this machine, one line each.
    pub fn local_uses(&self) -> Vec<String> {
        let uses = self.actions().flat_map(|(_, action)| match action {
            HookAction::Command(command) => command.local_uses(),
            HookAction::Http(request) => vec![request.local_use()],
            HookAction::Job(_) | HookAction::Patch(_) | HookAction::Wait(_) => Vec::new(),
        });
        uses.collect()
    }

    /// Refuses hooks that would send a token or a secret address unencrypted.
    pub fn check_transport(&self, allowed: &PlainHttp) -> Result<(), String> {
        for (name, action) in self.actions() {
            if let HookAction::Http(request) = action {
                let checked = request.check_transport(allowed);
                checked.map_err(|why| format!("{HOOK}{name}: {why}"))?;
            }
        }
        Ok(())
    }

    /// Everything that they request from the API server.
    pub fn permissions(&self) -> BTreeSet<Permission> {
        let needed = self.actions().flat_map(|(_, action)| match action {
            HookAction::Command(_) | HookAction::Http(_) => Vec::new(),
            HookAction::Job(job) => job.permissions(),
            HookAction::Patch(it) => {
                ["get", "patch"].map(|verb| it.object().permission(verb)).into()
            }
            HookAction::Wait(wait) => vec![wait.object().permission("get")],
        });
        needed.collect()
    }

    /// Checks the login's rights, and that the objects exist. `None` if no hook uses the cluster.
    pub async fn check_cluster(&self, cluster: &Cluster, workflow: &str) -> Option<Check> {
        let needed = Some(self.permissions()).filter(|it| !it.is_empty())?;
        let mut found = CheckFindings::default();
        match lacking(cluster, &needed).await {
            Err(error) => found.unknown(error.to_string(), "plan again"),
            Ok(lacking) => {
                let (logs, others): (Vec<_>, _) =
                    lacking.iter().partition(|it| it.resource == "pods/log" || it.verb == "list");
                let no_log = |it: &Permission| format!("no log of Jobs: this login may not {it}");
                found.warn(logs.into_iter().map(no_log));
                found.block(others.into_iter().map(|it| format!("this login may not {it}")));
            }
        }
        for (name, action) in self.actions() {
            let object = match action {
                HookAction::Command(_) | HookAction::Http(_) => None,
                HookAction::Job(job) => job.template(),
                HookAction::Patch(patch) => Some(patch.object()),
                HookAction::Wait(wait) => Some(wait.object()),
            };
            // A read that is refused or fails is reported above.
            if let Some(object) = object
                && let Ok(None) = object.get(cluster).await
            {
                found.warn([format!("there is no {object}, which {name} needs")]);
            }
        }
        found.fine(format!("all {} permissions", needed.len()));
        let remedy = format!(
            "correct the file, or apply the roles of `windlass rbac {workflow} --hooks FILE`"
        );
        let mut check = HOOKS.judge(found, &remedy);
        // A plan shows only the evidence of a check without a number.
        check.evidence = vec![check.to_string()];
        Some(check)
    }
}

impl Hook {
    /// Whether it belongs to such a stage. Without a name, whether it may.
    pub fn is_for(&self, kind: StageKind, name: Option<&str>) -> bool {
        let is_disruption = !matches!(kind, StageKind::Run | StageKind::Window);
        let is_named = |name| self.only.iter().any(|it| it == name || it == kind.short(name));
        (self.stage == kind || self.stage == StageKind::Step && is_disruption)
            && (self.only.is_empty() || name.is_none_or(is_named))
    }

    /// What ends it with its stage: its undo step, or the revert of its patch.
    pub fn ending(&self) -> Option<&TimedAction> {
        let is_patch = matches!(self.work.action, HookAction::Patch(_));
        self.undo.as_ref().or(is_patch.then_some(&self.work))
    }

    fn works(&self) -> impl Iterator<Item = &TimedAction> {
        std::iter::once(&self.work).chain(&self.undo)
    }

    pub(super) fn check(&self, earlier: &[Self]) -> Result<(), String> {
        let name = &self.name;
        let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        let is_name = name.chars().all(is_allowed) && name.trim_matches('-') == name;
        if !is_name || !(1..=LONGEST_NAME).contains(&name.len()) {
            return Err(format!(
                "{name:?} can't name a hook; use up to {LONGEST_NAME} small letters, digits and dashes"
            ));
        }
        let is_patch = |it: &TimedAction| matches!(it.action, HookAction::Patch(_));
        let refusal = if earlier.iter().any(|it| it.name == *name) {
            "an earlier hook has that name; rename one of them"
        } else if self.point == HookPoint::Undo {
            "it undoes nothing; put it under `undo` of another hook"
        } else if self.point != HookPoint::Before && is_patch(&self.work) {
            "a patch is reverted when its stage ends; use `before`, or a command for a lasting change"
        } else if self.point != HookPoint::Before && self.undo.is_some() {
            "only a hook before a stage is undone; remove `undo`"
        } else if self.undo.is_some() && self.works().any(is_patch) {
            "a patch reverts itself; make it a hook of its own, without `undo`"
        } else if self.stage == StageKind::Run && !self.only.is_empty() {
            "there is only one run; remove `only`"
        } else if self.works().any(TimedAction::has_secret) {
            "it has a secret, which would end up in the plan and the journal; use token_file, \
             url_file or secrets, or let the command read a file"
        } else {
            let checked = self.works().try_for_each(TimedAction::check);
            return checked.map_err(|why| format!("{HOOK}{name}: {why}"));
        };
        Err(format!("{HOOK}{name}: {refusal}"))
    }
}

impl TimedAction {
    pub fn expected(&self) -> Duration {
        Duration::from_secs(self.expect_seconds)
    }

    fn has_secret(&self) -> bool {
        serde_json::to_value(self).is_ok_and(|mut it| Redactor::default().redact(&mut it))
    }

    fn check(&self) -> Result<(), String> {
        if self.timeout_seconds > LONGEST_TIMEOUT_SECONDS {
            let hours = LONGEST_TIMEOUT_SECONDS / 3600;
            return Err(format!("it may take at most {hours} h; lower `timeout`"));
        }
        if !(1..=self.timeout_seconds).contains(&self.expect_seconds) {
            return Err("it would time out before its expected end; raise `timeout`".to_owned());
        }
        match &self.action {
            HookAction::Command(command) => command.check(),
            HookAction::Http(request) => request.check(),
            HookAction::Job(job) => job.check(),
            HookAction::Patch(patch) => patch.check(),
            HookAction::Wait(wait) => wait.check(),
        }
    }
}

impl HookAction {
    /// An imperative: `run ./drain.sh`.
    pub fn describe(&self) -> String {
        match self {
            Self::Command(command) => command.describe(),
            Self::Http(request) => request.describe(),
            Self::Job(job) => job.describe(),
            Self::Patch(patch) => format!("patch {}", patch.object()),
            Self::Wait(wait) => wait.describe(),
        }
    }
}
