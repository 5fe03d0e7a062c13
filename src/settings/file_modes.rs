//! Parses the `file-modes` setting, such as `app.conf=0640,tls/*=0600`.

use std::collections::BTreeSet;

/// The allowed mode bits, which exclude setuid, setgid and the sticky bit.
const PERMISSION_BITS: u32 = 0o777;
/// The owner's read permission, which every mode must include.
const OWNER_READ: u32 = 0o400;
/// The directories that patterns are relative to.
const BASE_DIRECTORIES: [&str; 3] = ["config/", "config_install/", "files/"];

/// Mode overrides for rendered files and service files.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct FileModes(Vec<(String, u32)>);

impl FileModes {
    /// Parses a comma-separated list of `PATH=MODE`. In a path, `*` matches any characters except a slash.
    pub fn parse(text: &str) -> Result<FileModes, String> {
        let items = text
            .split(',')
            .map(str::trim)
            .filter(|item| !item.is_empty());
        items.map(item).collect::<Result<_, _>>().map(FileModes)
    }

    /// Returns the entries that match none of `paths`, formatted as `PATH=MODE`.
    pub fn unused(&self, paths: &BTreeSet<&str>) -> Vec<String> {
        let unused = self
            .0
            .iter()
            .filter(|(pattern, _)| !paths.iter().any(|path| glob_matches(pattern, path)));
        unused
            .map(|(pattern, mode)| format!("{pattern}={mode:04o}"))
            .collect()
    }

    /// Returns the mode for a path relative to `config/` or `files/`. The last matching pattern takes precedence.
    pub fn mode_for(&self, path: &str) -> Option<u32> {
        let mut modes = self.0.iter().rev();
        let found = modes.find(|(pattern, _)| glob_matches(pattern, path));
        found.map(|(_, mode)| *mode)
    }
}

fn item(item: &str) -> Result<(String, u32), String> {
    let Some((path, mode)) = item.rsplit_once('=') else {
        return Err(format!("{item:?}: missing mode; use {item}=0640"));
    };
    let (path, mode) = (path.trim(), mode.trim());
    let invalid = |reason: &str| Err(format!("{item:?}: {reason}"));
    if let Some(base) = BASE_DIRECTORIES
        .iter()
        .find(|base| path.starts_with(**base))
    {
        let rest = path.strip_prefix(base).unwrap_or_default();
        return invalid(&format!("paths are relative to {base}; use {rest}={mode}"));
    }
    if path.starts_with('/') || path.is_empty() {
        return invalid("expected a path relative to config/, such as app.conf or tls/*");
    }
    let digits = mode.bytes().all(|byte| (b'0'..=b'7').contains(&byte));
    let number = u32::from_str_radix(mode, 8);
    match number {
        Ok(number) if digits && (3..=4).contains(&mode.len()) => match number {
            ..=PERMISSION_BITS if number & OWNER_READ == OWNER_READ => {
                Ok((path.to_owned(), number))
            }
            ..=PERMISSION_BITS => {
                invalid("the owner must be able to read the file; include 0400 in the mode")
            }
            _ => {
                invalid("the maximum mode is 0777; setuid, setgid and sticky bits are not allowed")
            }
        },
        _ => invalid("expected a mode of three or four octal digits, such as 0640"),
    }
}

/// Returns whether `path` matches `pattern`. `*` does not match a slash.
fn glob_matches(pattern: &str, path: &str) -> bool {
    let mut names = path.split('/');
    let mut patterns = pattern.split('/');
    patterns.all(|pattern| names.next().is_some_and(|name| name_matches(pattern, name)))
        && names.next().is_none()
}

/// Matches one path component without backtracking: the earliest match of each literal leaves the most room for the
/// next literal.
fn name_matches(pattern: &str, name: &str) -> bool {
    let mut literals = pattern.split('*');
    let (Some(first), Some(last)) = (literals.next(), literals.next_back()) else {
        return pattern == name;
    };
    let middle = name
        .strip_prefix(first)
        .and_then(|rest| rest.strip_suffix(last));
    middle
        .and_then(|middle| {
            literals.try_fold(middle, |rest, literal| Some(rest.split_once(literal)?.1))
        })
        .is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_matching_pattern_wins() {
        let modes =
            FileModes::parse(" *.conf=0644, app.conf=640 ,tls/*=0600,*/deep/*.key=0400,").unwrap();
        for (path, mode) in [
            ("app.conf", Some(0o640)),
            ("other.conf", Some(0o644)),
            ("sub/other.conf", None),
            ("tls/key.pem", Some(0o600)),
            ("tls/sub/key.pem", None),
            ("tls", None),
            ("a/deep/b.key", Some(0o400)),
            ("a/b/deep/b.key", None),
            ("", None),
        ] {
            assert_eq!(modes.mode_for(path), mode, "{path}");
        }
        assert_eq!(FileModes::parse("").unwrap(), FileModes::default());
    }

    #[test]
    fn reports_patterns_without_matching_file() {
        let modes = FileModes::parse("app.cnf=640,*.conf=0644,tls/*=0600").unwrap();
        let unused = |paths: &[&str]| modes.unused(&paths.iter().copied().collect());
        assert_eq!(unused(&["app.conf", "tls/key.pem"]), ["app.cnf=0640"]);
        assert_eq!(unused(&["sub/app.conf"]).len(), 3);
    }

    #[test]
    fn errors_suggest_correct_syntax() {
        for (text, reason) in [
            ("app.conf", "\"app.conf\": missing mode; use app.conf=0640"),
            (
                "a=0640,app.conf=rw",
                "\"app.conf=rw\": expected a mode of three or four octal digits, such as 0640",
            ),
            (
                "app.conf=0980",
                "\"app.conf=0980\": expected a mode of three or four octal digits, such as 0640",
            ),
            (
                "app.conf=+640",
                "\"app.conf=+640\": expected a mode of three or four octal digits, such as 0640",
            ),
            (
                "app.conf=4755",
                "\"app.conf=4755\": the maximum mode is 0777; setuid, setgid and sticky bits are not allowed",
            ),
            (
                "app.conf=0200",
                "\"app.conf=0200\": the owner must be able to read the file; include 0400 in the mode",
            ),
            (
                "config/app.conf=0640",
                "\"config/app.conf=0640\": paths are relative to config/; use app.conf=0640",
            ),
            (
                "/etc/passwd=0640",
                "\"/etc/passwd=0640\": expected a path relative to config/, such as app.conf or tls/*",
            ),
            (
                "=0640",
                "\"=0640\": expected a path relative to config/, such as app.conf or tls/*",
            ),
        ] {
            assert_eq!(FileModes::parse(text).unwrap_err(), reason);
        }
    }

    /// A backtracking matcher needs about 10^14 steps for the first name.
    #[test]
    fn many_wildcards_match_without_backtracking() {
        let modes = FileModes::parse("*a*a*a*a*a*a*a*b=0600").unwrap();
        assert_eq!(modes.mode_for(&"a".repeat(250)), None);
        assert_eq!(modes.mode_for("aaaaaaab"), Some(0o600));
        assert_eq!(modes.mode_for("aaaaaab"), None);
        assert!(glob_matches("a**a", "aa") && !glob_matches("a*a", "a"));
    }
}
