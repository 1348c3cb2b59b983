//! Sends each call to one member after another until its outcome is known.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::HeaderValue;
use parking_lot::{Mutex, MutexGuard};
use secrecy::ExposeSecret as _;

use super::failure::GatewayFailure;
use super::stream::GatewayStream;
use super::transport::{GatewayEndpoint, GatewayPost, GatewayResult, IoThread};
use super::wire::{self, GatewayLine, GatewayReply};
use crate::address::EtcdAddress;
use crate::api::{
    EtcdApi, KvOperation, KvOutcome, KvPage, KvRange, KvStream, KvTransaction, RetryLimit,
    ServerReport,
};
use crate::error::{ErrorText, EtcdError, EtcdResult};
use crate::options::{EtcdLogin, EtcdOptions};
use crate::tls;

/// Seconds for each attempt. Short ones make an election cheap; long ones suit a slow link.
const ATTEMPT_SECONDS: [u64; 7] = [1, 1, 2, 2, 4, 4, 8];

/// Checking a password is slow by design.
const MIN_LOGIN_TIME_LIMIT: Duration = Duration::from_secs(3);

/// Keeps members that fail at once from being called in a tight loop.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// How long calls keep trying after the process was told to stop; enough for an election.
const STOP_GRACE: Duration = Duration::from_secs(3);

/// A token can be invalidated again by a concurrent change of users.
const MAX_LOGINS: usize = 3;

/// One old reply is a stale member. This many, beyond one from each member, are lost data.
const MAX_STALE_REPLIES: usize = 2;

pub(crate) struct GatewayClient {
    io: IoThread,
    members: Vec<Arc<GatewayEndpoint>>,
    /// Counts failovers; selects the member in use.
    turn: Arc<AtomicUsize>,
    time_limit: Duration,
    login: Option<EtcdLogin>,
    /// Empty if etcd has authentication disabled.
    token: Mutex<Option<HeaderValue>>,
    cluster_id: OnceLock<String>,
    revision: AtomicI64,
    raft_term: AtomicI64,
    unknown_outcomes: AtomicU64,
    stopped_at: OnceLock<Instant>,
}

#[derive(Clone, Copy)]
struct GatewayCall {
    path: &'static str,
    limit: RetryLimit,
    writes: bool,
}

impl GatewayCall {
    fn bounded(path: &'static str) -> Self {
        Self { path, limit: RetryLimit::Bounded, writes: false }
    }
}

/// What the failed attempts of one call have shown.
#[derive(Default)]
struct FailedAttempts {
    count: usize,
    not_sent: usize,
    logins: usize,
    may_have_written: bool,
    by_member: BTreeMap<String, String>,
}

impl FailedAttempts {
    fn give_up(&self) -> EtcdError {
        let causes = self.by_member.iter();
        let causes: Vec<_> = causes.map(|(at, why)| format!("{at}: {why}")).collect();
        if self.may_have_written {
            return EtcdError::Unsettled(causes.join("; "));
        }
        EtcdError::Unavailable(causes.join("; "))
    }

    /// A refusal speaks only for the last attempt.
    fn conclude(&self, error: EtcdError) -> EtcdError {
        if self.may_have_written && matches!(error, EtcdError::Refused(_)) {
            return error.unsettled();
        }
        error
    }
}

impl GatewayClient {
    pub(crate) fn new(address: &EtcdAddress, options: &EtcdOptions) -> EtcdResult<Self> {
        if options.login.is_some() && options.tls.is_none() && !address.is_loopback() {
            return Err(EtcdError::Settings(ErrorText::advised(
                "the password for etcd would be sent unencrypted",
                "set ETCDCTL_CACERT to use TLS",
            )));
        }
        let tls = options.tls.as_ref().map(tls::connector).transpose()?;
        let endpoint = |member: &String| Arc::new(GatewayEndpoint::new(member, tls.clone()));
        Ok(Self {
            io: IoThread::start()?,
            members: address.members().iter().map(endpoint).collect(),
            turn: Arc::default(),
            time_limit: options.time_limit,
            login: options.login.clone(),
            token: Mutex::default(),
            cluster_id: OnceLock::new(),
            revision: AtomicI64::default(),
            raft_term: AtomicI64::default(),
            unknown_outcomes: AtomicU64::default(),
            stopped_at: OnceLock::new(),
        })
    }

