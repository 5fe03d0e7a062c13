//! Implements `kubesup recipes`, and reads the recipe that a command line names.

use std::fs::File;
use std::io::Read as _;

use clap::Args;
use kubesup_recipes::{EXIT_STATUS, Placeholders, Recipe, built_in, named};
use kubesup_settings::keys::{ANNOTATION_PREFIX, did_you_mean};
use kubesup_settings::paths::SERVICES;
use kubesup_settings::{Key, command};

use super::inspect::print;
use super::suggest::line as shell_line;
use super::yaml_text::{block, rules, scalar};
use crate::StartError;

const HELP: &str = "\
A recipe tells kubesup how to check, reload and test one program, and which of its settings need a
restart. kubesup init chooses a recipe by the image's name.

With RECIPE, the command prints Helm values for a chart whose files are in /kubesup/svc/app/files/.
You can also copy annotations from them to an existing project.

Examples:
  # List the built-in recipes and their images
  kubesup recipes

  # Print the command and the annotations for a chart
  kubesup recipes nginx --port 8080

  # Validate your own recipe
  kubesup recipes ./my-app.yaml";

/// The maximum size of a recipe file, in bytes. Its values must fit in a Pod's annotations and in a ConfigMap.
const MAX_BYTES: u64 = 128 * 1024;

/// The arguments of `kubesup recipes`.
#[derive(Debug, Args)]
#[command(about = None, long_about = None, after_help = HELP)]
pub struct Arguments {
    /// Name of a built-in recipe, or path of a recipe file
    #[arg(value_name = "RECIPE")]
    recipe: Option<String>,
    /// Name of the program's main configuration file [default: the name in the recipe]
    #[arg(long, value_name = "NAME", requires = "recipe")]
    file: Option<String>,
    /// Port on which the program listens [default: the recipe's first port, or 80]
    #[arg(long, requires = "recipe", value_parser = clap::value_parser!(u16).range(1..))]
    port: Option<u16>,
}

/// Lists the recipes, or prints the values of one recipe for a chart.
pub fn recipes(arguments: &Arguments) -> Result<(), StartError> {
    match &arguments.recipe {
        None => print(&list()),
        Some(name) => print(&chart_values(
            &load(name).map_err(StartError::Usage)?.for_version_of(None),
            arguments,
        )),
    }
}

/// Returns the built-in recipe with this name, or reads a file if the argument has a slash or a dot.
pub(super) fn load(argument: &str) -> Result<Recipe, Vec<String>> {
    if !argument.contains(['/', '.']) {
        let names = built_in().iter().map(|recipe| recipe.name.as_str());
        let hint = did_you_mean(argument, names).map(|name| format!(" did you mean {name}?"));
        return named(argument).cloned().ok_or_else(|| {
            vec![format!(
                "unknown recipe {argument:?}:{} expected a path such as ./{argument}.yaml, or one of {}",
                hint.unwrap_or_default(),
                self::names()
            )]
        });
    }
    let mut text = String::new();
    let read = File::open(argument).and_then(|it| it.take(MAX_BYTES).read_to_string(&mut text));
    let cause = match read {
        Ok(bytes) if bytes as u64 == MAX_BYTES => format!("it has {MAX_BYTES} bytes or more"),
        Err(error) => error.to_string(),
        Ok(_) => {
            return Recipe::parse(argument, &text)
                .map_err(|errors| errors.iter().map(ToString::to_string).collect());
        }
    };
    Err(vec![format!("cannot read recipe {argument}: {cause}")])
}

/// Returns the names of the built-in recipes, for a message.
pub(super) fn names() -> String {
    let names: Vec<_> = built_in().iter().map(|it| it.name.as_str()).collect();
    names.join(", ")
}

fn list() -> String {
    let width = built_in().iter().map(|it| it.name.len()).max();
    let width = width.unwrap_or_default() + 2;
    let entries = built_in().iter().map(|recipe| {
        let (name, summary, images) = (&recipe.name, &recipe.summary, recipe.images.join(", "));
        format!("{name:width$}{summary}\n{:width$}Images: {images}\n", "")
    });
    entries.collect()
}

