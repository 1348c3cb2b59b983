//! A watch: one JSON object a line, in chunks that may end anywhere.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use windlass_cluster::root_cause;

use super::failure::{GatewayFailure, quoted};
use super::transport::{GatewayResult, IoThread, MAX_REPLY_BYTES};
use super::wire::GatewayLine;
use crate::api::{KvChange, KvStream};
use crate::error::{EtcdError, EtcdResult};

pub(super) struct GatewayStream {
    io: IoThread,
    body: Option<Incoming>,
    /// The client's count of failovers.
    turn: Arc<AtomicUsize>,
    /// That count when this was opened.
    opened_in: usize,
    received: Vec<u8>,
    /// How much of `received` is known to have no line end.
    scanned: usize,
    fragments: Vec<KvChange>,
    fragment_bytes: usize,
}

impl GatewayStream {
    pub(super) fn new(
        io: IoThread,
        body: Incoming,
        turn: Arc<AtomicUsize>,
        opened_in: usize,
    ) -> Self {
        Self {
            io,
            body: Some(body),
            turn,
            opened_in,
            received: Vec::new(),
            scanned: 0,
            fragments: Vec::new(),
            fragment_bytes: 0,
        }
    }

    fn read(&mut self, wait: Duration) -> GatewayResult<Vec<KvChange>> {
        loop {
            let unscanned = &self.received[self.scanned..];
            let Some(end) = unscanned.iter().position(|byte| *byte == b'\n') else {
                self.scanned = self.received.len();
                if self.receive(wait)? {
                    continue;
                }
                return Ok(Vec::new());
            };
            let rest = self.received.split_off(self.scanned + end + 1);
            let line = std::mem::replace(&mut self.received, rest);
            self.scanned = 0;
            if self.accept(&line)? {
                self.fragment_bytes = 0;
                return Ok(std::mem::take(&mut self.fragments));
            }
        }
    }

    /// Returns whether the changes so far are complete.
    fn accept(&mut self, line: &[u8]) -> GatewayResult<bool> {
        self.fragment_bytes += line.len();
        let line: GatewayLine = serde_json::from_slice(line)
            .map_err(|error| GatewayFailure::Unknown(error.to_string()))?;
        if let Some(fault) = line.error {
            return Err(GatewayFailure::of_fault(&fault));
        }
        let reply = line.result.unwrap_or_default();
        if reply.compact_revision > 0 {
            return Err(GatewayFailure::Final(EtcdError::Compacted));
        }
        if reply.canceled {
            return Err(GatewayFailure::Unknown(quoted(&reply.cancel_reason)));
        }
        self.fragments.extend(
            reply.events.into_iter().map(|event| KvChange {
                is_deletion: event.kind == "DELETE",
                entry: event.kv.into(),
            }),
        );
        Ok(!reply.fragment && !self.fragments.is_empty())
    }

    /// Returns false after `wait` without a byte.
    fn receive(&mut self, wait: Duration) -> GatewayResult<bool> {
        let ended = || GatewayFailure::Unknown("the watch has ended".to_owned());
        let mut body = self.body.take().ok_or_else(ended)?;
        let (body, frame) = self.io.run(async move {
            let frame = tokio::time::timeout(wait, body.frame()).await;
            Ok((body, frame))
        })?;
        self.body = Some(body);
        let Ok(frame) = frame else {
            return Ok(false);
        };
        let frame = frame
            .ok_or_else(ended)?
            .map_err(|error| GatewayFailure::Unknown(root_cause(&error)))?;
        if let Some(data) = frame.data_ref() {
            self.received.extend_from_slice(data);
        }
        if self.received.len() + self.fragment_bytes > MAX_REPLY_BYTES {
            // Reading the present state takes its place, as after a compaction.
            return Err(GatewayFailure::Final(EtcdError::Compacted));
        }
        Ok(true)
    }
}

impl KvStream for GatewayStream {
    fn next(&mut self, wait: Duration) -> EtcdResult<Vec<KvChange>> {
        self.read(wait).map_err(|failure| match failure {
            GatewayFailure::Final(error) => error,
            GatewayFailure::NotSent(why) | GatewayFailure::Unknown(why) => {
                EtcdError::Unavailable(why)
            }
            GatewayFailure::LoggedOut | GatewayFailure::Forbidden => {
                EtcdError::Unavailable("the login expired".to_owned())
            }
        })
    }

    fn is_suspect(&self) -> bool {
        self.turn.load(Ordering::Relaxed) != self.opened_in
    }
}
