//! A relay in front of a member, or of any other server. It can lose an answer, be cut, stall, or
//! let a test act between two requests.

use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;

use parking_lot::{Condvar, Mutex};

/// A request's text is found across reads if it is no longer than this.
const LONGEST_TEXT: usize = 1024;

/// Dropping it closes its port. Open connections last until either side closes them.
pub struct EtcdProxy {
    address: SocketAddr,
    orders: Arc<ProxyOrders>,
}

type RequestHook = Box<dyn FnMut(&str) + Send>;

#[derive(Default)]
struct ProxyOrders {
    hook: Mutex<Option<RequestHook>>,
    /// Each text costs one request its answer.
    texts: Mutex<Vec<String>>,
    swallowed: AtomicUsize,
    received: AtomicUsize,
    is_closed: AtomicBool,
    /// The first request with this text sets `is_cut`.
    cut_at: Mutex<Option<String>>,
    is_cut: AtomicBool,
    dropped: AtomicUsize,
    is_stalled: Mutex<bool>,
    healed: Condvar,
}

impl EtcdProxy {
    pub fn to(member: SocketAddr) -> Self {
        Self::listen(Ipv4Addr::LOCALHOST, move || {
            let stream = TcpStream::connect(member)?;
            stream.set_nodelay(true)?;
            Ok(stream)
        })
    }

    pub(super) fn to_socket(host: Ipv4Addr, socket: PathBuf) -> Self {
        // Reading, writing and shutting down are the same calls for both kinds of socket.
        Self::listen(host, move || Ok(OwnedFd::from(UnixStream::connect(&socket)?).into()))
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The next request that contains `text` reaches the member. When its answer comes, the
    /// connection closes instead. This needs plain HTTP.
    pub fn swallow_answer(&self, text: &str) {
        assert!((1..=LONGEST_TEXT).contains(&text.len()), "{text:?}");
        let mut texts = self.orders.texts.lock();
        texts.push(text.to_owned());
    }

    /// Calls `hook` with the text of each request before the member gets it. This needs plain HTTP.
    pub fn before_each(&self, hook: impl FnMut(&str) + Send + 'static) {
        *self.orders.hook.lock() = Some(Box::new(hook));
    }

    /// A cut that closes no connection: what was sent arrives afterwards, as TCP would deliver it.
    pub fn set_stalled(&self, is_stalled: bool) {
        *self.orders.is_stalled.lock() = is_stalled;
        self.orders.healed.notify_all();
    }

    pub fn swallowed(&self) -> usize {
        self.orders.swallowed.load(Ordering::SeqCst)
    }

    /// Until [`heal`](Self::heal), a connection closes as soon as its client sends anything.
    pub fn cut(&self) {
        self.orders.is_cut.store(true, Ordering::SeqCst);
    }

    /// Cuts just before the next request that contains `text`. This needs plain HTTP.
    pub fn cut_at(&self, text: &str) {
        *self.orders.cut_at.lock() = Some(text.to_owned());
    }

    pub fn heal(&self) {
        self.orders.is_cut.store(false, Ordering::SeqCst);
    }

    /// How many connections a cut has closed.
    pub fn dropped(&self) -> usize {
        self.orders.dropped.load(Ordering::SeqCst)
    }

    /// The bytes that the member has sent so far.
    pub fn received(&self) -> usize {
        self.orders.received.load(Ordering::SeqCst)
    }

    fn listen(
        host: Ipv4Addr,
        connect: impl Fn() -> io::Result<TcpStream> + Clone + Send + 'static,
    ) -> Self {
        let listener = TcpListener::bind((host, 0)).expect("there is a free port");
        let proxy = Self {
            address: listener.local_addr().expect("a listener has an address"),
            orders: Arc::default(),
        };
        let orders = Arc::clone(&proxy.orders);
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                if orders.is_closed.load(Ordering::SeqCst) {
                    return;
                }
                let orders = Arc::clone(&orders);
                let connect = connect.clone();
                // The client learns of an error by its connection closing.
                thread::spawn(move || relay(&client, &connect()?, &orders));
            }
        });
        proxy
    }
}

impl Drop for EtcdProxy {
    fn drop(&mut self) {
        self.set_stalled(false);
        self.orders.is_closed.store(true, Ordering::SeqCst);
        // Wakes the thread that accepts.
        drop(TcpStream::connect(self.address));
    }
}

impl ProxyOrders {
    fn passes(&self, request: &[u8]) -> bool {
        let mut cut_at = self.cut_at.lock();
        let is_due = |text: &mut String| String::from_utf8_lossy(request).contains(&*text);
        let is_due = cut_at.take_if(is_due).is_some();
        let is_cut = self.is_cut.fetch_or(is_due, Ordering::SeqCst) || is_due;
        self.dropped.fetch_add(is_cut.into(), Ordering::SeqCst);
        !is_cut
    }

    fn outwait_stall(&self) {
        self.healed.wait_while(&mut self.is_stalled.lock(), |is_stalled| *is_stalled);
    }

    fn take_match(&self, request: &[u8]) -> bool {
        let mut texts = self.texts.lock();
        let found = texts.iter().position(|text| {
            let mut parts = request.windows(text.len());
            parts.any(|part| part == text.as_bytes())
        });
        found.map(|index| texts.remove(index)).is_some()
    }
}

fn relay(client: &TcpStream, member: &TcpStream, orders: &ProxyOrders) -> io::Result<()> {
    client.set_nodelay(true)?;
    let is_doomed = AtomicBool::new(false);
    let has_answered = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            let mut request = Vec::new();
            pump(client, member, |bytes| {
                orders.outwait_stall();
                if has_answered.swap(false, Ordering::SeqCst) {
                    request.clear();
                }
                request.drain(..request.len().saturating_sub(LONGEST_TEXT));
                request.extend(bytes);
                if let Some(hook) = &mut *orders.hook.lock() {
                    hook(&String::from_utf8_lossy(&request));
                }
                if !is_doomed.load(Ordering::SeqCst) && orders.take_match(&request) {
                    is_doomed.store(true, Ordering::SeqCst);
                }
                orders.passes(&request)
            });
        });
        pump(member, client, |bytes| {
            orders.received.fetch_add(bytes.len(), Ordering::SeqCst);
            orders.outwait_stall();
            has_answered.store(true, Ordering::SeqCst);
            let swallows = is_doomed.load(Ordering::SeqCst);
            orders.swallowed.fetch_add(swallows.into(), Ordering::SeqCst);
            !swallows
        });
    });
    Ok(())
}

/// Copies until a side closes or `passes` refuses, and then closes both sides.
fn pump(mut from: &TcpStream, mut to: &TcpStream, mut passes: impl FnMut(&[u8]) -> bool) {
    let mut buffer = vec![0; 64 * 1024];
    while let Ok(length @ 1..) = from.read(&mut buffer) {
        if !passes(&buffer[..length]) || to.write_all(&buffer[..length]).is_err() {
            break;
        }
    }
    for side in [from, to] {
        // The other direction may have closed it already.
        drop(side.shutdown(Shutdown::Both));
    }
}
