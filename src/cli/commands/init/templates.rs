//! Turns the user's files into templates that fit in a ConfigMap.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use kubesup_render::template::escape;
use kubesup_settings::ignored_files::is_ignored_file;
use kubesup_settings::names::is_word;
use kubesup_settings::paths::SERVICES;
use serde_json::json;

/// The maximum size of all templates as JSON, in bytes.
///
/// `kubectl apply` copies a ConfigMap into its annotations, which the API server limits to 256 KiB.
const MAX_BYTES: usize = 250 * 1024;

/// The API server's limit for the key of a ConfigMap, in bytes.
const MAX_KEY_BYTES: usize = 253;

/// A file from `--template`.
pub(super) struct Template {
    /// The path that the user gave.
    source: PathBuf,
    /// The name in `config/`, and the key in the ConfigMap.
    pub(super) name: String,
    /// A template that renders as the file's content.
    pub(super) text: String,
}

impl Template {
    /// Returns the path of the rendered file in a Pod of this project.
    pub(super) fn rendered_path(&self, project: &str) -> String {
        format!("{SERVICES}{project}/config/{}", self.name)
    }

    /// Returns the size as JSON from kubectl, which uses six bytes for each of `<`, `>` and `&`.
    fn size(&self) -> usize {
        json!([self.name, self.text]).to_string().len()
            + 5 * self.text.matches(['<', '>', '&']).count()
    }
}

/// The reason why a file cannot be a template.
#[derive(Debug, thiserror::Error)]
enum TemplateError {
    #[error("{0}; pass the path of a readable file")]
    Read(#[from] std::io::Error),
    #[error(
        "expected a name of letters, digits, '-', '_' and '.' that is not a temporary file's; rename the file"
    )]
    Name,
    #[error("another template has the same name; rename one of the files")]
    Duplicate,
    #[error(
        "it is not UTF-8 text; omit it, and provide it later with the annotation kubesup.dev/files"
    )]
    Binary,
    #[error(
        "as JSON, the templates exceed kubectl apply's limit of {MAX_BYTES} bytes; put large files in the image"
    )]
    TooLarge,
}

/// Reads all files, or returns a message for each invalid file.
pub(super) fn read(paths: &[PathBuf]) -> Result<Vec<Template>, Vec<String>> {
    let (mut templates, mut problems) = (Vec::new(), Vec::new());
    for path in paths {
        match read_one(path, &templates) {
            Ok(template) => templates.push(template),
            Err(error) => problems.push(format!("cannot use template {}: {error}", path.display())),
        }
    }
    if problems.is_empty() {
        Ok(templates)
    } else {
        Err(problems)
    }
}

fn read_one(path: &Path, earlier: &[Template]) -> Result<Template, TemplateError> {
    let mut bytes = Vec::new();
    if File::open(path)?
        .take(MAX_BYTES as u64)
        .read_to_end(&mut bytes)?
        == MAX_BYTES
    {
        return Err(TemplateError::TooLarge);
    }
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let is_key_byte = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if !is_word(&name, MAX_KEY_BYTES, is_key_byte, b"")
        || name.starts_with("..")
        || is_ignored_file(&name)
    {
        return Err(TemplateError::Name);
    }
    if earlier.iter().any(|other| other.name == name) {
        return Err(TemplateError::Duplicate);
    }
    let template = Template {
        source: path.to_owned(),
        name: name.into_owned(),
        text: escape(str::from_utf8(&bytes).map_err(|_| TemplateError::Binary)?),
    };
    if template.size() + earlier.iter().map(Template::size).sum::<usize>() > MAX_BYTES {
        return Err(TemplateError::TooLarge);
    }
    Ok(template)
}

/// Replaces a template's path or name with the path of the rendered file, in each argument `FILE` or `FLAG=FILE`.
pub(super) fn redirect(command: &[String], templates: &[Template], project: &str) -> Vec<String> {
    let words = command.iter().enumerate().map(|(index, word)| {
        // This is a program in PATH, even if its configuration file has the same name.
        if index == 0 && !word.contains('/') {
            word.clone()
        } else {
            redirect_argument(word, templates, project)
        }
    });
    words.collect()
}

fn redirect_argument(argument: &str, templates: &[Template], project: &str) -> String {
    let (flag, value) = argument.split_at(argument.rfind('=').map_or(0, |at| at + 1));
    let absolute = |path: &Path| std::path::absolute(path).ok();
    let is_named = |template: &&Template| {
        value == template.name || absolute(value.as_ref()) == absolute(&template.source)
    };
    match templates.iter().find(is_named) {
        Some(template) => format!("{flag}{}", template.rendered_path(project)),
        None => argument.to_owned(),
    }
}
