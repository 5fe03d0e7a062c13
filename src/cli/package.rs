//! Reads a directory into a [`Package`]. The directory is a plan (`default.toml`, `hooks/*`, `config/**`) or an
//! installed Habitat package with metafiles.
//!
//! The reader resolves symbolic links, because a mounted ConfigMap consists of links. Each target must be a regular
//! file or a directory. The kubelet's `..` entries and the files of editors and file managers are ignored.

mod entry;
mod metafiles;
mod mounts;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

pub use entry::FileSystem;
pub(crate) use entry::MAX_FILE;
use entry::{FileId, FileType};
use kubesup_os::files::watched_file;
use kubesup_render::package::error::{DirectoryError, DirectoryWarning, WarningKind};
use kubesup_render::package::ident::Ident;
use kubesup_render::package::shebang::shebang;
use kubesup_render::package::{BasePackage, CommandLine, LocalLayers, Package, PackageMetadata};
use kubesup_settings::Hook;
use kubesup_settings::path;
pub use mounts::Mounts;

/// The maximum directory depth under `config/`.
///
/// The limit stops endless recursion through symbolic links.
const MAX_DEPTH: usize = 32;

/// A package and the warnings from reading its directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Read {
    /// The package. The settings later fill in its name, version and user.
    pub package: Package,
    /// The problems that did not prevent reading.
    pub warnings: Vec<DirectoryWarning>,
}

/// The directory of a package.
#[derive(Debug, Clone)]
pub struct Directory {
    /// The path in `file_system`.
    pub path: PathBuf,
    /// The file system that contains the directory.
    pub file_system: FileSystem,
}

impl Directory {
    /// Returns a directory on this machine.
    pub fn local(path: impl Into<PathBuf>) -> Directory {
        Directory {
            path: path.into(),
            file_system: FileSystem::Local,
        }
    }

    /// Reads the package. Returns all errors together.
    pub fn read(&self) -> Result<Read, Vec<DirectoryError>> {
        let Directory { path, file_system } = self;
        file_system.directory(path).map_err(|error| vec![error])?;
        let (facts, mut errors) = metafiles::read(file_system, path);
        if let FileSystem::Mounted(mounts) = file_system {
            errors.extend(mounts.errors());
        }
        let mut package = Package {
            metadata: PackageMetadata {
                path: path.display().to_string(),
                ..facts
            },
            ..Package::default()
        };
        if !package.metadata.installed {
            package.metadata.origin = "kubesup".into();
            package.metadata.version = "0.0.0".into();
            package.metadata.release = "0".repeat(14);
        }
        let mut reader = Reader {
            file_system,
            package,
            warnings: Vec::new(),
            errors,
        };
        let outcome = reader.plan(path);
        reader.ok_or_record(outcome);
        if reader.errors.is_empty() {
            Ok(Read {
                package: reader.package,
                warnings: reader.warnings,
            })
        } else {
            Err(reader.errors)
        }
    }
}

/// Applies the local layers to the package once, without watching. `name` is the service name, and `pod` determines the
/// variables that are secret.
pub fn apply_local_layers(
    base: &BasePackage,
    name: &str,
    environment: BTreeMap<String, String>,
    pod: Option<&kubesup_state::LocalPod>,
    user_toml: &Path,
) -> BasePackage {
    let mut layers = LocalLayers::new(environment);
    layers.container = pod.map_or_default(|pod| pod.container.clone());
    layers.user = Some(LocalLayers::user_toml(
        user_toml,
        watched_file::read(user_toml),
    ));
    layers.apply(base, name)
}

/// Returns the identifier if `directory` holds an installed package. Ignores errors, which [`Directory::read`] reports.
pub fn installed(directory: &Path) -> Option<Ident> {
    let text = FileSystem::Local.text(&directory.join("IDENT")).ok()?.text;
    Ident::parse(text.trim()).ok()
}

/// Returns the command for a top-level `run` file. Habitat's build writes that script without execute permission, so
/// the command names its interpreter.
fn run_command(run: PathBuf, script: &str) -> CommandLine {
    match shebang(script) {
        Ok(line) => CommandLine {
            program: line.interpreter.into(),
            args: line
                .argument
                .into_iter()
                .map(Into::into)
                .chain([run.into()])
                .collect(),
        },
        Err(_) => CommandLine {
            program: run.into(),
            args: Vec::new(),
        },
    }
}

/// A directory of config file templates.
#[derive(Debug, Clone, Copy)]
enum Tree {
    Config,
    Install,
}

struct Reader<'a> {
    file_system: &'a FileSystem,
    package: Package,
    warnings: Vec<DirectoryWarning>,
    errors: Vec<DirectoryError>,
}

