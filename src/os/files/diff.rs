//! Compares rendered files with the files on disk.

use std::collections::BTreeMap;

use kubesup_common::Files;

/// What has to be done to the files on disk.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Writes<'a> {
    /// Files whose bytes differ or that are not there, with their text.
    pub write: BTreeMap<&'a str, &'a str>,
    /// Files whose template is gone.
    pub remove: Vec<&'a str>,
    /// Files that somebody else has changed or removed, and that stay so.
    pub drifted: Vec<&'a str>,
}

/// What makes `on_disk`, the bytes of the files that kubesup owns, into `rendered`. What differs though it `was_written` before is
/// somebody else's doing: it stays until the next start, which finds all files as they are rendered.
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
    fn only_what_differs_is_written_and_only_what_is_ours_removed() {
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
