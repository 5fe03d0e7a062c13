//! Implements `kubesup init`: writes a project from the files in `init/starter` and the user's own files.

mod arguments;
mod container;
mod directory;
mod files;
mod image;
mod placement;
mod warning;

use std::path::Path;

pub use arguments::Arguments;
use arguments::{Kind, Protocol};
use container::{Container, User};
use files::{ConfigFile, Delivery};
use handlebars::Handlebars;
use image::Image;
use kubesup_manifests::yaml;
use kubesup_settings::names::is_label;
use kubesup_settings::{Reconfigure, printable};
use placement::Placement;
use serde_json::{Value, json};
use warning::Warning;

use super::failure::print_error;
use super::inspect::print;
use super::rbac;
use super::suggest::{line as shell_line, quoted};
use crate::StartError;

/// Returns the path and the Handlebars template of a file in `init/starter`. [`context`] defines its values.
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
pub async fn init(arguments: Arguments) -> Result<i32, StartError> {
    let usage = |line| StartError::Usage(vec![line]);
    let name = project_name(&arguments.directory, arguments.kind).map_err(usage)?;
    let mut problems = arguments.conflicts();
    let files = files::read(&arguments.files, &arguments.templates).unwrap_or_else(|invalid| {
        problems.splice(..0, invalid);
        Vec::new()
    });
    if !problems.is_empty() {
        return Err(StartError::Usage(problems));
    }
    let mut warnings = Vec::new();
    let config = match image::read(&arguments.image).await {
        Ok(image) => {
            print(&describe(&arguments.image, &image))?;
            Some(image.config)
        }
        Err(error) if arguments.command.is_empty() => {
            return Err(StartError::Problems(vec![format!(
                "{error}; make the image available to one of these tools, or pass its entrypoint and command after --, \
                 with --user, --port and --stop-signal"
            )]));
        }
        Err(error) => {
            warnings.push(Warning::UnreadableImage(error));
            None
        }
    };
    let container = Container::new(&arguments, config.as_ref(), &mut warnings);
    let program = container.command.first().map_or("", String::as_str);
    if program.is_empty() || program.starts_with('-') {
        return Err(usage(format!(
            "invalid command: expected a program, but found {program:?}; name the program or the image's entrypoint after --"
        )));
    }
    let placement = Placement::new(&files, &container, &name, &mut warnings)
        .map_err(|error| usage(error.to_string()))?;
    warnings.extend(placement::unused_files(
        &files,
        &container.command,
        &arguments.helper_commands(),
        &name,
    ));
    if let Some(check) = &arguments.check
        && let Some(path) = placement.unchecked(&container.command, check)
    {
        warnings.push(Warning::UncheckedFile(path.to_owned()));
    }
    if !arguments.files.is_empty() {
        match arguments.reload() {
            Some(Reconfigure::Restart) => warnings.push(Warning::RestartsForFile),
            Some(Reconfigure::None) => warnings.push(Warning::NoReloadForFile),
            _ => {}
        }
    }
    let context = context(&arguments, &name, &files, &container, &placement);
    directory::create(
        &arguments.directory,
        &project_files(&arguments, &files, &context)?,
    )?;

    print(&render(include_str!("init/next-steps.txt"), &context)?)?;
    for warning in warnings {
        print_error(&format!("warning: {warning}"));
    }
    Ok(0)
}

