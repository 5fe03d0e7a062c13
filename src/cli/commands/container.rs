//! Extracts kubesup's settings from a container spec, using the same parser as `kubesup run`.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use k8s_openapi::api::core::v1::ConfigMap;
use kubesup_check::{Entrypoint, Finding, Rule, Subject};
use kubesup_manifests::Objects;
use kubesup_settings::paths::relocate;
use kubesup_settings::private::Audience;
use kubesup_settings::{Key, Layer, Origin, load};

use crate::commands::{self, Invocation};
use crate::inputs::{Arguments, PackageSource};
use crate::package::{Directory, FileSystem, Mounts};

/// The inputs that `kubesup run` would receive from its container spec.
#[derive(Debug, Default)]
pub(super) struct ContainerInputs {
    /// The variable and flag layers, in order of increasing precedence.
    pub(super) layers: Vec<Layer>,
    /// The `KUBESUP_` variables that are not settings.
    pub(super) unknown_variables: Vec<load::UnknownVariable>,
    /// The program to run.
    pub(super) program: Program,
    /// The errors in `command` and `args`.
    pub(super) findings: Vec<Finding>,
}

/// The program that a container runs.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Program {
    /// The command after `--`, or an empty list.
    pub(super) command: Vec<OsString>,
    /// The path of the package in the container, if the container names one and does not override its files.
    pub(super) package: Option<PathBuf>,
    /// Whether the image may provide more inputs.
    pub(super) image: Image,
}

/// Whether the container image contributes inputs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Image {
    /// The image may provide a package or the command line.
    #[default]
    MayAddInputs,
    /// The manifest specifies all inputs.
    Unused,
}

impl Program {
    /// Returns the package directory if the container mounts it from these ConfigMaps.
    pub(super) fn mounted_package(
        &self,
        subject: &Subject,
        config_maps: &[ConfigMap],
    ) -> Option<Directory> {
        let path = self.package.clone()?;
        let file_system = FileSystem::Mounted(Mounts::of(subject, &path, config_maps)?);
        Some(Directory { path, file_system })
    }
}

/// Completes a package for local mode with the command and the mounted package of the selected Pod's container, unless
/// the caller has given them. The command's paths to rendered files then point into `root`.
pub fn complete_package(
    package: &mut PackageSource,
    objects: &Objects,
    container: Option<String>,
    root: &Path,
) {
    let Some(pod) = &objects.local_pod else {
        return;
    };
    let subject = Subject::in_cluster(pod.clone(), container);
    let program = read(&subject).program;
    if package.directory.is_none() {
        package.directory = program.mounted_package(&subject, &objects.config_maps);
    }
    if package.command.is_empty() {
        let words = program.command.iter();
        package.command = words
            .map(|word| relocate(&word.to_string_lossy(), root).into())
            .collect();
    }
}

pub(super) fn read(subject: &Subject) -> ContainerInputs {
    let Some(container) = subject.manifest() else {
        return ContainerInputs::default();
    };
    let variables = container.env.iter().flatten();
    let environment: BTreeMap<String, String> = variables
        .filter_map(|variable| Some((variable.name.clone(), variable.value.clone()?)))
        .collect();
    let (settings, unknown_variables) = load::environment(&environment);
    let mut read = ContainerInputs {
        layers: vec![load::habitat_environment(&environment), settings],
        unknown_variables,
        ..ContainerInputs::default()
    };
    if let Entrypoint::Kubesup(argv) = subject.entrypoint() {
        command_line(subject, argv, &mut read);
    }
    let value = |key| {
        read.layers
            .iter()
            .rev()
            .find_map(|layer| layer.values.get(&key))
    };
    if value(Key::ConfigFrom).is_some() {
        read.program.image = Image::MayAddInputs;
    } else if let Some(package) = value(Key::Package) {
        read.program.image = Image::MayAddInputs;
        read.program.package = Some(PathBuf::from(&package.text));
    }
    let layers = std::mem::take(&mut read.layers).into_iter();
    read.layers = layers
        .map(|layer| layer.in_container(&container.name))
        .collect();
    read
}

