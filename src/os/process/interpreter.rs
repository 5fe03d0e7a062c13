//! Checks that an interpreter exists and that a user can execute it.

use std::ffi::OsStr;
use std::fs::{File, Metadata};
use std::io::Read as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::{Access, AtFlags, CWD, accessat};

use super::Ids;

/// Maximum number of nested interpreters to check.
///
/// The kernel follows five levels.
const MAX_DEPTH: usize = 4;

/// Number of bytes read from an interpreter to detect whether it is a script.
///
/// The kernel reads the same amount.
const SHEBANG_BYTES: u64 = 256;

/// The search path of `env` if `PATH` is not set.
const DEFAULT_PATH: &str = "/bin:/usr/bin";

/// Returns the reason why `user` (`None` for kubesup's user) cannot execute `program`. The message starts with the
/// failing path.
pub fn exec_error(program: &Path, user: Option<&Ids>) -> Option<String> {
    let mut program = program.to_owned();
    for _ in 0..MAX_DEPTH {
        if program.is_relative() {
            // The path is relative to the child's working directory, which is unknown here.
            return None;
        }
        let metadata = match std::fs::metadata(&program) {
            Ok(metadata) => metadata,
            // The file may exist, but kubesup cannot search its directory.
            Err(error) if error.kind() == std::io::ErrorKind::PermissionDenied => {
                return Some(format!("{} is not accessible: {error}", program.display()));
            }
            Err(error) => {
                return Some(format!("{} cannot be executed: {error}", program.display()));
            }
        };
        if !metadata.is_file() {
            return Some(format!("{} is not a regular file", program.display()));
        }
        if !can_execute(&program, &metadata, user) {
            return Some(match user {
                Some(ids) => format!(
                    "{} is not executable by user {}",
                    program.display(),
                    ids.uid
                ),
                None => format!("{} is not executable", program.display()),
            });
        }
        program = shebang_interpreter(&program)?;
    }
    None
}

/// Searches `path` for an executable named `name`, as `env` does.
pub fn find(name: &str, path: Option<&OsStr>, user: Option<&Ids>) -> Option<PathBuf> {
    let path = path.unwrap_or(OsStr::new(DEFAULT_PATH));
    std::env::split_paths(path)
        .map(|directory| directory.join(name))
        .find(|program| {
            std::fs::metadata(program)
                .is_ok_and(|metadata| metadata.is_file() && can_execute(program, &metadata, user))
        })
}

/// Returns the interpreter in a script's shebang line, or `None` if the file is unreadable or not a script.
fn shebang_interpreter(program: &Path) -> Option<PathBuf> {
    let mut head = Vec::new();
    let file = File::open(program).ok()?;
    file.take(SHEBANG_BYTES).read_to_end(&mut head).ok()?;
    let line = head
        .strip_prefix(b"#!")?
        .split(|byte| *byte == b'\n')
        .next()?;
    let line = std::str::from_utf8(line).ok()?;
    line.split_whitespace().next().map(PathBuf::from)
}

fn can_execute(program: &Path, metadata: &Metadata, user: Option<&Ids>) -> bool {
    let Some(ids) = user else {
        return accessat(CWD, program, Access::EXEC_OK, AtFlags::EACCESS).is_ok();
    };
    let Ok(real) = program.canonicalize() else {
        return false;
    };
    let reached = real.ancestors().skip(1).all(|directory| {
        std::fs::metadata(directory).is_ok_and(|found| has_execute_bit(&found, ids))
    });
    reached && has_execute_bit(metadata, ids)
}

/// Returns whether the user has execute permission on a file, or search permission on a directory.
fn has_execute_bit(metadata: &Metadata, ids: &Ids) -> bool {
    let mode = metadata.mode();
    let bit = if ids.uid == 0 {
        0o111
    } else if metadata.uid() == ids.uid {
        0o100
    } else if metadata.gid() == ids.gid || ids.groups.contains(&metadata.gid()) {
        0o010
    } else {
        0o001
    };
    mode & bit != 0 || (ids.uid == 0 && metadata.is_dir())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    /// Creates a file with the given mode.
    fn file(dir: &Path, name: &str, text: &str, mode: u32) -> PathBuf {
        let path = dir.join(name);
        std::fs::write(&path, text).expect("a file");
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(mode)).expect("a mode");
        path
    }

    #[test]
    #[ignore = "needs root: run make test-system"]
    fn reports_missing_irregular_or_non_executable_interpreter() {
        let dir = tempfile::tempdir().expect("a directory");
        std::fs::set_permissions(dir.path(), std::fs::Permissions::from_mode(0o755))
            .expect("a mode");
        let at = |name: &str, text: &str, mode| file(dir.path(), name, text, mode);
        assert_eq!(exec_error(Path::new("/bin/sh"), None), None);
        let missing = exec_error(Path::new("/no/such/sh"), None).expect("an error");
        assert!(
            missing.starts_with("/no/such/sh cannot be executed: No such file"),
            "{missing}"
        );
        assert!(
            exec_error(dir.path(), None)
                .is_some_and(|exec_error| exec_error.ends_with("is not a regular file"))
        );
        let plain = at("plain", "x", 0o644);
        assert!(
            exec_error(&plain, None)
                .is_some_and(|exec_error| exec_error.ends_with("is not executable"))
        );
        let script = at("script", "#!/no/such/perl -w\n", 0o755);
        assert!(
            exec_error(&script, None)
                .is_some_and(|exec_error| exec_error.starts_with("/no/such/perl"))
        );
        let own = at("own", "x", 0o700);
        let other_user = Ids {
            uid: 65534,
            gid: 65534,
            groups: Vec::new(),
        };
        assert_eq!(exec_error(&own, None), None);
        assert!(
            exec_error(&own, Some(&other_user))
                .is_some_and(|exec_error| exec_error.ends_with("by user 65534"))
        );
        assert_eq!(exec_error(Path::new("/bin/sh"), Some(&other_user)), None);
        let closed = dir.path().join("closed");
        std::fs::create_dir(&closed).expect("a directory");
        let inside = file(&closed, "all", "x", 0o755);
        std::fs::set_permissions(&closed, std::fs::Permissions::from_mode(0o700)).expect("a mode");
        assert!(exec_error(&inside, Some(&other_user)).is_some());
    }

    #[test]
    fn finds_name_only_on_search_path() {
        let dir = tempfile::tempdir().expect("a directory");
        let tool = file(dir.path(), "tool", "x", 0o755);
        file(dir.path(), "note", "x", 0o644);
        let path = Some(dir.path().as_os_str());
        assert_eq!(find("tool", path, None), Some(tool));
        assert_eq!(find("note", path, None), None);
        assert_eq!(find("sh", path, None), None);
        assert!(find("sh", None, None).is_some());
    }
}
