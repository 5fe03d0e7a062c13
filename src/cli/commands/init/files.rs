//! Reads the user's configuration files, and assigns them to ConfigMaps.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Read as _;
use std::path::{Component, Path, PathBuf};

use kubesup_check::size;
use kubesup_manifests::generator::Defect;
use kubesup_render::template::escape;
use kubesup_settings::Link;
use kubesup_settings::ignored_files::is_ignored_file;
use kubesup_settings::names::is_word;
use kubesup_settings::paths::SERVICES;
use serde::Serialize;

/// The maximum size of the files of one directory as JSON, in bytes.
///
/// `kubectl apply` copies a ConfigMap into its annotations, which the API server limits to 256 KiB.
const MAX_BYTES: usize = 250 * 1024;

/// The API server's limit for the key of a ConfigMap, in bytes.
const MAX_KEY_BYTES: usize = 253;

/// The maximum length of a volume's name before its number. The API server allows 63 bytes in total.
const MAX_VOLUME_BYTES: usize = 50;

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
    fn directory(self) -> &'static str {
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

    /// Returns the path of the file's directory in the project, such as `config/conf.d`.
    fn directory(&self) -> String {
        match self.path.rsplit_once('/') {
            Some((parent, _)) => format!("{}/{parent}", self.delivery.directory()),
            None => self.delivery.directory().to_owned(),
        }
    }

    /// Returns the size as JSON from kubectl, in bytes.
    fn size(&self) -> usize {
        size::entry_bytes(&self.path, &self.content)
    }
}

/// The reason why the project cannot have a file.
#[derive(Debug, thiserror::Error)]
pub(super) enum FileError {
    #[error(
        "{0}; pass the path of a readable file, and repeat the flag for each file of a directory"
    )]
    Read(#[from] std::io::Error),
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
        "its PATH overlaps that of another file; give each file its own path, including the file's name"
    )]
    Overlap,
    #[error("it is not UTF-8 text, so it cannot be a template; pass it with --file instead")]
    Binary,
    #[error("{0}")]
    Content(Defect),
    #[error(
        "as JSON, the files in its directory exceed kubectl apply's limit of {MAX_BYTES} bytes; remove their comments, \
         as with grep -v '^ *#' FILE, or move some files to a subdirectory, or put large files in the image"
    )]
    TooLarge,
}

/// The names and the space that the valid files have taken.
#[derive(Default)]
struct Taken {
    paths: BTreeSet<String>,
    /// No destination is inside another.
    destinations: BTreeSet<PathBuf>,
    /// The size of the files as JSON, by directory.
    bytes: BTreeMap<String, usize>,
}

/// Reads each `FILE[=PATH]` of `--file` and `--template`, or returns a message for each invalid file.
pub(super) fn read(live: &[String], templates: &[String]) -> Result<Vec<ConfigFile>, Vec<String>> {
    let (mut files, mut problems) = (Vec::new(), Vec::new());
    let mut taken = Taken::default();
    for (delivery, arguments) in [(Delivery::Live, live), (Delivery::Template, templates)] {
        for argument in arguments {
            match read_one(delivery, argument, &mut taken) {
                Ok(file) => files.push(file),
                Err(error) => {
                    problems.push(format!(
                        "cannot use {} {argument}: {error}",
                        delivery.flag()
                    ));
                }
            }
        }
    }
    if problems.is_empty() {
        Ok(files)
    } else {
        Err(problems)
    }
}

fn read_one(
    delivery: Delivery,
    argument: &str,
    taken: &mut Taken,
) -> Result<ConfigFile, FileError> {
    let (source, destination) = match argument.split_once('=') {
        Some((source, path)) => (source, Some(parse_destination(path, &taken.destinations)?)),
        None => (argument, None),
    };
    let path = relative_path(source.as_ref())?;
    if taken.paths.contains(&path) {
        return Err(FileError::Duplicate);
    }
    let mut bytes = Vec::new();
    if File::open(source)?
        .take(MAX_BYTES as u64)
        .read_to_end(&mut bytes)?
        == MAX_BYTES
    {
        return Err(FileError::TooLarge);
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
        destination,
    };
    let bytes = taken.bytes.entry(file.directory()).or_default();
    let size = file.size();
    if *bytes + size > MAX_BYTES {
        return Err(FileError::TooLarge);
    }
    *bytes += size;
    taken.paths.insert(file.path.clone());
    taken
        .destinations
        .extend(file.destination.iter().map(PathBuf::from));
    Ok(file)
}

/// Sets the destination of each file for which `paths` has one, and returns a message for each that is taken.
pub(super) fn set_destinations(
    files: &mut [ConfigFile],
    paths: impl Iterator<Item = Option<String>>,
) -> Vec<String> {
    let given = files.iter().filter_map(|file| file.destination.as_ref());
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
        Ok([link]) if link.path == path && !path.starts_with("/kubesup") => {}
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

/// A directory of files. It needs its own ConfigMap, because a key cannot contain a slash.
#[derive(Serialize)]
pub(super) struct Directory {
    /// The path in the project, such as `config/conf.d`.
    path: String,
    /// The path under `files/` or `config/`, such as `conf.d`, or `None` for that directory itself.
    subdirectory: Option<String>,
    /// The end of the ConfigMap's name, and the name of its volume if it has one, such as `config-conf-d`.
    suffix: String,
    /// The paths of the files in the project.
    files: Vec<String>,
}

/// Returns each directory that has a file with this delivery. The result for templates always includes `config`, which
/// the user can fill later.
pub(super) fn directories(all: &[ConfigFile], delivery: Delivery) -> Vec<Directory> {
    let mut files: BTreeMap<String, Vec<String>> = BTreeMap::new();
    if delivery == Delivery::Template {
        files.insert(delivery.directory().to_owned(), Vec::new());
    }
    for file in all.iter().filter(|file| file.delivery == delivery) {
        let siblings = files.entry(file.directory()).or_default();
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
            subdirectory: path.split_once('/').map(|(_, rest)| rest.to_owned()),
            path,
            suffix,
            files,
        });
    }
    directories
}
