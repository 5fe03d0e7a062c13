//! A small per-Pod file system that a test can fill. Requires root.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::process::Command;

use tempfile::TempDir;

/// A tmpfs that is unmounted on drop.
pub struct Volume(TempDir);

impl Volume {
    pub fn mount() -> Volume {
        let mount_point = tempfile::tempdir().expect("a directory");
        let mounted = Command::new("mount")
            .args(["-t", "tmpfs", "-o", "size=8m,mode=755", "chaos"])
            .arg(mount_point.path())
            .status();
        assert!(
            mounted.expect("mount").success(),
            "long chaos schedules require root to mount a tmpfs"
        );
        Volume(mount_point)
    }

    /// Creates a root directory for kubesup on the volume.
    pub fn root(&self) -> TempDir {
        tempfile::tempdir_in(&self.0).expect("a directory")
    }

    pub fn fill(&self) {
        let mut ballast = File::create(self.0.path().join("ballast")).expect("a file");
        let result = io::copy(&mut io::repeat(0), &mut ballast);
        assert_eq!(
            result.map_err(|error| error.kind()),
            Err(ErrorKind::StorageFull)
        );
    }

    pub fn free_space(&self) {
        let _was_not_full = fs::remove_file(self.0.path().join("ballast"));
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        let _ = Command::new("umount")
            .arg("--lazy")
            .arg(self.0.path())
            .status();
    }
}
