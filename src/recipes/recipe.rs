//! Defines the format of a recipe file. `docs/how-to/write-a-recipe.md` describes it for users.

use std::collections::BTreeMap;
use std::num::NonZeroU16;

use kubesup_settings::Reconfigure;
use serde::Deserialize;

use crate::workload::{Ids, Kind, Port, Storage, Volume};
use crate::{Adoption, Files, Placeholders, RecipeError, image, reload, validate};

/// The facts about one program. A field with the name of a flag of `kubesup init` has that flag's syntax.
///
/// The commands, the settings, the variables and the scripts can contain [`Placeholders`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(
    default,
    deny_unknown_fields,
    rename_all = "kebab-case",
    expecting = "a map with keys such as health-check and reconfigure"
)]
pub struct Recipe {
    /// The name of a built-in recipe, or the path of the user's file.
    #[serde(skip)]
    pub name: String,
    /// The program's name.
    pub title: String,
    /// One sentence about how the program gets an edit.
    pub summary: String,
    /// The images for which `init` chooses a built-in recipe, each as `REPOSITORY[:TAG]`. `TAG` can contain `*`.
    pub images: Vec<String>,
    /// The paths of the user's files.
    pub files: Files,
    /// The kind of workload.
    pub kind: Option<Kind>,
    /// The number of Pods.
    pub replicas: Option<NonZeroU16>,
    /// The user that runs the container.
    pub user: Option<Ids>,
    /// The program's ports.
    pub ports: Vec<Port>,
    /// The size of each volume claim.
    pub storage: Option<Storage>,
    /// The directories that hold data, instead of the image's volumes.
    pub volumes: Vec<Volume>,
    /// The image's volumes that get no claim.
    pub disposable_volumes: Vec<Volume>,
    /// The container's environment variables.
    pub env: BTreeMap<String, String>,
    /// The command that replaces the image's entrypoint and command.
    pub command: Vec<String>,
    /// The command for a chart, if it differs from `command`.
    pub chart_command: Vec<String>,
    /// The `health-check` setting.
    pub health_check: String,
    /// The `check` setting.
    pub check: Option<String>,
    /// The `reconfigure` setting.
    pub reconfigure: String,
    /// The `reconfigure-confirm` setting, or [`EXIT_STATUS`](crate::EXIT_STATUS).
    pub reconfigure_confirm: Option<String>,
    /// Other programs that reload this one, and that fail if it refuses the edit.
    pub confirming_commands: Vec<String>,
    /// The `reconfigure-error` setting.
    pub reconfigure_error: Option<String>,
    /// The `restart-if-changed` setting.
    pub restart_if_changed: Option<String>,
    /// The additional rules for versions of the program whose reload does less.
    pub older_versions: Option<OlderVersions>,
    /// The `stop-signal` setting.
    pub stop_signal: Option<String>,
    /// The name and the text of each script that the commands can name.
    pub scripts: BTreeMap<String, String>,
    /// The lines that the user's file needs.
    pub required_lines: Option<String>,
    /// The needs of an existing workload, which keeps its own command, variables and files.
    pub adoption: Adoption,
    /// The arguments of the command on the reference page.
    pub example: Option<Example>,
    /// The version of the program with which the tests run.
    pub tested_version: String,
    /// The effect of a reload on clients.
    pub reload_cost: Option<String>,
    /// Markdown for the reference page.
    pub notes: Option<String>,
}

/// The restart rules that only older versions of the program need.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct OlderVersions {
    /// The first version that does not need the rules, such as `1.25`.
    pub before: String,
    /// The lines that follow those of the recipe's `restart-if-changed`.
    pub restart_if_changed: String,
}

/// The arguments of a typical `kubesup init` command.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Example {
    /// The value of `--image`.
    pub image: String,
    /// The value of `--file`.
    pub file: String,
}

impl Recipe {
    /// Parses and validates a recipe file.
    ///
    /// # Errors
    ///
    /// Returns the first error in the structure of the file, or otherwise every invalid value.
    pub fn parse(name: &str, text: &str) -> Result<Recipe, Vec<RecipeError>> {
        let recipe = Recipe::decode(name, text).map_err(|error| vec![error])?;
        let problems = validate::problems(&recipe).into_iter();
        let errors: Vec<_> = problems
            .map(|(key, reason)| RecipeError::at_key(name, text, key, &reason))
            .collect();
        if errors.is_empty() {
            Ok(recipe)
        } else {
            Err(errors)
        }
    }

