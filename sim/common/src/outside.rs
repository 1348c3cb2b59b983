//! What a client uses beside the cluster: other HTTP servers, and programs on its own machine.
//!
//! It reaches them through the API server's address, also while that server is down.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, OnceLock};

use http::{Request, Response};
use parking_lot::{Mutex, MutexGuard};

use crate::containers::Output;

/// The user name and the password that a client has for every simulated server.
pub const LOGIN: &str = "simulated";

/// Answers for one or more host names. The URI of a request is absolute.
pub trait OutsideServer: Send + Sync {
    /// Whether the request may change something. Those appear in the audit log.
    fn is_act(&self, request: &Request<String>) -> bool;

    /// `None` if the server can't be reached.
    fn answer(&self, request: &Request<String>) -> Option<Response<Vec<u8>>>;
}

/// Plays a program on the client's machine.
pub trait OutsideProgram: Send + Sync {
    /// Whether it may change something with these arguments. Those runs appear in the audit log.
    fn is_act(&self, arguments: &[String]) -> bool;

    /// It runs until `end` is set, now or by a controller, whatever becomes of the client.
    fn start(&self, arguments: &[String], end: ProgramExit);
}

pub type ProgramExit = Arc<OnceLock<Output>>;

#[derive(Default)]
pub struct OutsideWorld(Mutex<Players>);

#[derive(Default)]
struct Players {
    servers: BTreeMap<String, Arc<dyn OutsideServer>>,
    programs: BTreeMap<String, Arc<dyn OutsideProgram>>,
    /// The last program of each log file.
    started: BTreeMap<String, ProgramExit>,
}

impl fmt::Debug for OutsideWorld {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OutsideWorld")
    }
}

impl OutsideWorld {
    /// Sets the server of a host name, for all its ports.
    pub fn serve(&self, host: &str, server: Arc<dyn OutsideServer>) {
        self.players().servers.insert(host.to_owned(), server);
    }

    pub fn play(&self, name: &str, program: Arc<dyn OutsideProgram>) {
        self.players().programs.insert(name.to_owned(), program);
    }

    pub fn server(&self, host: &str) -> Option<Arc<dyn OutsideServer>> {
        self.players().servers.get(host).cloned()
    }

    pub fn program(&self, name: &str) -> Option<Arc<dyn OutsideProgram>> {
        self.players().programs.get(name).cloned()
    }

    pub(crate) fn start(&self, name: &str, arguments: &[String], log: &str) -> Result<(), String> {
        let program = self.program(name);
        let program = program.ok_or_else(|| format!("the simulator does not play {name} here"))?;
        let end = ProgramExit::default();
        let mut players = self.players();
        if players.started.get(log).is_some_and(|it| it.get().is_none()) {
            return Err(format!("{log}: an earlier program still writes to it"));
        }
        players.started.insert(log.to_owned(), Arc::clone(&end));
        drop(players);
        program.start(arguments, end);
        Ok(())
    }

    pub(crate) fn started(&self, log: &str) -> Option<ProgramExit> {
        self.players().started.get(log).cloned()
    }

    fn players(&self) -> MutexGuard<'_, Players> {
        self.0.lock()
    }
}
