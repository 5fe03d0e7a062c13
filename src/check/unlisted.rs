//! Finds the files of a project that its kustomization does not deliver to the Pods.

use std::collections::BTreeSet;
use std::path::Path;

use kubesup_render::package::{Package, Source};
use kubesup_settings::path_key;

use crate::finding::Finding;
use crate::rule::Rule;

const SUGGESTION: [&str; 2] = [
    "list the file in kustomization.yaml, under the ConfigMap of its directory",
    "for a new directory, also add that ConfigMap, and its volume and mount in the workload's manifest",
];

/// Warns about each template or hook in a project's directory that none of the `deployed` packages has at its path.
pub fn unlisted_files(project: &Package, deployed: &[Package]) -> Vec<Finding> {
    let deployed: Vec<_> = deployed
        .iter()
        .flat_map(files)
        .map(|(path, _)| path)
        .collect();
    files(project)
        .filter(|(path, _)| !deployed.contains(path))
        .map(|(path, source)| {
            Finding::new(
                Rule::UnlistedFile,
                format!("no ConfigMap provides {path}, so the Pods do not get this file"),
            )
            .at(Some(&source.origin))
            .with_suggestion(&SUGGESTION)
        })
        .collect()
}

/// The service files of the checked containers.
#[derive(Debug, Default)]
pub struct DeployedFiles {
    /// The paths relative to the Pods' `files/`.
    pub paths: BTreeSet<String>,
    /// Whether the keys of a ConfigMap encode these paths, as in a project that has one ConfigMap for all directories.
    pub has_path_keys: bool,
}

/// Warns about each file in a project's `files/` that no Pod gets at its path. `local` has paths relative to
/// `directory`.
pub fn unlisted_live_files(
    directory: &Path,
    local: &BTreeSet<String>,
    deployed: &DeployedFiles,
) -> Vec<Finding> {
    // The directory serves another purpose. Only a ConfigMap with path keys can have no file at all.
    if !deployed.has_path_keys && local.is_disjoint(&deployed.paths) {
        return Vec::new();
    }
    let finding = |path: &String| {
        let text = format!("no ConfigMap provides files/{path}, so the Pods do not get this file");
        let fix = match path_key::encode(path) {
            _ if !deployed.has_path_keys => vec![
                "list the file in kustomization.yaml, under the ConfigMap of its directory".to_owned(),
                "for a new directory, also add that ConfigMap, and NAME=DIRECTORY to kubesup.dev/files".to_owned(),
            ],
            Ok(key) => vec![
                "add this line to the files of the generator in kustomization.yaml:".to_owned(),
                if key == *path { format!("- files/{path}") } else { format!("- {key}=files/{path}") },
            ],
            Err(error) => vec![error.to_string()],
        };
        Finding::new(Rule::UnlistedFile, text)
            .in_file(directory.join(path).display().to_string())
            .with_suggestion(&fix)
    };
    local.difference(&deployed.paths).map(finding).collect()
}

/// Returns each template and hook with its path in the package.
fn files(package: &Package) -> impl Iterator<Item = (String, &Source)> {
    let config = package
        .config
        .iter()
        .map(|(path, source)| (format!("config/{path}"), source));
    let hooks = package
        .hooks
        .iter()
        .map(|(hook, source)| (format!("hooks/{}", hook.name()), source));
    let install = package
        .install
        .iter()
        .map(|source| ("hooks/install".to_owned(), source));
    config.chain(hooks).chain(install)
}
