//! Turns the user's files into templates that fit in a ConfigMap.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read as _;
use std::path::{Component, Path};

use kubesup_render::template::escape;
use kubesup_settings::Link;
use kubesup_settings::ignored_files::is_ignored_file;
use kubesup_settings::names::is_word;
use kubesup_settings::paths::SERVICES;
use serde::Serialize;
use serde_json::json;

/// The maximum size of the templates of one directory as JSON, in bytes.
///
/// `kubectl apply` copies a ConfigMap into its annotations, which the API server limits to 256 KiB.
const MAX_BYTES: usize = 250 * 1024;

/// The API server's limit for the key of a ConfigMap, in bytes.
const MAX_KEY_BYTES: usize = 253;

/// The maximum length of a volume's name before its number. The API server allows 63 bytes in total.
const MAX_VOLUME_BYTES: usize = 50;

/// A file from `--template`.
pub(super) struct Template {
    /// The path relative to the working directory, and to `config/`.
    pub(super) path: String,
    /// A template that renders as the file's content.
    pub(super) text: String,
    /// The absolute path at which the image expects the file.
    pub(super) destination: Option<String>,
}

impl Template {
    /// Returns the path of the rendered file in a Pod of this project.
    pub(super) fn rendered_path(&self, project: &str) -> String {
        format!("{SERVICES}{project}/config/{}", self.path)
    }

    /// Returns the path of the file's directory in the project, such as `config/conf.d`.
    fn directory(&self) -> String {
        match self.path.rsplit_once('/') {
            Some((parent, _)) => format!("config/{parent}"),
            None => "config".to_owned(),
        }
    }

    /// Returns the size as JSON from kubectl, which uses six bytes for each of `<`, `>` and `&`.
    fn size(&self) -> usize {
        json!([self.path, self.text]).to_string().len()
            + 5 * self.text.matches(['<', '>', '&']).count()
    }
}

/// The reason why a file cannot be a template.
#[derive(Debug, thiserror::Error)]
pub(super) enum TemplateError {
    #[error(
        "{0}; pass the path of a readable file, and repeat --template for each file of a directory"
    )]
    Read(#[from] std::io::Error),
    #[error(
        "it is outside the working directory, so config/ cannot preserve its path; run kubesup init in a directory \
         that contains all templates, and pass their relative paths"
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
        "expected FILE=PATH with the absolute path of a file outside /kubesup, as in app.conf=/etc/app/app.conf"
    )]
    Destination,
    #[error(
        "its PATH overlaps that of another template; give each file its own path, including the file's name"
    )]
    Overlap,
    #[error(
        "it is not UTF-8 text; omit it, and provide it later with the annotation kubesup.dev/files"
    )]
    Binary,
    #[error(
        "as JSON, the templates in its directory exceed kubectl apply's limit of {MAX_BYTES} bytes; put large files in the image"
    )]
    TooLarge,
}

/// Reads the file of each `FILE[=PATH]`, or returns a message for each invalid file.
pub(super) fn read(arguments: &[String]) -> Result<Vec<Template>, Vec<String>> {
    let (mut templates, mut problems) = (Vec::new(), Vec::new());
    for argument in arguments {
        match read_one(argument, &templates) {
            Ok(template) => templates.push(template),
            Err(error) => problems.push(format!("cannot use template {argument}: {error}")),
        }
    }
    if problems.is_empty() {
        Ok(templates)
    } else {
        Err(problems)
    }
}

fn read_one(argument: &str, earlier: &[Template]) -> Result<Template, TemplateError> {
    let (source, destination) = match argument.split_once('=') {
        Some((source, path)) => (source, Some(parse_destination(path, earlier)?)),
        None => (argument, None),
    };
    let path = relative_path(source.as_ref())?;
    if earlier.iter().any(|other| other.path == path) {
        return Err(TemplateError::Duplicate);
    }
    let mut bytes = Vec::new();
    if File::open(source)?
        .take(MAX_BYTES as u64)
        .read_to_end(&mut bytes)?
        == MAX_BYTES
    {
        return Err(TemplateError::TooLarge);
    }
    let template = Template {
        path,
        destination,
        text: escape(str::from_utf8(&bytes).map_err(|_| TemplateError::Binary)?),
    };
    let siblings = earlier
        .iter()
        .filter(|other| other.directory() == template.directory());
    if template.size() + siblings.map(Template::size).sum::<usize>() > MAX_BYTES {
        return Err(TemplateError::TooLarge);
    }
    Ok(template)
}

fn parse_destination(text: &str, earlier: &[Template]) -> Result<String, TemplateError> {
    let path = Path::new(text);
    match Link::parse(&format!("file={text}")).as_deref() {
        Ok([link]) if link.path == path && !path.starts_with("/kubesup") => {}
        _ => return Err(TemplateError::Destination),
    }
    let mut others = earlier
        .iter()
        .filter_map(|other| other.destination.as_ref());
    if others.any(|other| path.starts_with(other) || Path::new(other).starts_with(path)) {
        return Err(TemplateError::Overlap);
    }
    Ok(text.to_owned())
}

/// Returns a path relative to the working directory, in which each name is valid as the key of a ConfigMap.
pub(super) fn relative_path(source: &Path) -> Result<String, TemplateError> {
    let absolute = std::path::absolute(source)?;
    let relative = absolute
        .strip_prefix(std::env::current_dir()?)
        .map_err(|_| TemplateError::Outside)?;
    let is_key_byte = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let mut names = Vec::new();
    for component in relative.components() {
        let Component::Normal(name) = component else {
            return Err(TemplateError::Outside);
        };
        let name = name.to_string_lossy();
        if !is_word(&name, MAX_KEY_BYTES, is_key_byte, b"")
            || name.starts_with("..")
            || is_ignored_file(&name)
        {
            return Err(TemplateError::Name);
        }
        names.push(name);
    }
    Ok(names.join("/"))
}

/// A directory of templates. It needs its own ConfigMap, because a key cannot contain a slash.
#[derive(Serialize)]
pub(super) struct Directory {
    /// The path in the project, such as `config/conf.d`.
    path: String,
    /// The name of the volume and the end of the ConfigMap's name, such as `config-conf-d`.
    volume: String,
    /// The paths of the files in the project.
    files: Vec<String>,
}

/// Returns `config`, and each of its subdirectories that has a template.
pub(super) fn directories(templates: &[Template]) -> Vec<Directory> {
    let mut files = BTreeMap::from([("config".to_owned(), Vec::new())]);
    for template in templates {
        let siblings = files.entry(template.directory()).or_default();
        siblings.push(format!("config/{}", template.path));
    }
    let mut directories: Vec<Directory> = Vec::new();
    for (path, files) in files {
        let mut volume = path
            .to_ascii_lowercase()
            .replace(|c: char| !c.is_ascii_alphanumeric(), "-");
        volume.truncate(MAX_VOLUME_BYTES);
        while volume.ends_with('-') || directories.iter().any(|other| other.volume == volume) {
            volume += &directories.len().to_string();
        }
        directories.push(Directory {
            path,
            volume,
            files,
        });
    }
    directories
}
