//! Provides the values for the templates in `starter` and for `next-steps.txt`.

use kubesup_recipes::workload::Port;
use kubesup_settings::paths::LIVE_VOLUMES;
use kubesup_settings::printable;
use serde_json::{Value, json};

use super::arguments::Arguments;
use super::config_maps;
use super::files::{ConfigFile, Delivery};
use super::placement::Placement;
use super::plan::Plan;
use super::recipe;
use crate::commands::setup::templates::reload_values;
use crate::commands::setup::user::User;
use crate::commands::suggest::quoted;
use crate::commands::yaml_text::scalar;

pub(super) fn context(arguments: &Arguments, plan: &Plan, placement: &Placement<'_>) -> Value {
    let Plan {
        name,
        container,
        reload,
        recipe,
        ..
    } = plan;
    let ports = &container.ports;
    let health_port = Port::main(ports);
    let port_check =
        health_port.map(|port| format!("{}://pod-ip:{}", port.protocol.name(), port.number));
    let health_check = reload.health_check.clone().or(port_check);
    let command = placement.redirect(&container.command);
    let redirect = |value: &str, prefix: &str| placement.redirect_setting(value, prefix);
    let required = recipe.required_lines.iter().flat_map(|text| text.lines());
    let claims = plan.claims.volumes.iter().map(|(name, volume)| {
        let path = volume.path();
        json!({"name": name, "path": scalar(path), "target": scalar(&format!("/copy{path}"))})
    });
    let env = recipe.env.iter();
    let mut context = json!({
        "directory": quoted(arguments.directory.as_os_str()),
        "name": name,
        "yaml_name": scalar(name),
        "service": name,
        "yaml_service": scalar(name),
        "account": name,
        "prefix": "",
        "token": if container.user == User::Root { "root" } else { "private" },
        "kind": plan.kind,
        "resource": plan.kind.resource(),
        "replicas": plan.replicas,
        "image": scalar(&arguments.image),
        "kubesup_image": scalar(&arguments.program.kubesup_image),
        "recipe": printable::line(&recipe.name),
        "required_lines": required.map(printable::line).collect::<Vec<_>>(),
        "secret_files": recipe::secret_files(recipe),
        "command": command.iter().map(|word| scalar(word)).collect::<Vec<_>>(),
        "env": env.map(|(name, value)| json!({"name": scalar(name), "value": scalar(value)})).collect::<Vec<_>>(),
        "user": container.user,
        "ids": container.ids,
        "stop_signal": container.stop_signal.as_deref().map(scalar),
        "copies": placement.copies.iter().map(|path| json!({
            "path": scalar(path),
            "target": scalar(&format!("/copy{path}")),
        })).collect::<Vec<_>>(),
        "claims": claims.collect::<Vec<_>>(),
        "storage_size": plan.claims.size,
        "ports": ports,
        "container_ports": container.named_ports().map(|(name, port)| json!({"name": name, "port": port})).collect::<Vec<_>>(),
        "health_port": health_port,
        "health_check": health_check.map(|it| scalar(&redirect(&it, "exec:"))),
        "is_port_check": reload.health_check.is_none() && health_port.is_some(),
        "needs_sysctl": container.user != User::Root && ports.iter().any(|port| port.number < 1024),
        "has_package": arguments.has_package(),
    });
    if let Value::Object(values) = &mut context {
        values.extend(reload_values(reload, redirect));
        if let Value::Object(files) = file_values(arguments, plan, placement) {
            values.extend(files);
        }
    }
    context
}

/// Returns the values that describe the files, their ConfigMaps and their links.
fn file_values(arguments: &Arguments, plan: &Plan, placement: &Placement<'_>) -> Value {
    let files = &plan.files;
    let first = |delivery| files.iter().find(|file| file.delivery == delivery);
    let first_directory = plan
        .directories
        .first()
        .map(|it| format!("files/{}/FILE", it.path));
    let first_live_file = first(Delivery::Live).map(ConfigFile::project_path);
    let first_live_file = first_live_file.or(first_directory);
    let first_file = files.first().map(ConfigFile::project_path);
    let first_file = first_file.or_else(|| first_live_file.clone());

    let (mut links, mut directories) = (Vec::new(), Vec::new());
    for (index, directory) in plan.directories.iter().enumerate() {
        let written = format!("{LIVE_VOLUMES}/{index}");
        links.push(format!("files/{}/={written}", directory.path));
        directories.push(json!({
            "volume": format!("kubesup-live-{index}"),
            "source": directory.path,
            "written": written,
            "path": scalar(&directory.destination),
        }));
    }
    links.extend(placement.links.iter().cloned());
    json!({
        "links": (!links.is_empty()).then(|| scalar(&links.join(", "))),
        "has_file_links": !placement.links.is_empty(),
        "has_live_files": !arguments.files.is_empty(),
        "live_entries": config_maps::live_entries(files).iter().map(|it| scalar(it)).collect::<Vec<_>>(),
        "live_directories": directories,
        "first_live_file": first_live_file,
        "template_directories": config_maps::template_directories(files),
        "first_template": first(Delivery::Template).map_or("FILE", |file| &file.path),
        "first_file": first_file.as_deref().unwrap_or("config/FILE"),
    })
}
