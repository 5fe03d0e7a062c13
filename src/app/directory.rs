//! Changes kubesup's working directory to `/`, so that kubesup does not keep a mount busy.
//!
//! Relative paths still resolve against the original directory, and child processes start in that directory.

use std::path::{Path, PathBuf};

use kubesup_settings::{Key, Layers};
use tracing::debug;

use super::Arguments;

/// The settings whose values are paths.
const PATHS: [Key; 9] = [
    Key::Package,
    Key::ConfigFrom,
    Key::Root,
    Key::UserToml,
    Key::Cache,
    Key::Key,
    Key::Certs,
    Key::CaCerts,
    Key::TerminationLog,
];

/// The path argument that means stdin.
const STDIN: &str = "-";

/// Makes the paths in the arguments absolute.
pub(super) fn resolve_arguments(arguments: Arguments, directory: Option<&Path>) -> Arguments {
    let Some(directory) = directory else {
        return arguments;
    };
    let resolve_paths = |path: PathBuf| absolute(directory, &path);
    let manifest = |path: PathBuf| {
        if path.as_os_str() == STDIN {
            path
        } else {
            resolve_paths(path)
        }
    };
    Arguments {
        manifests: arguments.manifests.into_iter().map(manifest).collect(),
        kubeconfig: arguments.kubeconfig.map(resolve_paths),
        settings_file: arguments.settings_file.map(resolve_paths),
        ..arguments
    }
}

/// Makes the paths in all settings layers absolute.
pub(super) fn resolve_paths(layers: &mut Layers, directory: Option<&Path>) {
    let Some(directory) = directory else { return };
    for layer in layers.below_pod.iter_mut().chain(&mut layers.above_pod) {
        for key in PATHS {
            let Some(value) = layer.values.get_mut(&key) else {
                continue;
            };
            let is_none = matches!(key, Key::TerminationLog | Key::Cache) && value.text == "none";
            if !is_none && !value.text.is_empty() {
                let path = absolute(directory, Path::new(&value.text));
                // Keep the relative path if the absolute path is not valid UTF-8.
                if let Some(text) = path.to_str() {
                    text.clone_into(&mut value.text);
                }
            }
        }
    }
}

fn absolute(directory: &Path, path: &Path) -> PathBuf {
    directory.join(path.strip_prefix(".").unwrap_or(path))
}

/// Changes to `/` and returns the directory for child processes. Returns `None` if the working directory is unchanged.
pub(super) fn change_to_root(directory: Option<&Path>) -> Option<PathBuf> {
    let directory = directory?;
    // Stay if child processes could not enter the directory by path, because it was deleted or is inaccessible.
    std::env::set_current_dir(directory).ok()?;
    if let Err(error) = std::env::set_current_dir("/") {
        debug!(%error, "cannot change the working directory");
        return None;
    }
    Some(directory.to_owned())
}

#[cfg(test)]
mod tests {
    use kubesup_settings::{Layer, Origin};

    use super::*;

    #[test]
    fn relative_paths_resolve_against_start_directory() {
        let arguments = Arguments {
            manifests: vec![".".into()],
            settings_file: Some("./a.yaml".into()),
            command: vec!["./x".into()],
            ..Arguments::default()
        };
        let at = Some(Path::new("/work"));
        let arguments = resolve_arguments(arguments, at);
        assert_eq!(arguments.manifests, [PathBuf::from("/work/")]);
        assert_eq!(arguments.settings_file, Some("/work/a.yaml".into()));
        assert_eq!(
            arguments.command,
            ["./x"],
            "the command resolves in the child's working directory"
        );

        let layer = PATHS.iter().fold(Layer::new(Origin::Flag), |layer, key| {
            layer.with(*key, "./some/../where")
        });
        let layer = layer.with(Key::Name, "./name");
        let environment = Layer::new(Origin::Environment)
            .with(Key::TerminationLog, "none")
            .with(Key::Root, "/hab");
        let mut layers = Layers {
            below_pod: vec![environment],
            above_pod: vec![layer],
        };
        resolve_paths(&mut layers, at);
        let text = |layer: &Layer, key| layer.values.get(&key).map(|value| value.text.clone());
        let (environment, flags) = (&layers.below_pod[0], &layers.above_pod[0]);
        for key in PATHS {
            assert_eq!(text(flags, key).as_deref(), Some("/work/some/../where"));
        }
        assert_eq!(text(flags, Key::Name).as_deref(), Some("./name"));
        assert_eq!(
            text(environment, Key::TerminationLog).as_deref(),
            Some("none")
        );
        assert_eq!(text(environment, Key::Root).as_deref(), Some("/hab"));
    }
}
