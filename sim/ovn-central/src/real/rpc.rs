//! JSON-RPC queries to a server's control socket and client port.

use std::io::{self, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};

use crate::backend::Database;

/// Maximum messages to skip while waiting for a response.
const MAX_MESSAGES: usize = 8;

/// A server's response to a control command.
#[derive(Debug)]
pub(super) enum ControlReply {
    /// Succeeded with this output.
    Yes(String),
    /// Rejected with this message.
    No(String),
}

/// Sends a command to a server's control socket.
///
/// # Errors
/// If it does not respond within the limit.
pub(super) fn command(
    control: &Path,
    method: &str,
    argument: &str,
    limit: Duration,
) -> io::Result<ControlReply> {
    let mut stream = UnixStream::connect(control)?;
    stream.set_read_timeout(Some(limit))?;
    stream.set_write_timeout(Some(limit))?;
    let reply = ask(&mut stream, method, &json!([argument]))?;
    Ok(match (reply["result"].as_str(), reply["error"].as_str()) {
        (Some(text), _) => ControlReply::Yes(text.to_owned()),
        (None, refusal) => {
            ControlReply::No(refusal.unwrap_or("it gave no reason").trim().to_owned())
        }
    })
}

/// Whether the database server at an address reports being the leader; false on timeout.
pub(super) fn leads(address: Ipv4Addr, database: Database, limit: Duration) -> bool {
    let asked = || -> io::Result<Value> {
        let mut stream = TcpStream::connect_timeout(
            &SocketAddr::from((address, database.client_port())),
            limit,
        )?;
        stream.set_read_timeout(Some(limit))?;
        stream.set_write_timeout(Some(limit))?;
        let select = json!({
            "op": "select",
            "table": "Database",
            "where": [["name", "==", database.schema()]],
            "columns": ["leader"],
        });
        ask(&mut stream, "transact", &json!(["_Server", select]))
    };
    asked().is_ok_and(|reply| reply["result"][0]["rows"][0]["leader"] == true)
}

fn ask(stream: &mut (impl Read + Write), method: &str, params: &Value) -> io::Result<Value> {
    let request = json!({"id": 1, "method": method, "params": params});
    stream.write_all(request.to_string().as_bytes())?;
    let messages = serde_json::Deserializer::from_reader(BufReader::new(stream));
    for message in messages.into_iter::<Value>().take(MAX_MESSAGES) {
        let message = message.map_err(io::Error::from)?;
        if message["id"] == 1 && message.get("method").is_none() {
            return Ok(message);
        }
    }
    Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the connection ended without an answer"))
}
