//! Temporary package and manifest directories for tests.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use tempfile::TempDir;

/// A temporary directory that is removed on drop.
pub struct TestDir(TempDir);

impl TestDir {
    pub fn new() -> Self {
        TestDir(tempfile::tempdir().expect("a directory"))
    }

    /// Creates a directory that no other user can modify or replace, regardless of `TMPDIR` and the umask.
    pub fn in_tmp() -> Self {
        let dir = super::temp_dir_in("/tmp").expect("a directory");
        let mode = std::fs::Permissions::from_mode(0o755);
        std::fs::set_permissions(dir.path(), mode).expect("a mode");
        TestDir(dir)
    }

    /// Creates a directory with a copy of the contents of `source`.
    #[expect(clippy::disallowed_methods, reason = "cp is a child of the test")]
    pub fn copy_of(source: &Path) -> Self {
        let dir = TestDir::new();
        let mut copy = std::process::Command::new("cp");
        let status = copy.arg("-RT").args([source, dir.path()]).status();
        assert!(status.expect("cp").success());
        dir
    }

    /// Writes a file by atomically replacing it, as many editors do.
    pub fn write(&self, path: &str, text: &str) -> &Self {
        let file = self.0.path().join(path);
        std::fs::create_dir_all(file.parent().expect("a parent")).expect("a directory");
        // kubesup ignores editor backups, so it does not load the temporary file as a template.
        let temp_file = file.with_extension("part~");
        std::fs::write(&temp_file, text).expect("a file");
        let mode = if path.starts_with("hooks/") {
            0o755
        } else {
            0o644
        };
        std::fs::set_permissions(&temp_file, std::fs::Permissions::from_mode(mode))
            .expect("a mode");
        std::fs::rename(temp_file, file).expect("a file");
        self
    }

    pub fn path(&self) -> &Path {
        self.0.path()
    }
}

/// Returns a package with one template and a `run` hook that prints `started` and sleeps until SIGTERM.
pub fn demo_package() -> TestDir {
    let dir = TestDir::new();
    dir.write(
        "default.toml",
        "greeting = \"hello\"\n[server]\nport = 8080\n",
    )
    .write(
        "config/app.conf",
        "greeting={{cfg.greeting}}\nport={{cfg.server.port}}\n",
    )
    .write("hooks/run", "#!/bin/sh\necho started\nexec sleep 1000\n");
    dir
}

/// A `reconfigure` hook that records each run in `var/reconfigured`.
pub const RECONFIGURE: &str = "#!/bin/sh\ncat {{pkg.svc_config_path}}/app.conf >> {{pkg.svc_var_path}}/reconfigured\necho end >> {{pkg.svc_var_path}}/reconfigured\n";

/// A `health-check` hook that reports Critical while the file `var/sick` exists.
pub const HEALTH_CHECK: &str = "#!/bin/sh\ncat {{pkg.svc_var_path}}/sick && exit 2\nexit 0\n";