fn command_line(subject: &Subject, argv: Vec<String>, read: &mut ContainerInputs) {
    let command_text = argv.join(" ");
    let argv: Vec<OsString> = argv.into_iter().map(OsString::from).collect();
    // The usual command has no flag. Building the parser would take most of the time for a list of workloads.
    let parsed = match argv.as_slice() {
        [_, run, separator, program @ ..] if run == "run" && separator == "--" => {
            Ok(Invocation::Run(Box::new(Arguments {
                flags: Layer::new(Origin::Flag),
                command: program.to_vec(),
                ..Arguments::default()
            })))
        }
        argv => commands::parse(argv),
    };
    let problems = match parsed {
        Ok(Invocation::Run(arguments)) => {
            let mut flags = arguments.flags;
            // Drop values that the kubelet would expand from unknown variables.
            flags.values.retain(|_, value| !value.text.contains("$("));
            if let Some(package) = arguments.package {
                flags = flags.with(Key::Package, package);
            }
            read.layers.push(flags);
            read.program = Program {
                command: arguments.command,
                package: None,
                image: Image::Unused,
            };
            return;
        }
        Ok(Invocation::Print(_)) => vec!["prints help or the version and exits".to_owned()],
        // Other subcommands do not supervise a program and are not checked.
        Ok(_) => return,
        Err(problems) => problems,
    };
    let field = subject.flags_field();
    read.findings.extend(problems.into_iter().map(|problem| {
        let problem = Audience::Trusted.view(&problem);
        Finding::new(Rule::Setting, format!("{command_text}: {problem}"))
            .with_key(&field)
            .with_suggestion(&[
                "see kubesup run --help for the flags, and put the program's arguments after --",
            ])
    }));
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Pod;
    use serde_json::{Value, json};

    use super::*;

    fn read_container(container: Value) -> ContainerInputs {
        let pod: Pod = serde_json::from_value(json!({
            "metadata": {"name": "p", "namespace": "shop", "annotations": {"kubesup.dev/config": "x"}},
            "spec": {"containers": [container]},
        }))
        .expect("a Pod");
        read(&Subject::in_cluster(pod, None))
    }

    fn value(read: &ContainerInputs, key: Key) -> Option<&str> {
        let mut layers = read.layers.iter().rev();
        layers.find_map(|layer| Some(layer.values.get(&key)?.text.as_str()))
    }

    #[test]
    fn flags_override_variables_and_skip_unknown_references() {
        let read = read_container(json!({"name": "web",
            "env": [{"name": "KUBESUP_GROUP", "value": "a"}, {"name": "KUBESUP_TOPOLGY", "value": "x"}, {"name": "SECRET", "valueFrom": {}}],
            "args": ["run", "--group", "b", "--name=$(SECRET)", "--", "nginx", "-g", "daemon off;"]}));
        assert_eq!(value(&read, Key::Group), Some("b"));
        assert_eq!(value(&read, Key::Name), None);
        assert_eq!(read.unknown_variables.len(), 1);
        let command = ["nginx", "-g", "daemon off;"].map(OsString::from);
        assert_eq!(read.program.command, command);
        assert_eq!(read.program.image, Image::Unused);
        assert_eq!(read.findings, []);
    }

    #[test]
    fn reports_invalid_flags_and_detects_image_inputs() {
        let args = |args: Value| read_container(json!({"name": "web", "args": args}));
        let errors = args(json!(["run", "--gruop", "x", "--listn"])).findings;
        assert_eq!(errors.len(), 2, "{errors:#?}");
        assert!(errors[0].message.contains("did you mean --group?"));
        for (arguments_json, image) in [
            (json!(["run"]), Image::Unused),
            (json!(["run", "--package", "/demo"]), Image::MayAddInputs),
            (json!(["run", "core/redis"]), Image::MayAddInputs),
            (json!(["nginx"]), Image::MayAddInputs),
        ] {
            assert_eq!(
                args(arguments_json.clone()).program.image,
                image,
                "{arguments_json}"
            );
        }
    }
}
