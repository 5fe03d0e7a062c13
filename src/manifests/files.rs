//! Owns what `-f` names: files, folders as kubectl reads them, and pipes, which are read once and kept. Never knows what is in
//! them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::bytes::{MAX_BYTES, at_most, bounded};
use super::error::LoadError;
use super::kustomize;
use kubesup_common::leftover::is_leftover;

/// The name of stdin, as kubectl has it.
const STDIN: &str = "-";

/// Whether folders within folders are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Depth {
    /// They are not.
    #[default]
    Flat,
    /// They are, to the last one.
    Recursive,
}

/// What can be read once only, by the name that it was given: stdin, a pipe, what a kustomization makes.
#[derive(Debug, Clone, Default)]
pub struct Piped(BTreeMap<PathBuf, Arc<[u8]>>);

impl Piped {
    /// There is none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Reads to its end what of these can be read once only.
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
    /// As if this had been read.
    pub fn of(name: &str, bytes: &[u8]) -> Piped {
        Piped([(PathBuf::from(name), Arc::from(bytes))].into())
    }
}

/// What `-f` names.
#[derive(Debug, Clone, Default)]
pub struct Files {
    /// In the order in which they were given.
    pub paths: Vec<PathBuf>,
    /// `-R`.
    pub depth: Depth,
    /// What of them was read already.
    pub piped: Piped,
}

/// One file.
pub(super) struct Text {
    /// How messages name it.
    pub name: String,
    pub bytes: Arc<[u8]>,
    /// It was not named itself, but its folder.
    pub is_found: bool,
}

impl Files {
    /// Whether all that was named is there.
    pub fn are_there(&self) -> bool {
        let is_there = |path: &PathBuf| self.piped.0.contains_key(path) || path.exists();
        self.paths.iter().all(is_there)
    }

    /// Whether all is there, and some of it can be edited.
    pub fn may_change(&self) -> bool {
        let is_read = |path: &PathBuf| self.piped.0.contains_key(path);
        self.are_there() && !self.paths.iter().all(is_read)
    }

    /// Reads them all, and says which cannot be read.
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

    /// The folders that hold them, where a change is a change of theirs.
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

    /// The manifest files of a folder, in the order of their names, and the folders below it that are read too.
    fn folder(&self, path: &Path) -> Result<(Vec<PathBuf>, Vec<PathBuf>), LoadError> {
        let (mut files, mut below) = (Vec::new(), Vec::new());
        let mut next = vec![path.to_owned()];
        while let Some(folder) = next.pop() {
            for entry in folder.read_dir().map_err(|source| fail(&folder, source))? {
                let entry = entry.map_err(|source| fail(&folder, source))?;
                let path = entry.path();
                // Not through links, which may lead round in a circle; and not into the versions of a mounted ConfigMap.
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

/// By its ending, as kubectl tells them. What editors and finders leave is none, whatever it ends in.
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
            "kubesup fetches nothing: curl it, and say -f -"
        } else if kustomize::is_kustomization(path) {
            "kustomize build DIR | kubesup … -f - reads the same without kubectl"
        } else {
            "check -f"
        },
    }
}
