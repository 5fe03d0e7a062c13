//! Recognizes the names of temporary and metadata files that editors and file managers create.

/// The metadata files of file managers, and the file that Vim creates to test write access.
const KNOWN: [&str; 5] = [
    ".DS_Store",
    ".directory",
    "Thumbs.db",
    "desktop.ini",
    "4913",
];

/// The prefixes and suffixes of backup, lock and temporary files from Emacs, Vim, GNOME editors, Kate and IDEA. Also
/// matches macOS `._` metadata files and NFS files that are deleted but still open.
const AFFIXES: [(&str, &str); 9] = [
    ("", "~"),
    ("#", "#"),
    (".#", ""),
    ("._", ""),
    (".goutputstream-", ""),
    (".", ".kate-swp"),
    ("", "___jb_tmp___"),
    ("", "___jb_old___"),
    (".nfs0", ""),
];

/// Returns whether to ignore a file or directory with this name, such as `.app.conf.swp`, `app.conf~` or `.DS_Store`.
pub fn is_ignored_file(name: &str) -> bool {
    let has_affixes = |(before, after): &(&str, &str)| {
        name.len() > before.len() + after.len() && name.starts_with(before) && name.ends_with(after)
    };
    KNOWN.contains(&name) || AFFIXES.iter().any(has_affixes) || is_swap_file(name)
}

/// Matches Vim and nano swap files: `.app.conf.swp`, then `.swo`, `.swn` and so on.
fn is_swap_file(name: &str) -> bool {
    let extension = name.strip_prefix('.').map(|rest| {
        rest.rsplit_once('.')
            .map_or(rest, |(_, extension)| extension)
    });
    let letter = extension.and_then(|extension| extension.strip_prefix("sw"));
    letter.is_some_and(|letter| matches!(letter.as_bytes(), [b'a'..=b'z'] | b"px"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignores_editor_and_file_manager_files() {
        for name in [
            ".app.conf.swp",
            ".app.conf.swo",
            ".app.conf.swpx",
            ".run.swp",
            "app.conf~",
            "app.conf.~1~",
            ".app.conf.un~",
            "#app.conf#",
            ".#app.conf",
            "4913",
            ".swp",
            ".DS_Store",
            "._app.conf",
            ".goutputstream-K3QW41",
            ".app.conf.kate-swp",
            "app.conf___jb_tmp___",
            ".nfs000000000001",
            "Thumbs.db",
        ] {
            assert!(is_ignored_file(name), "{name}");
        }
    }

    #[test]
    fn keeps_ordinary_files() {
        for name in [
            "app.conf",
            ".htaccess",
            ".env",
            ".gitkeep",
            "~",
            "#",
            "##",
            ".#",
            "._",
            "4912",
            "04913",
            "49130",
            "app.swp",
            "run",
            "app.conf.bak",
            ".pgpass",
            "app~.conf",
            ".swapfile",
            ".a.sw",
            "",
        ] {
            assert!(!is_ignored_file(name), "{name}");
        }
    }
}
