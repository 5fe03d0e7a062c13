//! Chooses the recipe of a project, and applies it to the user's files.

use std::path::Path;

use kubesup_recipes::workload::Port;
use kubesup_recipes::{Placeholders, Recipe};

use super::arguments::Arguments;
use super::files::{self, ConfigFile, Delivery, Inputs};
use super::placement::is_named;
use crate::commands::setup::reload::Reload;

/// Gives each file without a `PATH` its path from the recipe, and returns a message for each path that is taken.
///
/// A file keeps its place in the service directory if the user's command names it, or if it is a script.
pub(super) fn place_files(
    recipe: &Recipe,
    arguments: &Arguments,
    inputs: &mut Inputs,
) -> Vec<String> {
    let files = &inputs.files;
    let helpers = Reload::from_flags(&arguments.program).commands();
    let place = |file: &ConfigFile| {
        let is_script = helpers.iter().any(|helper| is_named(file, helper));
        let is_placed = file.destination.is_some()
            || is_named(file, &arguments.program.command)
            || recipe.scripts.contains_key(&file.path);
        let place = recipe.files.place(&file.path)?;
        let stays = is_placed || (is_script && place.is_fallback);
        (!stays).then_some(place)
    };
    let places: Vec<_> = files.iter().map(place).collect();
    // A lone file with an unknown name is probably the main file, which the program would not find under that name.
    let is_any_known = places.iter().flatten().any(|place| !place.is_fallback)
        || !inputs.directories.is_empty()
        || files
            .iter()
            .any(|it| it.destination.is_some() || is_named(it, &arguments.program.command));
    if !is_any_known {
        return Vec::new();
    }
    let paths = places.into_iter().map(|place| Some(place?.path));
    files::set_destinations(inputs, paths)
}

/// Returns the user's file that `{{file}}` and `{{name}}` refer to.
pub(super) fn main_file<'a>(
    recipe: &Recipe,
    arguments: &Arguments,
    files: &'a [ConfigFile],
) -> Option<&'a ConfigFile> {
    let is_candidate = |file: &&ConfigFile| {
        let is_script = recipe.scripts.contains_key(&file.path)
            || Path::new(&file.path).extension() == Some("sh".as_ref())
            || file.content.starts_with(b"#!");
        let destination = file.destination.as_deref();
        !is_script && !destination.is_some_and(|path| recipe.files.is_included(path))
    };
    let candidates = || files.iter().filter(is_candidate);
    let Some((_, path)) = recipe.files.main() else {
        return candidates().next();
    };
    let place = |file: &ConfigFile| recipe.files.place(&file.path);
    candidates()
        .find(|file| file.destination.as_deref() == Some(path))
        .or_else(|| candidates().find(|file| place(file).is_some_and(|it| it.is_main)))
        .or_else(|| candidates().find(|file| is_named(file, &arguments.program.command)))
}

/// Returns a message if a directory hides the image's main file, and does not have one of its own.
pub(super) fn hidden_main_file(recipe: &Recipe, inputs: &Inputs) -> Option<String> {
    let (_, main) = recipe.files.main()?;
    let directory = inputs.directories.iter().find(|it| it.covers(main))?;
    let expected = main.replacen(&directory.destination, &directory.path, 1);
    Some(format!(
        "cannot use --file {}: it hides the image's {main}; add {expected}, or name your main file in the command after --",
        directory.path
    ))
}

/// Returns the values of the placeholders. Without a main file, the program reads the one in its image.
pub(super) fn placeholders(
    recipe: &Recipe,
    main: Option<&ConfigFile>,
    ports: &[Port],
    project: &str,
) -> Placeholders {
    let port = Port::main(ports).map(|port| port.number);
    let Some(main) = main else {
        return Placeholders {
            port,
            ..recipe.typical_values()
        };
    };
    let destination = main.destination.clone();
    Placeholders {
        file: destination.unwrap_or_else(|| main.written_path(project)),
        name: main.path.clone(),
        port,
    }
}

/// Adds each script of the recipe that one of the commands names, unless the user has passed a file with its name.
pub(super) fn add_scripts(
    recipe: &Recipe,
    arguments: &Arguments,
    commands: &[Vec<String>],
    files: &mut Vec<ConfigFile>,
) {
    let delivery = if arguments.files.is_empty() {
        Delivery::Template
    } else {
        Delivery::Live
    };
    for (name, text) in &recipe.scripts {
        let script = ConfigFile::script(delivery, name, text);
        if commands.iter().any(|command| is_named(&script, command))
            && files.iter().all(|file| file.path != *name)
        {
            files.push(script);
        }
    }
}

/// Returns the names of the files in `/etc/secrets` that the recipe's variables and required lines refer to.
pub(super) fn secret_files(recipe: &Recipe) -> Vec<&str> {
    let texts = recipe.env.values().chain(&recipe.required_lines);
    let words = texts.flat_map(|text| text.split([' ', '\n', '=', '"', '\'', ';']));
    words
        .filter_map(|word| word.strip_prefix("/etc/secrets/"))
        .collect()
}
