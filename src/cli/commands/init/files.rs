//! Reads the user's configuration files and directories.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Component, Path, PathBuf};

use kubesup_manifests::generator::Defect;
use kubesup_recipes::Recipe;
use kubesup_render::template::escape;
use kubesup_settings::Link;
use kubesup_settings::ignored_files::is_ignored_file;
use kubesup_settings::names::is_word;
use kubesup_settings::path_key::{self, EncodeError};
use kubesup_settings::paths::{LIVE_VOLUMES, PRIVATE_TOKEN, SERVICES};
use walkdir::WalkDir;

use super::config_maps::{self, SizeError, Sizes};
use crate::commands::setup::paths::SYSTEM_DIRECTORIES;

/// The API server's limit for the key of a ConfigMap, in bytes.
const MAX_KEY_BYTES: usize = 253;

/// The directories in the container that belong to kubesup.
const RESERVED: [&str; 3] = ["/kubesup", LIVE_VOLUMES, PRIVATE_TOKEN];

/// The way in which an edit of a file reaches the Pods.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Delivery {
    /// `--file`: the running Pods watch the file, and reload the program.
    Live,
    /// `--template`: the file is part of the package, so an edit is a rolling update.
    Template,
}

impl Delivery {
    /// Returns the flag that selects this delivery.
    pub(super) fn flag(self) -> &'static str {
        match self {
            Delivery::Live => "--file",
            Delivery::Template => "--template",
        }
    }

    /// Returns the directory of such files, both in the project and in the Pod's service directory.
    pub(super) fn directory(self) -> &'static str {
        match self {
            Delivery::Live => "files",
            Delivery::Template => "config",
        }
    }
}

/// A file from `--file` or `--template`.
pub(super) struct ConfigFile {
    pub(super) delivery: Delivery,
    /// The path relative to the working directory, such as `conf.d/site.conf`.
    pub(super) path: String,
    /// The content for the project: the file's own bytes, or a template that renders as those bytes.
    pub(super) content: Vec<u8>,
    /// The absolute path at which the image expects the file.
    pub(super) destination: Option<String>,
    /// Whether a [`LiveDirectory`] provides the file at its destination.
    pub(super) is_in_live_directory: bool,
}

/// A directory from `--file`. A volume replaces the image's directory, and kubesup keeps the current files in it.
pub(super) struct LiveDirectory {
    /// The path relative to the working directory, such as `conf.d`.
    pub(super) path: String,
    /// The absolute path at which the program reads the directory.
    pub(super) destination: String,
}

impl LiveDirectory {
    /// Returns whether the directory is, or hides, a path in the container.
    pub(super) fn covers(&self, path: &str) -> bool {
        Path::new(path).starts_with(&self.destination)
    }
}

/// The content of `--file` and `--template`.
#[derive(Default)]
pub(super) struct Inputs {
    /// All files, including those in the directories.
    pub(super) files: Vec<ConfigFile>,
    pub(super) directories: Vec<LiveDirectory>,
}

impl ConfigFile {
    /// Returns a script of a recipe.
    pub(super) fn script(delivery: Delivery, name: &str, text: &str) -> ConfigFile {
        let content = match delivery {
            Delivery::Live => text.into(),
            Delivery::Template => escape(text).into_bytes(),
        };
        ConfigFile {
            delivery,
            path: name.to_owned(),
            content,
            destination: None,
            is_in_live_directory: false,
        }
    }

    /// Returns the path in the project, such as `files/conf.d/site.conf`.
    pub(super) fn project_path(&self) -> String {
        format!("{}/{}", self.delivery.directory(), self.path)
    }

    /// Returns the path to which kubesup writes the file in a Pod of this project.
    pub(super) fn written_path(&self, project: &str) -> String {
        format!("{SERVICES}{project}/{}", self.project_path())
    }
}

