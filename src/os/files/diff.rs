//! Compares rendered files with the files on disk.

use std::collections::BTreeMap;

use kubesup_settings::Files;

/// The changes to make on disk.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Writes<'a> {
    /// The files that differ or are missing, with their contents.
    pub write: BTreeMap<&'a str, &'a str>,
    /// The files whose template was removed.
    pub remove: Vec<&'a str>,
    /// The files that another process changed or removed, which are left as they are.
    pub drifted: Vec<&'a str>,
}

/// Returns the changes that turn `on_disk`, the files that kubesup manages, into `rendered`.
///
/// A file that differs although it `was_written` has drifted. Such a file is restored only when the program next
/// starts.
pub fn writes<'a>(
    on_disk: &'a BTreeMap<String, Vec<u8>>,
    rendered: &'a Files,
    was_written: impl Fn(&str) -> bool,
) -> Writes<'a> {
    let differs = |(path, text): &(&'a str, &'a str)| {
        on_disk
            .get(*path)
            .is_none_or(|bytes| bytes != text.as_bytes())
    };
    let all = rendered.iter();
    let all = all.map(|(path, text)| (path.as_str(), text.as_str()));
    let (drifted, write): (Vec<_>, _) =
        all.filter(differs).partition(|(path, _)| was_written(path));
    Writes {
        write: write.into_iter().collect(),
        drifted: drifted.into_iter().map(|(path, _)| path).collect(),
        remove: on_disk
            .keys()
            .filter(|path| !rendered.contains_key(*path))
            .map(String::as_str)
            .collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rendering(pairs: &[(&str, &str)]) -> Files {
        let pairs = pairs.iter();
        pairs
            .map(|(path, text)| ((*path).into(), (*text).into()))
            .collect()
    }

    #[test]
    fn writes_only_changed_files_and_preserves_drift() {
        let on_disk = [
            ("config/same", "x"),
            ("config/old", "x"),
            ("config/differs", "x"),
            ("config/theirs", "x"),
        ]
        .map(|(path, text)| (path.to_owned(), text.as_bytes().to_vec()))
        .into();
        let rendered = rendering(&[
            ("config/same", "x"),
            ("config/differs", "y"),
            ("config/theirs", "y"),
            ("config/gone", "y"),
            ("hooks/new", ""),
        ]);
        let was_written =
            |path: &str| ["config/theirs", "config/gone", "config/same"].contains(&path);
        let writes = writes(&on_disk, &rendered, was_written);
        assert_eq!(
            writes.write,
            [("config/differs", "y"), ("hooks/new", "")].into()
        );
        assert_eq!(writes.remove, ["config/old"]);
        assert_eq!(writes.drifted, ["config/gone", "config/theirs"]);
    }
}
