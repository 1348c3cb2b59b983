//! Tells a front end which call is under way.

use parking_lot::RwLock;

use crate::error::{ApiCall, CallError};

/// A stage of an API call. Each page of a list is a call.
#[derive(Clone, Copy, Debug)]
pub enum CallEvent<'a> {
    Sent,
    Answered,
    Failed(&'a CallError),
    /// Another page follows. The server gives no `total` for a list with a selector.
    Listed {
        read: usize,
        total: Option<usize>,
    },
}

type Callback = Box<dyn Fn(&ApiCall, CallEvent<'_>) + Send + Sync>;

#[derive(Default)]
pub(crate) struct CallListener(RwLock<Option<Callback>>);

impl CallListener {
    pub(crate) fn replace(&self, callback: Callback) {
        *self.0.write() = Some(callback);
    }

    pub(crate) fn notify(&self, call: &ApiCall, event: CallEvent<'_>) {
        if let Some(callback) = &*self.0.read() {
            callback(call, event);
        }
    }
}
