//! Reads the files, directories and pipes given with `-f`, following kubectl's rules. Pipes are read once and cached.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::bytes::{MAX_BYTES, at_most, bounded};
use super::error::LoadError;
use super::kustomize;
use kubesup_common::leftover::is_leftover;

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
            let is_made = kustomize::is_kustomization(path);
            if piped.0.contains_key(path) || !(is_stdin || is_made || is_pipe()) {
                continue;
            }
            let bytes = if is_stdin {
                bounded(io::stdin().lock())
            } else if is_made {
                kustomize::build(path)
            } else {
                File::open(path).and_then(bounded)
            };
            let bytes = bytes.map_err(|source| fail(path, source))?;
            piped.0.insert(path.clone(), bytes.into());
        }
        Ok(piped)
    }
}

#[cfg(any(test, feature = "test-support"))]
impl Piped {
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
pub(super) struct Text {
    /// The name used in messages.
    pub name: String,
    pub bytes: Arc<[u8]>,
    /// Whether the file was found in a directory instead of being named explicitly.
    pub is_found: bool,
}

impl Files {
    /// Returns whether all paths exist.
    pub fn are_there(&self) -> bool {
        let is_there = |path: &PathBuf| self.piped.0.contains_key(path) || path.exists();
        self.paths.iter().all(is_there)
    }

    /// Returns whether all paths exist and any of them can be edited.
    pub fn may_change(&self) -> bool {
        let is_read = |path: &PathBuf| self.piped.0.contains_key(path);
        self.are_there() && !self.paths.iter().all(is_read)
    }

    /// Reads all files, and returns their content and any errors.
    pub(super) fn read(&self) -> (Vec<Text>, Vec<LoadError>) {
        let (mut texts, mut errors) = (Vec::new(), Vec::new());
        let mut left = MAX_BYTES;
        let mut take = |path: &Path, is_found: bool| -> Result<(), LoadError> {
            let bytes = match self.piped.0.get(path) {
                Some(bytes) => Arc::clone(bytes),
                None => File::open(path)
                    .and_then(|file| at_most(file, left))
                    .map_err(|source| fail(path, source))?
                    .into(),
            };
            left = left.saturating_sub(bytes.len() as u64);
            texts.push(Text {
                name: name(path),
                bytes,
                is_found,
            });
            Ok(())
        };
        for path in &self.paths {
            if !path.is_dir() {
                errors.extend(take(path, false).err());
                continue;
            }
            match self.folder(path) {
                Ok((files, _)) => {
                    errors.extend(files.iter().filter_map(|file| take(file, true).err()));
                }
                Err(error) => errors.push(error),
            }
        }
        (texts, errors)
    }

    /// Returns the directories to watch for changes.
    pub fn folders(&self) -> Vec<PathBuf> {
        let mut folders = BTreeSet::new();
        for path in &self.paths {
            if path.is_dir() {
                folders.insert(path.clone());
                folders.extend(self.folder(path).into_iter().flat_map(|(_, below)| below));
            } else if !self.piped.0.contains_key(path) {
                let parent = path.parent();
                let parent = parent.filter(|parent| !parent.as_os_str().is_empty());
                folders.insert(parent.unwrap_or(Path::new(".")).to_owned());
            }
        }
        folders.into_iter().collect()
    }

    /// Returns the sorted manifest files in a directory, and the directories that were scanned.
    fn folder(&self, path: &Path) -> Result<(Vec<PathBuf>, Vec<PathBuf>), LoadError> {
        let (mut files, mut below) = (Vec::new(), Vec::new());
        let mut next = vec![path.to_owned()];
        while let Some(folder) = next.pop() {
            for entry in folder.read_dir().map_err(|source| fail(&folder, source))? {
                let entry = entry.map_err(|source| fail(&folder, source))?;
                let path = entry.path();
                // Skip symlinks, which can form cycles, and the `..` directories of a mounted ConfigMap.
                let is_folder = entry.file_type().is_ok_and(|kind| kind.is_dir());
                let is_version = entry.file_name().to_string_lossy().starts_with("..");
                if is_folder && self.depth == Depth::Recursive && !is_version {
                    next.push(path);
                } else if is_manifest(&path) && path.is_file() {
                    files.push(path);
                }
            }
            below.push(folder);
        }
        files.sort();
        Ok((files, below))
    }
}

/// Returns whether the file has a manifest extension. Editor and file manager artifacts are excluded.
pub(super) fn is_manifest(path: &Path) -> bool {
    let ending = path.extension();
    let name = path.file_name().and_then(|name| name.to_str());
    ending.is_some_and(|ending| ["yaml", "yml", "json"].iter().any(|known| ending == *known))
        && !name.is_some_and(is_leftover)
}

fn name(path: &Path) -> String {
    if path.as_os_str() == STDIN {
        "stdin".to_owned()
    } else {
        path.display().to_string()
    }
}

fn fail(path: &Path, source: io::Error) -> LoadError {
    let is_address = path.to_str().is_some_and(|path| path.contains("://"));
    LoadError::Read {
        path: name(path),
        source,
        remedy: if is_address {
            "URLs are not supported, so pipe the output of curl to -f -"
        } else if kustomize::is_kustomization(path) {
            "without kubectl, run kustomize build DIR | kubesup … -f -"
        } else {
            "check the value of -f"
        },
    }
}
