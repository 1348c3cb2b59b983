//! How many of a pool's nodes may be down at once. The step that starts nodes refuses more than
//! was approved, and the pool's gate then asks again, unless a recheck has done so by day.

use parking_lot::{Mutex, MutexGuard};
use windlass_activities::openshift::max_unavailable::{PoolSizes, exceeds, not_approved};
use windlass_activities::openshift::pool::{FindPools, PoolState};
use windlass_activities::openshift::recheck::accepted_size;
use windlass_engine::{Approval, WorkflowResult};

use super::worker_pools::WorkerPools;
use crate::run::Run;

/// The `maxUnavailable` that the approval of a pool covers.
pub(super) struct ApprovedSize<'a> {
    run: &'a Run,
    pool: &'a PoolState,
    /// False in a run of an earlier release, whose preflight has recorded no sizes.
    is_enforced: bool,
    is_set_by_run: bool,
    /// Those of all pools, since the gates of two lanes name their total.
    all: &'a Mutex<PoolSizes>,
}

impl<'a> ApprovedSize<'a> {
    /// At first it is no more than the plan showed, since the gate may be approved in advance.
    pub(super) fn new(workers: &'a WorkerPools<'a>, pool: &'a PoolState) -> Self {
        let planned = workers.planned_sizes.get(&pool.name);
        let smaller = planned.filter(|it| exceeds(pool.nodes, &pool.max_unavailable, it));
        let size = Self {
            run: workers.run,
            pool,
            is_enforced: !workers.planned_sizes.is_empty(),
            is_set_by_run: workers.settings.max_unavailable.contains_key(&pool.name),
            all: &workers.approved_sizes,
        };
        size.set(smaller.unwrap_or(&pool.max_unavailable));
        size
    }

    /// For the gate's question.
    pub(super) fn value(&self) -> String {
        let PoolState { name, nodes, .. } = self.pool;
        let approved = self.of_all_pools()[name].clone();
        accepted_size(&self.run.accepted_findings(), name, *nodes, &approved)
    }

    pub(super) fn of_all_pools(&self) -> MutexGuard<'a, PoolSizes> {
        self.all.lock()
    }

    /// For the step that starts the pool's nodes.
    pub(super) fn limit(&self) -> Option<String> {
        self.is_enforced.then(|| self.value())
    }

    fn set(&self, value: &str) {
        self.of_all_pools().insert(self.pool.name.clone(), value.to_owned());
        let watched = (self.is_enforced && !self.is_set_by_run).then(|| value.to_owned());
        self.run.note_shown(&self.pool.name, |it| it.max_unavailable = watched);
    }

    /// The pool's present value, if that allows more nodes.
    async fn find_larger(&self) -> WorkflowResult<Option<String>> {
        let mut listed = self.run.step(FindPools {}).await?.into_iter();
        let pool = listed.find(|it| it.name == self.pool.name);
        let larger = pool.filter(|it| exceeds(it.nodes, &it.max_unavailable, &self.value()));
        Ok(larger.map(|it| it.max_unavailable))
    }

    /// Whether the pool was resized between the plan and its pause.
    pub(super) fn was_raised(&self) -> bool {
        self.value() != self.pool.max_unavailable
    }

    /// Calls `ask` with the news, if the pool allows more nodes now. `refusal` is the message of
    /// the step that did not open it.
    pub(super) async fn ask_if_larger<F: Future<Output = WorkflowResult<Approval>>>(
        &self,
        refusal: Option<String>,
        ask: impl FnOnce(String) -> F,
    ) -> WorkflowResult<Option<Approval>> {
        let Some(larger) = self.find_larger().await? else {
            return Ok(None);
        };
        let before = self.value();
        let news = refusal
            .unwrap_or_else(|| not_approved(self.pool.name.as_str(), &larger, None, &before));
        self.set(&larger);
        let approval = ask(news).await?;
        // A person who has first set it back has not allowed the next sync to raise it.
        self.set(&before);
        if self.find_larger().await?.is_some() {
            self.set(&larger);
        }
        Ok(Some(approval))
    }
}
