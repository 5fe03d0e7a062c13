//! Reads the files, directories and pipes given with `-f`, following kubectl's rules. Pipes are read once and cached.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use kubesup_settings::ignored_files::is_ignored_file;

use super::error::LoadError;
use super::kustomize;
use super::size_limit::{MAX_BYTES, read_at_most, read_limited};

/// The path that means stdin, as in kubectl.
const STDIN: &str = "-";

/// Whether to read subdirectories.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Depth {
    /// Skip subdirectories.
    #[default]
    Flat,
    /// Read subdirectories recursively.
    Recursive,
}

/// The content of inputs that are read only once, by path: stdin, pipes and kustomize output.
#[derive(Debug, Clone, Default)]
pub struct Piped(BTreeMap<PathBuf, Arc<[u8]>>);

impl Piped {
    /// Returns whether no input was read.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Reads each path that is stdin, a pipe or a kustomization.
    pub fn read(paths: &[PathBuf]) -> Result<Piped, LoadError> {
        let mut piped = Piped::default();
        for path in paths {
            let is_stdin = path.as_os_str() == STDIN;
            let is_pipe = || {
                let metadata = path.metadata();
                metadata.is_ok_and(|metadata| !metadata.is_file() && !metadata.is_dir())
            };
            let is_kustomization = kustomize::is_kustomization(path);
            if piped.0.contains_key(path) || !(is_stdin || is_kustomization || is_pipe()) {
                continue;
            }
            let bytes = if is_stdin {
                read_limited(io::stdin().lock())
            } else if is_kustomization {
                kustomize::build(path)
            } else {
                File::open(path).and_then(read_limited)
            };
            let bytes = bytes.map_err(|source| read_error(path, source))?;
            piped.0.insert(path.clone(), bytes.into());
        }
        Ok(piped)
    }

    /// Creates a value with the given content.
    pub fn of(name: &str, bytes: &[u8]) -> Piped {
        Piped([(PathBuf::from(name), Arc::from(bytes))].into())
    }
}

/// The inputs given with `-f`.
#[derive(Debug, Clone, Default)]
pub struct Files {
    /// The paths, in command-line order.
    pub paths: Vec<PathBuf>,
    /// The value of `-R`.
    pub depth: Depth,
    /// The inputs that were already read.
    pub piped: Piped,
}

/// The content of a manifest file.
pub struct ManifestFile {
    /// The name used in messages.
    pub name: String,
    /// The content.
    pub bytes: Arc<[u8]>,
    /// Whether the file was found in a directory instead of being named explicitly.
    pub is_discovered: bool,
}

impl Files {
    /// Returns an input that consists of this text.
    pub fn of_text(text: &str) -> Files {
        const NAME: &str = "the input";
        Files {
            paths: vec![NAME.into()],
            depth: Depth::Flat,
            piped: Piped::of(NAME, text.as_bytes()),
        }
    }

    /// Returns whether all paths exist.
    pub fn all_exist(&self) -> bool {
        let exists = |path: &PathBuf| self.piped.0.contains_key(path) || path.exists();
        self.paths.iter().all(exists)
    }

    /// Returns whether all paths exist and any of them can be edited.
    pub fn may_change(&self) -> bool {
        let is_read = |path: &PathBuf| self.piped.0.contains_key(path);
        self.all_exist() && !self.paths.iter().all(is_read)
    }

    /// Reads all files, and returns their content and any errors.
    pub fn read(&self) -> (Vec<ManifestFile>, Vec<LoadError>) {
        let (mut contents, mut errors) = (Vec::new(), Vec::new());
        let mut remaining = MAX_BYTES;
        let mut read_file = |path: &Path, is_discovered: bool| -> Result<(), LoadError> {
            let bytes = match self.piped.0.get(path) {
                Some(bytes) => Arc::clone(bytes),
                None => File::open(path)
                    .and_then(|file| read_at_most(file, remaining))
                    .map_err(|source| read_error(path, source))?
                    .into(),
            };
            remaining = remaining.saturating_sub(bytes.len() as u64);
            contents.push(ManifestFile {
                name: name(path),
                bytes,
                is_discovered,
            });
            Ok(())
        };
        for path in &self.paths {
            if !path.is_dir() {
                errors.extend(read_file(path, false).err());
                continue;
            }
            match self.directory(path) {
                Ok((files, _)) => {
                    errors.extend(files.iter().filter_map(|file| read_file(file, true).err()));
                }
                Err(error) => errors.push(error),
            }
        }
        (contents, errors)
    }

    /// Returns the directories to watch for changes.
    pub fn directories(&self) -> Vec<PathBuf> {
        let mut directories = BTreeSet::new();
        for path in &self.paths {
            if path.is_dir() {
                directories.insert(path.clone());
                directories.extend(
                    self.directory(path)
                        .into_iter()
                        .flat_map(|(_, scanned)| scanned),
                );
            } else if !self.piped.0.contains_key(path) {
                let parent = path
                    .parent()
                    .filter(|parent| !parent.as_os_str().is_empty());
                directories.insert(parent.unwrap_or(Path::new(".")).to_owned());
            }
        }
        directories.into_iter().collect()
    }

    /// Returns the sorted manifest files in a directory, and the directories that were scanned.
    fn directory(&self, path: &Path) -> Result<(Vec<PathBuf>, Vec<PathBuf>), LoadError> {
        let (mut files, mut scanned) = (Vec::new(), Vec::new());
        let mut next = vec![path.to_owned()];
        while let Some(directory) = next.pop() {
            for entry in directory
                .read_dir()
                .map_err(|source| read_error(&directory, source))?
            {
                let entry = entry.map_err(|source| read_error(&directory, source))?;
                let path = entry.path();
                // Skip symlinks, which can form cycles, and the `..` directories of a mounted ConfigMap.
                let is_directory = entry.file_type().is_ok_and(|kind| kind.is_dir());
                let is_version = entry.file_name().to_string_lossy().starts_with("..");
                if is_directory && self.depth == Depth::Recursive && !is_version {
                    next.push(path);
                } else if is_manifest(&path) && path.is_file() {
                    files.push(path);
                }
            }
            scanned.push(directory);
        }
        files.sort();
        Ok((files, scanned))
    }
}

/// Returns whether the file has a manifest extension, in any letter case. Editor and file manager artifacts are
/// excluded.
pub(super) fn is_manifest(path: &Path) -> bool {
    let extension = path.extension();
    let name = path.file_name().and_then(|name| name.to_str());
    extension.is_some_and(|extension| {
        ["yaml", "yml", "json"]
            .iter()
            .any(|accepted| extension.eq_ignore_ascii_case(accepted))
    }) && !name.is_some_and(is_ignored_file)
}

fn name(path: &Path) -> String {
    if path.as_os_str() == STDIN {
        "stdin".to_owned()
    } else {
        path.display().to_string()
    }
}

fn read_error(path: &Path, source: io::Error) -> LoadError {
    let is_url = path.to_str().is_some_and(|path| path.contains("://"));
    let is_missing = source.kind() == io::ErrorKind::NotFound;
    LoadError::Read {
        path: name(path),
        source,
        suggestion: if is_url {
            "URLs are not supported, so pipe the output of curl to -f -"
        } else if kustomize::is_kustomization(path) && is_missing {
            "without kubectl, run kustomize build DIR | kubesup … -f -"
        } else if kustomize::is_kustomization(path) {
            "fix the kustomization"
        } else {
            "check the path"
        },
    }
}
