//! Reads the container's OOM kill count and memory limit from its cgroup.

use std::fs;
use std::path::{Path, PathBuf};

/// The cgroup mount point.
const ROOT: &str = "/sys/fs/cgroup";
/// The file that lists the cgroups of this process.
const PROC_CGROUP: &str = "/proc/self/cgroup";

/// Tracks OOM kills in kubesup's memory cgroup, if the cgroup exists.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OomMonitor {
    cgroup: Option<Cgroup>,
    /// The OOM kill count at the last poll.
    kills: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Cgroup {
    directory: PathBuf,
    files: Files,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Files {
    kills: &'static str,
    limit: &'static str,
}

/// The file names in cgroup v2.
const V2_FILES: Files = Files {
    kills: "memory.events",
    limit: "memory.max",
};
/// The file names in cgroup v1.
const V1_FILES: Files = Files {
    kills: "memory.oom_control",
    limit: "memory.limit_in_bytes",
};
/// cgroup v1 represents an unlimited cgroup with a value at least this large.
const NO_LIMIT: u64 = 1 << 60;

/// The OOM kills since the last poll.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OomKills {
    /// The number of killed processes.
    pub kills: u64,
    /// The memory limit in bytes.
    pub limit: Option<u64>,
}

impl OomMonitor {
    /// Creates a monitor for the cgroup of this process. Earlier kills are not reported.
    pub fn current() -> OomMonitor {
        OomMonitor::at(
            Path::new(ROOT),
            &fs::read_to_string(PROC_CGROUP).unwrap_or_default(),
        )
    }

    /// Creates a monitor for the cgroup mount point `root`, given the content of `/proc/self/cgroup`.
    pub fn at(root: &Path, current: &str) -> OomMonitor {
        let mut monitor = OomMonitor {
            cgroup: candidates(root, current)
                .into_iter()
                .find(|cgroup| cgroup.kills().is_some()),
            kills: 0,
        };
        monitor.poll();
        monitor
    }

    /// Returns the OOM kills since the last poll, if any.
    pub fn poll(&mut self) -> Option<OomKills> {
        let cgroup = self.cgroup.as_ref()?;
        let now = cgroup.kills()?;
        let before = std::mem::replace(&mut self.kills, now);
        let kills = now.checked_sub(before).filter(|kills| *kills > 0)?;
        Some(OomKills {
            kills,
            limit: cgroup.limit(),
        })
    }
}

impl Cgroup {
    fn kills(&self) -> Option<u64> {
        let text = fs::read_to_string(self.directory.join(self.files.kills)).ok()?;
        let count = text
            .lines()
            .find_map(|line| line.strip_prefix("oom_kill "))?;
        count.trim().parse().ok()
    }

    fn limit(&self) -> Option<u64> {
        let text = fs::read_to_string(self.directory.join(self.files.limit)).ok()?;
        let limit = text.trim().parse().ok();
        limit.filter(|limit| *limit < NO_LIMIT)
    }
}

/// Returns the candidate cgroup directories: the listed path, and the mount point in case only the container's cgroup
/// is mounted.
fn candidates(root: &Path, current: &str) -> Vec<Cgroup> {
    let mut candidates = Vec::new();
    for line in current.lines() {
        let mut parts = line.splitn(3, ':');
        let (Some(number), Some(controllers), Some(path)) =
            (parts.next(), parts.next(), parts.next())
        else {
            continue;
        };
        let (mount, files) = if number == "0" && controllers.is_empty() {
            (root.to_owned(), V2_FILES)
        } else if controllers.split(',').any(|name| name == "memory") {
            (root.join("memory"), V1_FILES)
        } else {
            continue;
        };
        let nested = mount.join(path.trim_start_matches('/'));
        candidates.extend([nested, mount].map(|directory| Cgroup { directory, files }));
    }
    candidates
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(dir: &Path, path: &str, text: &str) {
        let file = dir.join(path);
        fs::create_dir_all(file.parent().expect("a parent")).expect("a directory");
        fs::write(file, text).expect("a file");
    }

    fn events(kills: u64) -> String {
        format!("low 0\nhigh 0\nmax 7\noom 3\noom_kill {kills}\noom_group_kill 0\n")
    }

    #[test]
    fn reports_only_new_oom_kills() {
        let root = tempfile::tempdir().expect("a directory");
        let root = root.path();
        write(root, "memory.events", &events(2));
        write(root, "memory.max", "67108864\n");
        let mut monitor = OomMonitor::at(root, "0::/\n");
        assert_eq!(monitor.poll(), None);
        write(root, "memory.events", &events(5));
        let limit = Some(64 << 20);
        assert_eq!(monitor.poll(), Some(OomKills { kills: 3, limit }));
        assert_eq!(monitor.poll(), None);
        write(root, "memory.max", "max\n");
        write(root, "memory.events", &events(6));
        assert_eq!(
            monitor.poll(),
            Some(OomKills {
                kills: 1,
                limit: None
            })
        );
    }

    #[test]
    fn supports_cgroup_v1_and_nested_cgroups() {
        let root = tempfile::tempdir().expect("a directory");
        let root = root.path();
        let current = "5:cpu,cpuacct:/pod/x\n4:memory:/pod/x\n0::/\n";
        let control = |kills| format!("oom_kill_disable 0\nunder_oom 0\noom_kill {kills}\n");
        write(root, "memory/pod/x/memory.oom_control", &control(0));
        write(
            root,
            "memory/pod/x/memory.limit_in_bytes",
            "9223372036854771712\n",
        );
        write(root, "memory/memory.oom_control", &control(9));
        let mut monitor = OomMonitor::at(root, current);
        write(root, "memory/pod/x/memory.oom_control", &control(1));
        assert_eq!(
            monitor.poll(),
            Some(OomKills {
                kills: 1,
                limit: None
            })
        );

        // In a container, its cgroup is mounted at the root, but `/proc/self/cgroup` lists the host path.
        let mut inside = OomMonitor::at(root, "4:memory:/kubepods/elsewhere\n");
        write(root, "memory/memory.oom_control", &control(10));
        assert_eq!(inside.poll().map(|killed| killed.kills), Some(1));
    }

    #[test]
    fn ignores_missing_or_malformed_cgroup_files() {
        let root = tempfile::tempdir().expect("a directory");
        for current in ["", "0::/\n", "4:memory:/x\n", "nonsense", "0:", "::"] {
            assert_eq!(
                OomMonitor::at(root.path(), current).poll(),
                None,
                "{current:?}"
            );
        }
        write(root.path(), "memory.events", "oom_kill many\n");
        assert_eq!(OomMonitor::at(root.path(), "0::/\n").poll(), None);
        let mut current = OomMonitor::current();
        assert_eq!(current.poll(), None);
    }
}
