//! Owns the way to a path: each link on it, and where they lead at last. Never touches a file itself.

use std::ffi::OsString;
use std::path::{Component, Path, PathBuf};

/// Links on the way to one path.
///
/// Limit: Linux follows as many.
/// At it: the further ones are not followed.
const LINKS: usize = 40;

/// Where a path leads.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Way {
    /// Each link on the way, as it is reached without links.
    pub(super) links: Vec<PathBuf>,
    /// What is there at last, reached without links.
    pub(super) end: PathBuf,
}

/// The way to an absolute path. `leads_to` says where a link leads, and nothing of what is none.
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

/// The names in a path, the first one last.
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
    fn each_link_on_the_way_is_told_as_it_is_reached() {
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
    fn a_link_that_leads_to_itself_comes_to_an_end() {
        assert_eq!(way(Path::new("/srv/round"), leads_to).links.len(), LINKS);
    }
}
