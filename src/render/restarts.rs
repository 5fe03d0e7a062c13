//! Determines which rendered files restart the program when they change.

use kubesup_settings::{Hook, Reconfigure, Settings, StartupLines};
use kubesup_state::{BoundLeader, ClusterState, Sensitivity};

use crate::package::Package;
use crate::renderer::RenderedConfig;
use crate::template::BindUse;
use crate::warning::RenderWarning;

/// Returns the parts of the files in `config/` and `files/` that `restart-if-changed` selects, and any mistake in its rules.
pub(crate) fn startup_lines(
    config: &RenderedConfig,
    state: &ClusterState,
    settings: &Settings,
) -> (StartupLines, Option<RenderWarning>) {
    let Some(rules) = &settings.restart_if_changed else {
        return (StartupLines::default(), None);
    };
    let has_secrets = config.has_secret_content(state);
    let rendered = (config.files.iter()).filter_map(|(path, text)| {
        Some((path.strip_prefix("config/")?, text.as_bytes(), has_secrets))
    });
    let service_files = state.inputs.files.iter().map(|(path, file)| {
        (
            path.as_str(),
            &*file.content,
            file.sensitivity != Sensitivity::Public,
        )
    });
    let files = rendered.chain(service_files);
    let paths: Vec<_> = files.clone().map(|(path, ..)| path).collect();
    let warning =
        rules
            .misspelled_file(&paths)
            .map(|(name, file)| RenderWarning::MisspelledRuleFile {
                name: name.to_owned(),
                file: file.to_owned(),
            });
    (rules.select_with_secrets(files), warning)
}

/// Returns whether a change to a file in `config/` restarts the program.
pub fn for_config(package: &Package, settings: &Settings) -> bool {
    match settings.reconfigure {
        Some(Reconfigure::Restart) => true,
        Some(_) => false,
        None => !package.config.is_empty() && !package.hooks.contains_key(&Hook::Reconfigure),
    }
}

/// Returns whether a change to a service file restarts the program.
pub fn for_service_files(package: &Package, settings: &Settings) -> bool {
    let has_hook = |hook| package.hooks.contains_key(&hook);
    match settings.reconfigure {
        Some(Reconfigure::Restart) => true,
        Some(_) => false,
        None if package.metadata.installed => false,
        None => !has_hook(Hook::FileUpdated) && !has_hook(Hook::Reconfigure),
    }
}

/// Returns whether a change to this file, such as `hooks/run`, restarts the program.
pub fn for_file(path: &str, package: &Package, settings: &Settings) -> bool {
    let start_hooks = [Hook::Init, Hook::Run, Hook::PostRun].map(Hook::path);
    start_hooks.contains(&path) || (path.starts_with("config/") && for_config(package, settings))
}

/// Returns whether a long-running program follows a bind's Pods, and might use the Service's address instead. An address
/// cannot replace a leader or the Pod's own peers.
pub(crate) fn follows_pods(
    bind: &str,
    used: BindUse,
    state: &ClusterState,
    settings: &Settings,
) -> bool {
    let Some(group) = state.binds.get(bind) else {
        return false;
    };
    let names_pods = match used {
        // Manifests have neither endpoints nor the Lease, so they do not show whether the group elects a leader.
        BindUse::First => group.leader == BoundLeader::NoElection && !group.members.is_empty(),
        BindUse::Members => true,
        BindUse::Leader => false,
    };
    let is_own =
        settings.service.as_ref() == Some(&group.service) && group.namespace == state.pod.namespace;
    let is_task = settings.once || state.pod.container.is_task;
    names_pods && !group.is_address && !is_own && !is_task
}