impl Reader<'_> {
    fn plan(&mut self, directory: &Path) -> Result<(), DirectoryError> {
        let top = self.file_system.directory(directory)?;
        let mut found = false;
        if let Some(path) = self
            .file_system
            .existing(directory.join("default.toml"), &mut self.errors)
        {
            found = true;
            let source = self.file_system.text(&path);
            self.package.default_toml = self.ok_or_record(source);
        }
        if let Some(path) = self
            .file_system
            .existing(directory.join("hooks"), &mut self.errors)
        {
            found = true;
            let outcome = self.hooks(&path);
            self.ok_or_record(outcome);
        }
        if let Some(path) = self
            .file_system
            .existing(directory.join("config"), &mut self.errors)
        {
            found = true;
            let outcome = self.config(Tree::Config, &path, "", &mut vec![top]);
            self.ok_or_record(outcome);
        }
        if let Some(path) = self
            .file_system
            .existing(directory.join("config_install"), &mut self.errors)
        {
            let outcome = self.config(Tree::Install, &path, "", &mut vec![top]);
            self.ok_or_record(outcome);
        }
        let run = directory.join("run");
        if self.package.metadata.installed
            && !self.package.hooks.contains_key(&Hook::Run)
            && let Ok(FileType::File { .. }) = self.file_system.file_type(&run)
        {
            found = true;
            // As in Habitat, a top-level `run` file is the program if the package has no `run` hook.
            let script = self.file_system.text(&run).map(|source| source.text);
            self.package.command = Some(run_command(run, &script.unwrap_or_default()));
        }
        if !found {
            self.warnings.push(DirectoryWarning {
                path: directory.to_owned(),
                kind: WarningKind::Empty,
            });
        }
        Ok(())
    }

    fn hooks(&mut self, directory: &Path) -> Result<(), DirectoryError> {
        self.file_system.directory(directory)?;
        for (name, path) in self.file_system.entries(directory, &mut self.errors)? {
            match Hook::named(&name) {
                Some(Hook::Install) => {
                    let source = self.file_system.text(&path);
                    self.package.install = self.ok_or_record(source);
                }
                Some(hook) => {
                    let source = self.file_system.text(&path);
                    if let Some(source) = self.ok_or_record(source) {
                        self.package.hooks.insert(hook, source);
                    }
                }
                // kubesup never uninstalls a package.
                None if name == "uninstall" => {}
                // Ignore hidden files such as `.gitkeep`.
                None if name.starts_with('.') => {}
                None => self.warnings.push(DirectoryWarning {
                    path,
                    kind: WarningKind::UnknownHook { name },
                }),
            }
        }
        Ok(())
    }

    /// Reads `directory`. `prefix` is its path under `config/`, empty or with a trailing slash. `ancestors` identifies
    /// its parent directories.
    fn config(
        &mut self,
        tree: Tree,
        directory: &Path,
        prefix: &str,
        ancestors: &mut Vec<Option<FileId>>,
    ) -> Result<(), DirectoryError> {
        let id = self.file_system.directory(directory)?;
        let path = || directory.to_path_buf();
        if id.is_some() && ancestors.contains(&id) {
            return Err(DirectoryError::Cycle { path: path() });
        }
        if ancestors.len() > MAX_DEPTH {
            return Err(DirectoryError::TooDeep {
                path: path(),
                max: MAX_DEPTH,
            });
        }
        ancestors.push(id);
        for (name, path) in self.file_system.entries(directory, &mut self.errors)? {
            let relative = format!("{prefix}{name}");
            let outcome = self.config_entry(tree, &relative, path, ancestors);
            self.ok_or_record(outcome);
        }
        ancestors.pop();
        Ok(())
    }

    fn config_entry(
        &mut self,
        tree: Tree,
        relative: &str,
        path: PathBuf,
        ancestors: &mut Vec<Option<FileId>>,
    ) -> Result<(), DirectoryError> {
        if let Err(problem) = path::check(relative) {
            return Err(DirectoryError::Path { path, problem });
        }
        if let FileType::Directory(_) = self.file_system.file_type(&path)? {
            return self.config(tree, &path, &format!("{relative}/"), ancestors);
        }
        let files = match tree {
            Tree::Config => &mut self.package.config,
            Tree::Install => &mut self.package.config_install,
        };
        match self.file_system.text(&path) {
            // Only warn, so that a binary file such as an image or a keystore does not block other edits.
            Err(DirectoryError::InvalidUtf8 { path, valid_up_to }) => {
                self.warnings.push(DirectoryWarning {
                    path,
                    kind: WarningKind::InvalidUtf8 { valid_up_to },
                });
            }
            read => drop(files.insert(relative.to_owned(), read?)),
        }
        Ok(())
    }

    /// Returns the value, or records the error.
    fn ok_or_record<T>(&mut self, outcome: Result<T, DirectoryError>) -> Option<T> {
        match outcome {
            Ok(value) => Some(value),
            Err(error) => {
                self.errors.push(error);
                None
            }
        }
    }
}

#[cfg(test)]
mod tests;
