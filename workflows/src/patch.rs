//! The replay patches: each change to the commands of a workflow that already had recorded runs.
//!
//! A run that passed the place of a change before it was made replays the old commands. Histories
//! hold a patch's id at the position of its call, so neither may change.

macro_rules! patches {
    ($(since $release:literal { $($(#[$doc:meta])+ $name:ident = $id:literal,)+ })+) => {
        /// Each sentence says what a run does if it has the patch.
        #[derive(Clone, Copy)]
        pub(crate) enum Patch {
            $($(
                $(#[$doc])+
                #[doc = concat!("Since release ", $release, ".")]
                $name,
            )+)+
        }

        /// The id of each replay patch, and the release that first had it.
        pub const PATCHES: &[(&str, &str)] = &[$($(($id, $release),)+)+];

        impl Patch {
            /// The name of its marker in a history.
            pub(crate) fn id(self) -> &'static str {
                match self {
                    $($(Self::$name => $id,)+)+
                }
            }
        }
    };
}

patches! {
    since "0.1" {
        /// A migration schedules the reboots of all hosts at once, not one after another.
        HostsToldSideBySide = "hosts-told-side-by-side",
        /// After a migration's reboots, nodes whose pods don't start may reboot once more.
        PodsAfterReboots = "pods-after-reboots",
        /// An update lists the pools first, and pauses no health check of a single node.
        PoolsBeforeHealthChecks = "pools-before-health-checks",
        /// The preflight of an EUS update also checks the releases that its plan pinned.
        PreflightOfReleases = "preflight-of-releases",
        /// A migration on OpenStack checks that the cloud allows the tunnel port.
        TunnelsLookedAt = "tunnels-looked-at",
    }
    since "0.2" {
        /// A hosted restore compares the API's address with the one that its hosts call.
        ApiAddress = "api-address",
        /// A cancel that only a task beside the procedure has seen stops the procedure too.
        CancelReachesTheWork = "cancel-reaches-the-work",
        /// A health check that the run has paused is not paused a second time.
        ChecksPausedOnce = "checks-paused-once",
        /// A fleet tells a cluster's new run which earlier run it continues.
        ContinueRuns = "continue-runs",
        /// The gate before a kick counts the members that stay, instead of assuming all but one.
        CountStayingMembers = "count-staying-members",
        /// A clearance that has expired needs its window and its checks again.
        DecisionsExpire = "decisions-expire",
        /// A hosted restore lifts the pauses that would block the old cluster's deletion.
        DeletionLiftsPauses = "deletion-lifts-pauses",
        /// A pool's gate opens again if more drains would hang than at its approval.
        DrainsAfterApproval = "drains-after-approval",
        /// A pool's gate names the drains that would hang.
        DrainsBeforeRelease = "drains-before-release",
        /// A migration that is adopted after its switch still saves the old egress objects.
        EgressCopiedAfterSwitch = "egress-copied-after-switch",
        /// A migration that takes no etcd backup asks whether there is one.
        EtcdBackupGate = "etcd-backup-gate",
        /// Any failed wait for a hop tries to withdraw its request, not only a refusal.
        FailedWaitsWithdraw = "failed-waits-withdraw",
        /// An earlier migration that is finished, but still requested, is ended without reboots.
        FinishedLeftover = "finished-leftover",
        /// A pool that was paused before the run stays paused if the run ends early.
        FoundPausedStaysPaused = "found-paused-stays-paused",
        /// Health checks stay paused if a migration ends during its rollouts or reboots.
        HealthChecksOutlastMigration = "health-checks-outlast-migration",
        /// Health checks stay paused if a run ends while nodes may still reboot.
        HealthChecksOutlastReboots = "health-checks-outlast-reboots",
        /// Hosted and ovn-central runs first look for tools that would undo their changes.
        Interference = "interference",
        /// Kuryr's cleanup reports what it left, and the addresses of load balancers.
        KuryrRemainsReported = "kuryr-remains-reported",
        /// Layered products are checked after their gate is approved.
        LayeredAnswersAreChecked = "layered-answers-are-checked",
        /// An approval in advance does not cover layered products that are still behind.
        LayeredAreChecked = "layered-are-checked",
        /// An update with no pool left still takes over the health checks left paused.
        LeftChecksWithoutPools = "left-checks-without-pools",
        /// A run takes over the machine health checks that an earlier run left paused.
        LeftHealthChecks = "left-health-checks",
        /// A run takes over the node health checks that an earlier run left paused.
        LeftNodeChecks = "left-node-checks",
        /// The waves of an earlier run are probed and soaked, even without `--canary`.
        LeftWavesSoak = "left-waves-soak",
        /// A window that a run has missed goes on record.
        MissedWindows = "missed-windows",
        /// A gate with news waits for a person, even if it was approved in advance.
        NewsAsksAnyway = "news-asks-anyway",
        /// Node health checks are paused along with machine health checks.
        NodeHealthChecks = "node-health-checks",
        /// A rollback of the network checks that the nodes are ready while its pools are paused.
        NodesCheckedWhilePaused = "nodes-checked-while-paused",
        /// A hop without a pinned release waits until the cluster offers one of its minor.
        OffersOfMinor = "offers-of-minor",
        /// A fleet finishes only after its steps on clusters have ended.
        OutlastChildren = "outlast-children",
        /// An overdue run holds back the later waves of its fleet.
        OverdueHoldsWave = "overdue-holds-wave",
        /// An override of a window holds only for a limited time.
        OverridesExpire = "overrides-expire",
        /// An EUS update looks up its path in the update service that `--upstream` names.
        PathFromUpstream = "path-from-upstream",
        /// A hosted pause stays if another release was requested during it.
        PauseOutlastsARequest = "pause-outlasts-a-request",
        /// An update keeps the releases of its plan if the update graph can't be read.
        PlanWithoutGraph = "plan-without-graph",
        /// A replaced node pool is deleted only in a window.
        PoolDeletionInWindow = "pool-deletion-in-window",
        /// A rollback to OpenShift SDN pauses the pools, and rolls them after the switch.
        PoolsPausedForTheWayBack = "pools-paused-for-the-way-back",
        /// A migration's second reboot needs a clearance, and skips nodes that have recovered.
        RebootAgainExpires = "reboot-again-expires",
        /// An update request that the cluster has not accepted is withdrawn.
        RequestsAreWithdrawn = "requests-are-withdrawn",
        /// After a failed step, a suspended control plane must stop again before the retry.
        StoppedAgain = "stopped-again",
        /// A move waits until the target management cluster accepts the hosted cluster.
        TargetAccepts = "target-accepts",
        /// A run names the rendered configurations that its canary pools leave behind.
        UnusedConfigsNamed = "unused-configs-named",
        /// A wave's configuration is compared with its source pool's before its rollout.
        WavesCompared = "waves-compared",
        /// The nodes of a failed wave are drained only in a window.
        WavesDrainInWindows = "waves-drain-in-windows",
        /// A run with windows changes nothing before its first window.
        WindowBeforeFirstChange = "window-before-first-change",
        /// A fleet withdraws the run of a skipped cluster; the marker ends in that run's id.
        WithdrawSkippedRun = "withdraw",
        /// A fleet that ends early withdraws the open runs of its clusters.
        WithdrawChildren = "withdraw-children",
    }
    since "0.3" {
        /// The API servers of a hosted control plane stop only while the window is open.
        ApiStopsInWindow = "api-stops-in-window",
        /// A node pool's rollout first replaces the outdated machines that are broken.
        BrokenMachinesFirst = "broken-machines-first",
        /// A step that was cancelled before its first attempt does not count as started.
        CancelBeforeStart = "cancel-before-start",
        /// In a cancelled run, a hook has a short timeout and can't park the run.
        CancelLimitsHooks = "cancel-limits-hooks",
        /// The hooks for the close of a window run even while a gate is open.
        CloseWinsOverHooks = "close-wins-over-hooks",
        /// A run that is cancelled before its first step runs no failure hook.
        DeclinedPlansRunNoHook = "declined-plans-run-no-hook",
        /// A migration that is adopted after its switch still compares the egress settings.
        EgressComparedAfterSwitch = "egress-compared-after-switch",
        /// A GitOps freeze stays until a person has committed the new release.
        FreezeOutlastsHops = "freeze-outlasts-hops",
        /// An update's evidence about virtual hardware covers only the VMs that were found.
        HardwareOfFoundVms = "hardware-of-found-vms",
        /// A paused node pool's machines are counted, to report the nodes that it has lost.
        HeldPoolLosses = "held-pool-losses",
        /// A hook that hangs is stopped after a cancel, or when its window closes.
        HooksAreStopped = "hooks-are-stopped",
        /// After an expired clearance, hooks run before the step's pauses are made again.
        HooksBeforeSafeguards = "hooks-before-safeguards",
        /// A migration request that the operator has not accepted is withdrawn.
        MigrationRequestsAreWithdrawn = "migration-requests-are-withdrawn",
        /// The run's own unpauses do not count as another actor undoing a pause.
        OwnUnpausesAreExcused = "own-unpauses-are-excused",
        /// The pools are listed again before each hop and each slot of operators.
        PoolsListedBeforeHops = "pools-listed-before-hops",
        /// A product that is due for an update must be ready before the pools are paused.
        ProductsReadyAtStart = "products-ready-at-start",
        /// A node's Raft ports are tested before it joins ovn-central.
        RaftPorts = "raft-ports",
        /// A request that goes on without the run is put on record, and named in its error.
        RequestsAreNamed = "requests-are-named",
        /// A migration reports the nodes that roll out unasked after its switch.
        RolloutsAfterSwitchAreReported = "rollouts-after-switch-are-reported",
        /// An update asks if the machine-config controller leaves a pool out.
        SkippedPoolsAreFound = "skipped-pools-are-found",
        /// A fleet plans and starts only a few clusters at a time.
        StartsInTurns = "starts-in-turns",
        /// A hook whose undo fails does not hold up the undos of other hooks.
        UndosGoOn = "undos-go-on",
        /// An update also holds the pools for which its plan showed no rollout.
        UnplannedPoolsArePaused = "unplanned-pools-are-paused",
        /// A hop whose request was withdrawn does not hold up the close of its window.
        WithdrawalCalms = "withdrawal-calms",
    }
    since "0.4" {
        /// A pool's gate that opens for another configuration says what has changed.
        ConfigChangesNamed = "config-changes-named",
        /// An update that continues another first resumes the health checks that it left paused.
        ContinuationsResumeChecks = "continuations-resume-checks",
        /// The gate of a kick counts the member that joins first.
        CountJoiningMember = "count-joining-member",
        /// An update that ends early pauses a pool that it has unpaused as a whole.
        EndingsClosePools = "endings-close-pools",
        /// A pool that someone pauses after the preflight stays paused, unless a person approves.
        ForeignPausesHold = "foreign-pauses-hold",
        /// An irreversible write without a clearance waits for a window too.
        IrreversibleInWindows = "irreversible-in-windows",
        /// An update takes over and guards a pool without nodes that an earlier run left paused.
        LeftEmptyPools = "left-empty-pools",
        /// An adopted run resumes a health check that it had paused in a step that is lost.
        LostCheckPauses = "lost-check-pauses",
        /// A restore checks its rights before the removal, and asks if a request fails after it.
        RestoresAskForRights = "restores-ask-for-rights",
        /// A paused run closes its pool, withdraws its request and resumes the health checks.
        StoppedRunsRest = "stopped-runs-rest",
    }
    since "0.5" {
        /// Adopting a finished migration resumes the health checks that an earlier run left paused.
        FinishedMigrationsResumeChecks = "finished-migrations-resume-checks",
        /// A run that finishes what an earlier one has left half done waits for no freeze.
        FinishingPassesFreezes = "finishing-passes-freezes",
        /// A deletion, or another write that can't simply be repeated, waits for a freeze.
        FreezesHoldDeletions = "freezes-hold-deletions",
        /// A failure that no retry can cure opens no gate.
        NoFutileRetries = "no-futile-retries",
        /// A migration reboots only nodes that still need it, and only for the requested plugin.
        RebootsLookFirst = "reboots-look-first",
        /// Even a short round waits for a login that lasts as long as the runner requires.
        ShortRoundsNeedLogin = "short-rounds-need-login",
        /// A restore starts etcd even if someone else had stopped it.
        StoppedEtcdStarts = "stopped-etcd-starts",
        /// The hosts of a large cluster reboot as soon as all can have got their request.
        LargeClustersRebootSooner = "large-clusters-reboot-sooner",
        /// A round, or a change of ovn-central, repeats checks that expired on the way to it.
        ChecksKeepTheirAge = "checks-keep-their-age",
        /// A pod's deletion has the checks of a round, and its window includes the end of the drain.
        DeletionsAreChecked = "deletions-are-checked",
    }
    since "0.6" {
        /// A wait for health is told the next step, and an open pool that is held is closed.
        JudgedByNextStep = "judged-by-next-step",
        /// A run that waits long resumes the health checks, and leaves its window at the close.
        HeldRunsRest = "held-runs-rest",
        /// An update repeats its preflight before each hop, and before a pool's rollout in each window.
        UpdatesRecheck = "updates-recheck",
        /// A migration, or a change of ovn-central, repeats the checks of its start before it disrupts.
        NetworksRecheck = "networks-recheck",
        /// A canary wave fails if its nodes are worse than before their update.
        WavesHaveBaselines = "waves-have-baselines",
        /// Once a migration's wait for one pool is cancelled, it begins none for another.
        CancelReachesEveryPool = "cancel-reaches-every-pool",
        /// Under the admission policy, a round opens when a tenth of the slots is free.
        RoundsRefillEarly = "rounds-refill-early",
        /// A revert leaves a pause that someone else has set since, and the run's result says so.
        LaterPausesStay = "later-pauses-stay",
        /// `--to current` holds a wave's pool for its soak, even if no other pool rolls.
        LoneWavesAreHeld = "lone-waves-are-held",
        /// With `--keep-paused`, the guard releases no pool, and outlasts the return of the waves.
        GuardOutlastsWaves = "guard-outlasts-waves",
        /// The pause command in the error of a run names a field manager.
        PauseAdviceHasManager = "pause-advice-has-manager",
        /// An update in rounds unpauses a wave's pool only after its soak.
        WavesSoakPaused = "waves-soak-paused",
        /// An etcd member's volume is deleted only in a window, even after the member was added again.
        EtcdVolumeGoesInWindow = "etcd-volume-goes-in-window",
        /// An etcd member that is repaired while its replacement waits for a window is left alone.
        RepairedEtcdMembersStay = "repaired-etcd-members-stay",
    }
    since "0.7" {
        /// A migration's check knows how the hosts are rebooted, and so whether they need `exec`.
        RebootMethodIsChecked = "reboot-method-is-checked",
        /// A rollback of the network repeats the checks of what ends its outage before the switch.
        RollbacksRecheckOutage = "rollbacks-recheck-outage",
        /// A migration's wait for the reboots knows whether the hosts reboot in turn.
        StaggeredRebootsAreKnown = "staggered-reboots-are-known",
        /// The ssh login to a member that leaves ovn-central is tried before the gate of its kicks.
        LeavingLoginIsTried = "leaving-login-is-tried",
        /// A fleet checks its canaries again before later clusters begin.
        CanariesRechecked = "canaries-rechecked",
        /// Every disruption that is no exception repeats the checks of its start, and waits for them.
        DisruptionsRecheck = "disruptions-recheck",
        /// A pool's gate for another configuration closes by itself once the pool has left that.
        PoolGatesClose = "pool-gates-close",
        /// A node that is replaced under its name is reported only if a pool was open.
        ReplacementsAreRoutine = "replacements-are-routine",
        /// A recheck is told which acceptances can end, and which alerts are new before a hop.
        RechecksHealAndReadAlerts = "rechecks-heal-and-read-alerts",
        /// A run that waits for a finding to heal reads again at once if a person has checked.
        RechecksOnRequest = "rechecks-on-request",
        /// A run compares workloads and nodes with those before its work, and stops for harm.
        WorkloadsAreCompared = "workloads-are-compared",
    }
    since "0.8" {
        /// A run asks about a finding only if it has just read that, and has not disrupted since.
        OldFindingsAreReadAgain = "old-findings-are-read-again",
        /// A round says that it keeps its pool paused, and which workloads must keep a ready pod.
        RoundsKeepPaused = "rounds-keep-paused",
        /// After five nodes of a pool, its rounds reserve what those took, also if that is less.
        RoundsGoByOwnNodes = "rounds-go-by-own-nodes",
        /// A pause, a cancel or a freeze pauses a node pool that is replacing its machines.
        StopsReachNodePools = "stops-reach-node-pools",
        /// A hosted restore or backup ends by setting the pauses of people again.
        HostedPausesAreKept = "hosted-pauses-are-kept",
        /// The last list of a run also looks at the workloads that the run has rolled out.
        OwnRolloutsAreJudged = "own-rollouts-are-judged",
        /// An adopted update ends the pause of a pool that it had paused in a step that is lost.
        LostPoolPauses = "lost-pool-pauses",
        /// The question about the failed revert of a hook's patch closes when the API server is back.
        UndosAwaitTheCluster = "undos-await-the-cluster",
        /// A paused run waits for the nodes that are under way, and then resumes the health checks.
        PausesOutwaitNodes = "pauses-outwait-nodes",
        /// A step that expires because the clock was set back repeats its checks.
        ChecksFollowTheClock = "checks-follow-the-clock",
        /// A paused update resumes the health checks that the run before it has left paused.
        PausesResumeLeftChecks = "pauses-resume-left-checks",
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Catches: a new patch reuses an id, so old runs with that marker take its new path.
    #[test]
    fn each_patch_has_its_own_id() {
        let mut seen = BTreeSet::new();
        for (id, _) in PATCHES {
            assert!(seen.insert(id), "{id}");
        }
    }
}
