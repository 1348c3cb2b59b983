//! Rollout of one release through the run levels.

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::json;
use windlass_sim_common::clock::minutes;
use windlass_sim_common::controllers::pulls::BACK_OFF;
use windlass_sim_common::controllers::{ReconcileContext, earlier};
use windlass_sim_common::rng::Rng;
use windlass_sim_common::store::resources::{CLUSTEROPERATORS, CONFIGMAPS, MACHINECONFIGPOOLS};
use windlass_sim_common::world::config::{ADMIN_GATES, MCO_IMAGES, gates};
use windlass_sim_common::world::graph::Release;
use windlass_sim_common::world::json::{ConditionValue, condition_is, set_condition, text};
use windlass_sim_common::world::operators::{
    LEVELS, MACHINE_CONFIG, NETWORK, OPERATORS, PayloadOperator,
};

/// Number of manifests in a payload.
const MANIFESTS: usize = 901;
/// How long an operator may take before it is reported as slow.
const SLOW_AFTER: TimeDelta = TimeDelta::minutes(30);
/// The same for machine-config, which waits for nodes.
const SLOW_NODES_AFTER: TimeDelta = TimeDelta::minutes(90);
/// How long an operator may be degraded before the update counts as failing.
const FAILING_AFTER: TimeDelta = TimeDelta::minutes(40);
/// The level at which a payload's gates are applied.
const GATES_LEVEL: u8 = 50;

pub(super) const NOT_AVAILABLE: &str = "ClusterOperatorNotAvailable";

/// A release that is being applied.
pub(super) struct PayloadRollout {
    pub(super) release: Release,
    /// Its pull spec, as requested.
    image: String,
    tasks: Vec<Task>,
    minutes: f64,
    /// When the next level may start.
    next_level_at: DateTime<Utc>,
    revision: u64,
}

struct Task {
    operator: &'static PayloadOperator,
    state: TaskProgress,
    /// When a pull that has failed is tried again.
    pull_at: Option<DateTime<Utc>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TaskProgress {
    Waiting,
    /// Start time and earliest finish time; machine-config has no finish time.
    Running {
        since: DateTime<Utc>,
        due: Option<DateTime<Utc>>,
    },
    Done,
}

/// The rollout's current blockers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct RolloutWait {
    pub(super) done: usize,
    pub(super) on: Vec<&'static str>,
    pub(super) slow: Vec<&'static str>,
    pub(super) failing: Vec<&'static str>,
    /// An awaited operator that is not available, which fails the update at once.
    unavailable: Option<&'static str>,
}

impl PayloadRollout {
    pub(super) fn new(
        cx: &ReconcileContext<'_>,
        release: Release,
        image: String,
        revision: u64,
        rng: &mut Rng,
    ) -> Self {
        let timing = &cx.shared.shape.timing;
        let mut total = rng.lognormal(timing.operators_minutes, timing.sigma);
        if rng.chance(timing.heavy_tail) {
            total *= 10.0;
        }
        let tasks = OPERATORS
            .iter()
            .map(|operator| Task { operator, state: TaskProgress::Waiting, pull_at: None })
            .collect();
        Self {
            release,
            image,
            tasks,
            minutes: total,
            next_level_at: cx.in_seconds(rng.range(10..40)),
            revision,
        }
    }

    /// Finishes and starts operator updates; returns the next reconcile time.
    pub(super) fn step(
        &mut self,
        cx: &mut ReconcileContext<'_>,
        rng: &mut Rng,
    ) -> Option<DateTime<Utc>> {
        for index in 0..self.tasks.len() {
            self.try_finish(cx, index);
        }
        let open = self
            .tasks
            .iter()
            .filter(|t| t.state != TaskProgress::Done)
            .map(|t| t.operator.level)
            .min()?;
        let waiting =
            self.tasks.iter().any(|t| t.operator.level == open && t.state == TaskProgress::Waiting);
        if waiting && self.next_level_at > cx.now {
            return Some(self.next_level_at);
        }
        if waiting {
            self.start_level(cx, open, rng);
        }
        self.due(cx.now)
    }

    /// Whether every operator runs the release.
    pub(super) fn is_done(&self) -> bool {
        self.tasks.iter().all(|t| t.state == TaskProgress::Done)
    }

    fn due(&self, now: DateTime<Utc>) -> Option<DateTime<Utc>> {
        self.tasks.iter().fold(None, |next, task| {
            let TaskProgress::Running { since, due } = task.state else {
                return next;
            };
            let slow = since + slow_after(task.operator);
            let failing = since + FAILING_AFTER;
            [due, Some(slow), Some(failing), task.pull_at]
                .into_iter()
                .flatten()
                .filter(|at| *at > now)
                .fold(next, |n, at| earlier(n, Some(at)))
        })
    }

