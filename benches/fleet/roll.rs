//! Collects timestamped events from hooks. Hooks write to one FIFO, which avoids polling a thousand files.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use crate::measure::fifo;

/// How long to wait for the next event before giving up.
const SILENCE: Duration = Duration::from_secs(60);

pub struct Roll {
    path: PathBuf,
    lines: Receiver<(Instant, String)>,
}

impl Roll {
    pub fn new(folder: &Path) -> Roll {
        let path = folder.join("roll");
        let mut reader = BufReader::new(fifo(&path));
        let (say, lines) = channel();
        std::thread::spawn(move || {
            let mut line = String::new();
            while reader.read_line(&mut line).is_ok()
                && say
                    .send((Instant::now(), std::mem::take(&mut line)))
                    .is_ok()
            {}
        });
        Roll { path, lines }
    }

    /// Returns a shell command that reports `event` from a hook. Short FIFO writes are atomic, even with many writers.
    pub fn say(&self, word: &str) -> String {
        let path = self.path.display();
        format!("echo {word} {{{{sys.hostname}}}} > {path}")
    }

    /// Waits until `count` distinct supervisors report `event` and returns the timestamps in order. On timeout, returns
    /// the number received.
    pub fn call(&self, word: &str, count: usize) -> Result<Vec<Instant>, usize> {
        let (mut present, mut moments) = (BTreeSet::new(), Vec::new());
        while moments.len() < count {
            let Ok((at, line)) = self.lines.recv_timeout(SILENCE) else {
                return Err(moments.len());
            };
            if let Some((said, who)) = line.trim_end().split_once(' ')
                && said == word
                && present.insert(who.to_owned())
            {
                moments.push(at);
            }
        }
        Ok(moments)
    }
}
