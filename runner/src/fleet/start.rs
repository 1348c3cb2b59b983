//! Recording a fleet whose plan was approved.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use windlass_engine::control::{Action, Request};
use windlass_engine::journal::MAX_PAYLOAD_BYTES;
use windlass_engine::{Clock, Json, RunId};
use windlass_history::report::identity::Identity;
use windlass_history::run::recorded::starts_held;
use windlass_workflows::fleet::{FLEET, FleetInput, REVISION};

use crate::approval::hold_request;
use crate::begin::start::{StartOptions, Started, mirror_is_taken};
use crate::drive::session::Session;
use crate::failure::{Failure, FailureClass};
use crate::host::identity::BUILD;
use crate::inspect::labels::reason_signal;
use crate::journal::StartLock;
use crate::runner::{Runner, RunnerFuture};
use crate::shared::{JournalMember, UnitClaim, unblocked};
use crate::steer::request::{Delivery, user_request};

/// Leaves room for the other fields of the event.
const INPUT_LIMIT: usize = MAX_PAYLOAD_BYTES - 4096;

/// In etcd, this unit is claimed while a fleet's start is checked and recorded.
const START_UNIT: &str = "start-fleet";

/// Outlasts the lease of a process that has died with the claim.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const POLLS: u32 = 1200;

#[derive(Clone, Debug)]
pub struct FleetStart {
    pub input: FleetInput,
    /// The digest that the user was shown.
    pub digest: String,
    /// Its approvals are for the fleet's own gates.
    pub options: StartOptions,
}

impl Runner {
    /// Records the fleet's run, and hands it to the journal's worker if there is one. The runner's
    /// locator must find each cluster by its id.
    pub fn start_fleet<'a>(
        &'a self,
        mut start: FleetStart,
        clock: &'a Arc<dyn Clock>,
    ) -> RunnerFuture<'a, (RunId, Started)> {
        Box::pin(async move {
            self.check_journal_dir()?;
            // Before a journal is created for it.
            checked(&start.input)?;
            start.input.digest.clone_from(&start.digest);
            let StartOptions { approvals, reason, replica, file, by, .. } = start.options.clone();
            let in_advance = start.input.members().any(|(_, member)| !member.approvals.is_empty());
            let (run, by) = self.admit_start(
                self.new_run_id(clock.now()),
                &self.ruled_members(&start.input),
                in_advance || !approvals.is_empty(),
                by.as_deref(),
            )?;
            let session = match self.worker().await {
                None => Some(Session::open(self, clock, Some(run), &replica)?),
                Some(_) if replica.changes_anything() => return Err(mirror_is_taken()),
                Some(_) => None,
            };
            // Another fleet may have started since this one was planned, or be starting now.
            let _turn = StartLock::take(self.journal_dir()?).await?;
            let _shared_turn = self.claim_start().await?;
            self.adopt_open_runs(&mut start.input)?;
            if let Some(file) = file {
                self.refuse_rival(&file.name, &start.input)?;
                let ids = start.input.members().map(|(_, one)| one.id.as_str());
                let ids = ids.collect();
                self.refuse_overtaken(&start.options, &ids)?;
            }
            let action = Action::Start {
                workflow: FLEET.to_owned(),
                revision: REVISION,
                build: BUILD.to_owned(),
                input: checked(&start.input)?,
                cluster: None,
                approvals,
                plan: Some(start.digest),
            };
            let labels = reason.as_deref().map(reason_signal);
            let labels =
                labels.map(|signal| Request { by: by.clone(), ..user_request(run, None, signal) });
            let username = match start.input.members().next() {
                Some((_, first)) => self.username_on(&first.id).await,
                None => None,
            };
            let identity = self.identity_request(run, &by, username, Identity::ALL_EVENTS);
            let mut others = hold_request(run).into_iter().chain(labels).chain(identity);
            let request = Request { by, ..user_request(run, reason, action) };
            if let Some(mut session) = session {
                session.replicas.attach_directory(clock).await?;
                session.record(&request)?;
                others.try_for_each(|request| session.record(&request))?;
                return Ok((run, Started::Here(Box::new(session))));
            }
            let mut delivery = self.send(request, clock).await?;
            for request in others {
                delivery = self.send(request, clock).await?;
            }
            Ok(match delivery {
                Delivery::Offline if !starts_held(run) => (run, Started::Recorded),
                Delivery::Worker | Delivery::Offline => (run, Started::HandedOver),
            })
        })
    }

    /// [`StartLock`] for all machines of a shared journal. Released when dropped.
    pub(crate) async fn claim_start(&self) -> Result<Option<(UnitClaim, JournalMember)>, Failure> {
        let Some(store) = self.etcd()? else {
            return Ok(None);
        };
        let member = unblocked(move || JournalMember::join(&store)).await?;
        for _ in 0..POLLS {
            if let Ok(claim) = member.claim(START_UNIT).await? {
                return Ok(Some((claim, member)));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Err(Failure::new(
            FailureClass::Busy,
            "the start of another fleet on this journal does not finish",
            "end its command, then retry",
        ))
    }

    fn refuse_rival(&self, file: &str, fleet: &FleetInput) -> Result<(), Failure> {
        let ids = fleet.members().map(|(_, one)| one.id.as_str()).collect();
        let runs = self.file_runs(file)?;
        let Some((rival, cluster)) = runs.rival(&ids)? else {
            return Ok(());
        };
        let name = &rival.file.name;
        let run = rival.state.run;
        Err(Failure::new(
            FailureClass::Busy,
            format!("fleet {name}, run {run:#}, has started since the plan, and has {cluster} too"),
            "apply the file again when it has finished that cluster",
        ))
    }
}

fn checked(input: &FleetInput) -> Result<Json, Failure> {
    let refuse = |message: String| Failure::usage(message, "correct the fleet, then plan again");
    let mut names = BTreeSet::new();
    let mut ids = BTreeSet::new();
    for (_, member) in input.members() {
        if !names.insert(&member.name) || !ids.insert(&member.id) {
            let name = &member.name;
            return Err(refuse(format!("cluster {name} is in the fleet twice")));
        }
    }
    if names.is_empty() {
        return Err(refuse("the fleet has no cluster".to_owned()));
    }
    let json =
        Json::of(input).map_err(|e| refuse(format!("the fleet can't be written as JSON: {e}")))?;
    if json.as_str().len() > INPUT_LIMIT {
        let message = format!("{} clusters do not fit into one run", names.len());
        return Err(Failure::usage(message, "split the fleet"));
    }
    Ok(json)
}
