//! Validates the relative path of a rendered file.
//!
//! The check is purely syntactic and does not detect symbolic links.

/// The maximum length of a file or directory name in bytes.
///
/// This is `NAME_MAX` on Linux file systems.
const NAME_MAX: usize = 255;

/// The reason why a path is invalid for a rendered file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PathProblem {
    /// The path starts with a slash.
    #[error("the path is absolute; make it relative")]
    Absolute,
    /// A segment is `..`.
    #[error("the path has a `..` segment, which could escape the directory; remove the segment")]
    ParentSegment,
    /// A segment starts with `..`. kubesup uses such names for its own files, as the kubelet does.
    #[error("a path segment starts with `..`, which is reserved; rename the file")]
    Reserved,
    /// A segment is empty or `.`.
    #[error("the path has an empty or `.` segment; remove the segment")]
    Empty,
    /// A segment contains a control character, such as NUL or a newline.
    #[error("the path has a control character; rename the file")]
    Control,
    /// A segment is longer than file systems allow.
    #[error("a path segment is longer than 255 bytes; shorten it")]
    TooLong,
}

/// Accepts relative paths of plain names, such as `sub/app.conf`.
pub fn check(path: &str) -> Result<(), PathProblem> {
    if path.starts_with('/') {
        return Err(PathProblem::Absolute);
    }
    if path.chars().any(char::is_control) {
        return Err(PathProblem::Control);
    }
    for part in path.split('/') {
        match part {
            ".." => return Err(PathProblem::ParentSegment),
            "" | "." => return Err(PathProblem::Empty),
            _ if part.starts_with("..") => return Err(PathProblem::Reserved),
            _ if part.len() > NAME_MAX => return Err(PathProblem::TooLong),
            _ => {}
        }
    }
    Ok(())
}

/// Returns the parent directories of `path`, nearest first: `a/b` and `a` for `a/b/c`.
pub fn parents(path: &str) -> impl Iterator<Item = &str> {
    let mut rest = path;
    std::iter::from_fn(move || {
        let (parent, _) = rest.rsplit_once('/')?;
        rest = parent;
        Some(parent)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_plain_relative_paths() {
        for path in [
            "app.conf",
            "sub/dir/app.conf",
            ".pgpass",
            "odd..",
            "with space",
            "é",
        ] {
            assert_eq!(check(path), Ok(()), "{path}");
        }
    }

    #[test]
    fn rejects_escaping_and_malformed_paths() {
        let long = "x".repeat(256);
        for (path, problem) in [
            ("/etc/passwd", PathProblem::Absolute),
            ("../x", PathProblem::ParentSegment),
            ("a/../../x", PathProblem::ParentSegment),
            ("..data", PathProblem::Reserved),
            ("a/..1/b", PathProblem::Reserved),
            ("", PathProblem::Empty),
            ("a//b", PathProblem::Empty),
            ("a/", PathProblem::Empty),
            ("./a", PathProblem::Empty),
            ("a\0b", PathProblem::Control),
            ("a\nb", PathProblem::Control),
            (long.as_str(), PathProblem::TooLong),
        ] {
            assert_eq!(check(path), Err(problem), "{path:?}");
        }
    }

    #[test]
    fn parents_are_listed_nearest_first() {
        assert_eq!(parents("a/b/c").collect::<Vec<_>>(), ["a/b", "a"]);
        assert_eq!(parents("a").count(), 0);
    }
}
