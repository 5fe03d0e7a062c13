//! Decides how the program finds each rendered file: through a link at a fixed path, or through its command.

use std::collections::BTreeSet;
use std::path::Path;

use kubesup_settings::command;

use super::container::{Container, User};
use super::templates::{Template, relative_path};
use super::{Warning, shell_line};

/// The directories that an image needs, and to which only root can write.
const SYSTEM_DIRECTORIES: [&str; 5] = ["/", "/bin", "/etc", "/lib", "/usr"];

/// A user other than root needs a link in one of the [`SYSTEM_DIRECTORIES`].
#[derive(Debug, thiserror::Error)]
#[error(
    "cannot link {0}: without root, the link needs an emptyDir at {directory}, which would hide \
     system files; name the path in the command after --, or pass --user 0 if the image can start as root",
    directory = parent(.0)
)]
pub(super) struct PlacementError(String);

/// The paths of the templates in the container.
#[derive(Default)]
pub(super) struct Placement<'a> {
    /// Each template, and the path at which the program reads it.
    paths: Vec<(&'a Template, String)>,
    /// The items of the `link` setting.
    pub(super) links: Vec<String>,
    /// The directories that need an `emptyDir`, so that a user other than root can create the links.
    pub(super) mounts: BTreeSet<&'a str>,
}

impl<'a> Placement<'a> {
    pub(super) fn new(
        templates: &'a [Template],
        container: &Container,
        project: &str,
        warnings: &mut Vec<Warning>,
    ) -> Result<Self, PlacementError> {
        let command = &container.command;
        let is_named = |template: &Template| {
            let mut words = command.iter().enumerate();
            words.any(|(index, word)| flag_before(template, index, word).is_some())
        };
        let unnamed = templates.iter().filter(|template| !is_named(template));
        let included: Vec<_> = unnamed
            .filter_map(|other| other.destination.as_deref())
            .collect();

        let mut placement = Placement::default();
        for template in templates {
            let rendered = template.rendered_path(project);
            let Some(destination) = &template.destination else {
                let mut texts = command
                    .iter()
                    .chain(templates.iter().map(|other| &other.text));
                if !is_named(template) && !texts.any(|text| text.contains(&rendered)) {
                    let (file, rendered) = (template.path.clone(), rendered.clone());
                    warnings.push(Warning::UnusedTemplate { file, rendered });
                }
                placement.paths.push((template, rendered));
                continue;
            };
            if container.user != User::Root {
                let directory = parent(destination);
                let is_inside = |path: &str| Path::new(path).starts_with(directory);
                let is_system = SYSTEM_DIRECTORIES.contains(&directory);
                let can_hide = !is_system && !program_paths(container, templates).any(is_inside);
                // A file must stay in its directory to include another template by a relative path.
                let must_stay = can_hide && included.iter().any(|path| is_inside(path));
                if is_named(template) && !must_stay {
                    warnings.push(Warning::ReplacedPath {
                        path: destination.clone(),
                        rendered: rendered.clone(),
                    });
                    placement.paths.push((template, rendered));
                    continue;
                }
                if is_system {
                    return Err(PlacementError(destination.clone()));
                }
                if !can_hide {
                    warnings.push(Warning::NeedsWriteAccess(destination.clone()));
                } else if placement.mounts.insert(directory) {
                    warnings.push(Warning::HiddenDirectory(directory.to_owned()));
                }
            }
            placement
                .links
                .push(format!("config/{}={destination}", template.path));
            placement.paths.push((template, destination.clone()));
        }
        Ok(placement)
    }

    /// Makes each word that names a template refer to the path at which the program reads it.
    pub(super) fn redirect(&self, command: &[String]) -> Vec<String> {
        let words = command.iter().enumerate().map(|(index, word)| {
            let redirected = self.paths.iter().find_map(|(template, path)| {
                flag_before(template, index, word).map(|flag| format!("{flag}{path}"))
            });
            redirected.unwrap_or_else(|| word.clone())
        });
        words.collect()
    }

    /// Redirects the command that follows `prefix` in the value of a setting. Returns any other value unchanged.
    pub(super) fn redirect_setting(&self, value: &str, prefix: &str) -> String {
        match value.strip_prefix(prefix).map(command::parse) {
            Some(Ok(words)) if self.redirect(&words) != words => {
                format!("{prefix}{}", shell_line(&self.redirect(&words)))
            }
            _ => value.to_owned(),
        }
    }

    /// Returns a rendered file that the command names, if the check names none. Such a check reads the image's file.
    pub(super) fn unchecked(&self, command: &[String], check: &str) -> Option<&str> {
        let (command, check) = (self.redirect(command), self.redirect_setting(check, ""));
        if self.paths.iter().any(|(_, path)| check.contains(path)) {
            return None;
        }
        let (_, path) = self.paths.iter().find(|(template, path)| {
            template.destination.as_ref() != Some(path)
                && command.iter().any(|word| word.contains(path))
        })?;
        Some(path)
    }
}

/// Returns the paths at which the program can have its own files: the working directory, and each word of the command
/// that does not lead to a template.
fn program_paths<'a>(
    container: &'a Container,
    templates: &[Template],
) -> impl Iterator<Item = &'a str> {
    let words = container.command.iter().filter(|word| {
        let mut destinations = templates.iter().flat_map(|template| &template.destination);
        !destinations.any(|path| Path::new(path).starts_with(word))
    });
    words
        .chain(&container.working_directory)
        .map(String::as_str)
}

/// Returns the text before the path, if a word of a command is the template's `FILE` or `PATH` with an optional `FLAG=`.
fn flag_before<'a>(template: &Template, index: usize, word: &'a str) -> Option<&'a str> {
    // This is a program in PATH, even if its configuration file has the same name.
    if index == 0 && !word.contains('/') {
        return None;
    }
    let (flag, value) = word.split_at(word.rfind('=').map_or(0, |at| at + 1));
    let is_file = relative_path(value.as_ref()).is_ok_and(|path| path == template.path);
    (is_file || template.destination.as_deref() == Some(value)).then_some(flag)
}

/// Returns the directory of an absolute path.
pub(super) fn parent(path: &str) -> &str {
    Path::new(path)
        .parent()
        .and_then(Path::to_str)
        .unwrap_or("/")
}
