//! Reads and changes the user's kustomization file.

use std::collections::BTreeSet;
use std::fs::{self, Metadata};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use kubesup_manifests::{KUSTOMIZATION_FILES, yaml};
use serde_json::Value;
use tempfile::NamedTempFile;

use super::inventory::{list, text};
use super::view::Naming;
use crate::StartError;

/// The beginning of the name of each component that `adopt` writes.
pub(super) const COMPONENT: &str = "kubesup";

/// The directory in a component with the transformers for a prefix or a suffix.
pub(super) const NAMES: &str = "names";

/// A kustomization file.
pub(super) struct Kustomization {
    pub(super) directory: PathBuf,
    pub(super) path: PathBuf,
    source: Vec<u8>,
    value: Value,
}

impl Kustomization {
    pub(super) fn open(directory: &Path) -> Result<Kustomization, StartError> {
        let mut paths = KUSTOMIZATION_FILES.iter().map(|it| directory.join(it));
        let Some(path) = paths.find(|it| it.exists()) else {
            return Err(StartError::Usage(vec![format!(
                "cannot find a kustomization.yaml in {}; pass the directory of a base, or use -f for plain manifests",
                directory.display()
            )]));
        };
        let failure = |error: &dyn ToString| {
            StartError::Problems(vec![format!(
                "cannot read {}: {}",
                path.display(),
                error.to_string()
            )])
        };
        let source = fs::read(&path).map_err(|error| failure(&error))?;
        let documents = yaml::read(&source).map_err(|error| failure(&error))?;
        let Ok([value @ Value::Object(_)]) = <[Value; 1]>::try_from(documents) else {
            return Err(failure(&"expected one YAML map"));
        };
        let directory = directory.to_owned();
        Ok(Kustomization {
            directory,
            path,
            source,
            value,
        })
    }

    pub(super) fn naming(&self) -> Naming {
        let field = |pointer| text(&self.value, pointer).unwrap_or_default().to_owned();
        Naming {
            prefix: field("/namePrefix"),
            suffix: field("/nameSuffix"),
            namespace: text(&self.value, "/namespace").map(str::to_owned),
        }
    }

    /// Returns the namespace in this file's generator for a ConfigMap, if it has that generator.
    pub(super) fn generator_namespace(&self, name: &str) -> Option<&str> {
        let mut generators = list(&self.value, "/configMapGenerator").iter();
        text(
            generators.find(|it| text(it, "/name") == Some(name))?,
            "/namespace",
        )
    }

    fn entries(&self, field: &str) -> impl Iterator<Item = &str> + use<'_> {
        list(&self.value, &format!("/{field}"))
            .iter()
            .filter_map(Value::as_str)
    }

    /// Returns the transformers of earlier adoptions, here and in local bases, that this file needs and does not list.
    pub(super) fn missing_transformers(&self) -> Vec<String> {
        if !self.naming().renames() {
            return Vec::new();
        }
        let resolved = |path: &Path| self.directory.join(path).canonicalize().ok();
        let mut known: BTreeSet<_> = self
            .entries("transformers")
            .filter_map(|it| resolved(it.as_ref()))
            .collect();
        let all = self.transformers(Path::new(""), &mut BTreeSet::new());
        let missing = all
            .iter()
            .filter(|path| resolved(path).is_some_and(|it| known.insert(it)));
        missing
            .map(|it| it.to_string_lossy().into_owned())
            .collect()
    }

    fn transformers(&self, relative: &Path, visited: &mut BTreeSet<PathBuf>) -> Vec<PathBuf> {
        let own = self
            .entries("components")
            .filter(|it| it.trim_start_matches("./").starts_with(COMPONENT));
        let mut found: Vec<_> = own
            .map(|it| relative.join(it).join(NAMES).components().collect())
            .collect();
        for entry in self.entries("resources").chain(self.entries("bases")) {
            if let Ok(directory) = self.directory.join(entry).canonicalize()
                && visited.insert(directory.clone())
                && let Ok(base) = Kustomization::open(&directory)
            {
                found.extend(base.transformers(&relative.join(entry), visited));
            }
        }
        found
    }

    /// Appends entries to the lists in the file. Returns a guard that restores the file.
    pub(super) fn append(&self, additions: &[(&str, &[String])]) -> Result<Edit<'_>, StartError> {
        let failure = |error: &dyn ToString| {
            StartError::Problems(vec![format!(
                "cannot change {}: {}",
                self.path.display(),
                error.to_string()
            )])
        };
        let mut value = self.value.clone();
        for (field, entries) in additions.iter().filter(|it| !it.1.is_empty()) {
            let mut items = list(&value, &format!("/{field}")).to_vec();
            items.extend(entries.iter().map(|it| it.as_str().into()));
            if let Value::Object(fields) = &mut value {
                fields.insert((*field).to_owned(), items.into());
            }
        }
        let edited = yaml::edit(&self.source, &[value]).map_err(|error| failure(&error))?;
        let metadata = self
            .path
            .symlink_metadata()
            .map_err(|error| failure(&error))?;
        if metadata.is_symlink() {
            return Err(failure(
                &"it is a symbolic link, so the change could reach other directories; replace it with a copy",
            ));
        }
        let file = self
            .stage(edited.as_bytes(), &metadata)
            .map_err(|error| failure(&error))?;
        file.persist(&self.path).map_err(|error| failure(&error))?;
        Ok(Edit {
            kustomization: self,
            metadata,
        })
    }

    fn stage(&self, bytes: &[u8], metadata: &Metadata) -> io::Result<NamedTempFile> {
        let mut file = NamedTempFile::new_in(&self.directory)?;
        file.write_all(bytes)?;
        file.as_file().set_permissions(metadata.permissions())?;
        Ok(file)
    }
}

/// A change to a kustomization file.
pub(super) struct Edit<'a> {
    kustomization: &'a Kustomization,
    metadata: Metadata,
}

impl Edit<'_> {
    /// Restores the content and the modification time.
    pub(super) fn revert(self) -> io::Result<()> {
        let Kustomization { path, source, .. } = self.kustomization;
        let file = self.kustomization.stage(source, &self.metadata)?;
        file.as_file().set_modified(self.metadata.modified()?)?;
        file.persist(path)?;
        Ok(())
    }
}
