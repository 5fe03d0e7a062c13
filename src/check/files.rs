//! Finds files that silently lack the intended mode.

use std::collections::BTreeSet;

use kubesup_render::renderer::RenderedConfig;
use kubesup_settings::{Key, Settings};
use kubesup_state::ClusterState;

use crate::finding::Finding;
use crate::rule::Rule;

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