    fn persist<T>(
        &self,
        call: GatewayCall,
        body: String,
        attempt: impl Fn(usize, GatewayPost) -> GatewayResult<T>,
    ) -> EtcdResult<T> {
        let body = Bytes::from(body);
        let started = Instant::now();
        let mut failed = FailedAttempts::default();
        loop {
            let turn = self.turn.load(Relaxed);
            let seconds = ATTEMPT_SECONDS[failed.count.min(ATTEMPT_SECONDS.len() - 1)];
            let time_limit = Duration::from_secs(seconds + (body.len() >> 19) as u64);
            let outcome = self.authenticate(turn, time_limit).and_then(|token| {
                let post = GatewayPost { path: call.path, body: body.clone(), token, time_limit };
                attempt(turn, post)
            });
            match outcome {
                Ok(reply) => return Ok(reply),
                Err(failure) => self.on_failure(failure, call, turn, &mut failed)?,
            }
            if self.is_over(call.limit, started, &failed) {
                return Err(failed.give_up());
            }
            if failed.count >= self.members.len() {
                std::thread::sleep(RETRY_PAUSE);
            }
        }
    }

    fn on_failure(
        &self,
        failure: GatewayFailure,
        call: GatewayCall,
        turn: usize,
        failed: &mut FailedAttempts,
    ) -> EtcdResult<()> {
        let why = match failure {
            GatewayFailure::Final(error) => return Err(failed.conclude(error)),
            GatewayFailure::LoggedOut | GatewayFailure::Forbidden if self.login.is_none() => {
                let why = ErrorText::advised(
                    "it demands a login",
                    "set ETCDCTL_USER and ETCDCTL_PASSWORD",
                );
                return Err(failed.conclude(EtcdError::Refused(why)));
            }
            GatewayFailure::Forbidden if failed.logins > 0 => {
                let why = ErrorText::advised(
                    "permission denied",
                    "give the user's role the journal's prefix with `etcdctl role \
                     grant-permission --prefix ROLE readwrite /PREFIX/`",
                );
                return Err(failed.conclude(EtcdError::Refused(why)));
            }
            GatewayFailure::LoggedOut if failed.logins >= MAX_LOGINS => {
                "it does not accept the token that it has issued".to_owned()
            }
            GatewayFailure::LoggedOut | GatewayFailure::Forbidden => {
                failed.logins += 1;
                *self.token() = None;
                let member = self.member(turn).address.clone();
                failed.by_member.insert(member, "the login expired".into());
                return Ok(());
            }
            GatewayFailure::NotSent(why) => {
                failed.not_sent += 1;
                why
            }
            GatewayFailure::Unknown(why) => {
                failed.may_have_written |= call.writes;
                self.unknown_outcomes.fetch_add(call.writes.into(), Relaxed);
                why
            }
        };
        let member = self.member(turn);
        tracing::debug!("{} to etcd at {} failed: {why}", call.path, member.address);
        member.close_idle();
        failed.count += 1;
        failed.logins = 0;
        failed.by_member.insert(member.address.clone(), why);
        // Concurrent calls that failed on one member move on by one member together.
        self.turn.fetch_max(turn + 1, Relaxed);
        Ok(())
    }

    fn is_over(&self, limit: RetryLimit, started: Instant, failed: &FailedAttempts) -> bool {
        let has_tried_all = failed.count >= self.members.len();
        if let Some(stopped_at) = self.stopped_at.get() {
            return failed.count > 0 && stopped_at.elapsed() >= STOP_GRACE;
        }
        // A wrong address or certificate is reported at once.
        let was_never_reached =
            self.cluster_id.get().is_none() && failed.not_sent >= 2 * self.members.len();
        limit == RetryLimit::Bounded
            && has_tried_all
            && (was_never_reached || started.elapsed() >= self.time_limit)
    }

