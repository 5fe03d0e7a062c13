//! Decides the content of a project. A flag takes precedence over the recipe, and the recipe over the image.

use std::collections::BTreeSet;

use kubesup_recipes::workload::Kind;
use kubesup_recipes::{Placeholders, Recipe, for_image};

use super::arguments::Arguments;
use super::config_maps::Sizes;
use super::container::{self, Container};
use super::files::{ConfigFile, Delivery, Inputs, LiveDirectory};
use super::placement::{self, Placement};
use super::storage::Claims;
use super::{Warning, recipe};
use crate::commands::recipes::names;
use crate::commands::setup::image::Config;
use crate::commands::setup::reload::Reload;

/// The number of Pods of a Deployment or a StatefulSet, unless a flag or the recipe sets it.
const DEFAULT_REPLICAS: i32 = 3;

/// A project that is ready to be written.
pub(super) struct Plan {
    pub(super) name: String,
    pub(super) kind: Kind,
    /// The number of Pods, or `None` for a DaemonSet.
    pub(super) replicas: Option<i32>,
    /// The recipe without placeholders. It is empty if the project has none.
    pub(super) recipe: Recipe,
    /// The user's files, followed by the recipe's scripts.
    pub(super) files: Vec<ConfigFile>,
    pub(super) directories: Vec<LiveDirectory>,
    pub(super) container: Container,
    pub(super) reload: Reload,
    pub(super) claims: Claims,
    pub(super) warnings: Vec<Warning>,
}

impl Plan {
    /// Returns the plan, or a message for everything that the user must still decide. `image` is `None` if no tool
    /// could read it.
    pub(super) fn new(
        arguments: &Arguments,
        name: String,
        chosen: Option<&Recipe>,
        mut inputs: Inputs,
        image: Option<&Config>,
    ) -> Result<Plan, Vec<String>> {
        let mut warnings = Vec::new();
        let mut recipe = chosen.cloned().unwrap_or_default();
        let kind = arguments.kind(chosen);
        let replicas = recipe.replicas.map(|count| count.get().into());
        let replicas = arguments.replicas.or(replicas).unwrap_or(DEFAULT_REPLICAS);

        let mut problems = recipe::place_files(&recipe, arguments, &mut inputs);
        let main = recipe::main_file(&recipe, arguments, &inputs.files);
        if main.is_none() && arguments.program.command.is_empty() {
            problems.extend(recipe::hidden_main_file(&recipe, &inputs));
        }
        // The commands and the settings of a recipe are about a file.
        let has_settings = chosen.is_some() && arguments.has_files();
        if !has_settings {
            recipe.command.clear();
            recipe.required_lines = None;
        } else if main.is_none()
            && arguments.program.command.is_empty()
            && recipe.command.iter().any(|it| Placeholders::needs_file(it))
        {
            warnings.push(Warning::NoMainFile(recipe.typical_values().file));
        }
        let ports = container::ports(arguments, &recipe, image, &mut warnings);
        let recipe = recipe.expand(&recipe::placeholders(&recipe, main, &ports, &name));

        let has_live_files = !arguments.files.is_empty();
        let reload = Reload::new(
            &arguments.program,
            has_settings.then_some(&recipe),
            has_live_files,
        );
        let container = Container::new(arguments, &recipe, image, ports, &reload, &mut warnings);
        let mut commands = reload.commands();
        commands.push(container.command.clone());
        let Inputs {
            mut files,
            directories,
        } = inputs;
        recipe::add_scripts(&recipe, arguments, &commands, &mut files);
        let claims = Claims::new(arguments, &recipe, kind, image, &directories, &mut warnings);
        let claims = claims.unwrap_or_else(|error| {
            problems.push(error.to_string());
            Claims::default()
        });

        let mut plan = Plan {
            name,
            kind,
            replicas: (kind != Kind::DaemonSet).then_some(replicas),
            recipe,
            files,
            directories,
            container,
            reload,
            claims,
            warnings,
        };
        problems.extend(plan.reload.conflicts(&arguments.program, has_live_files));
        problems.extend(plan.missing_port());
        problems.extend(plan.oversized_script());
        problems.extend(plan.find_unused_files(has_settings));
        problems.extend(plan.missing_flags(arguments, has_settings));
        if !problems.is_empty() {
            return Err(problems);
        }
        plan.warn_about_reload(arguments, has_settings);
        Ok(plan)
    }

