//! Builds the settings layers from the flags, the environment, the settings file and the package.

use std::collections::BTreeMap;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use kubesup_os::stdio;
use kubesup_settings::{
    Key, Layer, Layers, LogFormat, Origin, Problem, ProblemKind, Settings, load, private, resolve,
};
use tracing::warn;

use super::{Arguments, ProcessEnv, pkg_ident};
use crate::error::{StartError, usage};
use crate::package::Directory;

/// The maximum size of the settings file, in bytes.
///
/// A file with every setting and comments is about 10 KiB, but a pipe or device can be endless.
const MAX_SETTINGS_FILE_BYTES: u64 = 1024 * 1024;

/// Returns the path of the settings file from the flag or the environment.
pub fn settings_path(flag: Option<PathBuf>, process_env: &ProcessEnv) -> Option<PathBuf> {
    let variable = process_env.environment.get("KUBESUP_CONFIG");
    flag.or_else(|| variable.map(PathBuf::from))
}

/// Reads a settings file, and returns its values and errors.
pub(crate) fn settings_file(path: &Path) -> (Layer, Vec<Problem>) {
    load::file(path, settings_text(path))
}

fn settings_text(path: &Path) -> io::Result<String> {
    let mut text = String::new();
    let file = std::fs::File::open(path)?;
    let read = file
        .take(MAX_SETTINGS_FILE_BYTES + 1)
        .read_to_string(&mut text)?;
    if u64::try_from(read).is_ok_and(|read| read > MAX_SETTINGS_FILE_BYTES) {
        let reason = format!("the file exceeds {MAX_SETTINGS_FILE_BYTES} bytes");
        return Err(io::Error::other(reason));
    }
    Ok(text)
}

/// Builds the settings layers. `local` holds the local mode defaults.
///
/// `environment` holds the process environment, merged over the container's variables from the manifests.
pub fn layers(
    arguments: &Arguments,
    process_env: &ProcessEnv,
    local: Option<Layer>,
    environment: &BTreeMap<String, String>,
) -> Result<Layers, StartError> {
    let mut problems = Vec::new();
    let mut below_pod = vec![load::defaults()];
    below_pod.extend(local);
    let file = settings_path(arguments.settings_file.clone(), process_env);
    if let Some((layer, errors)) = file.map(|path| settings_file(&path)) {
        below_pod.push(layer);
        problems.extend(errors);
    }
    let habitat = load::habitat_environment(environment);
    let (environment, unknown_variables) = load::environment(environment);
    let flags = with_package(arguments, &environment).unwrap_or_else(|problem| {
        problems.push(problem);
        arguments.flags.clone()
    });
    let mut layers = Layers {
        below_pod,
        above_pod: vec![habitat, environment, flags],
    };
    match resolve(&layers, None) {
        Ok(settings) => {
            if settings.log_format == LogFormat::Json {
                stdio::enable_json();
            }
            let package = package_directory(&settings, arguments)
                .and_then(|directory| package_layer(directory.path));
            // The package overrides only the built-in defaults.
            layers.below_pod.splice(1..1, package);
        }
        Err(errors) => problems.extend(errors),
    }
    // Log the warnings only after the log format is set.
    for warning in &arguments.warnings {
        warn!("{warning}");
    }
    for variable in unknown_variables {
        warn!("{variable}");
    }
    if problems.is_empty() {
        Ok(layers)
    } else {
        Err(usage(problems))
    }
}

/// Returns the flags layer, including the directory of a package given in `hab sup run` syntax.
fn with_package(arguments: &Arguments, environment: &Layer) -> Result<Layer, Problem> {
    let flags = arguments.flags.clone();
    let Some(package) = &arguments.package else {
        return Ok(flags);
    };
    let root = [&flags, environment]
        .into_iter()
        .find_map(|layer| layer.values.get(&Key::Root))
        .map(|root| Path::new(&root.text));
    match pkg_ident::locate(package, root) {
        Ok(directory) => Ok(flags.with(Key::Package, directory.display().to_string())),
        Err(reason) => Err(Problem {
            kind: ProblemKind::InvalidValue(Key::Package),
            place: format!("package {}", private::mark(package)),
            reason,
        }),
    }
}

/// Returns the configured package directory, or otherwise a manifest directory that contains a package.
pub fn package_directory(settings: &Settings, arguments: &Arguments) -> Option<Directory> {
    let is_package = |path: &&PathBuf| {
        ["default.toml", "hooks", "config", "IDENT"]
            .iter()
            .any(|part| path.join(part).exists())
    };
    let directory = settings
        .package
        .clone()
        .or_else(|| settings.config_from.clone())
        .or_else(|| arguments.manifests.iter().find(is_package).cloned());
    // Templates expose the path as `pkg.path`, and hooks may run in another directory.
    directory.map(|path| Directory::local(std::path::absolute(&path).unwrap_or(path)))
}

/// Returns the defaults for an installed Habitat package: the root `/hab` and the package name.
fn package_layer(directory: PathBuf) -> Option<Layer> {
    let ident = crate::package::installed(&directory)?;
    let layer = Layer::new(Origin::Package(directory));
    Some(layer.with(Key::Root, "/hab").with(Key::Name, ident.name))
}

#[cfg(test)]
mod tests {
    use kubesup_manifests::Piped;

    use super::*;

    #[test]
    fn layers_are_ordered_by_precedence() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = |name: &str| directory.path().join(name).display().to_string();
        std::fs::write(path("IDENT"), "acme/web/1.0/20240101000000\n").expect("a file");
        std::fs::write(path("settings.yaml"), "group: file\n").expect("a file");
        let (package, file) = (
            directory.path().display().to_string(),
            path("settings.yaml"),
        );
        let arguments = Arguments {
            flags: Layer::new(Origin::Flag).with(Key::Package, package.clone()),
            settings_file: Some(PathBuf::from(&file)),
            ..Arguments::default()
        };
        let process_env = ProcessEnv {
            environment: BTreeMap::new(),
            token: None,
            hostname: String::new(),
            piped: Piped::default(),
        };
        let local = Some(Layer::new(Origin::LocalMode));
        let layers = layers(&arguments, &process_env, local, &BTreeMap::new());
        let layers = layers.expect("layers");
        let origins = |layers: &[Layer]| -> Vec<_> {
            layers.iter().map(|layer| layer.origin.clone()).collect()
        };
        assert_eq!(
            origins(&layers.below_pod),
            [
                Origin::Defaults,
                Origin::Package(directory.path().to_owned()),
                Origin::LocalMode,
                Origin::File(file.into()),
            ]
        );
        assert_eq!(
            origins(&layers.above_pod),
            [
                Origin::HabitatEnvironment,
                Origin::Environment,
                Origin::Flag
            ]
        );
    }

    #[test]
    fn only_installed_package_uses_habitat_root() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().to_owned();
        assert_eq!(package_layer(path.clone()), None);
        std::fs::write(path.join("IDENT"), "acme/web/1.0/20240101000000\n").expect("a file");
        let layers = Layers {
            below_pod: [load::defaults()]
                .into_iter()
                .chain(package_layer(path))
                .collect(),
            above_pod: vec![],
        };
        let settings = resolve(&layers, None).expect("settings");
        assert_eq!(settings.root, PathBuf::from("/hab"));
        assert_eq!(settings.name, "web");
    }
}
