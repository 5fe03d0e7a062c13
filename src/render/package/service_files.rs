//! Validates the names of service files and tracks their versions.

use std::collections::BTreeMap;
use std::sync::Arc;

use kubesup_settings::Files;
use kubesup_settings::path;
use kubesup_state::{ServiceFile, hex};

use super::location::{Located, Location};

/// An error for a key that cannot be used as a service file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot use service file: {object}: {reason}")]
pub struct ServiceFileError {
    /// The object and key, for use in messages.
    object: Location,
    /// The reason why the key is invalid.
    reason: String,
}

impl Located for ServiceFileError {
    fn location(&self) -> Option<&Location> {
        Some(&self.object)
    }
}

/// Returns all invalid names. The API server rejects most such keys, but local manifests can contain them, and a valid
/// key can encode an invalid path.
pub fn check(files: &BTreeMap<String, ServiceFile>) -> Vec<ServiceFileError> {
    let problem = |(name, file): (&String, &ServiceFile)| {
        let directory = format!("{}/", file.directory);
        let key = name.strip_prefix(&directory).unwrap_or(name);
        let reason = match path::check(name) {
            Err(problem) if !name.ends_with(&file.origin.key) => {
                format!("`..` in the key stands for a slash, which gives {name:?}, but {problem}")
            }
            Err(problem) => problem.to_string(),
            Ok(()) if key.contains('/') => {
                "the key contains a slash; use a plain file name".to_owned()
            }
            Ok(()) => {
                let (parent, other) = path::parents(name).find_map(|it| files.get_key_value(it))?;
                format!(
                    "{name} needs the directory {parent}, which is also a file from {}; rename the file or the directory",
                    other.origin
                )
            }
        };
        let object = Location::from(&file.origin);
        Some(ServiceFileError { object, reason })
    };
    files.iter().filter_map(problem).collect()
}

/// Returns the rendered files together with the digest of each service file, as `files/NAME`.
pub fn with_digests(rendered: &Arc<Files>, files: &BTreeMap<String, ServiceFile>) -> Arc<Files> {
    let mut all = Arc::clone(rendered);
    for (name, file) in files {
        Arc::make_mut(&mut all).insert(format!("files/{name}"), hex(file.content.digest()));
    }
    all
}

/// Returns the incarnation of each file. A new file starts at 1. The previous value in `numbers` is incremented if the
/// content differs from `before`.
pub fn incarnations(
    files: &BTreeMap<String, ServiceFile>,
    before: &BTreeMap<String, ServiceFile>,
    numbers: &BTreeMap<String, u64>,
) -> BTreeMap<String, u64> {
    let number = |(name, file): (&String, &ServiceFile)| {
        let previous = numbers.get(name).copied().unwrap_or_default();
        let same = before
            .get(name)
            .is_some_and(|before| before.content == file.content);
        (
            name.clone(),
            if same { previous.max(1) } else { previous + 1 },
        )
    };
    files.iter().map(number).collect()
}

#[cfg(test)]
mod tests {
    use kubesup_state::{ObjectKey, Sensitivity};

    use super::*;

    fn file(object: &str, content: &str) -> ServiceFile {
        ServiceFile {
            origin: ObjectKey::new(object, "k"),
            sensitivity: Sensitivity::Public,
            directory: String::new(),
            content: content.into(),
        }
    }

    #[test]
    fn incarnation_changes_with_content_not_with_object() {
        let mut numbers = BTreeMap::new();
        let mut before = BTreeMap::new();
        let mut seen = Vec::new();
        for (object, content) in [("a", "1"), ("a", "1"), ("a", "2"), ("b", "2"), ("b", "1")] {
            let files = BTreeMap::from([("ca.pem".to_owned(), file(object, content))]);
            numbers = incarnations(&files, &before, &numbers);
            before = files;
            seen.push(numbers["ca.pem"]);
        }
        assert_eq!(seen, [1, 1, 2, 2, 3]);
    }

    #[test]
    fn slash_is_allowed_in_directory_not_in_key() {
        let inside = |name: &str| {
            let file = ServiceFile {
                directory: "team/db".to_owned(),
                ..file("ConfigMap shop/x", "")
            };
            check(&[(name.to_owned(), file)].into()).len()
        };
        assert_eq!(
            (inside("team/db/a.json"), inside("team/db/a/b.json")),
            (0, 1)
        );
    }

    #[test]
    fn rejects_keys_that_encode_invalid_paths() {
        let files = [("a", "", "a"), ("a..b", "a", "a/b"), ("c..", "c", "c/")];
        let files = files.map(|(key, directory, path)| {
            let file = ServiceFile {
                origin: ObjectKey::new("ConfigMap shop/x", key),
                directory: directory.to_owned(),
                ..file("", "")
            };
            (path.to_owned(), file)
        });
        let errors = check(&files.into());
        assert_eq!(
            errors.iter().map(|it| &it.reason).collect::<Vec<_>>(),
            [
                "a/b needs the directory a, which is also a file from ConfigMap shop/x, key a; rename the file or the \
                 directory",
                "`..` in the key stands for a slash, which gives \"c/\", but the path has an empty or `.` segment; \
                 remove the segment"
            ]
        );
    }

    #[test]
    fn rejects_names_that_could_escape_directory() {
        let names = ["tls.crt", "..", "/etc/passwd", "a/b", "a\nb", ""];
        let files = names.map(|name| {
            let file = ServiceFile {
                origin: ObjectKey::new("ConfigMap shop/files", name),
                ..file("", "")
            };
            (name.to_owned(), file)
        });
        let errors = check(&files.into());
        assert_eq!(errors.len(), 5, "{errors:#?}");
        assert!(
            errors.iter().any(|error| error.to_string()
                == "cannot use service file: ConfigMap shop/files, key a/b: the key contains a slash; use a plain \
                 file name"),
            "{errors:#?}"
        );
    }
}