/// The reason why the project cannot have a file.
#[derive(Debug, thiserror::Error)]
pub(super) enum FileError {
    #[error("{0}; pass the path of a readable file, or pass a directory to --file")]
    Read(#[from] io::Error),
    #[error(
        "it is outside the working directory, so the project cannot preserve its path; run kubesup init in a \
         directory that contains all files, and pass their relative paths"
    )]
    Outside,
    #[error(
        "expected names of letters, digits, '-', '_' and '.' that are not those of temporary files; rename the file or \
         its directory, or write FILE=PATH to add a path"
    )]
    Name,
    #[error("it is given twice; pass each file once")]
    Duplicate,
    #[error(
        "expected FILE=PATH with the absolute path of a file outside /kubesup, without a comma, as in \
         app.conf=/etc/app/app.conf"
    )]
    Destination,
    #[error(
        "its PATH overlaps that of another file or directory; give each file its own path, including the file's name, \
         or move the file into the directory"
    )]
    Overlap,
    #[error("it is not UTF-8 text, so it cannot be a template; pass it with --file instead")]
    Binary,
    #[error("{0}")]
    Content(Defect),
    #[error(transparent)]
    Key(#[from] EncodeError),
    #[error(transparent)]
    Size(#[from] SizeError),
    #[error(
        "cannot determine where the directory belongs; write DIRECTORY=PATH with the path at which the program reads \
         it, as in conf.d=/etc/app/conf.d"
    )]
    UnknownPlace,
    #[error(
        "the directory would hide the image's {0}, which the container needs; pass each of its files instead"
    )]
    SystemDirectory(String),
    #[error(
        "the working directory would contain the project itself; move the files to a subdirectory"
    )]
    WorkingDirectory,
    #[error("it is not a regular file; remove it")]
    Special,
    #[error("{path}: {source}")]
    InDirectory {
        path: String,
        source: Box<FileError>,
    },
}

/// The valid inputs so far, with the names and the space that they have taken.
#[derive(Default)]
struct Reader {
    inputs: Inputs,
    paths: BTreeSet<String>,
    /// No destination is inside another.
    destinations: BTreeSet<PathBuf>,
    sizes: Sizes,
}

/// Reads each `FILE[=PATH]` of `--file` and `--template`, or returns a message for each invalid one. The recipe provides
/// the `PATH` of a directory.
pub(super) fn read(
    live: &[String],
    templates: &[String],
    recipe: Option<&Recipe>,
) -> Result<Inputs, Vec<String>> {
    let (mut reader, mut problems) = (Reader::default(), Vec::new());
    for (delivery, arguments) in [(Delivery::Live, live), (Delivery::Template, templates)] {
        for argument in arguments {
            let (source, destination) = match argument.split_once('=') {
                Some((source, path)) => (Path::new(source), Some(path)),
                None => (Path::new(argument), None),
            };
            let result = if delivery == Delivery::Live && source.is_dir() {
                reader.add_directory(source, destination, recipe)
            } else {
                reader.add_file(delivery, source, destination)
            };
            if let Err(error) = result {
                let flag = delivery.flag();
                problems.push(format!("cannot use {flag} {argument}: {error}"));
            }
        }
    }
    if problems.is_empty() {
        Ok(reader.inputs)
    } else {
        Err(problems)
    }
}

impl Reader {
    fn add_file(
        &mut self,
        delivery: Delivery,
        source: &Path,
        destination: Option<&str>,
    ) -> Result<(), FileError> {
        let destination = destination.map(|it| parse_destination(it, &self.destinations));
        let destination = destination.transpose()?;
        let file = self.read_file(delivery, source)?;
        self.destinations
            .extend(destination.iter().map(PathBuf::from));
        self.inputs.files.push(ConfigFile {
            destination,
            ..file
        });
        Ok(())
    }

    fn add_directory(
        &mut self,
        source: &Path,
        destination: Option<&str>,
        recipe: Option<&Recipe>,
    ) -> Result<(), FileError> {
        let path = relative_path(source)?;
        if path.is_empty() {
            return Err(FileError::WorkingDirectory);
        }
        let destination = destination.or_else(|| known_directory(recipe?, &path));
        let destination = destination.ok_or(FileError::UnknownPlace)?;
        let destination = destination.trim_end_matches('/');
        if SYSTEM_DIRECTORIES.contains(&destination) {
            return Err(FileError::SystemDirectory(destination.to_owned()));
        }
        let destination = parse_destination(destination, &self.destinations)?;
        self.destinations.insert(PathBuf::from(&destination));

        // The key of each file starts with the directory's path.
        path_key::encode(&format!("{path}/file"))?;
        let entries = WalkDir::new(&path).min_depth(1).follow_links(true);
        let entries = entries.sort_by_file_name().into_iter();
        for entry in entries.filter_entry(|it| !is_skipped(&it.file_name().to_string_lossy())) {
            let entry = match entry {
                Ok(entry) => entry,
                // The lock file of Emacs is a dangling link.
                Err(error)
                    if error
                        .path()
                        .and_then(Path::file_name)
                        .is_some_and(|it| is_skipped(&it.to_string_lossy())) =>
                {
                    continue;
                }
                Err(error) => return Err(io::Error::other(error).into()),
            };
            let file = match entry.file_type() {
                kind if kind.is_dir() => continue,
                kind if kind.is_file() => self.read_file(Delivery::Live, entry.path()),
                _ => Err(FileError::Special),
            };
            let file = file.map_err(|error| FileError::InDirectory {
                path: entry.path().display().to_string(),
                source: Box::new(error),
            })?;
            self.inputs.files.push(ConfigFile {
                destination: Some(file.path.replacen(&path, &destination, 1)),
                is_in_live_directory: true,
                ..file
            });
        }
        self.inputs
            .directories
            .push(LiveDirectory { path, destination });
        Ok(())
    }