    /// Parses the structure of a recipe file, but not its settings.
    pub(crate) fn decode(name: &str, text: &str) -> Result<Recipe, RecipeError> {
        let recipe = serde_yaml::from_str(text.trim_start_matches('\u{feff}'));
        Ok(Recipe {
            name: name.to_owned(),
            ..recipe.map_err(|error| RecipeError::from_yaml(name, &error))?
        })
    }

    /// Returns whether `images` includes this image reference.
    pub fn is_for(&self, reference: &str) -> bool {
        let mut images = self.images.iter();
        images.any(|pattern| image::matches(pattern, reference))
    }

    /// Returns the [`OlderVersions`], unless the image is one of `images` and its tag names a later version.
    ///
    /// The tag of any other image can be the version of something else.
    pub fn older_versions_for(&self, image: Option<&str>) -> Option<&OlderVersions> {
        let older = self.older_versions.as_ref()?;
        let own = image.filter(|it| self.is_for(it));
        let is_later = own.and_then(image::version) >= image::parse_version(&older.before);
        (!is_later).then_some(older)
    }

    /// Returns the recipe with all restart rules that this image needs. Without an image, any version is possible.
    ///
    /// A requirement of older versions refuses a workload, so it applies only if the tag proves such a version.
    #[must_use]
    pub fn for_version_of(mut self, image: Option<&str>) -> Recipe {
        if let Some(older) = self.older_versions_for(image) {
            let common = self.restart_if_changed.iter().map(|it| it.trim_end());
            let mut lines: Vec<_> = common.filter(|it| *it != "none").collect();
            lines.push(&older.restart_if_changed);
            self.restart_if_changed = Some(lines.join("\n"));
        }
        self.older_versions = None;
        if let Some(version) = image.filter(|it| self.is_for(it)).and_then(image::version) {
            self.adoption.set_version(&version);
        }
        self
    }

    /// Returns the command for a chart, which cannot get it from the image.
    pub fn program(&self) -> Option<&[String]> {
        let commands = [&self.chart_command[..], &self.command];
        commands.into_iter().find(|words| !words.is_empty())
    }

    /// Returns the method of `reconfigure`, with typical values for its placeholders.
    pub fn reload(&self) -> Option<Reconfigure> {
        Reconfigure::parse(&self.typical_values().expand(&self.reconfigure)).ok()
    }

    /// Returns whether a method is the recipe's own, so that its confirmation and its error pattern apply.
    pub fn has_reload(&self, method: &Reconfigure) -> bool {
        self.reload()
            .is_some_and(|own| reload::is_same(&own, method))
    }

    /// Returns whether a method runs one of the `confirming-commands`, so that its exit status is a confirmation.
    pub fn trusts_exit_status(&self, method: &Reconfigure) -> bool {
        let Reconfigure::Exec(command) = method else {
            return false;
        };
        let mut names = self.confirming_commands.iter();
        names.any(|name| reload::tool(command) == Some(name))
    }

    /// Returns whether `confirmation` matches text anywhere in the output, although the recipe has better evidence
    /// for this method.
    pub fn has_stricter_confirmation(&self, method: &Reconfigure, confirmation: &str) -> bool {
        let is_loose = |text: &str| text.starts_with("output:");
        let own = self.reconfigure_confirm.as_deref();
        is_loose(confirmation) && own.is_some_and(|own| !is_loose(own)) && self.has_reload(method)
    }

    /// Returns the recipe with these values in place of its placeholders.
    #[must_use]
    pub fn expand(&self, values: &Placeholders) -> Recipe {
        let mut recipe = self.clone();
        let optional = [
            &mut recipe.check,
            &mut recipe.reconfigure_confirm,
            &mut recipe.reconfigure_error,
            &mut recipe.restart_if_changed,
        ];
        let required = [&mut recipe.health_check, &mut recipe.reconfigure];
        for setting in optional.into_iter().flatten().chain(required) {
            // A block scalar ends in a newline.
            *setting = values.expand(setting.trim_end());
        }
        let words = recipe.command.iter_mut().chain(&mut recipe.chart_command);
        let maps = recipe.env.values_mut().chain(recipe.scripts.values_mut());
        for text in words.chain(maps).chain(&mut recipe.required_lines) {
            *text = values.expand(text);
        }
        recipe.adoption.expand(values);
        recipe
    }

    /// Returns the values of the placeholders for a user who passes the main file and no flags. The port is 80 if
    /// only the image knows it.
    pub fn typical_values(&self) -> Placeholders {
        let (name, file) = self.files.main().unwrap_or(("FILE", "/FILE"));
        Placeholders {
            file: file.to_owned(),
            name: name.to_owned(),
            port: Some(Port::main(&self.ports).map_or(80, |port| port.number)),
        }
    }
}
