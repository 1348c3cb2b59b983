//! The allocator of the packages and of the tests.
//!
//! Each allocation passes through the crate that declares the allocator. The tests' build optimises
//! this one, and not the binaries.

use tikv_jemalloc_ctl::{Access as _, Error, Name};

/// Is fast with the millions of small JSON values in a simulated cluster, and gives memory back.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// A server's threads mostly wait, and each would keep what it has once needed. So they share one
/// arena and cache little, and free pages go back to the system within about a second.
const SETTINGS: &std::ffi::CStr =
    c"narenas:1,tcache_max:1024,tcache_ncached_max:1-1024:40,dirty_decay_ms:1000";

/// jemalloc reads this as a C string before the first allocation, and then `_RJEM_MALLOC_CONF`.
#[expect(unsafe_code, reason = "it replaces a weak symbol of the same type")]
#[unsafe(export_name = "_rjem_malloc_conf")]
static SETTINGS_SYMBOL: &u8 = &SETTINGS.to_bytes_with_nul()[0];

/// How long the one arena keeps a free page, in milliseconds.
#[expect(unsafe_code, reason = "only jemalloc's manual gives a setting's type")]
fn decay() -> Result<Name<'static, isize>, Error> {
    // SAFETY: the manual gives `ssize_t` for `arena.<i>.dirty_decay_ms`.
    unsafe { Name::from_c_str(c"arena.0.dirty_decay_ms") }
}

pub(crate) fn keep_no_free_pages() -> Result<(), Error> {
    decay()?.write(0)
}

#[cfg(test)]
mod tests {
    use std::env;
    use std::process::Command;

    use super::*;

    #[test]
    fn the_arena_stops_keeping_free_pages() {
        let decay = decay().unwrap();
        assert_eq!(decay.read(), Ok(1000));
        keep_no_free_pages().unwrap();
        assert_eq!(decay.read(), Ok(0));
    }

    /// Catches: the symbol is not linked, or another version of jemalloc has dropped a setting.
    #[test]
    fn jemalloc_takes_every_setting() {
        let mut this = Command::new(env::current_exe().unwrap());
        this.arg("--list").env("_RJEM_MALLOC_CONF", "confirm_conf:true");
        let output = this.output();
        let told = String::from_utf8(output.unwrap().stderr).unwrap();
        for setting in SETTINGS.to_str().unwrap().split(',') {
            let line = format!("Set conf value: {setting}\n");
            assert!(told.contains(&line), "{setting} is not in:\n{told}");
        }
    }
}
