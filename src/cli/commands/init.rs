//! Implements `kubesup init`: writes a project from the files in `init/starter` and the user's templates.

mod arguments;
mod directory;
mod templates;

use std::path::Path;

pub use arguments::Arguments;
use arguments::{Port, Protocol};
use handlebars::Handlebars;
use kubesup_manifests::yaml;
use kubesup_settings::names::is_label;
use serde_json::{Value, json};
use templates::Template;

use super::failure::print_error;
use super::inspect::print;
use super::rbac;
use super::suggest::quoted;
use crate::StartError;

macro_rules! starter {
    ($($path:literal),*) => { [$(($path, include_str!(concat!("init/starter/", $path)))),*] };
}

/// The path and the Handlebars template of each file. [`context`] defines their values.
const STARTER: [(&str, &str); 12] = starter![
    "kustomization.yaml",
    "deployment.yaml",
    "service.yaml",
    "disruption-budget.yaml",
    "default.toml",
    "values.toml",
    "hooks/check.sample",
    "hooks/health-check.sample",
    "hooks/reconfigure.sample",
    "names/kustomization.yaml",
    "names/references.yaml",
    "names/transformers.yaml"
];

/// Writes the project and prints the next steps. After an error, no file has changed.
pub fn init(arguments: &Arguments) -> Result<(), StartError> {
    let name = project_name(&arguments.directory).map_err(|line| StartError::Usage(vec![line]))?;
    if arguments.command.first().is_some_and(String::is_empty) {
        let line = "invalid command: its first word is empty; name the program after --";
        return Err(StartError::Usage(vec![line.to_owned()]));
    }
    let templates = templates::read(&arguments.templates).map_err(StartError::Usage)?;
    let command = templates::redirect(&arguments.command, &templates, &name);
    let context = context(arguments, &name, &templates, &command);

    let mut files = Vec::new();
    for (path, source) in STARTER {
        let text = render(source, &context)?;
        if path == "deployment.yaml" {
            let documents = rbac::documents(&rbac::Input::parse(&text)?, false, None)?;
            files.push(("rbac.yaml".to_owned(), documents.join("---\n")));
        }
        files.push((path.to_owned(), text));
    }
    for template in &templates {
        files.push((format!("config/{}", template.path), template.text.clone()));
    }
    directory::create(&arguments.directory, &files)?;

    for template in &templates {
        let path = template.rendered_path(&name);
        let mut texts = command
            .iter()
            .chain(templates.iter().map(|other| &other.text));
        if !texts.any(|text| text.contains(&path)) {
            print_error(&format!(
                "warning: the program may not read {}: neither the command nor a template names {path}; use that path in \
                 deployment.yaml, or {{{{pkg.svc_config_path}}}} in the template that includes it, unless the include is \
                 relative to that template",
                template.path
            ));
        }
    }
    print(&render(include_str!("init/next-steps.txt"), &context)?)
}

/// Returns the directory's name, which becomes the name of the Service and of the other objects.
fn project_name(directory: &Path) -> Result<String, String> {
    let absolute = std::path::absolute(directory).unwrap_or_default();
    let name = absolute.file_name().unwrap_or_default().to_string_lossy();
    let cause = if !is_label(&name) || name.starts_with(|first: char| first.is_ascii_digit()) {
        "expected up to 63 lowercase letters, digits and hyphens, starting with a letter and not ending in a hyphen"
    } else if name == "default" || name == "kubernetes" {
        "Kubernetes has its own object with this name"
    } else {
        return Ok(name.into_owned());
    };
    Err(format!(
        "invalid project name {name:?}: {cause}; choose a directory such as my-app"
    ))
}

fn context(arguments: &Arguments, name: &str, templates: &[Template], command: &[String]) -> Value {
    let mut ports: Vec<Port> = Vec::new();
    for port in &arguments.ports {
        if !ports.contains(port) {
            ports.push(*port);
        }
    }
    let tcp = ports.iter().find(|port| port.protocol == Protocol::Tcp);
    let health_port = tcp.or(ports.first());
    let port_check =
        health_port.map(|port| format!("{}://pod-ip:{}", port.protocol.name(), port.number));
    let health_check = arguments.health_check.clone().or(port_check);
    // The kubelet turns `$$` into `$`.
    let words = command
        .iter()
        .map(|word| scalar(&word.replace("$$", "$$$$")));
    json!({
        "directory": quoted(arguments.directory.as_os_str()),
        "name": name,
        "yaml_name": scalar(name),
        "image": scalar(&arguments.image),
        "kubesup_image": scalar(&arguments.kubesup_image),
        "command": words.collect::<Vec<_>>(),
        "ports": ports,
        "health_port": health_port,
        "health_check": health_check.as_deref().map(scalar),
        "is_port_check": arguments.health_check.is_none() && health_port.is_some(),
        "has_low_port": ports.iter().any(|port| port.number < 1024),
        "directories": templates::directories(templates),
        "first_template": templates.first().map_or("FILE", |template| &template.path),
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