fn chart_values(recipe: &Recipe, arguments: &Arguments) -> String {
    let directory = format!("{SERVICES}app/files/");
    let typical = recipe.typical_values();
    let name = arguments.file.clone().unwrap_or(typical.name);
    let values = Placeholders {
        file: format!("{directory}{name}"),
        name,
        port: arguments.port.or(typical.port),
    };
    let mut lines = vec![format!(
        "# Name the ConfigMap that has {} in {ANNOTATION_PREFIX}files.",
        scalar(&values.name)
    )];
    if let (Some(port), None, []) = (values.port, arguments.port, &recipe.ports[..]) {
        lines.push(format!(
            "# If the program does not listen on port {port}, pass --port."
        ));
    }
    let recipe = recipe.expand(&values);
    let with_paths = |words: &[String]| -> Vec<String> {
        let path = |word: &String| {
            let is_script = recipe.scripts.contains_key(word);
            format!("{}{word}", if is_script { &directory } else { "" })
        };
        words.iter().map(path).collect()
    };
    let setting = |text: &str, prefix: &str| match text.strip_prefix(prefix).map(command::parse) {
        Some(Ok(words)) if with_paths(&words) != words => {
            scalar(&format!("{prefix}{}", shell_line(&with_paths(&words))))
        }
        _ => scalar(text),
    };

    if let Some(program) = recipe.program() {
        lines.push("command:\n  - /kubesup/kubesup\n  - run\n  - --".to_owned());
        let words = with_paths(program).into_iter();
        // The kubelet turns `$$` into `$`.
        lines.extend(words.map(|word| format!("  - {}", scalar(&word.replace("$$", "$$$$")))));
    } else {
        lines.push("# command: [/kubesup/kubesup, run, --, PROGRAM, ARGUMENTS]".to_owned());
    }

    lines.push("podAnnotations:".to_owned());
    let confirmation = recipe.reconfigure_confirm.as_deref();
    let confirmation = confirmation.filter(|it| *it != EXIT_STATUS);
    let error = recipe.reconfigure_error.as_deref();
    let restarts = recipe.restart_if_changed.as_deref();
    let annotations = [
        (
            Key::HealthCheck,
            Some(setting(&recipe.health_check, "exec:")),
        ),
        (Key::Check, recipe.check.as_ref().map(|it| setting(it, ""))),
        (
            Key::Reconfigure,
            Some(setting(&recipe.reconfigure, "exec:")),
        ),
        (Key::ReconfigureConfirm, confirmation.map(scalar)),
        (Key::ReconfigureTimeout, confirmation.map(|_| scalar("10s"))),
        (Key::ReconfigureError, error.map(scalar)),
        (Key::RestartIfChanged, restarts.map(|it| rules(it, 4))),
        (Key::StopSignal, recipe.stop_signal.as_deref().map(scalar)),
    ];
    for (key, value) in annotations {
        lines.extend(value.map(|it| format!("  {ANNOTATION_PREFIX}{}: {it}", key.name())));
    }

    if !recipe.env.is_empty() {
        lines.push("# Use the chart's own name for the container's variables.\nenv:".to_owned());
    }
    for (name, value) in &recipe.env {
        let (name, value) = (scalar(name), scalar(value));
        lines.push(format!("  - name: {name}\n    value: {value}"));
    }
    if !recipe.scripts.is_empty() {
        lines.push(format!(
            "# Move each script to a ConfigMap that {ANNOTATION_PREFIX}files names, under the same key.\nscripts:"
        ));
    }
    for (name, text) in &recipe.scripts {
        lines.push(format!("  {}: {}", scalar(name), block(text, 4)));
    }
    if let Some(required) = &recipe.required_lines {
        lines.push("# Your file needs these lines:".to_owned());
        lines.extend(required.lines().map(|line| format!("#   {line}")));
    }
    lines.join("\n") + "\n"
}