    fn member(&self, turn: usize) -> Arc<GatewayEndpoint> {
        self.members[turn % self.members.len()].clone()
    }

    fn token(&self) -> MutexGuard<'_, Option<HeaderValue>> {
        self.token.lock()
    }

    fn authenticate(
        &self,
        turn: usize,
        time_limit: Duration,
    ) -> GatewayResult<Option<HeaderValue>> {
        let Some(login) = &self.login else {
            return Ok(None);
        };
        let known = self.token().clone();
        let token = match known {
            Some(token) => token,
            None => self.log_in(login, turn, time_limit)?,
        };
        Ok((!token.is_empty()).then_some(token))
    }

    fn log_in(&self, login: &EtcdLogin, turn: usize, wait: Duration) -> GatewayResult<HeaderValue> {
        let password = login.password.expose_secret();
        let body = serde_json::json!({ "name": login.user, "password": password });
        let post = GatewayPost {
            path: "/v3/auth/authenticate",
            body: body.to_string().into(),
            token: None,
            time_limit: wait.max(MIN_LOGIN_TIME_LIMIT),
        };
        let text = match self.exchange(turn, post) {
            Ok(reply) => reply.token,
            Err(GatewayFailure::Final(EtcdError::Refused(why)))
                if why.fault.contains("not enabled") =>
            {
                String::new()
            }
            Err(GatewayFailure::Unknown(why)) => return Err(GatewayFailure::NotSent(why)),
            Err(failure) => return Err(failure),
        };
        let mut token = HeaderValue::try_from(text)
            .map_err(|_| GatewayFailure::NotSent("its token is invalid".to_owned()))?;
        token.set_sensitive(true);
        *self.token() = Some(token.clone());
        Ok(token)
    }

    fn exchange(&self, turn: usize, post: GatewayPost) -> GatewayResult<GatewayReply> {
        let body = self.io.run(self.member(turn).call(post))?;
        let reply: GatewayReply = serde_json::from_slice(&body).map_err(|_| not_etcd())?;
        let header = reply.header.as_ref().ok_or_else(not_etcd)?;
        let known = self.cluster_id.get_or_init(|| header.cluster_id.clone());
        if *known != header.cluster_id {
            let member = &self.member(turn).address;
            return Err(GatewayFailure::Final(EtcdError::Restored(format!(
                "{member} has another cluster id than the member that answered first"
            ))));
        }
        Ok(reply)
    }

    /// A linearizable call, whose reply can't be older than any that came before it was sent.
    fn ordered(&self, call: GatewayCall, body: String) -> EtcdResult<(GatewayReply, i64)> {
        let stale_replies = Cell::new(0);
        self.persist(call, body, |turn, post| {
            let seen_revision = self.revision.load(Relaxed);
            let seen_term = self.raft_term.load(Relaxed);
            let mut reply = self.exchange(turn, post)?;
            let header = reply.header.take().unwrap_or_default();
            if header.revision < seen_revision {
                let why = format!(
                    "etcd's revision went back from {seen_revision} to {}",
                    header.revision
                );
                stale_replies.set(stale_replies.get() + 1);
                if stale_replies.get() > self.members.len() + MAX_STALE_REPLIES {
                    return Err(GatewayFailure::Final(EtcdError::Restored(why)));
                }
                return Err(GatewayFailure::Unknown(why));
            }
            // The next member decides: a failed candidate may have raised the term on its own.
            self.raft_term.store(header.raft_term, Relaxed);
            if header.raft_term < seen_term {
                return Err(GatewayFailure::Unknown("its raft term is old".to_owned()));
            }
            self.revision.fetch_max(header.revision, Relaxed);
            Ok((reply, header.revision))
        })
    }

    fn simple(&self, path: &'static str, body: String) -> EtcdResult<GatewayReply> {
        let call = GatewayCall::bounded(path);
        self.persist(call, body, |turn, post| self.exchange(turn, post))
    }
}