/// Returns the path and the content of each file of the project.
fn project_files(
    arguments: &Arguments,
    files: &[ConfigFile],
    context: &Value,
) -> Result<Vec<(String, Vec<u8>)>, StartError> {
    let workload = render(include_str!("init/starter/workload.yaml"), context)?;
    let rbac = rbac::documents(&rbac::Input::parse(&workload)?, false, None)?.join("---\n");
    let mut project = vec![
        (
            format!("{}.yaml", arguments.kind.resource()),
            workload.into_bytes(),
        ),
        ("rbac.yaml".to_owned(), rbac.into_bytes()),
    ];

    let mut starters = MANIFESTS.to_vec();
    // A node drain does not evict the Pod of a DaemonSet.
    if arguments.replicas().is_some() {
        starters.push(starter!("disruption-budget.yaml"));
    }
    if arguments.has_package() {
        starters.extend(PACKAGE);
    }
    for (path, source) in starters {
        project.push((path.to_owned(), render(source, context)?.into_bytes()));
    }
    for file in files {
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
    let lines = rows.map(|(label, value)| {
        let value = if value.is_empty() { "none" } else { &value };
        format!("  {label:14}{}\n", printable::line(value))
    });
    format!(
        "Read the image {reference} with {tool}:\n{}\n",
        lines.concat()
    )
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

fn context(
    arguments: &Arguments,
    name: &str,
    files: &[ConfigFile],
    container: &Container,
    placement: &Placement<'_>,
) -> Value {
    let ports = &container.ports;
    let tcp = ports.iter().find(|port| port.protocol == Protocol::Tcp);
    let health_port = tcp.or(ports.first());
    let port_check =
        health_port.map(|port| format!("{}://pod-ip:{}", port.protocol.name(), port.number));
    let health_check = arguments.health_check.clone().or(port_check);
    let command = placement.redirect(&container.command);
    let setting = |value: &Option<String>, prefix| {
        Some(scalar(&placement.redirect_setting(value.as_ref()?, prefix)))
    };
    let first = |delivery| files.iter().find(|file| file.delivery == delivery);
    let template = first(Delivery::Template).map_or("FILE", |file| &file.path);
    json!({
        "directory": quoted(arguments.directory.as_os_str()),
        "name": name,
        "yaml_name": scalar(name),
        "kind": arguments.kind,
        "resource": arguments.kind.resource(),
        "replicas": arguments.replicas(),
        "image": scalar(&arguments.image),
        "kubesup_image": scalar(&arguments.kubesup_image),
        "command": command.iter().map(|word| scalar(word)).collect::<Vec<_>>(),
        "user": container.user,
        "ids": arguments.user,
        "stop_signal": container.stop_signal.as_deref().map(scalar),
        "check": setting(&arguments.check, ""),
        "reconfigure": setting(&arguments.reconfigure, "exec:"),
        "confirmation": arguments.reconfigure_confirm.as_deref().map(scalar),
        "links": (!placement.links.is_empty()).then(|| scalar(&placement.links.join(", "))),
        "copies": placement.copies.iter().map(|path| json!({
            "path": scalar(path),
            "target": scalar(&format!("/copy{path}")),
        })).collect::<Vec<_>>(),
        "ports": ports,
        "container_ports": container.named_ports().map(|(name, port)| json!({"name": name, "port": port})).collect::<Vec<_>>(),
        "health_port": health_port,
        "health_check": setting(&health_check, "exec:"),
        "is_port_check": arguments.health_check.is_none() && health_port.is_some(),
        "needs_sysctl": container.user != User::Root && ports.iter().any(|port| port.number < 1024),
        "live_directories": files::directories(files, Delivery::Live),
        "first_live_file": first(Delivery::Live).map(ConfigFile::project_path),
        "has_package": arguments.has_package(),
        "template_directories": files::directories(files, Delivery::Template),
        "first_template": template,
        "first_file": files.first().map_or("config/FILE".to_owned(), ConfigFile::project_path),
    })
}

/// Formats a string as a YAML scalar on one line.
fn scalar(text: &str) -> String {
    let value = json!(text);
    // kustomize would turn a plain date into a timestamp.
    let is_word = !text.starts_with(|c: char| c.is_ascii_digit())
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_./:=@".contains(c));
    if is_word
        && yaml::read(format!("- {text}").as_bytes()).is_ok_and(|read| read == [json!([text])])
    {
        text.to_owned()
    } else {
        value.to_string()
    }
}

fn render(source: &str, context: &Value) -> Result<String, StartError> {
    let mut engine = Handlebars::new();
    engine.register_escape_fn(handlebars::no_escape);
    engine.set_strict_mode(true);
    engine.render_template(source, context).map_err(|error| {
        StartError::Problems(vec![format!(
            "cannot render the project: {error}; report this as a kubesup bug"
        )])
    })
}
