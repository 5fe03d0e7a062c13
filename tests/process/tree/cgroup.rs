//! Creates temporary cgroups, with cgroup v1 or v2. Requires root.

use std::fs;
use std::path::PathBuf;

/// The directory of a cgroup, which is removed when the value is dropped.
pub struct Cgroup(pub PathBuf);

impl Cgroup {
    /// Creates a cgroup with this controller. The name must be unique among the tests.
    pub fn new(name: &str, controller: &str) -> Cgroup {
        let own = fs::read_to_string("/proc/self/cgroup").expect("the kernel has cgroups");
        let separator = format!(":{controller}:");
        let parent = match own.lines().find_map(|line| line.split_once(&separator)) {
            Some((_, path)) => format!("/sys/fs/cgroup/{controller}{path}"),
            // With cgroup v2, only the root can have both processes and children with controllers.
            None => "/sys/fs/cgroup".to_owned(),
        };
        let dir = format!("{parent}/test-{name}-{}", std::process::id());
        fs::create_dir(&dir).unwrap_or_else(|error| panic!("cannot create {dir}: {error}"));
        Cgroup(dir.into())
    }

    /// Creates a cgroup with a limit such as `64M`, and without swap, like a container.
    pub fn with_memory_limit(name: &str, limit: &str) -> Cgroup {
        let cgroup = Cgroup::new(name, "memory");
        if cgroup.0.join("cgroup.controllers").exists() {
            cgroup.set("memory.max", limit);
            cgroup.set("memory.swap.max", "0");
        } else {
            cgroup.set("memory.limit_in_bytes", limit);
            cgroup.set("memory.swappiness", "0");
        }
        cgroup
    }

    /// Writes one of the controller's files.
    pub fn set(&self, file: &str, value: &str) {
        fs::write(self.0.join(file), value)
            .unwrap_or_else(|error| panic!("cannot write {file}: {error}"));
    }

    /// Returns a shell script that runs its arguments in the cgroup.
    pub fn enter_script(&self) -> String {
        format!("echo $$ > {}/cgroup.procs; exec \"$@\"", self.0.display())
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        let _ = fs::remove_dir(&self.0);
    }
}
