//! Starts, replaces and stops the supervisor processes of a run.

use std::ops::Range;
use std::process::{Child, Stdio};
use std::sync::Arc;
use std::time::Instant;

use super::group::{Group, cpu_seconds};
use crate::support::kubesup::signal_process;
use crate::support::pipe_reader::PipeReader;
use crate::support::{WAIT_TIMEOUT, wait_for};

pub struct Supervisors<'a> {
    pub group: &'a Group,
    pub count: usize,
    listen: &'static str,
    running: Vec<Child>,
    /// The log of the first supervisor, for diagnosing failures. The other logs are discarded.
    log: Option<Arc<PipeReader>>,
}

impl Supervisors<'_> {
    /// Restarts the API server to reset its state. The supervisors are not started yet.
    pub fn new<'a>(group: &'a Group, count: usize, listen: &'static str) -> Supervisors<'a> {
        group.server().kill();
        group.server().resume();
        Supervisors {
            group,
            count,
            listen,
            running: Vec::new(),
            log: None,
        }
    }

    /// Starts all supervisors and waits until each has started its program.
    pub fn start(&mut self) {
        for number in 0..self.count {
            let supervisor = self.spawn(number);
            self.running.push(supervisor);
        }
        self.wait_for("start", self.count);
    }

    /// Replaces the supervisors in `which`, as a rollout does.
    pub fn replace(&mut self, which: Range<usize>) {
        let old = self
            .running
            .get_mut(which.clone())
            .expect("the range is valid");
        stop_all(old);
        for number in which.clone() {
            // A new Pod starts with an empty root directory.
            std::fs::remove_dir_all(self.group.root(number))
                .expect("the root directory is removed");
            let new = self.spawn(number);
            *self.running.get_mut(number).expect("the index is valid") = new;
        }
        self.wait_for("start", which.len());
    }

    fn spawn(&mut self, number: usize) -> Child {
        std::fs::create_dir_all(self.group.root(number)).expect("a root directory");
        let mut command = self.group.supervisor(number, self.listen);
        command.stdout(Stdio::null()).stderr(Stdio::null());
        if number > 0 {
            return command.spawn().expect("kubesup");
        }
        let mut first = command.stderr(Stdio::piped()).spawn().expect("kubesup");
        self.log = first.stderr.take().map(PipeReader::collect);
        first
    }

    /// Waits until `count` supervisors report `event` and returns the timestamps in order.
    pub fn wait_for(&self, event: &str, count: usize) -> Vec<Instant> {
        let result = self.group.events.wait_for_event(event, count);
        result.unwrap_or_else(|received| {
            let log = self.log.as_ref().map_or_default(|log| log.text());
            panic!("only {received} of {count} supervisors reported {event:?}, with no further event for 60 s; log of the \
             first supervisor:\n{log}")
        })
    }

    pub fn pids(&self) -> impl Iterator<Item = u32> {
        self.running.iter().map(Child::id)
    }

    /// Returns the total CPU time of the supervisors in seconds, excluding their hooks and programs.
    pub fn cpu_seconds(&self) -> f64 {
        self.pids().map(cpu_seconds).sum()
    }

    /// Returns the mean of `metric` over all supervisors, or NaN if none is running.
    pub fn mean(&self, metric: impl Fn(u32) -> f64) -> f64 {
        #[expect(
            clippy::cast_precision_loss,
            reason = "the count is only in the thousands"
        )]
        let count = self.running.len() as f64;
        self.pids().map(metric).sum::<f64>() / count
    }
}

impl Drop for Supervisors<'_> {
    fn drop(&mut self) {
        stop_all(&mut self.running);
        for number in 0..self.running.len() {
            let _ = std::fs::remove_dir_all(self.group.root(number));
        }
    }
}

/// Sends SIGTERM to all supervisors and waits for them to exit.
fn stop_all(supervisors: &mut [Child]) {
    for supervisor in supervisors.iter() {
        signal_process(i32::try_from(supervisor.id()).expect("a pid"), 15);
    }
    for supervisor in supervisors {
        wait_for("the supervisor exits", WAIT_TIMEOUT, || {
            let status = supervisor.try_wait().expect("a child");
            status.ok_or(supervisor.id())
        });
    }
}
