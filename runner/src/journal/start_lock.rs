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
    file: File,
}

impl Drop for StartLock {
    /// Closing is not enough: a child process has a copy of the file until it runs its program.
    fn drop(&mut self) {
        // The lock also ends with the last copy.
        let _ = self.file.unlock();
    }
}

impl StartLock {
    pub(crate) async fn take(journal: &Path) -> Result<Self, Failure> {
        let path = journal.join("start.lock");
        let failed = |error| Failure::io("locking", &path, &error);
        let file = private::create(&path).map_err(failed)?;
        for _ in 0..POLLS {
            match file.try_lock() {
                Ok(()) => return Ok(Self { file }),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_copy_of_the_file_does_not_keep_the_lock() {
        let dir = tempfile::tempdir().unwrap();
        let lock = StartLock::take(dir.path()).await.unwrap();
        let _inherited = lock.file.try_clone().unwrap();
        let next = File::open(dir.path().join("start.lock")).unwrap();
        assert!(matches!(next.try_lock(), Err(TryLockError::WouldBlock)));
        drop(lock);
        next.try_lock().unwrap();
    }
}