    fn start_level(&mut self, cx: &mut ReconcileContext<'_>, level: u8, rng: &mut Rng) {
        if level == GATES_LEVEL {
            let data = gates(&cx.shared.shape, self.release.ordinal());
            cx.modify(&CONFIGMAPS, Some(ADMIN_GATES.0), ADMIN_GATES.1, |m| {
                m["data"] = data;
            });
        }
        let share = LEVELS.iter().find(|(l, _)| *l == level).map_or(0.0, |(_, share)| *share);
        for task in self
            .tasks
            .iter_mut()
            .filter(|t| t.operator.level == level && t.state == TaskProgress::Waiting)
        {
            let (factor, extra) = cx.shared.faults.slowness(task.operator.name);
            let jitter = 1.0 - 0.15 * rng.uniform();
            let takes =
                minutes(self.minutes * share * task.operator.pace * jitter * factor) + extra;
            let due = (task.operator.name != MACHINE_CONFIG).then(|| cx.now + takes);
            task.state = TaskProgress::Running { since: cx.now, due };
            start(cx, task.operator, &self.release, self.revision);
        }
    }

    fn try_finish(&mut self, cx: &mut ReconcileContext<'_>, index: usize) {
        let task = &mut self.tasks[index];
        let TaskProgress::Running { due, .. } = task.state else {
            return;
        };
        let operator = task.operator;
        // The network operator reports its new version only once each node runs its pods.
        let lacks_pods = operator.name == NETWORK && cx.informer.unready_nodes().next().is_some();
        let held = lacks_pods || cx.shared.faults.degraded(operator.name);
        let finished = match due {
            Some(at) => at <= cx.now,
            None => runs(cx, operator, &self.release.version),
        };
        if held || !finished || !task.has_pulled(cx, &self.image) {
            return;
        }
        task.state = TaskProgress::Done;
        if due.is_some() {
            finish(cx, operator, &self.release, self.revision + 1);
        }
        // The next manifests take a moment to apply.
        self.next_level_at = cx.in_seconds(5);
    }

    /// Current blockers and progress.
    pub(super) fn waiting(&self, cx: &ReconcileContext<'_>) -> RolloutWait {
        let mut waiting = RolloutWait::default();
        let share = MANIFESTS / self.tasks.len();
        for task in &self.tasks {
            match task.state {
                TaskProgress::Waiting => {}
                TaskProgress::Done => waiting.done += share,
                TaskProgress::Running { since, .. } => {
                    let name = task.operator.name;
                    waiting.on.push(name);
                    let long = |limit| cx.now - since >= limit;
                    let object = cx.store.get(&CLUSTEROPERATORS, None, name).unwrap_or_default();
                    if condition_is(&object, "Available", "False") {
                        waiting.unavailable = Some(name);
                    } else if condition_is(&object, "Degraded", "True") && long(FAILING_AFTER) {
                        waiting.failing.push(name);
                    } else if long(slow_after(task.operator)) {
                        waiting.slow.push(name);
                    }
                }
            }
        }
        waiting
    }
}

impl Task {
    /// Whether the operator's images are on the nodes. It is degraded while they can't be pulled.
    fn has_pulled(&mut self, cx: &ReconcileContext<'_>, release: &str) -> bool {
        if self.pull_at.is_some_and(|at| at > cx.now) {
            return false;
        }
        let Err(why) = cx.pull_operands(self.operator.name, release) else {
            self.pull_at = None;
            return true;
        };
        self.pull_at = Some(cx.now + BACK_OFF);
        // The machine-config operator writes its own conditions.
        if self.operator.name != MACHINE_CONFIG {
            let degraded = ConditionValue::new("True", "ImagePullBackOff", why);
            cx.modify(&CLUSTEROPERATORS, None, self.operator.name, |o| {
                set_condition(o, "Degraded", &degraded, cx.now);
            });
        }
        false
    }
}

impl RolloutWait {
    pub(super) fn message(&self, version: &str) -> String {
        if let Some(operator) = self.unavailable {
            return format!(
                "Unable to apply {version}: the cluster operator {operator} is not available"
            );
        }
        if !self.failing.is_empty() {
            return format!(
                "Unable to apply {version}: wait has exceeded 40 minutes for these operators: {}",
                self.failing.join(", ")
            );
        }
        let percent = self.done * 100 / MANIFESTS;
        let mut message = format!(
            "Working towards {version}: {} of {MANIFESTS} done ({percent}% complete)",
            self.done
        );
        if !self.on.is_empty() {
            message.push_str(", waiting on ");
            message.push_str(&self.on.join(", "));
        }
        if !self.slow.is_empty() {
            let over = format!(" over {} minutes which is longer than expected", self.limit());
            message.push_str(&over);
        }
        message
    }

