//! Assigns the files of a project to ConfigMaps, and limits their size.
//!
//! All live files share one ConfigMap, so that an edit arrives whole or not at all. The templates are mounted, and have
//! one ConfigMap for each directory.

use std::collections::{BTreeMap, BTreeSet};

use kubesup_check::size;
use kubesup_settings::path_key;
use kubesup_state::MAX_KEYS;
use serde::Serialize;

use super::files::{ConfigFile, Delivery};

/// The maximum size of the files of one ConfigMap as JSON, in bytes.
///
/// `kubectl apply` copies a ConfigMap into its annotations, which the API server limits to 256 KiB. The rollout state can
/// store four times as much.
pub(super) const MAX_BYTES: usize = 250 * 1024;

/// The maximum length of a volume's name before its number. The API server allows 63 bytes in total.
const MAX_VOLUME_BYTES: usize = 50;

/// The reason why a file does not fit into its ConfigMap.
#[derive(Debug, thiserror::Error)]
pub(super) enum SizeError {
    #[error(
        "as JSON, {} exceed kubectl apply's limit of {MAX_BYTES} bytes; remove their comments, as with grep -v '^ *#' \
         FILE, or {}, or put large files in the image",
        if *.0 == Delivery::Live { "all files of --file together" } else { "the templates in its directory" },
        if *.0 == Delivery::Live { "pass some with --template" } else { "move some to a subdirectory" }
    )]
    Bytes(Delivery),
    #[error("its ConfigMap would have more than {MAX_KEYS} files; put some files in the image")]
    Keys,
}

/// The space that files have taken, by the directory of their ConfigMap.
#[derive(Default)]
pub(super) struct Sizes(BTreeMap<String, Size>);

#[derive(Default)]
struct Size {
    bytes: usize,
    keys: usize,
}

impl Sizes {
    /// Adds a file, unless its ConfigMap is full.
    pub(super) fn add(&mut self, file: &ConfigFile) -> Result<(), SizeError> {
        let taken = self.0.entry(directory(file)).or_default();
        let bytes = taken.bytes + size::entry_bytes(&key(file), &file.content);
        if bytes > MAX_BYTES {
            return Err(SizeError::Bytes(file.delivery));
        }
        if taken.keys == MAX_KEYS {
            return Err(SizeError::Keys);
        }
        taken.bytes = bytes;
        taken.keys += 1;
        Ok(())
    }
}

/// Returns the directory in the project that the file's ConfigMap provides, such as `files` or `config/conf.d`.
fn directory(file: &ConfigFile) -> String {
    let top = file.delivery.directory();
    match (file.delivery, file.path.rsplit_once('/')) {
        (Delivery::Template, Some((parent, _))) => format!("{top}/{parent}"),
        _ => top.to_owned(),
    }
}

fn key(file: &ConfigFile) -> String {
    let name = file.path.rsplit('/').next().unwrap_or_default();
    let encoded = match file.delivery {
        // Only the name of a recipe's script is not validated yet, and it has no directory.
        Delivery::Live => path_key::encode(&file.path).ok(),
        Delivery::Template => None,
    };
    encoded.unwrap_or_else(|| name.to_owned())
}

/// Returns the generator's entry for each live file, such as `conf.d..a.conf=files/conf.d/a.conf`.
pub(super) fn live_entries(files: &[ConfigFile]) -> Vec<String> {
    let entry = |file: &ConfigFile| {
        if file.path.contains('/') {
            format!("{}={}", key(file), file.project_path())
        } else {
            file.project_path()
        }
    };
    let live = files.iter().filter(|file| file.delivery == Delivery::Live);
    live.map(entry).collect()
}

/// A directory of templates.
#[derive(Serialize)]
pub(super) struct Directory {
    /// The path in the project, such as `config/conf.d`.
    path: String,
    /// The end of the ConfigMap's name, and the name of its volume, such as `config-conf-d`.
    suffix: String,
    /// The paths of the files in the project.
    files: Vec<String>,
}

/// Returns each directory that has a template. The result always includes `config`, which the user can fill later.
pub(super) fn template_directories(all: &[ConfigFile]) -> Vec<Directory> {
    let top = Delivery::Template.directory().to_owned();
    let mut files = BTreeMap::from([(top, Vec::new())]);
    for file in all.iter().filter(|it| it.delivery == Delivery::Template) {
        let siblings = files.entry(directory(file)).or_default();
        siblings.push(file.project_path());
    }
    let mut directories: Vec<Directory> = Vec::new();
    let mut suffixes = BTreeSet::new();
    for (path, files) in files {
        let mut suffix = path
            .to_ascii_lowercase()
            .replace(|c: char| !c.is_ascii_alphanumeric(), "-");
        suffix.truncate(MAX_VOLUME_BYTES);
        while suffix.ends_with('-') || !suffixes.insert(suffix.clone()) {
            suffix += &directories.len().to_string();
        }
        directories.push(Directory {
            path,
            suffix,
            files,
        });
    }
    directories
}
