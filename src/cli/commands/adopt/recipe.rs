//! Applies the check, the reload and the restart rules of a recipe to a workload.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use k8s_openapi::api::core::v1::Container;
use kubesup_recipes::workload::Port;
use kubesup_recipes::{Placeholders, Recipe, Setting};
use kubesup_settings::{Reconfigure, command};

use super::layout::Layout;
use super::mounts::{File, Mount, Selection};
use super::program::{CommandLine, expanded};
use super::refusal::Refusal;
use crate::commands::setup::flags::{Flags, NONE};
use crate::commands::setup::reload::Reload;
use crate::commands::suggest::line as shell_line;

/// The mount path of a recipe's scripts.
pub(super) const SCRIPTS: &str = "/kubesup-scripts";

/// The settings of a workload.
pub(super) struct Applied {
    /// The recipe without placeholders. It is empty if the workload has none.
    pub(super) recipe: Recipe,
    pub(super) reload: Reload,
    /// The recipe's scripts that a command names.
    pub(super) scripts: BTreeMap<String, String>,
}

/// Removes the requirements of each setting that a flag replaces.
pub(super) fn without_replaced(mut recipe: Recipe, flags: &Flags) -> Recipe {
    let method = flags
        .reconfigure
        .as_deref()
        .and_then(|it| Reconfigure::parse(it).ok());
    for (setting, is_replaced) in [
        (Setting::Check, flags.check.is_some()),
        (
            Setting::Reconfigure,
            method.is_some_and(|it| !recipe.has_reload(&it)),
        ),
        (
            Setting::ReconfigureConfirm,
            flags.reconfigure_confirm.is_some(),
        ),
    ] {
        if is_replaced {
            recipe.adoption.waive(setting);
        }
    }
    recipe
}

/// Uses the recipe's command if its reload needs that, and if the container runs only the image's default.
pub(super) fn replace_command(
    recipe: &Recipe,
    flags: &Flags,
    container: &Container,
    selection: &Selection<'_>,
    port: Option<Port>,
    command: &mut CommandLine,
) -> Result<(), Refusal> {
    if !recipe.adoption.needs_command || !flags.command.is_empty() {
        return Ok(());
    }
    let mut values = recipe.typical_values();
    values.port = port.map(|it| it.number).or(values.port);
    let words = recipe.expand(&values).command;
    let has_own = container
        .command
        .iter()
        .chain(&container.args)
        .flatten()
        .next()
        .is_some();
    if has_own
        || selection
            .files()
            .all(|file| file.path != Path::new(&values.file))
    {
        return Err(Refusal::RecipeCommand {
            recipe: recipe.name.clone(),
            file: values.file,
            command: shell_line(&words),
        });
    }
    *command = CommandLine {
        entrypoint: words.iter().map(|it| it.replace("$$", "$$$$")).collect(),
        args: Vec::new(),
    };
    Ok(())
}

impl Applied {
    /// Returns the settings, and makes the command find the recipe's scripts.
    pub(super) fn new(
        recipe: Option<&Recipe>,
        flags: &Flags,
        selection: &Selection<'_>,
        layout: &Layout<'_>,
        port: Option<Port>,
        command: &mut CommandLine,
    ) -> Applied {
        let recipe = recipe.map(|it| expand(it, selection, layout, port));
        let mut reload = Reload::new(flags, recipe.as_ref(), true);
        reload.health_check = None;
        let recipe = recipe.unwrap_or_default();
        let mut scripts = BTreeMap::new();
        let mut locate = |words: &mut [String]| {
            for word in words {
                if let Some(text) = recipe.scripts.get(word) {
                    scripts.insert(word.clone(), text.clone());
                    *word = format!("{SCRIPTS}/{word}");
                }
            }
        };
        if recipe.adoption.needs_command {
            locate(&mut command.entrypoint);
        }
        for (setting, prefix) in [(&mut reload.check, ""), (&mut reload.reconfigure, "exec:")] {
            let parsed = setting
                .as_deref()
                .and_then(|it| command::parse(it.strip_prefix(prefix)?).ok());
            if let Some(mut words) =
                parsed.filter(|it| it.iter().any(|word| recipe.scripts.contains_key(word)))
            {
                locate(&mut words);
                *setting = Some(format!("{prefix}{}", shell_line(&words)));
            }
        }
        let startup = keys(selection, layout, |file| selection.needs_restart(file));
        if let Some(rules) = &mut reload.restart_rules
            && !startup.is_empty()
        {
            let own = Some(rules.trim_end()).filter(|it| *it != NONE);
            *rules = format!(
                "{}# The program may read these files only when it starts.\nfiles: {}\ntext: (?s).+",
                own.map_or_default(|it| format!("{it}\n")),
                startup.join(", ")
            );
        }
        Applied {
            recipe,
            reload,
            scripts,
        }
    }

    /// Returns each reason why kubesup could not reload this program, or could not tell whether it has.
    pub(super) fn refusals(
        &self,
        flags: &Flags,
        selection: &Selection<'_>,
        command: &CommandLine,
        container: &Container,
    ) -> Vec<Refusal> {
        let texts: Vec<_> = selection.files().map(|file| file.text).collect();
        let words: Vec<_> = command
            .words()
            .iter()
            .map(|it| expanded(it, container))
            .collect();
        let unmet = self
            .recipe
            .adoption
            .unmet(&words, &texts)
            .into_iter()
            .map(str::to_owned);
        let missing = self.reload.missing_reload_flags().into_iter();
        let missing = missing.map(|flag| format!("no recipe applies, so pass {flag}"));
        let messages = unmet
            .chain(self.reload.conflicts(flags, true))
            .chain(missing);
        let mut refusals: Vec<_> = messages.map(Refusal::Reload).collect();
        if self.reload.values().any(|it| Placeholders::needs_port(it)) {
            refusals.push(Refusal::NoPort(self.recipe.name.clone()));
        }
        refusals
    }
}

fn expand(
    recipe: &Recipe,
    selection: &Selection<'_>,
    layout: &Layout<'_>,
    port: Option<Port>,
) -> Recipe {
    let mut values = recipe.typical_values();
    values.port = port.map(|it| it.number);
    if let Some(main) = &selection.main {
        let moved = layout.moved.get(main).cloned();
        values.file = moved.unwrap_or_else(|| main.to_string_lossy().into_owned());
    }
    let is_main = |file: &File<'_>| selection.main.as_ref() == Some(&file.path);
    if let Some(file) = selection.files().find(|it| is_main(it)) {
        file.key.clone_into(&mut values.name);
    }
    // The restart rules select files by their keys, which `items` and `subPath` can rename.
    let mut names = vec![values.name.clone()];
    names.extend(keys(selection, layout, |file| {
        !is_main(file) && !file.path.ends_with(file.key)
    }));
    let mut recipe = recipe.clone();
    if let Some(rules) = &mut recipe.restart_if_changed {
        let name = names.join(", ");
        *rules = Placeholders {
            name,
            ..values.clone()
        }
        .expand(rules);
    }
    recipe.expand(&values)
}

/// Returns the path in `files/` of each live file that meets a condition.
fn keys(
    selection: &Selection<'_>,
    layout: &Layout<'_>,
    condition: impl Fn(&File<'_>) -> bool,
) -> Vec<String> {
    let of_mount = |mount: &Mount<'_>| -> Vec<String> {
        let files = mount.files.iter().filter(|it| condition(it));
        files
            .map(|file| format!("{}/{}", layout.directory(mount), file.key))
            .collect()
    };
    let unique: BTreeSet<_> = selection.live.iter().flat_map(of_mount).collect();
    unique.into_iter().collect()
}
