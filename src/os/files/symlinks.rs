//! Resolves a path and lists every symlink that the resolution traverses.

use std::ffi::OsString;
use std::path::{Component, Path, PathBuf};

/// Maximum number of symlinks followed in a path.
///
/// Matches the Linux limit.
const MAX_LINKS: usize = 40;

/// A resolved path.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ResolvedPath {
    /// The resolved location of each traversed symlink.
    pub(super) links: Vec<PathBuf>,
    /// The final path, without symlinks.
    pub(super) end: PathBuf,
}

/// Resolves an absolute path. `read_link` returns the target of a symlink, or `None` for other files.
pub(super) fn resolve(
    path: &Path,
    mut read_link: impl FnMut(&Path) -> Option<PathBuf>,
) -> ResolvedPath {
    let (mut links, mut end) = (Vec::new(), PathBuf::from("/"));
    let mut remaining = parts(path);
    while let Some(part) = remaining.pop() {
        if part == ".." {
            end.pop();
            continue;
        }
        end.push(part);
        if links.len() < MAX_LINKS
            && let Some(target) = read_link(&end)
        {
            links.push(end.clone());
            end.pop();
            if target.is_absolute() {
                end = PathBuf::from("/");
            }
            remaining.extend(parts(&target));
        }
    }
    ResolvedPath { links, end }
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

    fn read_link(path: &Path) -> Option<PathBuf> {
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
            let expected = ResolvedPath {
                links: links.iter().map(PathBuf::from).collect(),
                end: end.into(),
            };
            assert_eq!(resolve(Path::new(path), read_link), expected, "{path}");
        }
    }

    #[test]
    fn symlink_loop_terminates() {
        assert_eq!(
            resolve(Path::new("/srv/round"), read_link).links.len(),
            MAX_LINKS
        );
    }
}