    /// Returns the paths of the files in the container, and the warnings about them.
    pub(super) fn placement(&self) -> Result<(Placement<'_>, Vec<Warning>), String> {
        let mut warnings = Vec::new();
        let mut placement = Placement::new(&self.files, &self.container, &self.name, &mut warnings)
            .map_err(|error| error.to_string())?;
        // A claim is already writable, and has the image's files.
        let copies = &mut placement.copies;
        copies.retain(|directory| !self.claims.contain(directory));
        if let Some(check) = &self.reload.check
            && let Some(path) = placement.unchecked(&self.container.command, check)
        {
            warnings.push(Warning::UncheckedFile(path.to_owned()));
        }
        Ok((placement, warnings))
    }

    /// The user's own files are already known to fit.
    fn oversized_script(&self) -> Option<String> {
        let mut sizes = Sizes::default();
        self.files.iter().find_map(|file| {
            let error = sizes.add(file).err()?;
            Some(format!(
                "cannot add the recipe's script {}: {error}",
                file.path
            ))
        })
    }

    fn missing_port(&self) -> Option<String> {
        let command = self.container.command.iter();
        let mut values = command
            .chain(self.reload.values())
            .chain(self.recipe.env.values());
        let is_missing = !self.recipe.name.is_empty()
            && self.container.ports.is_empty()
            && values.any(|value| Placeholders::needs_port(value));
        is_missing.then(|| {
            format!(
                "cannot determine the program's port, which the recipe {} needs; pass --port",
                self.recipe.name
            )
        })
    }

    /// Returns a message for each file that the program cannot find, and warns about each that it may not find.
    fn find_unused_files(&mut self, has_recipe: bool) -> Vec<String> {
        let (command, helpers) = (&self.container.command, self.reload.commands());
        let unused = placement::unused_files(&self.files, command, &helpers, &self.name);
        let unused_paths: BTreeSet<_> = unused.iter().map(|file| &file.path).collect();
        // A file in the service directory can include its neighbors with a relative path.
        let may_be_included = self.files.iter().any(|file| {
            let is_script = self.recipe.scripts.contains_key(&file.path);
            file.destination.is_none() && !is_script && !unused_paths.contains(&file.path)
        });
        let mut problems = Vec::new();
        for file in &unused {
            let (flag, path) = (file.delivery.flag(), &file.path);
            if self.recipe.scripts.contains_key(path) {
                continue;
            }
            // A hook that the user adds later can read a template.
            if may_be_included || (file.delivery == Delivery::Template && !has_recipe) {
                self.warnings.push(Warning::UnusedFile {
                    flag,
                    file: path.clone(),
                    written: file.written_path(&self.name),
                });
                continue;
            }
            let example = self.recipe.files.main().map(|(_, main)| main);
            let example = example.map(|main| format!(", such as {main} for its main file"));
            problems.push(format!(
                "cannot determine where {path} belongs; pass {flag} {path}=PATH with the path at which the program reads \
                 it{}, or name the file in the command after --",
                example.unwrap_or_default()
            ));
        }
        problems
    }

    fn missing_flags(&self, arguments: &Arguments, has_recipe: bool) -> Vec<String> {
        let missing = self.reload.missing_flags();
        if arguments.files.is_empty() || missing.is_empty() {
            return Vec::new();
        }
        let mut lines: Vec<_> = missing
            .iter()
            .map(|flag| format!("--file needs {flag}"))
            .collect();
        lines.push(
            "cannot detect a bad edit of a live file without these flags; add them, or use --template instead of \
             --file, so that each edit is a rolling update"
                .to_owned(),
        );
        if has_recipe {
            lines.push(format!(
                "the recipe {} has these values only for its own reload; omit --reconfigure to use it",
                self.recipe.name
            ));
        } else if for_image(&arguments.image).is_none() {
            lines.push(format!(
                "no recipe has the image {}; pass --recipe FILE with your own recipe, or --recipe NAME if it contains one of these programs: {}",
                arguments.image,
                names()
            ));
        }
        lines
    }

    fn warn_about_reload(&mut self, arguments: &Arguments, has_recipe: bool) {
        if !arguments.files.is_empty() {
            let warnings = Warning::for_reload(&self.reload, &arguments.program, has_recipe);
            self.warnings.extend(warnings);
        }
        let confirmation = self.reload.confirmation().unwrap_or_default();
        if let Some(method) = self.reload.method()
            && self.recipe.has_stricter_confirmation(&method, confirmation)
        {
            self.warnings.push(Warning::LooseConfirmation);
        }
    }
}
