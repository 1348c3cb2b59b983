//! Lets one process at a time check that a cluster is free and start a run on it.

use std::fs::{File, TryLockError};
use std::path::Path;
use std::time::Duration;

use windlass_engine::journal::private;

use crate::failure::{Failure, FailureClass};

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Four minutes: the holder may be taking a lease over.
const POLLS: u32 = 4800;

/// Released when dropped.
pub(crate) struct StartLock {
    _file: File,
}

impl StartLock {
    pub(crate) async fn take(journal: &Path) -> Result<Self, Failure> {
        let path = journal.join("start.lock");
        let failed = |error| Failure::io("locking", &path, &error);
        let file = private::create(&path).map_err(failed)?;
        for _ in 0..POLLS {
            match file.try_lock() {
                Ok(()) => return Ok(Self { _file: file }),
                Err(TryLockError::WouldBlock) => tokio::time::sleep(POLL_INTERVAL).await,
                Err(TryLockError::Error(error)) => return Err(failed(error)),
            }
        }
        Err(Failure::new(
            FailureClass::Busy,
            "another `windlass start` on this journal does not finish",
            "end it, then retry",
        ))
    }
}
