//! Implements `kubesup init`: writes a project from the files in `init/starter` and the user's own files.
//!
//! A file from `--file` is an ordinary service file, so the supervisor has no code for projects. With templates, the
//! Pods also mount a package from ConfigMaps.

mod arguments;
mod config_maps;
mod container;
mod context;
mod existing;
mod files;
mod placement;
mod plan;
mod recipe;
mod storage;
mod warning;

use std::path::Path;

pub use arguments::Arguments;
use kubesup_recipes::workload::Kind;
use kubesup_settings::names::is_label;
use kubesup_settings::printable;
use plan::Plan;
use serde_json::Value;
use warning::Warning;

use super::failure::print_error;
use super::inspect::print;
use super::rbac;
use super::setup::image::{self, Image, Pull, ReadError};
use super::setup::{
    directory,
    templates::{render, table},
};
use super::suggest::line as shell_line;
use crate::{ProcessEnv, StartError};

/// Returns the path and the Handlebars template of a file in `init/starter`. [`context::context`] defines its values.
macro_rules! starter {
    ($path:literal) => {
        ($path, include_str!(concat!("init/starter/", $path)))
    };
}

/// The files of every project, except for the workload and its RBAC objects.
const MANIFESTS: [(&str, &str); 5] = [
    starter!("kustomization.yaml"),
    starter!("service.yaml"),
    starter!("names/kustomization.yaml"),
    starter!("names/references.yaml"),
    starter!("names/transformers.yaml"),
];

/// The files of a project that has templates, values and hooks.
const PACKAGE: [(&str, &str); 5] = [
    starter!("default.toml"),
    starter!("values.toml"),
    starter!("hooks/check.sample"),
    starter!("hooks/health-check.sample"),
    starter!("hooks/reconfigure.sample"),
];

/// Writes the project and prints the next steps. After an error, no file has changed.
pub async fn init(arguments: Arguments, process_env: ProcessEnv) -> Result<i32, StartError> {
    let usage = |line| StartError::Usage(vec![line]);
    let recipe = arguments.program.recipe_for(&arguments.image);
    let known = recipe.as_ref().ok().and_then(Option::as_ref);
    let kind = arguments.kind(known);
    let name = project_name(&arguments.directory, kind).map_err(usage)?;
    let files = files::read(&arguments.files, &arguments.templates, known);
    let (recipe, files) = match (recipe, files, arguments.conflicts(kind)) {
        (Ok(recipe), Ok(files), conflicts) if conflicts.is_empty() => (recipe, files),
        (recipe, files, conflicts) => {
            let problems = [recipe.err(), files.err(), Some(conflicts)];
            return Err(StartError::Usage(
                problems.into_iter().flatten().flatten().collect(),
            ));
        }
    };

    let environment = process_env.environment;
    let ((), image) = tokio::try_join!(
        existing::ensure_unused(&arguments, &name, kind, &environment),
        async { Ok(read_image(&arguments, kind).await) },
    )?;
    let (image, unreadable) = image.map_or_else(|error| (None, Some(error)), |it| (it, None));
    if let Some(image) = &image {
        print(&describe(&arguments.image, image))?;
    }
    let config = image.as_ref().map(|image| &image.config);
    let has_command = !arguments.program.command.is_empty()
        || (arguments.has_files() && recipe.as_ref().is_some_and(|it| !it.command.is_empty()));
    let plan = Plan::new(&arguments, name, recipe.as_ref(), files, config);
    if let (Some(error), false) = (&unreadable, has_command) {
        let mut problems = vec![format!(
            "{error}; make the image available to one of these tools, or pass its entrypoint and command after --, \
             with --user, --port and --stop-signal"
        )];
        problems.extend(plan.err().into_iter().flatten());
        return Err(StartError::Problems(problems));
    }
    let plan = plan.map_err(StartError::Usage)?;
    let program = plan.container.command.first().map_or("", String::as_str);
    if program.is_empty() || program.starts_with('-') {
        return Err(usage(format!(
            "invalid command: expected a program, but found {program:?}; name the program or the image's entrypoint after --"
        )));
    }
    let (placement, misplaced) = plan.placement().map_err(usage)?;
    let context = context::context(&arguments, &plan, &placement);
    directory::create(
        &arguments.directory,
        &project_files(&arguments, &plan, &context)?,
    )?;

    if recipe.is_some() {
        print(&describe_recipe(&plan))?;
    }
    print(&render(include_str!("init/next-steps.txt"), &context)?)?;
    let unreadable = unreadable.and_then(|error| match kind {
        _ if !arguments.describe_program() => Some(Warning::UnreadableImage(error)),
        // The plan has its own warning about the claims.
        Kind::StatefulSet => None,
        Kind::Deployment | Kind::DaemonSet => Some(Warning::UnreadableVolumes(error)),
    });
    for warning in unreadable.iter().chain(&plan.warnings).chain(&misplaced) {
        print_error(&format!("warning: {warning}"));
    }
    Ok(0)
}

