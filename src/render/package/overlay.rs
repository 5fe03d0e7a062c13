//! Overlays a base [`Package`] with files from ConfigMaps and the command after `--`.

use std::collections::BTreeMap;
use std::ffi::OsString;

use kubesup_settings::ignored_files::is_ignored_file;
use kubesup_settings::path::{self, PathProblem};
use kubesup_state::OverlayFile;

use super::location::{Located, Location};
use super::{CommandLine, Hook, Package, Source};

/// The minimum Jaro-Winkler similarity, from 0 to 1, for suggesting a hook name.
const MIN_SIMILARITY: f64 = 0.85;

/// An error for a ConfigMap file that cannot be added to the package.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OverlayError {
    /// No hook has this name.
    #[error("cannot use hook: {object}: no hook is named `{name}`; {}", suggestion(.name))]
    UnknownHook {
        /// The ConfigMap and key of the file.
        object: Location,
        /// The unknown hook name.
        name: String,
    },
    /// The content is not valid UTF-8.
    #[error(
        "cannot use template: {object}: invalid UTF-8 at byte {valid_up_to}; store the template as UTF-8 text"
    )]
    InvalidUtf8 {
        /// The ConfigMap and key of the file.
        object: Location,
        /// The length of the valid prefix in bytes.
        valid_up_to: usize,
    },
    /// The path is not a valid file path.
    #[error("cannot use template: {object}: {path:?}: {problem}")]
    Path {
        /// The ConfigMap and key of the file.
        object: Location,
        /// The invalid path.
        path: String,
        /// The reason why the path is invalid.
        problem: PathProblem,
    },
    /// The path is outside `hooks/` and `config/`.
    #[error(
        "cannot use template: {object}: {path:?} is not in hooks/ or config/; move it to one of these directories"
    )]
    UnknownDirectory {
        /// The ConfigMap and key of the file.
        object: Location,
        /// The invalid path.
        path: String,
    },
    /// A path would be both a file and a directory.
    #[error(
        "cannot use template: {object}: config/{path} requires a directory at config/{file}, which is a file \
         from {other}; rename one of the files"
    )]
    FileAndDirectory {
        /// The origin of the file inside the directory.
        object: Location,
        /// The path of that file, relative to `config/`.
        path: String,
        /// The origin of the conflicting file.
        other: Box<Location>,
        /// The path of the conflicting file, relative to `config/`.
        file: String,
    },
}

impl Located for OverlayError {
    fn location(&self) -> Option<&Location> {
        match self {
            OverlayError::UnknownHook { object, .. }
            | OverlayError::InvalidUtf8 { object, .. }
            | OverlayError::Path { object, .. }
            | OverlayError::UnknownDirectory { object, .. }
            | OverlayError::FileAndDirectory { object, .. } => Some(object),
        }
    }
}

/// Overlays `base` with `files`, which are keyed by `hooks/<name>` or `config/<path>`. A file replaces a base file with
/// the same path. Returns all errors together.
pub fn overlay(
    base: &Package,
    files: &BTreeMap<String, OverlayFile>,
) -> Result<Package, Vec<OverlayError>> {
    let mut package = base.clone();
    let mut errors = Vec::new();
    for (path, file) in files {
        if let Err(error) = add_file(&mut package, path, file) {
            errors.push(error);
        }
    }
    errors.extend(collisions(&package));
    if errors.is_empty() {
        Ok(package)
    } else {
        Err(errors)
    }
}

/// Converts the arguments after `--` into a command. Returns `None` if `args` is empty.
pub fn command_hook(args: &[OsString]) -> Option<CommandLine> {
    let (program, args) = args.split_first()?;
    Some(CommandLine {
        program: program.clone(),
        args: args.to_vec(),
    })
}

/// Suggests a hook for a misspelled name, such as `health_check`, `run.sh` or `reconfgure`.
pub fn suggest_hook(name: &str) -> Option<Hook> {
    let stem = name.split_once('.').map_or(name, |(stem, _)| stem);
    let plain = stem
        .trim_end_matches('~')
        .to_ascii_lowercase()
        .replace(['_', ' '], "-");
    Hook::named(&plain).or_else(|| {
        Hook::ALL
            .into_iter()
            .map(|hook| (strsim::jaro_winkler(&plain, hook.name()), hook))
            .filter(|(similarity, _)| *similarity >= MIN_SIMILARITY)
            .max_by(|(a, _), (b, _)| a.total_cmp(b))
            .map(|(_, hook)| hook)
    })
}

/// Returns the suggested fix for an unknown hook name.
pub fn suggestion(name: &str) -> String {
    // Habitat removed this hook in 2025. Without `reconfigure`, Habitat also restarts on a configuration change.
    if name == "reload" {
        return "use `reconfigure` instead of `reload`, or a change in config/ will restart the program".to_owned();
    }
    match suggest_hook(name) {
        Some(hook) => format!(
            "rename it to `{}`, or remove it if that hook exists",
            hook.name()
        ),
        None => format!("valid hooks: {}", Hook::ALL.map(Hook::name).join(", ")),
    }
}

/// Returns an error for each config file whose parent path is also a config file.
fn collisions(package: &Package) -> Vec<OverlayError> {
    let mut errors = Vec::new();
    for (path, source) in &package.config {
        for parent in path::parents(path) {
            if let Some(other) = package.config.get(parent) {
                errors.push(OverlayError::FileAndDirectory {
                    object: source.origin.clone(),
                    path: path.clone(),
                    other: Box::new(other.origin.clone()),
                    file: parent.to_owned(),
                });
            }
        }
    }
    errors
}

