//! Sends the requests of the test data to a program.

use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpStream};
use std::time::Duration;

use regex::bytes::{Regex, RegexBuilder};

use super::workload::Workload;
use crate::support::recipes::Request;

const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// Compiles a regular expression in which each character and class matches bytes.
pub fn pattern(text: &str) -> Regex {
    let escape = |c: char| match u32::from(c) {
        ..0x80 => c.to_string(),
        code => format!(r"\x{code:02x}"),
    };
    let escaped: String = text.chars().map(escape).collect();
    RegexBuilder::new(&escaped)
        .unicode(false)
        .build()
        .expect(text)
}

/// Returns the result of a request, which has a connection of its own.
pub fn send(workload: &Workload<'_>, request: &Request) -> Result<String, String> {
    if let Some(command) = &request.run {
        assert!(request.send.is_none(), "a request has both run and send");
        return workload.shell(command);
    }
    let exchange = Exchange::new(workload, request, "");
    exchange
        .on_new_connection()
        .map_err(|error| error.to_string())
}

/// A `send` request whose variables are expanded.
pub struct Exchange {
    port: u16,
    bytes: Vec<u8>,
    response: Regex,
}

impl Exchange {
    pub fn new(workload: &Workload<'_>, request: &Request, id: &str) -> Exchange {
        let expand = |text: &str| workload.expand(text).replace("$ID", id);
        let text = expand(request.send.as_deref().expect("a request with send"));
        let bytes = text.chars().map(|c| u8::try_from(c).expect("a byte"));
        let port = expand(request.port.as_deref().unwrap_or("$PORT"));
        Exchange {
            port: port.parse().expect("a port"),
            bytes: bytes.collect(),
            response: pattern(&expand(request.pattern.as_deref().unwrap_or_default())),
        }
    }

    pub fn connect(&self) -> io::Result<TcpStream> {
        let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, self.port))?;
        stream.set_read_timeout(Some(READ_TIMEOUT))?;
        Ok(stream)
    }

    pub fn on_new_connection(&self) -> io::Result<String> {
        self.on(&mut self.connect()?)
    }

    /// Writes the request, and reads until the response matches. Returns the match.
    pub fn on(&self, stream: &mut TcpStream) -> io::Result<String> {
        stream.write_all(&self.bytes)?;
        let (mut received, mut buffer) = (Vec::new(), [0; 4096]);
        loop {
            if let Some(found) = self.response.find(&received) {
                return Ok(found.as_bytes().iter().copied().map(char::from).collect());
            }
            let cause = match stream.read(&mut buffer) {
                Ok(0) => "the connection is closed".to_owned(),
                Err(error) => error.to_string(),
                Ok(length) => {
                    received.extend(&buffer[..length]);
                    continue;
                }
            };
            let received = received.escape_ascii();
            return Err(io::Error::other(format!(
                "{cause}, after the response \"{received}\""
            )));
        }
    }
}

/// Discards the data that has arrived, and returns whether the program has kept the connection open.
pub fn is_open(stream: &mut TcpStream) -> bool {
    stream.set_nonblocking(true).expect("an option");
    let result = io::copy(stream, &mut io::sink());
    stream.set_nonblocking(false).expect("an option");
    result.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
}
