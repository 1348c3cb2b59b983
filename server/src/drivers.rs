//! The workers behind a server: its own, or all of a shared journal, which may be out of reach.

use std::time::Duration;

use futures::future::{BoxFuture, FutureExt as _};
use windlass_engine::OpenRun;
use windlass_engine::journal::LockOwner;
use windlass_runner::{Failure, JournalMember, JournalOutage, on_own_thread};

const OUTAGE_POLL: Duration = Duration::from_millis(250);

pub(crate) struct RunDrivers {
    pub(crate) own: LockOwner,
    pub(crate) member: Option<JournalMember>,
}

impl RunDrivers {
    pub(crate) fn of(&self, run: &OpenRun) -> Option<LockOwner> {
        match &self.member {
            Some(member) => member.driver_of(run),
            None => Some(self.own.clone()),
        }
    }

    pub(crate) fn is_own(&self, run: &OpenRun) -> bool {
        self.member.as_ref().is_none_or(|member| member.holds(run))
    }

    pub(crate) fn outage(&self) -> Option<JournalOutage> {
        self.member.as_ref()?.outage()
    }

    /// Fails if the journal takes no event.
    pub(crate) fn refuse_in_outage(&self) -> Result<(), Failure> {
        let outage = self.member.as_ref().and_then(JournalMember::outage_failure);
        outage.map_or(Ok(()), Err)
    }

    /// Fails if a read would have to wait for etcd.
    pub(crate) fn refuse_if_away(&self) -> Result<(), Failure> {
        match self.outage() {
            Some(JournalOutage::Away) => self.refuse_in_outage(),
            Some(JournalOutage::Full) | None => Ok(()),
        }
    }

    /// Does not begin a request in an outage, and does not wait for the end of one.
    pub(crate) async fn unless_outage<T>(
        &self,
        request: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        self.refuse_in_outage().map_err(|outage| Failure {
            message: format!("{}; nothing was recorded", outage.message),
            ..outage
        })?;
        let outage = async {
            loop {
                tokio::time::sleep(OUTAGE_POLL).await;
                if let Err(outage) = self.refuse_in_outage() {
                    break outage;
                }
            }
        };
        tokio::select! {
            biased;
            answer = request => answer,
            outage = outage => Err(Failure {
                message: format!("{}; the request may still be recorded", outage.message),
                ..outage
            }),
        }
    }

    /// Runs work that reads the journal. With etcd it gets a thread, so that it delays nothing else.
    pub(crate) fn aside<T: Send + 'static>(
        &self,
        name: &str,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Result<BoxFuture<'static, T>, Failure> {
        Ok(match self.member {
            Some(_) => on_own_thread(name, work)?.boxed(),
            None => work.boxed(),
        })
    }
}
