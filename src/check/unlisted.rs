//! Finds the files of a project that its kustomization does not deliver to the Pods.

use kubesup_render::package::{Package, Source};

use crate::finding::Finding;
use crate::rule::Rule;

const SUGGESTION: [&str; 2] = [
    "list the file in kustomization.yaml, under the ConfigMap of its directory",
    "for a new directory, also add that ConfigMap, and its volume and mount in deployment.yaml",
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
