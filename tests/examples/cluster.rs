//! Expands a cluster in `tests/clusters/` into its objects, to serve or inspect:
//!
//! ```text
//! cargo run -p windlass-tests --example cluster -- aws > aws.json
//! windlass sim --frozen --from aws.json --dir aws
//! ```

use anyhow::{Context as _, Result};
use chrono::Utc;
use serde_json::json;
use windlass_tests::clusters::objects;

fn main() -> Result<()> {
    let name =
        std::env::args().nth(1).context("name a file of tests/clusters/, without its ending")?;
    let list =
        json!({ "apiVersion": "v1", "kind": "List", "items": objects(&name, Utc::now(), None)? });
    serde_json::to_writer_pretty(std::io::stdout(), &list)?;
    Ok(())
}
