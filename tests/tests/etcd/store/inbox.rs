//! A request acts at most once, and its sender learns whether it did.

use std::thread::{self, JoinHandle};

use windlass_engine::Timestamp;
use windlass_engine::control::{Action, Refusal, Request, record_offline};
use windlass_engine::journal::{Journal, JournalError};
use windlass_etcd::{EtcdError, EtcdSession, EtcdStore, InboxOutcome, InboxRequest};
use windlass_tests::etcd::{EtcdMembers, EtcdProxy, journal_at};
use windlass_tests::served::poll;

use super::contract::run;
use super::support::{CLUSTER, assert_steps, connect, holder_of_lock, started, worker};

fn send(store: &EtcdStore, of: u8) -> JoinHandle<Result<InboxOutcome, EtcdError>> {
    let store = store.clone();
    let request = Request {
        run: run(of),
        by: "ada".to_owned(),
        reason: None,
        what: Action::Note { text: "step 2".to_owned() },
    };
    thread::spawn(move || store.send(CLUSTER, &request))
}

fn take(session: &EtcdSession) -> InboxRequest {
    let request = poll("a request", || session.requests(CLUSTER).unwrap().pop());
    assert_eq!(session.take(&request), Ok(true));
    assert_eq!(session.take(&request), Ok(false));
    request
}

fn decide(session: &EtcdSession, of: &InboxRequest) -> Result<Result<(), Refusal>, JournalError> {
    record_offline(&mut session.journal(), &of.request, Timestamp::default())
}

/// Catches: the request outlives the append that records it, or is posted twice.
#[test]
fn a_sender_learns_of_the_effect_although_the_worker_dies_before_answering() {
    let Some(etcd) = EtcdMembers::start(1) else {
        return;
    };
    let (session, _claim) = worker(&etcd.journal("p"), "a");
    session.journal().append(&[started(run(1))]).unwrap();

    let sender = send(session.store(), 9);
    let request = take(&session);
    let answer = decide(&session, &request).unwrap();
    session.answer(&request, &answer).unwrap();
    let refusal = Refusal::NoSuchRun { run: run(9) };
    assert_eq!(sender.join().unwrap(), Ok(InboxOutcome::Answered(Err(refusal))));

    let proxy = EtcdProxy::to(etcd.addresses()[0]);
    proxy.swallow_answer("request_put");
    let store = connect(&journal_at(&[proxy.address()], "p"));
    let sender = send(&store, 1);
    decide(&session, &take(&session)).unwrap().unwrap();
    session.close().unwrap();
    assert_eq!(sender.join().unwrap(), Ok(InboxOutcome::Answered(Ok(()))));
    assert_steps(session.store(), run(1), 2);
    assert!(store.unknown_outcomes() > 0 && etcd.keys("/p/in/").is_empty());
}

#[test]
fn a_request_that_a_dead_worker_took_is_withdrawn_and_never_recorded() {
    let Some(etcd) = EtcdMembers::start(1) else {
        return;
    };
    let address = etcd.journal("p");
    assert_eq!(send(&connect(&address), 1).join().unwrap(), Ok(InboxOutcome::Unclaimed));
    let (session, claim) = worker(&address, "a");
    session.journal().append(&[started(run(1))]).unwrap();
    let sender = send(&connect(&address), 1);
    let request = take(&session);
    drop(claim);
    assert_eq!(sender.join().unwrap(), Ok(InboxOutcome::Unclaimed));
    holder_of_lock(decide(&session, &request).map(drop));
    session.put_back(&request);
    let _claim = session.claim(CLUSTER).unwrap().unwrap();
    assert_eq!(session.take(&request), Ok(false));
    assert_steps(session.store(), run(1), 1);
}