    fn limit(&self) -> i64 {
        let nodes = self.slow.iter().all(|o| *o == MACHINE_CONFIG);
        if nodes { SLOW_NODES_AFTER.num_minutes() } else { SLOW_AFTER.num_minutes() }
    }

    pub(super) fn reason(&self) -> &'static str {
        if self.unavailable.is_some() {
            return NOT_AVAILABLE;
        }
        match (self.failing.len(), self.on.len()) {
            (0, 0) => "",
            (0, 1) => "ClusterOperatorUpdating",
            (0, _) => "ClusterOperatorsUpdating",
            (1, _) => "ClusterOperatorDegraded",
            _ => "ClusterOperatorsDegraded",
        }
    }

    /// The `Failing` condition.
    pub(super) fn failing(&self) -> ConditionValue {
        if let Some(operator) = self.unavailable {
            return not_available(operator);
        }
        match (self.failing.as_slice(), self.slow.as_slice()) {
            ([], []) => ConditionValue::no(),
            ([], slow) => {
                let message = format!(
                    "waiting on {} over {} minutes which is longer than expected",
                    slow.join(", "),
                    self.limit()
                );
                ConditionValue::new("Unknown", "SlowClusterOperator", message)
            }
            ([one], _) => ConditionValue::new(
                "True",
                "ClusterOperatorDegraded",
                format!("Cluster operator {one} is degraded"),
            ),
            (many, _) => ConditionValue::new(
                "True",
                "ClusterOperatorsDegraded",
                format!("Cluster operators {} are degraded", many.join(", ")),
            ),
        }
    }
}

/// The `Failing` condition for an operator that is not available.
pub(super) fn not_available(operator: &str) -> ConditionValue {
    let message = format!("Cluster operator {operator} is not available");
    ConditionValue::new("True", NOT_AVAILABLE, message)
}

fn slow_after(operator: &PayloadOperator) -> TimeDelta {
    if operator.name == MACHINE_CONFIG { SLOW_NODES_AFTER } else { SLOW_AFTER }
}

fn control_plane_size(cx: &ReconcileContext<'_>) -> usize {
    let master = cx.store.get(&MACHINECONFIGPOOLS, None, "master");
    let count = master
        .and_then(|p| p["status"]["machineCount"].as_u64())
        .and_then(|n| usize::try_from(n).ok());
    count.unwrap_or(cx.shared.shape.control_plane)
}

fn runs(cx: &ReconcileContext<'_>, operator: &PayloadOperator, version: &str) -> bool {
    cx.store.get(&CLUSTEROPERATORS, None, operator.name).is_some_and(|o| {
        o["status"]["versions"].as_array().is_some_and(|all| {
            all.iter().any(|v| text(v, "/name") == "operator" && text(v, "/version") == version)
        })
    })
}

fn start(
    cx: &mut ReconcileContext<'_>,
    operator: &PayloadOperator,
    release: &Release,
    revision: u64,
) {
    if operator.name == MACHINE_CONFIG {
        cx.modify(&CONFIGMAPS, Some(MCO_IMAGES.0), MCO_IMAGES.1, |m| {
            m["data"]["releaseVersion"] = json!(release.version);
        });
    }
    let (reason, message) = operator.rolling(&release.version, control_plane_size(cx), revision);
    let progressing = ConditionValue::new("True", reason, message);
    cx.modify(&CLUSTEROPERATORS, None, operator.name, |o| {
        set_condition(o, "Progressing", &progressing, cx.now);
    });
}

fn finish(
    cx: &mut ReconcileContext<'_>,
    operator: &PayloadOperator,
    release: &Release,
    revision: u64,
) {
    let [available, progressing, degraded] =
        operator.healthy(&release.version, control_plane_size(cx), revision);
    let scripted = cx.shared.faults.degraded(operator.name);
    if operator.name == "kube-apiserver" {
        cx.shared.api.set_version(&release.kubelet());
    }
    cx.modify(&CLUSTEROPERATORS, None, operator.name, |o| {
        o["status"]["versions"] = operator.versions(&release.version, &release.kubelet());
        set_condition(
            o,
            "Available",
            &ConditionValue::new("True", "AsExpected", available),
            cx.now,
        );
        set_condition(
            o,
            "Progressing",
            &ConditionValue::new("False", "AsExpected", progressing),
            cx.now,
        );
        if !scripted {
            set_condition(
                o,
                "Degraded",
                &ConditionValue::new("False", "AsExpected", degraded),
                cx.now,
            );
        }
    });
}
