//! Owns the rule which names are those of what editors and finders leave beside the files that people write. Never looks at a
//! file.

/// Names of files that finders keep for themselves, and the one with which Vim tries whether it may make one.
const KNOWN: [&str; 5] = [
    ".DS_Store",
    ".directory",
    "Thumbs.db",
    "desktop.ini",
    "4913",
];

/// What surrounds names that editors give to copies, to locks and to what is not saved yet: Emacs, Vim, GNOME's editors, Kate,
/// IDEA, macOS where a file system has no place for its notes, and NFS where somebody still reads what is gone.
const AROUND: [(&str, &str); 9] = [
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

/// Whether a file or directory of this name is nobody's word: `.app.conf.swp`, `app.conf~`, `.DS_Store`.
pub fn is_leftover(name: &str) -> bool {
    let is_around = |(before, after): &(&str, &str)| {
        name.len() > before.len() + after.len() && name.starts_with(before) && name.ends_with(after)
    };
    KNOWN.contains(&name) || AROUND.iter().any(is_around) || is_swap_file(name)
}

/// `.app.conf.swp`, and `.swo`, `.swn` … when there is one already: Vim and nano.
fn is_swap_file(name: &str) -> bool {
    let ending = name
        .strip_prefix('.')
        .map(|rest| rest.rsplit_once('.').map_or(rest, |(_, ending)| ending));
    let letter = ending.and_then(|ending| ending.strip_prefix("sw"));
    letter.is_some_and(|letter| matches!(letter.as_bytes(), [b'a'..=b'z'] | b"px"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_editors_and_finders_leave_is_told_by_its_name() {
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
            assert!(is_leftover(name), "{name}");
        }
    }

    #[test]
    fn what_somebody_may_mean_is_not() {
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
            assert!(!is_leftover(name), "{name}");
        }
    }
}