impl EtcdApi for GatewayClient {
    fn transact(&self, change: &KvTransaction, limit: RetryLimit) -> EtcdResult<KvOutcome> {
        let is_read = |operation: &KvOperation| matches!(operation, KvOperation::Read(_));
        let call =
            GatewayCall { path: "/v3/kv/txn", limit, writes: !change.then.iter().all(is_read) };
        let (reply, revision) = self.ordered(call, wire::transaction(change))?;
        let reads = reply.responses.into_iter();
        let reads = reads.filter_map(|response| response.response_range);
        Ok(KvOutcome {
            succeeded: reply.succeeded,
            revision,
            entries: reads.flat_map(|read| read.kvs).map(Into::into).collect(),
        })
    }

    fn range(&self, range: &KvRange, limit: RetryLimit) -> EtcdResult<KvPage> {
        let call = GatewayCall { limit, ..GatewayCall::bounded("/v3/kv/range") };
        let (reply, revision) = self.ordered(call, wire::range(range))?;
        Ok(KvPage {
            entries: reply.kvs.into_iter().map(Into::into).collect(),
            has_more: reply.more,
            revision,
        })
    }

    fn watch(&self, range: &KvRange, from: i64) -> EtcdResult<Box<dyn KvStream>> {
        let call = GatewayCall::bounded("/v3/watch");
        let stream = self.persist(call, wire::watch(range, from), |turn, post| {
            let body = self.io.run(self.member(turn).open(post))?;
            Ok(GatewayStream::new(self.io.clone(), body, self.turn.clone(), turn))
        })?;
        Ok(Box::new(stream))
    }

    fn grant(&self, ttl: Duration) -> EtcdResult<i64> {
        let body = format!(r#"{{"TTL":"{}"}}"#, ttl.as_secs().max(1));
        Ok(self.simple("/v3/lease/grant", body)?.lease)
    }

    fn renew(&self, lease: i64) -> EtcdResult<bool> {
        let call = GatewayCall::bounded("/v3/lease/keepalive");
        self.persist(call, format!(r#"{{"ID":"{lease}"}}"#), |turn, post| {
            let body = self.io.run(self.member(turn).call(post))?;
            let mut lines = serde_json::Deserializer::from_slice(&body).into_iter();
            let line: GatewayLine = lines.next().and_then(Result::ok).ok_or_else(not_etcd)?;
            if let Some(fault) = line.error {
                return Err(GatewayFailure::of_fault(&fault));
            }
            // A lease that is gone is answered without a TTL.
            Ok(line.result.ok_or_else(not_etcd)?.ttl > 0)
        })
    }

    fn revoke(&self, lease: i64) -> EtcdResult<()> {
        match self.simple("/v3/lease/revoke", format!(r#"{{"ID":"{lease}"}}"#)) {
            Ok(_) | Err(EtcdError::LeaseGone) => Ok(()),
            Err(error) => Err(error),
        }
    }

    fn status(&self) -> EtcdResult<ServerReport> {
        let reply = self.simple("/v3/maintenance/status", "{}".to_owned())?;
        Ok(ServerReport {
            version: super::failure::quoted(&reply.version),
            database_bytes: reply.database_bytes.unsigned_abs(),
            quota_bytes: reply.quota_bytes.unsigned_abs(),
        })
    }

    fn unknown_outcomes(&self) -> u64 {
        self.unknown_outcomes.load(Relaxed)
    }

    fn stop_waiting(&self) {
        self.stopped_at.get_or_init(Instant::now);
    }

    fn is_stopping(&self) -> bool {
        self.stopped_at.get().is_some()
    }
}

fn not_etcd() -> GatewayFailure {
    GatewayFailure::Unknown("its reply is not that of etcd 3.4 or later".to_owned())
}
