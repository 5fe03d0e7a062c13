//! Decides how the program finds each file: through a link at a fixed path, or through its command.

use std::collections::BTreeSet;
use std::path::Path;

use kubesup_settings::command;
use kubesup_settings::paths::SERVICES;

use super::container::Container;
use super::files::{ConfigFile, relative_path};
use super::{Warning, shell_line};
use crate::commands::setup::paths::{SYSTEM_DIRECTORIES, parent};
use crate::commands::setup::user::User;

/// A user other than root needs a link in one of the [`SYSTEM_DIRECTORIES`].
#[derive(Debug, thiserror::Error)]
#[error(
    "cannot link {0}: only root can write to {directory}, and kubesup does not replace a system directory with a \
     copy; name the path in the command after --, or pass --user 0 if the image can start as root",
    directory = parent(.0)
)]
pub(super) struct PlacementError(String);

/// The paths of the files in the container.
#[derive(Default)]
pub(super) struct Placement<'a> {
    /// Each file, and the path at which the program reads it.
    paths: Vec<(&'a ConfigFile, String)>,
    /// The items of the `link` setting for single files.
    pub(super) links: Vec<String>,
    /// The directories that a writable copy replaces, so that a user other than root can create the links. None of
    /// them is inside another.
    pub(super) copies: BTreeSet<&'a str>,
}

impl<'a> Placement<'a> {
    pub(super) fn new(
        files: &'a [ConfigFile],
        container: &Container,
        project: &str,
        warnings: &mut Vec<Warning>,
    ) -> Result<Self, PlacementError> {
        let mut placement = Placement::default();
        let mut directories = BTreeSet::new();
        for file in files {
            let written = file.written_path(project);
            let Some(destination) = &file.destination else {
                placement.paths.push((file, written));
                continue;
            };
            // The volume of its directory provides the file.
            if file.is_in_live_directory {
                placement.paths.push((file, destination.clone()));
                continue;
            }
            if container.user != User::Root {
                let directory = parent(destination);
                if !SYSTEM_DIRECTORIES.contains(&directory) {
                    directories.insert(Path::new(directory));
                } else if is_named(file, &container.command) {
                    warnings.push(Warning::ReplacedPath {
                        path: destination.clone(),
                        written: written.clone(),
                    });
                    placement.paths.push((file, written));
                    continue;
                } else {
                    return Err(PlacementError(destination.clone()));
                }
            }
            let link = format!("{}={destination}", file.project_path());
            placement.links.push(link);
            placement.paths.push((file, destination.clone()));
        }
        // The copy of a directory includes its subdirectories.
        let is_outermost = |it: &&&Path| !it.ancestors().skip(1).any(|it| directories.contains(it));
        let outermost = directories.iter().filter(is_outermost);
        placement.copies = outermost.filter_map(|it| it.to_str()).collect();
        Ok(placement)
    }

    /// Makes each word that names a file refer to the path at which the program reads it.
    pub(super) fn redirect(&self, command: &[String]) -> Vec<String> {
        let words = command.iter().enumerate().map(|(index, word)| {
            let redirected = self.paths.iter().find_map(|(file, path)| {
                flag_before(file, index, word).map(|flag| format!("{flag}{path}"))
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

    /// Returns a file that the command names, if the check names none. Such a check reads the image's file.
    pub(super) fn unchecked(&self, command: &[String], check: &str) -> Option<&str> {
        let (command, check) = (self.redirect(command), self.redirect_setting(check, ""));
        if self.paths.iter().any(|(_, path)| check.contains(path)) {
            return None;
        }
        let (_, path) = self.paths.iter().find(|(file, path)| {
            file.destination.as_ref() != Some(path)
                && command.iter().any(|word| word.contains(path))
        })?;
        Some(path)
    }
}

/// Returns each file that the program may never read.
///
/// `helpers` has the commands of the checks and the reload. A file that only they name is probably their script, unless
/// the program reads no file at all.
pub(super) fn unused_files<'a>(
    files: &'a [ConfigFile],
    command: &[String],
    helpers: &[Vec<String>],
    project: &str,
) -> Vec<&'a ConfigFile> {
    let is_in_command = |file: &ConfigFile, command: &[String]| {
        let written = file.written_path(project);
        is_named(file, command) || command.iter().any(|word| word.contains(&written))
    };
    let texts: Vec<_> = files
        .iter()
        .map(|file| String::from_utf8_lossy(&file.content))
        .collect();
    let included: BTreeSet<&str> = texts.iter().flat_map(|text| service_paths(text)).collect();
    let is_read = |file: &ConfigFile| {
        let written = file.written_path(project);
        let next = included.range(written.as_str()..).next();
        file.destination.is_some()
            || is_in_command(file, command)
            || next.is_some_and(|it| it.starts_with(&written))
    };
    let is_any_read = files.iter().any(is_read);
    let is_script =
        |file: &ConfigFile| is_any_read && helpers.iter().any(|helper| is_in_command(file, helper));
    files
        .iter()
        .filter(|file| !is_read(file) && !is_script(file))
        .collect()
}

/// Returns the text from each path in a service directory to the end of its word.
fn service_paths(text: &str) -> impl Iterator<Item = &str> {
    text.split_whitespace().flat_map(|word| {
        let starts = word.match_indices(SERVICES);
        starts.filter_map(move |(at, _)| word.get(at..))
    })
}

/// Returns whether a word of the command is the file's `FILE` or `PATH`.
pub(super) fn is_named(file: &ConfigFile, command: &[String]) -> bool {
    let mut words = command.iter().enumerate();
    words.any(|(index, word)| flag_before(file, index, word).is_some())
}

/// Returns the text before the path, if a word of a command is the file's `FILE` or `PATH` with an optional `FLAG=`.
fn flag_before<'a>(file: &ConfigFile, index: usize, word: &'a str) -> Option<&'a str> {
    // This is a program in PATH, even if its configuration file has the same name.
    if index == 0 && !word.contains('/') {
        return None;
    }
    let (flag, value) = word.split_at(word.rfind('=').map_or(0, |at| at + 1));
    let is_file = relative_path(value.as_ref()).is_ok_and(|path| path == file.path);
    (is_file || file.destination.as_deref() == Some(value)).then_some(flag)
}
