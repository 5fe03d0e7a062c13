//! Builds the process tree from `/proc/<pid>/stat`.

use std::collections::{HashMap, HashSet};
use std::fs::{self, File};
use std::io::{self, Read as _};

use rustix::io::Errno;

/// Maximum number of processes that a scan reads. Later scans find the other processes after these have exited.
///
/// Linux allows up to 4,194,304 PIDs, and this many entries fit in 3 MiB.
const MAX_PROCESSES: usize = 131_072;

/// Number of bytes read from a `stat` file.
///
/// The file contains a name of at most 64 bytes and 50 numbers.
const STAT_BYTES: usize = 1024;

/// `PF_FORKNOEXEC` in the flags of a process, from `include/linux/sched.h`.
const FORKED_WITHOUT_EXEC: u32 = 0x40;

/// A process, as described by `/proc/<pid>/stat`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Process {
    pub(super) pid: i32,
    parent: i32,
    pub(super) group: i32,
    /// The start time in clock ticks since boot. Together with the PID, it identifies a process uniquely.
    pub(super) started: u64,
    alive: bool,
    /// Whether the process has not called `exec` since its fork.
    pub(super) is_fork: bool,
}

/// A scan of `/proc` in progress.
#[derive(Debug)]
pub(super) struct Scan {
    entries: io::Result<fs::ReadDir>,
    read: Vec<Process>,
    /// Whether a process may be missing because file descriptors or memory ran out.
    is_incomplete: bool,
}

impl Scan {
    pub(super) fn begin() -> Scan {
        Scan::of(fs::read_dir("/proc"))
    }

    pub(super) fn of(entries: io::Result<fs::ReadDir>) -> Scan {
        Scan {
            entries,
            read: Vec::new(),
            is_incomplete: false,
        }
    }

    /// Reads up to `units` more processes and returns the list when the scan ends. The list is empty if a process may
    /// be missing.
    pub(super) fn read(&mut self, units: &mut usize) -> Option<Vec<Process>> {
        while *units > 0 && self.read.len() < MAX_PROCESSES {
            let Some(entry) = self.entries.as_mut().ok().and_then(Iterator::next) else {
                return Some(self.list());
            };
            let pid = entry
                .ok()
                .and_then(|entry| entry.file_name().to_str()?.parse().ok());
            if let Some(pid) = pid {
                *units -= 1;
                match stat(pid) {
                    Ok(stat) => self.read.extend(parse(&stat)),
                    Err(error) if is_resource_error(&error) => self.is_incomplete = true,
                    // The process has exited.
                    Err(_) => {}
                }
            }
        }
        (self.read.len() >= MAX_PROCESSES).then(|| self.list())
    }

    fn list(&mut self) -> Vec<Process> {
        let read = std::mem::take(&mut self.read);
        if self.is_incomplete { Vec::new() } else { read }
    }
}

/// Returns whether the error indicates resource exhaustion, as opposed to an exited process.
fn is_resource_error(error: &io::Error) -> bool {
    let errnos = [Errno::MFILE, Errno::NFILE, Errno::NOMEM];
    errnos
        .iter()
        .any(|errno| error.raw_os_error() == Some(errno.raw_os_error()))
}

/// The process tree.
#[derive(Debug)]
pub(super) struct Tree<'a> {
    children: HashMap<i32, Vec<&'a Process>>,
    pids: HashSet<i32>,
    inconsistent: bool,
}

