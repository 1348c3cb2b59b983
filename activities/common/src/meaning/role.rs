/// What kind of step an activity is, for views and for the runner. A card lists its roles after its
/// effect class: `card!("pause-pool", Declare, Routine)`. Most need none.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StepRole {
    /// A change that only prepares another step, or tidies up after it. Short plans and histories
    /// fold it, and show every other change.
    Routine,
    /// A read that short histories show however short it was, such as a rollout or a backup.
    KeyRead,
    /// The step names a release or a pool, so it never shares a line with similar steps.
    OwnLine,
    /// A run uses the step in both directions. The last word of its summary is the goal.
    TwoWay,
    /// The step works on things of many kinds. The second word of its summary is the kind.
    ManyKinds,
    /// The step only watches deadlines beside the run's work, and keeps nothing waiting.
    Background,
    /// The step waits for a healthy cluster.
    HealthWait,
    /// A run repeats the step wherever it comes to rest, so the step does not tell how far it is.
    AtEveryRest,
    /// While this wait is open, the cluster disrupts by itself, whatever happens to the run.
    Unstoppable,
    /// During this wait, a cluster with one control-plane node may lose its API server.
    RebootsControlPlane,
    /// The step has seen the run's outage begin again, so a second rescue by hand is news.
    ConfirmsOutage,
    /// From this step until one that [returns](Self::ReturnsNode) it, a node may be switched off.
    StopsNode,
    ReturnsNode,
    /// The step starts the next nodes of a pool.
    OpensRound,
    AwaitsRound,
    /// The step may come between the rounds of one night.
    BetweenRounds,
    /// After the step, its pool has no further round.
    EndsRounds,
}
