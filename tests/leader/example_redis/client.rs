//! A Redis client, and a writer that tracks which writes were acknowledged and replicated.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use super::group::{Finder, Group, address};
use crate::support::wait_for;

pub const PORT: u16 = 6379;

/// A connection to Redis.
pub struct Redis {
    stream: BufReader<TcpStream>,
}

impl Redis {
    pub fn connect(number: u8) -> Result<Redis, String> {
        Redis::at(&address(number)).map_err(|error| error.to_string())
    }

    fn at(host: &str) -> std::io::Result<Redis> {
        let stream = TcpStream::connect((host, PORT))?;
        stream.set_read_timeout(Some(Duration::from_secs(5)))?;
        let stream = BufReader::new(stream);
        Ok(Redis { stream })
    }

    /// Sends one command on a new connection.
    pub fn once(number: u8, arguments: &[&str]) -> Result<String, String> {
        Redis::connect(number)?.command(arguments)
    }

    /// Returns whether Redis acknowledges a write within 100 ms.
    pub fn accepts_writes(number: u8) -> bool {
        Redis::connect(number).is_ok_and(|mut redis| {
            let timeout = Some(Duration::from_millis(100));
            let stream = redis.stream.get_ref();
            stream.set_read_timeout(timeout).expect("a timeout");
            redis.command(&["SET", "now", "1"]).as_deref() == Ok("OK")
        })
    }

    /// Sends a command and returns the reply. Array elements are joined with spaces.
    pub fn command(&mut self, arguments: &[&str]) -> Result<String, String> {
        let arguments = arguments
            .iter()
            .map(|word| format!("${}\r\n{word}\r\n", word.len()));
        let request = format!("*{}\r\n{}", arguments.len(), arguments.collect::<String>());
        let stream = self.stream.get_mut();
        stream
            .write_all(request.as_bytes())
            .map_err(|error| error.to_string())?;
        self.read_reply()
    }

    fn read_reply(&mut self) -> Result<String, String> {
        let mut line = String::new();
        let read = self.stream.read_line(&mut line);
        read.map_err(|error| error.to_string())?;
        let line = line.trim_end();
        let rest = line.get(1..).unwrap_or_default();
        let count = || rest.parse::<i64>().unwrap_or(-1);
        match line.chars().next() {
            Some('+' | ':') => Ok(rest.to_owned()),
            Some('$') => {
                let Ok(length) = usize::try_from(count()) else {
                    return Ok(String::new());
                };
                let mut body = vec![0; length + 2];
                self.stream
                    .read_exact(&mut body)
                    .map_err(|error| error.to_string())?;
                body.truncate(length);
                String::from_utf8(body).map_err(|error| error.to_string())
            }
            Some('*') => {
                let replies: Result<Vec<_>, _> = (0..count()).map(|_| self.read_reply()).collect();
                Ok(replies?.join(" "))
            }
            _ => Err(format!("unexpected reply {line:?}")),
        }
    }
}

/// The keys that were written.
#[derive(Debug, Default, Clone)]
pub struct WriteLog {
    /// The keys that Redis acknowledged.
    pub acknowledged: Vec<u64>,
    /// The keys that at least one replica also received.
    pub replicated: Vec<u64>,
}

/// Writes increasing keys to the current leader, one at a time.
pub struct Writer {
    running: Arc<AtomicBool>,
    written: Arc<Mutex<WriteLog>>,
    thread: JoinHandle<()>,
}

impl Writer {
    pub fn start(group: &Group) -> Writer {
        let running = Arc::new(AtomicBool::new(true));
        let written = Arc::new(Mutex::new(WriteLog::default()));
        let (run, log, finder) = (Arc::clone(&running), Arc::clone(&written), group.finder());
        let thread = std::thread::spawn(move || {
            let mut key = 0;
            while run.load(Ordering::SeqCst) {
                // After any error, look up the leader again.
                let _retried = write_until_error(&finder, &run, &log, &mut key);
                std::thread::sleep(Duration::from_millis(50));
            }
        });
        Writer {
            running,
            written,
            thread,
        }
    }

    fn replicated(&self) -> usize {
        self.written.lock().expect("no panic").replicated.len()
    }

    /// Waits until `more` additional writes are replicated.
    pub fn wait_for_more(&self, more: usize, time: Duration) {
        let before = self.replicated();
        wait_for("writes are replicated", time, || {
            let now = self.replicated();
            if now >= before + more {
                Ok(())
            } else {
                Err(now - before)
            }
        });
    }

    pub fn stop(self) -> WriteLog {
        self.running.store(false, Ordering::SeqCst);
        self.thread.join().expect("no panic");
        self.written.lock().expect("no panic").clone()
    }
}

/// Writes until an error occurs. Keys are never reused, because the outcome of a failed write is unknown.
fn write_until_error(
    finder: &Finder,
    running: &AtomicBool,
    written: &Mutex<WriteLog>,
    key: &mut u64,
) -> Result<(), String> {
    // Just after a leader is killed, the Service can briefly select several Pods.
    let mut redis = None;
    for host in finder.leaders() {
        redis = Redis::at(&host).ok().or(redis);
    }
    let mut redis = redis.ok_or("no leader")?;
    while running.load(Ordering::SeqCst) {
        *key += 1;
        let name = key.to_string();
        if redis.command(&["SET", &name, &name])? != "OK" {
            return Err("not acknowledged".to_owned());
        }
        written.lock().expect("no panic").acknowledged.push(*key);
        if redis.command(&["WAIT", "1", "200"])? != "0" {
            written.lock().expect("no panic").replicated.push(*key);
        }
        // Limit the rate to hundreds of writes per second, to avoid saturating two CPUs.
        std::thread::sleep(Duration::from_millis(2));
    }
    Ok(())
}
