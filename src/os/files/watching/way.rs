//! Resolves a path and lists every symlink that the resolution traverses.

use std::ffi::OsString;
use std::path::{Component, Path, PathBuf};

/// Maximum number of symlinks followed in a path.
///
/// Rationale: matches the Linux limit.
const LINKS: usize = 40;

/// A resolved path.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Way {
    /// The resolved location of each traversed symlink.
    pub(super) links: Vec<PathBuf>,
    /// The final path, without symlinks.
    pub(super) end: PathBuf,
}

/// Resolves an absolute path. `read_link` returns the target of a symlink, or `None` for other files.
pub(super) fn way(path: &Path, leads_to: impl Fn(&Path) -> Option<PathBuf>) -> Way {
    let (mut links, mut end) = (Vec::new(), PathBuf::from("/"));
    let mut left = parts(path);
    while let Some(part) = left.pop() {
        if part == ".." {
            end.pop();
            continue;
        }
        end.push(part);
        if links.len() < LINKS
            && let Some(target) = leads_to(&end)
        {
            links.push(end.clone());
            end.pop();
            if target.is_absolute() {
                end = PathBuf::from("/");
            }
            left.extend(parts(&target));
        }
    }
    Way { links, end }
}

/// Returns the components of a path in reverse order.
fn parts(path: &Path) -> Vec<OsString> {
    let parts = path.components().rev();
    let parts = parts.filter(|part| matches!(part, Component::Normal(_) | Component::ParentDir));
    parts.map(|part| part.as_os_str().to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const LINKED: [(&str, &str); 8] = [
        ("/git/current", "trees/abc"),
        ("/etc/app/a.yaml", "..data/a.yaml"),
        ("/etc/app/..data", "..2026"),
        ("/srv/up", "../etc/app"),
        ("/srv/far", "/git/current/far"),
        ("/git/trees/abc/far", "/srv/file"),
        ("/srv/round", "round"),
        ("/srv/nowhere", "/none/at/all"),
    ];

    fn leads_to(path: &Path) -> Option<PathBuf> {
        let mut links = LINKED.iter();
        let found = links.find(|(link, _)| Path::new(link) == path);
        found.map(|(_, target)| PathBuf::from(target))
    }

    #[test]
    fn lists_traversed_symlinks_in_order() {
        for (path, links, end) in [
            ("/a/b", &[][..], "/a/b"),
            ("/", &[], "/"),
            ("/a/./b/../c", &[], "/a/c"),
            (
                "/git/current/manifests",
                &["/git/current"],
                "/git/trees/abc/manifests",
            ),
            (
                "/etc/app/a.yaml",
                &["/etc/app/a.yaml", "/etc/app/..data"],
                "/etc/app/..2026/a.yaml",
            ),
            (
                "/srv/up/a.yaml",
                &["/srv/up", "/etc/app/a.yaml", "/etc/app/..data"],
                "/etc/app/..2026/a.yaml",
            ),
            (
                "/srv/far",
                &["/srv/far", "/git/current", "/git/trees/abc/far"],
                "/srv/file",
            ),
            ("/srv/nowhere", &["/srv/nowhere"], "/none/at/all"),
        ] {
            let expected = Way {
                links: links.iter().map(PathBuf::from).collect(),
                end: end.into(),
            };
            assert_eq!(way(Path::new(path), leads_to), expected, "{path}");
        }
    }

    #[test]
    fn symlink_loop_terminates() {
        assert_eq!(way(Path::new("/srv/round"), leads_to).links.len(), LINKS);
    }
}