/// Reads the image, unless the flags give every fact about it.
async fn read_image(arguments: &Arguments, kind: Kind) -> Result<Option<Image>, ReadError> {
    let pull = match (arguments.describe_program(), arguments.describe_volumes()) {
        (true, true) => return Ok(None),
        // Only a StatefulSet gets a claim for each of the image's volumes.
        (true, false) if kind != Kind::StatefulSet => Pull::Never,
        _ => Pull::IfNeeded,
    };
    image::read(&arguments.image, pull).await.map(Some)
}

/// Returns the path and the content of each file of the project.
fn project_files(
    arguments: &Arguments,
    plan: &Plan,
    context: &Value,
) -> Result<Vec<(String, Vec<u8>)>, StartError> {
    let workload = render(include_str!("init/starter/workload.yaml"), context)?;
    let rbac = rbac::documents(&rbac::Input::parse(&workload)?, false, None)?.join("---\n");
    let mut project = vec![
        (
            format!("{}.yaml", plan.kind.resource()),
            workload.into_bytes(),
        ),
        ("rbac.yaml".to_owned(), rbac.into_bytes()),
    ];

    let mut starters = MANIFESTS.to_vec();
    // A node drain does not evict the Pod of a DaemonSet.
    if plan.replicas.is_some() {
        starters.push(starter!("disruption-budget.yaml"));
    }
    if arguments.has_package() {
        starters.extend(PACKAGE);
    }
    for (path, source) in starters {
        project.push((path.to_owned(), render(source, context)?.into_bytes()));
    }
    for file in &plan.files {
        project.push((file.project_path(), file.content.clone()));
    }
    Ok(project)
}

/// Formats the image's own configuration, before the arguments override it.
fn describe(reference: &str, Image { tool, config }: &Image) -> String {
    let rows = [
        (
            "Entrypoint:",
            shell_line(config.entrypoint.as_deref().unwrap_or_default()),
        ),
        (
            "Command:",
            shell_line(config.cmd.as_deref().unwrap_or_default()),
        ),
        ("User:", config.user().to_owned()),
        ("Ports:", config.ports().join(", ")),
        (
            "Stop signal:",
            config.stop_signal().unwrap_or("SIGTERM").to_owned(),
        ),
    ];
    format!("Read the image {reference} with {tool}:\n{}\n", table(rows))
}

/// Formats the name of the recipe, and the main decisions that it has contributed to.
fn describe_recipe(plan: &Plan) -> String {
    let workload = match plan.replicas.map(i32::unsigned_abs) {
        Some(count) => format!(
            "{:?} with {}",
            plan.kind,
            printable::count(count.into(), "Pod")
        ),
        None => format!("{:?}", plan.kind),
    };
    let mut rows = vec![("Workload:", workload)];
    let directories = plan.directories.iter();
    rows.extend(directories.map(|it| ("Directory:", format!("{} at {}", it.path, it.destination))));
    let files = plan.files.iter().filter(|file| !file.is_in_live_directory);
    rows.extend(files.map(|file| {
        let path = file.destination.clone();
        let path = path.unwrap_or_else(|| file.written_path(&plan.name));
        ("File:", format!("{} at {path}", file.path))
    }));
    let reload = &plan.reload;
    for (label, setting) in [
        ("Check:", &reload.check),
        ("Reload:", &reload.reconfigure),
        ("Health check:", &reload.health_check),
    ] {
        rows.extend(setting.clone().map(|value| (label, value)));
    }
    let name = printable::line(&plan.recipe.name);
    format!("Used the recipe {name}:\n{}\n", table(rows))
}

/// Returns the directory's name, which becomes the name of the Service and of the other objects.
fn project_name(directory: &Path, kind: Kind) -> Result<String, String> {
    let absolute = std::path::absolute(directory).unwrap_or_default();
    let name = absolute.file_name().unwrap_or_default().to_string_lossy();
    let cause = if !is_label(&name) || name.starts_with(|first: char| first.is_ascii_digit()) {
        "expected up to 63 lowercase letters, digits and hyphens, starting with a letter and not ending in a hyphen"
    } else if kind == Kind::StatefulSet && name.len() > 52 {
        // The controller appends 11 characters for the label `controller-revision-hash`, which can have 63.
        "a StatefulSet cannot create Pods if its name has more than 52 characters"
    } else if name == "default" || name == "kubernetes" {
        "Kubernetes has its own object with this name"
    } else {
        return Ok(name.into_owned());
    };
    Err(format!(
        "invalid project name {name:?}: {cause}; choose a directory such as my-app"
    ))
}
