//! Parses the `link` setting, such as `app.conf=/etc/app/app.conf`.

use std::path::{Path, PathBuf};

/// A symbolic link to a file or directory of the service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Link {
    /// The target, relative to the service directory, such as `config/app.conf` or `files/ca.pem`.
    pub target: String,
    /// The absolute path of the link, without `.` or `..` components.
    pub path: PathBuf,
}

/// The action if a file already exists at a link's path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum InTheWay {
    /// Keep the file, and fail to create the link.
    #[default]
    Kept,
    /// Replace the file with the link.
    Replaced,
}

/// The directories that a link can point into. The first directory is the default.
const FOLDERS: [&str; 2] = ["config/", "files/"];

impl Link {
    /// Parses a comma-separated list of `FILE=PATH`.
    pub fn parse(text: &str) -> Result<Vec<Link>, String> {
        let items = text.split(',').map(str::trim);
        let mut links: Vec<Link> = Vec::new();
        for item in items.filter(|item| !item.is_empty()) {
            let link = one(item).map_err(|reason| format!("{item:?}: {reason}"))?;
            if links.iter().any(|other| other.path == link.path) {
                return Err(format!("{item:?}: {} is there twice", link.path.display()));
            }
            links.push(link);
        }
        Ok(links)
    }

    /// Returns whether the link's path is under `directory`, without resolving symbolic links.
    pub fn is_in(&self, directory: &Path) -> bool {
        self.path.starts_with(directory)
    }
}

fn one(item: &str) -> Result<Link, String> {
    let Some((file, path)) = item.split_once('=') else {
        if item.starts_with('/') {
            return Err(format!(
                "the rendered file is missing; write app.conf={item}"
            ));
        }
        return Err(format!("the path is missing; write {item}=/etc/app/{item}"));
    };
    let (file, path) = (file.trim(), path.trim());
    if file.starts_with('/') {
        return Err(format!(
            "the rendered file comes first, as it is called below config/ or files/; write app.conf={file}"
        ));
    }
    let has_odd = |text: &str| {
        let mut parts = text.split('/');
        parts.any(|part| ["", ".", ".."].contains(&part)) || text.chars().any(char::is_control)
    };
    if has_odd(file) {
        return Err(format!(
            "{file:?} is no path below config/ or files/, such as app.conf or files/ca.pem"
        ));
    }
    let absolute = path.strip_prefix('/').filter(|rest| !has_odd(rest));
    if absolute.is_none() {
        return Err(format!(
            "{path:?} is no absolute path of a file, without . and .., such as /etc/app/app.conf"
        ));
    }
    let is_named = FOLDERS.iter().any(|folder| file.starts_with(folder));
    let folder = FOLDERS.first().filter(|_| !is_named);
    Ok(Link {
        target: format!("{}{file}", folder.copied().unwrap_or_default()),
        path: PathBuf::from(path),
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
    fn rejects_invalid_paths_with_suggestion() {
        for (text, why) in [
            ("app.conf", "write app.conf=/etc/app/app.conf"),
            ("/etc/a=app.conf", "write app.conf=/etc/a"),
            ("=/etc/a", "\"\" is no path below config/"),
            ("../a=/etc/a", "\"../a\" is no path below config/"),
            ("config/=/etc/a", "\"config/\" is no path below config/"),
            ("a=etc/a", "\"etc/a\" is no absolute path"),
            ("a=./a", "no absolute path"),
            ("a=/etc/../a", "no absolute path"),
            ("a=/etc/", "no absolute path"),
            ("a=/", "no absolute path"),
            ("a=//etc/a", "no absolute path"),
            ("a=/etc/a\nb", "no absolute path"),
            ("a=/x,b=/x", "/x is there twice"),
        ] {
            let refused = Link::parse(text).expect_err(text);
            assert!(refused.contains(why), "{text:?}: {refused}");
        }
    }
}