impl<'a> Tree<'a> {
    pub(super) fn of(all: &'a [Process]) -> Tree<'a> {
        let pids: HashSet<i32> = all.iter().map(|process| process.pid).collect();
        let mut children: HashMap<i32, Vec<&Process>> = HashMap::new();
        let mut inconsistent = false;
        for process in all {
            children.entry(process.parent).or_default().push(process);
            // Parent 0 is outside this PID namespace.
            if process.alive && process.parent != 0 && !pids.contains(&process.parent) {
                inconsistent = true;
            }
        }
        Tree {
            children,
            pids,
            inconsistent,
        }
    }

    /// Returns whether a parent is missing, for example because it exited during the scan.
    pub(super) fn is_inconsistent(&self) -> bool {
        self.inconsistent
    }

    pub(super) fn has(&self, pid: i32) -> bool {
        self.pids.contains(&pid)
    }

    pub(super) fn has_children(&self, pid: i32) -> bool {
        self.children.contains_key(&pid)
    }

    /// Returns the living descendants of `ancestor`, without excluded processes and their descendants.
    pub(super) fn descendants(
        &self,
        ancestor: i32,
        excluded: impl Fn(&Process) -> bool,
    ) -> Vec<Process> {
        let mut found = Vec::new();
        let mut parents = vec![ancestor];
        let mut seen = HashSet::from([ancestor]);
        while let Some(parent) = parents.pop() {
            for child in self.children.get(&parent).into_iter().flatten() {
                // PID reuse during the scan can create a cycle.
                if excluded(child) || seen.contains(&child.pid) {
                    continue;
                }
                seen.insert(child.pid);
                parents.push(child.pid);
                if child.alive {
                    found.push(**child);
                }
            }
        }
        found
    }
}

/// Returns whether the PID still belongs to this process. Fails if file descriptors or memory ran out.
pub(super) fn is_same_process(process: &Process) -> io::Result<bool> {
    match stat(process.pid) {
        Ok(stat) => Ok(parse(&stat).is_some_and(|now| now.started == process.started)),
        Err(error) if is_resource_error(&error) => Err(error),
        Err(_) => Ok(false),
    }
}

/// Returns the process name with control characters replaced, because a process can set any name.
pub(super) fn name(pid: i32) -> Option<String> {
    let stat = stat(pid).ok()?;
    let text = String::from_utf8_lossy(&stat);
    let (name, _) = text.split_once('(')?.1.rsplit_once(')')?;
    let readable = |c: char| if c.is_control() { '?' } else { c };
    Some(name.chars().map(readable).collect())
}

/// Reads `/proc/<pid>/stat`.
fn stat(pid: i32) -> io::Result<Vec<u8>> {
    let mut file = File::open(format!("/proc/{pid}/stat"))?;
    let mut buffer = [0; STAT_BYTES];
    let length = file.read(&mut buffer)?;
    Ok(buffer.get(..length).unwrap_or_default().to_vec())
}

/// Parses `pid (name) state ppid pgrp …`. The name can contain any character, so the last `)` ends it.
fn parse(stat: &[u8]) -> Option<Process> {
    let text = String::from_utf8_lossy(stat);
    let pid = text.split(' ').next()?.parse().ok()?;
    let (_, rest) = text.rsplit_once(')')?;
    let mut fields = rest.split_whitespace();
    let state = fields.next()?;
    let (parent, group) = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
    // The group is field 5, the flags are field 9, the number of threads is field 20, and the start time is field 22.
    let flags: u32 = fields.nth(3)?.parse().ok()?;
    let threads: u32 = fields.nth(10)?.parse().ok()?;
    Some(Process {
        pid,
        parent,
        group,
        is_fork: flags & FORKED_WITHOUT_EXEC != 0,
        started: fields.nth(1)?.parse().ok()?,
        // The state is that of the main thread, which can exit before the others.
        alive: !matches!(state, "Z" | "X" | "x") || threads > 1,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_stat_line_with_arbitrary_name() {
        let line = b"12 (a) R 1) \xff) S 7 12 12 0 -1 65 2 3 4 5 6 7 8 9 10 11 12 13 4242 99\n";
        assert_eq!(
            parse(line),
            Some(Process {
                pid: 12,
                parent: 7,
                group: 12,
                started: 4242,
                alive: true,
                is_fork: true,
            })
        );
    }

    #[test]
    fn rejects_malformed_stat_lines() {
        for line in ["", "12", "12 (x)", "12 (x) S", "x (x) S 1 1"] {
            assert_eq!(parse(line.as_bytes()), None, "{line:?}");
        }
    }

    #[test]
    fn scan_includes_current_process() {
        let own_pid = i32::try_from(std::process::id()).expect("a pid");
        let read = parse(&stat(own_pid).expect("a stat"));
        assert!(read.is_some_and(|process| process.pid == own_pid && process.alive));
        assert!(name(own_pid).is_some_and(|name| !name.is_empty()));
        let mut units = usize::MAX;
        let all = Scan::begin().read(&mut units).expect("all");
        assert!(all.iter().any(|process| process.pid == own_pid));
    }

    #[test]
    fn scan_runs_in_slices() {
        let mut scan = Scan::begin();
        let mut slices = 1;
        let all = loop {
            let mut units = 3;
            if let Some(all) = scan.read(&mut units) {
                break all;
            }
            assert_eq!(units, 0);
            slices += 1;
        };
        assert!(all.len() <= 3 * slices && slices > 1, "{slices}");
    }

    #[test]
    fn scan_is_empty_after_resource_exhaustion() {
        let want = |errno: Errno| io::Error::from(errno);
        assert!(
            [Errno::MFILE, Errno::NFILE, Errno::NOMEM]
                .map(want)
                .iter()
                .all(is_resource_error)
        );
        // The process has exited, or access to it is denied.
        assert!(
            ![Errno::NOENT, Errno::SRCH, Errno::PERM]
                .map(want)
                .iter()
                .any(is_resource_error)
        );
        let mut scan = Scan::begin();
        scan.is_incomplete = true;
        let mut units = usize::MAX;
        assert_eq!(scan.read(&mut units), Some(Vec::new()));
    }

    fn process(pid: i32, parent: i32) -> Process {
        Process {
            pid,
            parent,
            group: pid,
            started: 1,
            alive: true,
            is_fork: false,
        }
    }

    #[test]
    fn finds_all_descendants_except_excluded_subtrees() {
        let dead = Process {
            alive: false,
            ..process(30, 1)
        };
        let all = [
            process(1, 0),
            process(10, 1),
            process(11, 10),
            process(12, 11),
            process(20, 1),
            process(21, 20),
            dead,
            process(31, 30),
            process(99, 50),
        ];
        let tree = Tree::of(&all);
        let descendants = tree.descendants(1, |process| process.pid == 20);
        let mut found: Vec<i32> = descendants.iter().map(|process| process.pid).collect();
        found.sort_unstable();
        assert_eq!(found, [10, 11, 12, 31]);
    }

    #[test]
    fn detects_missing_parent_and_terminates_on_cycle() {
        let consistent = [process(1, 0), process(10, 1)];
        assert!(!Tree::of(&consistent).is_inconsistent());
        let inconsistent = [process(1, 0), process(10, 50)];
        assert!(Tree::of(&inconsistent).is_inconsistent());
        let cycle = [process(1, 11), process(10, 1), process(11, 10)];
        assert_eq!(Tree::of(&cycle).descendants(1, |_| false).len(), 2);
    }
}
