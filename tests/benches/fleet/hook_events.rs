//! Collects timestamped events from hooks. Hooks write to one FIFO, which avoids polling a thousand files.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use crate::measure::fifo;

/// How long to wait for the next event before giving up.
const EVENT_TIMEOUT: Duration = Duration::from_secs(60);

pub struct HookEvents {
    path: PathBuf,
    lines: Receiver<(Instant, String)>,
}

impl HookEvents {
    pub fn new(dir: &Path) -> HookEvents {
        let path = dir.join("roll");
        let mut reader = BufReader::new(fifo(&path));
        let (report, lines) = channel();
        std::thread::spawn(move || {
            let mut line = String::new();
            while reader.read_line(&mut line).is_ok()
                && report
                    .send((Instant::now(), std::mem::take(&mut line)))
                    .is_ok()
            {}
        });
        HookEvents { path, lines }
    }

    /// Returns a shell command that reports `event` from a hook. Short FIFO writes are atomic, even with many writers.
    pub fn report(&self, event: &str) -> String {
        let path = self.path.display();
        format!("echo {event} {{{{sys.hostname}}}} > {path}")
    }

    /// Waits until `count` distinct supervisors report `event` and returns the timestamps in order. On timeout, returns
    /// the number received.
    pub fn wait_for_event(&self, event: &str, count: usize) -> Result<Vec<Instant>, usize> {
        let (mut hosts, mut timestamps) = (BTreeSet::new(), Vec::new());
        while timestamps.len() < count {
            let Ok((at, line)) = self.lines.recv_timeout(EVENT_TIMEOUT) else {
                return Err(timestamps.len());
            };
            if let Some((reported, hostname)) = line.trim_end().split_once(' ')
                && reported == event
                && hosts.insert(hostname.to_owned())
            {
                timestamps.push(at);
            }
        }
        Ok(timestamps)
    }
}
