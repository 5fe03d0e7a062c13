//! Reads the metafiles of a package, and the dependency metafiles that its environment needs.

use std::path::Path;

use kubesup_render::package::PackageMetadata;
use kubesup_render::package::habitat::{self, METAFILES, Metafiles, environment};
use kubesup_render::package::ident::Ident;

use super::DirectoryError;
use super::entry::{FileSystem, FileType};
use crate::inputs::latest_release;

/// The package that Habitat adds to the `PATH` of every service.
const INTERPRETER: &str = "core/busybox-static";

/// Returns the metadata from the metafiles in `directory`, and all errors.
pub(super) fn read(
    file_system: &FileSystem,
    directory: &Path,
) -> (PackageMetadata, Vec<DirectoryError>) {
    let mut errors = Vec::new();
    let mut files = Metafiles::new();
    for name in METAFILES {
        let Some(path) = file_system.existing(directory.join(name), &mut errors) else {
            continue;
        };
        // A plan can have a directory with the name of a metafile.
        if let Ok(FileType::Directory(_)) = file_system.file_type(&path) {
            continue;
        }
        match file_system.text(&path) {
            Ok(source) => drop(files.insert(name, source.text)),
            Err(error) => errors.push(error),
        }
    }
    let (mut metadata, mut problems) = habitat::metadata(&files);
    metadata.is_habitat_plan = ["plan.sh", "plan.ps1"].iter().any(|name| {
        file_system
            .existing(directory.join(name), &mut errors)
            .is_some()
    });
    if metadata.installed {
        let ident = metadata.ident_parts();
        let root = environment::root(directory, &ident);
        let packages = root.join(environment::PACKAGES);
        let dependencies = if files.contains_key("RUNTIME_PATH") {
            Vec::new()
        } else {
            let direct = files
                .get("DEPS")
                .map_or_default(String::as_str)
                .lines()
                .filter_map(|line| Ident::parse(line.trim()).ok());
            direct
                .chain(metadata.deps.iter().cloned())
                .filter_map(|ident| with_path(&packages, ident))
                .collect()
        };
        let interpreter =
            latest(&packages, INTERPRETER).and_then(|ident| with_path(&packages, ident));
        let (composed, more) = environment::compose(&environment::Input {
            files: &files,
            ident: &ident,
            directory,
            root: &root,
            dependencies: &dependencies,
            interpreter: interpreter.as_ref(),
        });
        metadata.env = composed;
        problems.extend(more);
    } else {
        let (given, more) = environment::of_plan(&files);
        metadata.env = given;
        problems.extend(more);
    }
    errors.extend(
        problems
            .into_iter()
            .map(|problem| DirectoryError::Metafile {
                path: directory.join(problem.file),
                line: problem.line,
                reason: problem.reason,
            }),
    );
    (metadata, errors)
}

/// Returns a dependency with its `PATH` metafile, if the dependency is installed and has that file.
fn with_path(packages: &Path, ident: Ident) -> Option<(Ident, String)> {
    let path = packages.join(ident.to_string()).join("PATH");
    let text = FileSystem::Local.text(&path).ok()?.text;
    Some((ident, text))
}

/// Returns the latest installed version and release of a package.
fn latest(packages: &Path, package: &str) -> Option<Ident> {
    let parts: Vec<&str> = package.split('/').collect();
    let directory = latest_release(packages, &parts, "PATH")?;
    Ident::parse(directory.strip_prefix(packages).ok()?.to_str()?).ok()
}
