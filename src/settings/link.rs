//! Parses the `link` setting, such as `app.conf=/etc/app/app.conf`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// A symbolic link to a file or directory of the service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Link {
    /// The target, relative to the service directory, such as `config/app.conf` or `files/ca.pem`.
    pub target: String,
    /// The absolute path of the link, without `.` or `..` components.
    pub path: PathBuf,
    /// Whether the path is one link, or a directory of links.
    pub kind: LinkKind,
}

/// The entry that kubesup keeps at a link's path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LinkKind {
    /// A symbolic link to the target, which must exist.
    Single,
    /// A *live directory*: a real directory with a link for each current file under the target, which can be empty or
    /// absent. `FILE` ends in a slash.
    Directory,
}

/// The action if a file already exists at a link's path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum OnConflict {
    /// Keep the file, and fail to create the link.
    #[default]
    Keep,
    /// Replace the file with the link.
    Replace,
}

/// The directories that a link can point into. The default is `config/`.
const TARGET_DIRECTORIES: [&str; 2] = ["config/", "files/"];

impl Link {
    /// Parses a comma-separated list of `FILE=PATH`.
    pub fn parse(text: &str) -> Result<Vec<Link>, String> {
        let items = text.split(',').map(str::trim);
        let (mut links, mut paths) = (Vec::new(), BTreeSet::new());
        for item in items.filter(|item| !item.is_empty()) {
            let link = parse_item(item).map_err(|reason| format!("{item:?}: {reason}"))?;
            if !paths.insert(link.path.clone()) {
                return Err(format!(
                    "{item:?}: duplicate link path {}",
                    link.path.display()
                ));
            }
            links.push(link);
        }
        Ok(links)
    }

    /// Returns whether the target is `path` or contains it. `path` is relative to the service directory.
    pub fn covers(&self, path: &str) -> bool {
        Path::new(path).starts_with(&self.target)
    }

    /// Returns whether the link's path is under `directory`, without resolving symbolic links.
    pub fn is_in(&self, directory: &Path) -> bool {
        self.path.starts_with(directory)
    }
}

fn parse_item(item: &str) -> Result<Link, String> {
    let Some((file, path)) = item.split_once('=') else {
        if item.starts_with('/') {
            return Err(format!("missing rendered file; use app.conf={item}"));
        }
        return Err(format!("missing link path; use {item}=/etc/app/{item}"));
    };
    let (file, path) = (file.trim(), path.trim());
    if file.starts_with('/') {
        return Err(format!(
            "the rendered file must come first, relative to config/ or files/; use app.conf={file}"
        ));
    }
    let is_named = TARGET_DIRECTORIES
        .iter()
        .any(|directory| file.starts_with(directory));
    let (kind, file, path) = match file.strip_suffix('/') {
        Some(directory) => (
            LinkKind::Directory,
            directory,
            path.strip_suffix('/').unwrap_or(path),
        ),
        None => (LinkKind::Single, file, path),
    };
    let is_invalid = |text: &str| {
        let mut parts = text.split('/');
        parts.any(|part| ["", ".", ".."].contains(&part)) || text.chars().any(char::is_control)
    };
    if is_invalid(file) {
        return Err(format!(
            "invalid file {file:?}: expected a path under config/ or files/, such as app.conf or files/ca.pem"
        ));
    }
    let absolute = path.strip_prefix('/').filter(|rest| !is_invalid(rest));
    if absolute.is_none() {
        return Err(format!(
            "invalid link path {path:?}: expected an absolute file path without . or .., such as /etc/app/app.conf"
        ));
    }
    let target = if is_named {
        file.to_owned()
    } else {
        format!("config/{file}")
    };
    Ok(Link {
        target,
        path: PathBuf::from(path),
        kind,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn link_target_defaults_to_config_directory() {
        let text = "app.conf=/etc/app/app.conf, files/ca.pem = /etc/ssl/ca.pem,conf.d=/etc/app/conf.d,config/files/x=/x,";
        let links = Link::parse(text).expect("links");
        let links: Vec<_> = links
            .iter()
            .map(|link| (link.target.as_str(), link.path.to_str().expect("text")))
            .collect();
        assert_eq!(
            links,
            [
                ("config/app.conf", "/etc/app/app.conf"),
                ("files/ca.pem", "/etc/ssl/ca.pem"),
                ("config/conf.d", "/etc/app/conf.d"),
                ("config/files/x", "/x"),
            ]
        );
        assert_eq!(Link::parse(""), Ok(Vec::new()));
    }

    #[test]
    fn trailing_slash_declares_directory() {
        for (text, target) in [
            ("files/conf.d/=/etc/d", "files/conf.d"),
            ("files/=/etc/d/", "files"),
            ("config/=/etc/d", "config"),
            ("conf.d/=/etc/d", "config/conf.d"),
        ] {
            let link = Link {
                target: target.to_owned(),
                path: "/etc/d".into(),
                kind: LinkKind::Directory,
            };
            assert!(link.covers(&format!("{target}/a")) && !link.covers(&format!("{target}a")));
            assert_eq!(Link::parse(text), Ok(vec![link]));
        }
    }

    #[test]
    fn rejects_invalid_paths_with_suggestion() {
        for (text, expected) in [
            ("app.conf", "use app.conf=/etc/app/app.conf"),
            ("/etc/a=app.conf", "use app.conf=/etc/a"),
            ("=/etc/a", "\"\": expected a path under config/"),
            ("../a=/etc/a", "\"../a\": expected a path under config/"),
            ("a//=/etc/a", "\"a/\": expected a path under config/"),
            ("files/=/", "expected an absolute file path"),
            ("a/=/x/,b/=/x", "duplicate link path /x"),
            ("a=etc/a", "\"etc/a\": expected an absolute file path"),
            ("a=./a", "expected an absolute file path"),
            ("a=/etc/../a", "expected an absolute file path"),
            ("a=/etc/", "expected an absolute file path"),
            ("a=/", "expected an absolute file path"),
            ("a=//etc/a", "expected an absolute file path"),
            ("a=/etc/a\nb", "expected an absolute file path"),
            ("a=/x,b=/x", "duplicate link path /x"),
        ] {
            let error = Link::parse(text).expect_err(text);
            assert!(error.contains(expected), "{text:?}: {error}");
        }
    }
}
