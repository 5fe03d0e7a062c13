//! Finds files that silently lack a reload or the intended mode.

use std::collections::BTreeSet;

use kubesup_render::renderer::RenderedConfig;
use kubesup_settings::{Hook, Key, Settings};
use kubesup_state::ClusterState;

use crate::finding::Finding;
use crate::rollout;
use crate::rule::Rule;
use crate::target::Target;

/// Reports service files whose changes the program is never notified of. A task does not outlive its files.
pub(crate) fn findings(target: &Target<'_>) -> Option<Finding> {
    let settings = target.settings;
    if settings.files.is_empty() || settings.reconfigure.is_some() || settings.once {
        return None;
    }
    // The canary's rule reports the same mistake, and needs a stricter fix.
    if rollout::rolls_out_files(settings) {
        return None;
    }
    let hooks = target.package()?.hooks;
    if hooks.contains_key(&Hook::FileUpdated) || hooks.contains_key(&Hook::Reconfigure) {
        return None;
    }
    let text = "the program is not notified when a file from kubesup.dev/files changes, so it can keep using an \
                expired certificate";
    Some(
        Finding::new(Rule::FilesNotReloaded, text)
            .with_setting(Key::Files)
            .with_suggestion(&[
                "set kubesup.dev/reconfigure to a reload method such as signal:HUP, or to restart",
                "or add a file-updated or reconfigure hook",
                "or, if the program watches its own files, set kubesup.dev/reconfigure: none",
            ]),
    )
}

/// Reports `file-modes` paths that match no file. Optional objects disable this check, because they
/// can add files later.
pub(crate) fn unused_modes(
    settings: &Settings,
    state: &ClusterState,
    config: &RenderedConfig,
) -> Vec<Finding> {
    let service_files = settings.files.iter().map(|files| &files.object);
    let mut objects = settings.templates.iter().chain(service_files);
    if objects.any(|object| object.optional) {
        return Vec::new();
    }
    let package = &config.package;
    let templates = package.config.keys().chain(package.config_install.keys());
    let files: BTreeSet<&str> = templates
        .chain(state.inputs.files.keys())
        .map(String::as_str)
        .collect();
    let finding = |entry: String| {
        let text = format!("{entry} matches no file; use a path relative to config/ or files/");
        Finding::new(Rule::FileModes, text).with_setting(Key::FileModes)
    };
    let unused = settings.file_modes.unused(&files);
    unused.into_iter().map(finding).collect()
}