    /// Returns a file without a destination.
    fn read_file(&mut self, delivery: Delivery, source: &Path) -> Result<ConfigFile, FileError> {
        let path = relative_path(source)?;
        if self.paths.contains(&path) {
            return Err(FileError::Duplicate);
        }
        if delivery == Delivery::Live {
            path_key::encode(&path)?;
        }
        let mut bytes = Vec::new();
        let mut reader = File::open(source)?.take(config_maps::MAX_BYTES as u64);
        if reader.read_to_end(&mut bytes)? == config_maps::MAX_BYTES {
            return Err(SizeError::Bytes(delivery).into());
        }
        let content = match delivery {
            Delivery::Live => bytes,
            Delivery::Template => {
                escape(str::from_utf8(&bytes).map_err(|_| FileError::Binary)?).into_bytes()
            }
        };
        if let Some(defect) = Defect::find(&content) {
            return Err(FileError::Content(defect));
        }
        let file = ConfigFile {
            delivery,
            path,
            content,
            destination: None,
            is_in_live_directory: false,
        };
        self.sizes.add(&file)?;
        self.paths.insert(file.path.clone());
        Ok(file)
    }
}

/// Returns whether an entry of a directory belongs to an editor or to Git.
fn is_skipped(name: &str) -> bool {
    is_ignored_file(name) || name == ".git"
}

/// Returns the recipe's directory that has the same name as the user's.
fn known_directory<'a>(recipe: &'a Recipe, path: &str) -> Option<&'a str> {
    let end = format!("/{}/", path.rsplit('/').next()?);
    let mut targets = recipe.files.entries().map(|(_, target)| target);
    targets.find(|target| target.ends_with(&end))
}

/// Sets the destination of each file for which `paths` has one, and returns a message for each that is taken.
pub(super) fn set_destinations(
    Inputs { files, directories }: &mut Inputs,
    paths: impl Iterator<Item = Option<String>>,
) -> Vec<String> {
    let given = files.iter().filter_map(|file| file.destination.as_ref());
    let given = given.chain(directories.iter().map(|it| &it.destination));
    let mut taken: BTreeSet<_> = given.map(PathBuf::from).collect();
    let mut problems = Vec::new();
    for (file, path) in files.iter_mut().zip(paths) {
        let Some(path) = path else { continue };
        if let Err(error) = parse_destination(&path, &taken) {
            let (flag, name) = (file.delivery.flag(), &file.path);
            problems.push(format!(
                "cannot use {flag} {name} at the recipe's path {path}: {error}"
            ));
        }
        taken.insert(PathBuf::from(&path));
        file.destination = Some(path);
    }
    problems
}

fn parse_destination(text: &str, taken: &BTreeSet<PathBuf>) -> Result<String, FileError> {
    let path = Path::new(text);
    match Link::parse(&format!("file={text}")).as_deref() {
        Ok([link]) if link.path == path && !RESERVED.iter().any(|it| path.starts_with(it)) => {}
        _ => return Err(FileError::Destination),
    }
    // The paths under a directory sort directly after it.
    let next = taken.range(path.to_owned()..).next();
    if path.ancestors().any(|it| taken.contains(it)) || next.is_some_and(|it| it.starts_with(path))
    {
        return Err(FileError::Overlap);
    }
    Ok(text.to_owned())
}

/// Returns a path relative to the working directory, in which each name is valid as the key of a ConfigMap.
pub(super) fn relative_path(source: &Path) -> Result<String, FileError> {
    let absolute = std::path::absolute(source)?;
    let relative = absolute
        .strip_prefix(std::env::current_dir()?)
        .map_err(|_| FileError::Outside)?;
    let is_key_byte = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let mut names = Vec::new();
    for component in relative.components() {
        let Component::Normal(name) = component else {
            return Err(FileError::Outside);
        };
        let name = name.to_string_lossy();
        if !is_word(&name, MAX_KEY_BYTES, is_key_byte, b"")
            || name.starts_with("..")
            || is_ignored_file(&name)
        {
            return Err(FileError::Name);
        }
        names.push(name);
    }
    Ok(names.join("/"))
}