fn add_file(package: &mut Package, path: &str, file: &OverlayFile) -> Result<(), OverlayError> {
    // `kubectl create configmap --from-file=hooks/` includes every file in the directory.
    if path.rsplit('/').next().is_some_and(is_ignored_file) {
        return Ok(());
    }
    let object = || Location::from(&file.origin);
    let text = || match str::from_utf8(&file.content) {
        Ok(text) => Ok(Source {
            origin: object(),
            text: text.to_owned(),
        }),
        Err(error) => Err(OverlayError::InvalidUtf8 {
            object: object(),
            valid_up_to: error.valid_up_to(),
        }),
    };
    if let Some(name) = path.strip_prefix("hooks/") {
        let Some(hook) = Hook::named(name) else {
            return Err(OverlayError::UnknownHook {
                object: object(),
                name: name.to_owned(),
            });
        };
        if hook == Hook::Install {
            package.install = Some(text()?);
        } else {
            package.hooks.insert(hook, text()?);
        }
    } else if let Some(relative) = path.strip_prefix("config/") {
        path::check(relative).map_err(|problem| OverlayError::Path {
            object: object(),
            path: path.to_owned(),
            problem,
        })?;
        package.config.insert(relative.to_owned(), text()?);
    } else {
        return Err(OverlayError::UnknownDirectory {
            object: object(),
            path: path.to_owned(),
        });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::Run;
    use super::*;

    fn file(key: &str, content: &[u8]) -> OverlayFile {
        OverlayFile {
            origin: kubesup_state::ObjectKey::new("ConfigMap shop/files", key),
            content: content.into(),
        }
    }

    fn files<const N: usize>(files: [(&str, &[u8]); N]) -> BTreeMap<String, OverlayFile> {
        files
            .into_iter()
            .map(|(path, content)| (path.into(), file(path, content)))
            .collect()
    }

    fn base() -> Package {
        let source = |text: &str| Source {
            origin: "/package".into(),
            text: text.into(),
        };
        Package {
            hooks: [(Hook::Run, source("run")), (Hook::Init, source("init"))].into(),
            config: [("app.conf".into(), source("app"))].into(),
            ..Package::default()
        }
    }

    #[test]
    fn overlay_replaces_only_files_with_same_path() {
        let overlaid = overlay(
            &base(),
            &files([
                ("hooks/run", b"new"),
                ("config/sub/x", b"x"),
                ("config/app.conf", b"y"),
            ]),
        )
        .unwrap();
        assert_eq!(overlaid.hooks[&Hook::Run].text, "new");
        assert_eq!(
            overlaid.hooks[&Hook::Run].origin.to_string(),
            "ConfigMap shop/files, key hooks/run"
        );
        assert_eq!(overlaid.hooks[&Hook::Init].text, "init");
        assert_eq!(overlaid.config["sub/x"].text, "x");
        assert_eq!(overlaid.config["app.conf"].text, "y");
    }

    #[test]
    fn overlay_skips_editor_and_file_manager_files() {
        let ignored = files([("hooks/.DS_Store", b"\xff"), ("config/sub/.x.swp", b"\xff")]);
        assert_eq!(overlay(&base(), &ignored).unwrap(), base());
    }

    #[test]
    fn all_errors_are_reported_with_suggestions() {
        let errors = overlay(
            &base(),
            &files([
                ("hooks/health_check", b""),
                ("hooks/zzz", b""),
                ("hooks/init", b"ok\xff"),
                ("config/../x", b""),
                ("config/app.conf/x", b""),
                ("default.toml", b""),
            ]),
        )
        .unwrap_err();
        let all = errors
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join("\n");
        assert_eq!(errors.len(), 6, "{all}");
        for part in [
            "key hooks/health_check: no hook is named `health_check`; rename it to `health-check`, or remove it",
            "no hook is named `zzz`; valid hooks: install, init",
            "key hooks/init: invalid UTF-8 at byte 2",
            "a `..` segment",
            "config/app.conf/x requires a directory at config/app.conf, which is a file from /package",
            "not in hooks/ or config/",
        ] {
            assert!(all.contains(part), "{part:?} is not in\n{all}");
        }
    }

    #[test]
    fn similar_names_suggest_hook() {
        for (name, hook) in [
            ("run.sh", Some(Hook::Run)),
            ("run~", Some(Hook::Run)),
            ("Health_Check", Some(Hook::HealthCheck)),
            ("reconfgure", Some(Hook::Reconfigure)),
            ("poststop", Some(Hook::PostStop)),
            ("README.md", None),
            ("", None),
        ] {
            assert_eq!(suggest_hook(name), hook, "{name}");
        }
    }

    #[test]
    fn command_runs_only_without_run_hook() {
        let args = ["nginx", "-g", "daemon off;"].map(OsString::from);
        let command = command_hook(&args).unwrap();
        assert_eq!(command.program, "nginx");
        assert_eq!(command.args, ["-g", "daemon off;"]);
        let mut package = Package {
            command: Some(command.clone()),
            ..base()
        };
        assert!(matches!(package.run(), Some(Run::Hook(hook)) if hook.text == "run"));
        package.hooks.clear();
        assert_eq!(package.run(), Some(Run::Command(&command)));
        assert_eq!(command_hook(&[]), None);
        assert_eq!(Package::default().run(), None);
    }
}
