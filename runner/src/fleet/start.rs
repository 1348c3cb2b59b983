//! Recording a fleet whose plan was approved.

use std::collections::BTreeSet;
use std::sync::Arc;

use windlass_engine::control::{Action, Request};
use windlass_engine::journal::MAX_PAYLOAD_BYTES;
use windlass_engine::{Clock, Json, RunId};
use windlass_workflows::fleet::{FLEET, FleetInput, REVISION};

use crate::approval::{hold_request, starts_held};
use crate::failure::Failure;
use crate::identity::BUILD;
use crate::labels::reason_signal;
use crate::request::{Delivery, user_request};
use crate::runner::{Runner, RunnerFuture};
use crate::session::Session;
use crate::start::{StartOptions, Started, mirror_is_taken};

/// Leaves room for the other fields of the event.
const INPUT_LIMIT: usize = MAX_PAYLOAD_BYTES - 4096;

#[derive(Clone, Debug)]
pub struct FleetStart {
    pub input: FleetInput,
    /// The digest of the fleet's plan.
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
            self.adopt_open_runs(&mut start.input)?;
            start.input.digest.clone_from(&start.digest);
            let by = start.options.requester();
            let StartOptions {
                approvals,
                reason,
                replica,
                ..
            } = start.options;
            let mut members = start.input.members();
            let in_advance = members.any(|(_, member)| !member.approvals.is_empty());
            let run = self.id_under_rules(
                RunId::generate(clock.now()),
                &self.member_names(&start.input),
                in_advance || !approvals.is_empty(),
            )?;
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
            let labels = labels.map(|signal| Request {
                by: by.clone(),
                ..user_request(run, None, signal)
            });
            let mut others = hold_request(run).into_iter().chain(labels);
            let request = Request {
                by,
                ..user_request(run, reason, action)
            };
            if self.worker().await.is_none() {
                let mut session = Session::open(self, clock, Some(run), &replica)?;
                session.replicas.attach_directory(clock).await?;
                session.record(&request)?;
                others.try_for_each(|request| session.record(&request))?;
                return Ok((run, Started::Here(Box::new(session))));
            }
            if replica.changes_anything() {
                return Err(mirror_is_taken());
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
