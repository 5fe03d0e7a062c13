//! Measurement helpers: medians, process memory and CPU time from `/proc`, and table rows.

use std::fmt;
use std::fs::{self, File, OpenOptions};
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::fs::{CWD, FileType, Mode};

/// One row of the results table.
pub struct Row {
    pub label: &'static str,
    /// The measured value. `compared` holds the baseline, if any.
    pub measured: f64,
    pub unit: &'static str,
    pub compared: Option<(f64, &'static str)>,
    pub budget: Budget,
}

/// The limit that a result must meet.
pub enum Budget {
    AtMost(f64),
    /// The maximum ratio to the baseline.
    TimesCompared(f64),
    /// The minimum ratio to the baseline, for results where higher is better.
    AtLeastPartOfCompared(f64),
    /// No limit. The row is only a comparison.
    None,
}

impl Row {
    fn ratio(&self) -> f64 {
        self.compared
            .map_or(f64::NAN, |(other, _)| self.measured / other)
    }

    pub fn meets_budget(&self) -> bool {
        match self.budget {
            Budget::AtMost(max) => self.measured <= max,
            Budget::TimesCompared(max) => self.ratio() <= max,
            Budget::AtLeastPartOfCompared(min) => self.ratio() >= min,
            Budget::None => true,
        }
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let unit = self.unit;
        write!(
            f,
            "| {} | {} {unit} | ",
            self.label,
            format_value(self.measured)
        )?;
        match self.compared {
            Some((other, name)) => write!(
                f,
                "{name}: {} {unit}, ratio {:.2} | ",
                format_value(other),
                self.ratio()
            )?,
            None => write!(f, "– | ")?,
        }
        match self.budget {
            Budget::AtMost(max) => write!(f, "{} {unit}", format_value(max))?,
            Budget::TimesCompared(max) => write!(f, "ratio at most {max}")?,
            Budget::AtLeastPartOfCompared(min) => write!(f, "ratio at least {min}")?,
            Budget::None => return write!(f, "– | |"),
        }
        write!(
            f,
            " | {} |",
            if self.meets_budget() { "met" } else { "MISSED" }
        )
    }
}

fn format_value(value: f64) -> String {
    if value >= 100.0 || value.fract() == 0.0 {
        format!("{value:.0}")
    } else {
        format!("{value:.1}")
    }
}

pub fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

pub fn millis(time: Duration) -> f64 {
    time.as_secs_f64() * 1000.0
}

/// Returns a number from `/proc/<pid>/status`, such as `VmRSS` (kB) or `Threads`.
pub fn status(pid: u32, name: &str) -> f64 {
    let text = fs::read_to_string(format!("/proc/{pid}/status")).expect("the process");
    field(&text, name).expect("the field exists")
}

/// Returns the number in the line that starts with `name`.
pub fn field(text: &str, name: &str) -> Option<f64> {
    let line = text.lines().find(|line| line.starts_with(name))?;
    line.split_whitespace().nth(1)?.parse().ok()
}

/// Returns the resident memory in MiB.
pub fn resident(pid: u32) -> f64 {
    status(pid, "VmRSS:") / 1024.0
}

/// Returns the CPU time of all threads.
pub fn cpu_time(pid: u32) -> Duration {
    let tasks = fs::read_dir(format!("/proc/{pid}/task")).expect("the process");
    let times = tasks.flatten().map(|task| {
        let text = fs::read_to_string(task.path().join("schedstat")).unwrap_or_default();
        let nanos = text.split(' ').next().and_then(|first| first.parse().ok());
        Duration::from_nanos(nanos.unwrap_or_default())
    });
    times.sum()
}

/// Creates a FIFO and opens it for reading and writing, so that the reader sees no EOF between writers.
pub fn fifo(path: &Path) -> File {
    rustix::fs::mknodat(CWD, path, FileType::Fifo, Mode::from(0o622), 0).expect("a FIFO");
    let opened = OpenOptions::new().read(true).write(true).open(path);
    opened.expect("a FIFO")
}

/// A FIFO with a dedicated thread that timestamps each byte as it arrives.
pub struct FifoNotifier {
    pub path: PathBuf,
    timestamps: std::sync::mpsc::Receiver<Instant>,
}

impl FifoNotifier {
    pub fn new(dir: &Path, name: &str) -> FifoNotifier {
        let path = dir.join(name);
        let mut fifo = fifo(&path);
        let (notify, timestamps) = std::sync::mpsc::channel();
        std::thread::spawn(move || {
            let mut byte = [0];
            while fifo.read_exact(&mut byte).is_ok() && notify.send(Instant::now()).is_ok() {}
        });
        FifoNotifier { path, timestamps }
    }

    /// Waits for the next notification and returns its timestamp.
    pub fn wait(&self) -> Instant {
        self.timestamps
            .recv_timeout(Duration::from_secs(30))
            .expect("no notification within 30 s")
    }

    /// Returns a shell command that sends a notification.
    pub fn notify(&self) -> String {
        format!("printf x > {}", self.path.display())
    }
}
