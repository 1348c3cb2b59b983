//! A blocking HTTP/1.1 client that sends exactly the headers it is given.

use std::fmt::Write as _;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};

use serde_json::Value;

use super::wait::WAIT_LIMIT;

#[derive(Clone, Debug)]
#[must_use]
pub struct HttpRequest {
    address: SocketAddr,
    line: String,
    headers: Vec<(String, String)>,
    body: Vec<u8>,
}

#[derive(Clone, Debug)]
pub struct HttpAnswer {
    pub status: u16,
    /// Names are in lower case.
    pub headers: Vec<(String, String)>,
    pub body: String,
}

/// A response of server-sent events.
pub struct EventStream {
    pub status: u16,
    pub headers: Vec<(String, String)>,
    reader: BufReader<TcpStream>,
    unread: Vec<u8>,
}

impl HttpRequest {
    pub fn new(address: SocketAddr, method: &str, path: &str) -> Self {
        let request = Self {
            address,
            line: format!("{method} {path} HTTP/1.1"),
            headers: Vec::new(),
            body: Vec::new(),
        };
        request.header("Host", &address.to_string())
    }

    /// Replaces a header of the same name.
    pub fn header(mut self, name: &str, value: &str) -> Self {
        self.headers.retain(|(other, _)| !other.eq_ignore_ascii_case(name));
        self.headers.push((name.to_owned(), value.to_owned()));
        self
    }

    pub fn bearer(self, token: &str) -> Self {
        self.header("Authorization", &format!("Bearer {token}"))
    }

    pub fn form(self, fields: &[(&str, &str)]) -> Self {
        let mut form = form_urlencoded::Serializer::new(String::new());
        self.header("Content-Type", "application/x-www-form-urlencoded")
            .body(form.extend_pairs(fields).finish())
    }

    pub fn json(self, body: &Value) -> Self {
        self.header("Content-Type", "application/json").body(body.to_string())
    }

    pub fn body(mut self, body: impl Into<Vec<u8>>) -> Self {
        self.body = body.into();
        let length = self.body.len().to_string();
        self.header("Content-Length", &length)
    }

    #[track_caller]
    pub fn send(&self) -> HttpAnswer {
        match self.try_send() {
            Ok(answer) => answer,
            Err(error) => panic!("{}: {error}", self.line),
        }
    }

    pub fn try_send(&self) -> io::Result<HttpAnswer> {
        let mut stream = self.open()?;
        let has_body = !self.line.starts_with("HEAD ") && !matches!(stream.status, 204 | 304);
        if has_body {
            stream.read_body()?;
        }
        Ok(HttpAnswer {
            status: stream.status,
            headers: stream.headers,
            body: String::from_utf8_lossy(&stream.unread).into_owned(),
        })
    }

    /// Returns once the headers have arrived.
    #[track_caller]
    pub fn stream(&self) -> EventStream {
        match self.open() {
            Ok(stream) => stream,
            Err(error) => panic!("{}: {error}", self.line),
        }
    }

    fn open(&self) -> io::Result<EventStream> {
        let mut socket = TcpStream::connect_timeout(&self.address, WAIT_LIMIT)?;
        socket.set_read_timeout(Some(WAIT_LIMIT))?;
        socket.set_write_timeout(Some(WAIT_LIMIT))?;
        let mut head = format!("{}\r\n", self.line);
        for (name, value) in &self.headers {
            write!(head, "{name}: {value}\r\n").map_err(io::Error::other)?;
        }
        let sent = socket.write_all(&[head.as_bytes(), b"\r\n", &self.body].concat());
        let mut reader = BufReader::new(socket);
        // A server may refuse a large body before it has read all of it.
        let first = read_line(&mut reader).map_err(|error| sent.err().unwrap_or(error))?;
        let status = first.split(' ').nth(1).and_then(|code| code.parse().ok());
        let status = status.ok_or_else(|| io::Error::other(format!("no status in {first:?}")))?;
        let mut headers = Vec::new();
        while let Some((name, value)) = read_line(&mut reader)?.split_once(':') {
            headers.push((name.to_ascii_lowercase(), value.trim().to_owned()));
        }
        Ok(EventStream { status, headers, reader, unread: Vec::new() })
    }
}

impl HttpAnswer {
    pub fn header(&self, name: &str) -> Option<&str> {
        find_header(&self.headers, name)
    }

    #[track_caller]
    pub fn json(&self) -> Value {
        match serde_json::from_str(&self.body) {
            Ok(value) => value,
            Err(error) => panic!("{error} in the answer {}: {}", self.status, self.body),
        }
    }
}

impl EventStream {
    /// The lines up to the next blank one, or `None` once the server has closed the stream.
    pub fn next_event(&mut self) -> Option<String> {
        loop {
            if let Some(end) = self.unread.windows(2).position(|pair| pair == b"\n\n") {
                let event: Vec<u8> = self.unread.drain(..end + 2).collect();
                return Some(String::from_utf8_lossy(&event[..end]).into_owned());
            }
            match self.read_chunk() {
                Ok(0) => return None,
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    panic!("no event within {WAIT_LIMIT:?}")
                }
                Err(_) => return None,
            }
        }
    }

    fn read_body(&mut self) -> io::Result<()> {
        if let Some(length) = find_header(&self.headers, "content-length") {
            let length = length.parse().map_err(io::Error::other)?;
            self.unread.resize(length, 0);
            return self.reader.read_exact(&mut self.unread);
        }
        if find_header(&self.headers, "transfer-encoding").is_none() {
            return self.reader.read_to_end(&mut self.unread).map(drop);
        }
        while self.read_chunk()? > 0 {}
        Ok(())
    }

    fn read_chunk(&mut self) -> io::Result<usize> {
        let length = read_line(&mut self.reader)?;
        let length = usize::from_str_radix(&length, 16).map_err(io::Error::other)?;
        let mut chunk = vec![0; length + "\r\n".len()];
        self.reader.read_exact(&mut chunk)?;
        self.unread.extend(&chunk[..length]);
        Ok(length)
    }
}

fn read_line(reader: &mut BufReader<TcpStream>) -> io::Result<String> {
    let mut line = String::new();
    if reader.read_line(&mut line)? == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(line.trim_end().to_owned())
}

fn find_header<'a>(headers: &'a [(String, String)], name: &str) -> Option<&'a str> {
    let (_, value) = headers.iter().find(|(other, _)| other.eq_ignore_ascii_case(name))?;
    Some(value)
}
