//! The small files beside a journal.

use std::fs;
use std::io::Write as _;
use std::path::Path;

use windlass_engine::journal::private;

use crate::failure::Failure;

/// After a power cut, the file has its old text or the new one. Only its owner can read it.
pub(crate) fn replace_file(dir: &Path, name: &str, text: &str) -> Result<(), Failure> {
    let path = dir.join(name);
    let draft = path.with_extension("new");
    let write = || {
        let mut file = private::create(&draft)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&draft, &path)?;
        fs::File::open(dir)?.sync_all()
    };
    write().map_err(|error| Failure::io("writing", &path, &error))
}
