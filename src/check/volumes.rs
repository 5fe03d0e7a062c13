//! Finds volume mounts that silently disable a feature: the reload of a file, or the cache.
//! Also finds a missing kubesup executable.

use std::path::Path;

use k8s_openapi::api::core::v1::Volume;
use kubesup_settings::{Key, ObjectKind, RolloutMode};

use crate::entrypoint::Entrypoint;
use crate::finding::Finding;
use crate::rbac;
use crate::rule::Rule;
use crate::subject::{Subject, installs_kubesup};
use crate::target::Target;

pub(crate) fn findings(target: &Target<'_>) -> Vec<Finding> {
    let mut findings = also_mounted(target);
    findings.extend(cache(target));
    findings.extend(not_installed(target.subject));
    findings
}

/// Reports an executable that is neither in the image nor in a volume that another container fills.
fn not_installed(subject: &Subject) -> Option<Finding> {
    let Entrypoint::Kubesup(words) = subject.entrypoint() else {
        return None;
    };
    let (path, own) = (words.first()?, subject.manifest()?);
    let spec = subject.pod.spec.as_ref()?;
    let mounts = own.volume_mounts.iter().flatten();
    let mounts = mounts.filter(|it| Path::new(path).starts_with(&it.mount_path));
    let is_missing = if let Some(mount) = mounts.max_by_key(|it| it.mount_path.len()) {
        let mut volumes = spec.volumes.iter().flatten();
        let earlier = spec.init_containers.iter().flatten();
        let earlier = earlier.take_while(|it| it.name != own.name);
        let mut filled = earlier.flat_map(|it| it.volume_mounts.iter().flatten());
        volumes.any(|it| it.name == mount.name && it.empty_dir.is_some())
            && !filled.any(|it| it.name == mount.name)
    } else {
        path == "/kubesup/kubesup" && installs_kubesup(&subject.pod)
    };
    let text = format!("the container cannot start, because no init container provides {path}");
    let fix = "run kubesup install /kubesup in an init container, and mount one emptyDir there in both containers";
    let finding = Finding::new(Rule::NotInstalled, text).with_suggestion(&[fix]);
    is_missing.then(|| finding.with_key(subject.container_field("command")))
}

/// Checks that a cache directory that the user chose survives a container restart.
fn cache(target: &Target<'_>) -> Option<Finding> {
    let directory = target.settings.cache.directory.as_ref()?;
    let mut mounts = target.subject.manifest()?.volume_mounts.iter().flatten();
    if !target.settings.raw_values.contains_key(&Key::Cache)
        || mounts.any(|mount| directory.starts_with(&mount.mount_path))
    {
        return None;
    }
    let text = format!(
        "no volume is mounted at {}, so a restarted container needs the API server; mount an emptyDir to preserve \
         the cache",
        directory.display()
    );
    Some(Finding::new(Rule::Cache, text).with_key(target.subject.container_field("volumeMounts")))
}

/// Warns about each watched object that the container also mounts. The kubelet updates a volume later than kubesup
/// reloads the program.
fn also_mounted(target: &Target<'_>) -> Vec<Finding> {
    let settings = target.settings;
    let mut watched = Vec::new();
    for (key, kind, objects) in [
        (Key::Config, ObjectKind::ConfigMap, &settings.config),
        (Key::Templates, ObjectKind::ConfigMap, &settings.templates),
        (Key::Secrets, ObjectKind::Secret, &settings.secrets),
    ] {
        watched.extend(objects.iter().map(|object| (key, kind, object)));
    }
    for files in &settings.files {
        watched.push((Key::Files, files.kind, &files.object));
    }
    let mut findings = Vec::new();
    for (key, kind, object) in watched {
        let name = &object.name;
        let Some(path) = mount_path(target.subject, kind, name) else {
            continue;
        };
        let mut suggestion =
            vec!["if the program does not read the volume, remove the mount".to_owned()];
        // A watched file has no canary and no rollback.
        if settings.rollout != RolloutMode::Canary {
            suggestion.push(format!(
                "if the program must read the volume, use this annotation instead: kubesup.dev/watch: {path}"
));
        }
        if key == Key::Files {
            let written = target.paths.join("files");
            let is_linked = settings
                .links
                .iter()
                .any(|link| link.target.starts_with("files/"));
            let inputs = program_inputs(target);
            let values: Vec<_> = settings.raw_values.values().collect();
            let names_mount = has_path(&inputs, path) || has_path(&values, path);
            // The values of a chart often cannot remove a mount that the program no longer reads.
            if (is_linked || has_path(&inputs, &written)) && !names_mount {
                continue;
            }
            suggestion.insert(
                0,
                format!(
                    "use {written} instead of {path} in the arguments, the settings and the files"
                ),
            );
        }
        let text = format!(
            "{} {name} is also mounted at {path}: kubesup reloads the program before the kubelet updates the volume",
            kind.name()
        );
        findings.push(
            Finding::new(Rule::AlsoMounted, text)
                .with_setting(key)
                .with_suggestion(&suggestion),
        );
    }
    findings
}

/// Returns the container's arguments and variables, and the values in the watched ConfigMaps.
fn program_inputs<'a>(target: &Target<'a>) -> Vec<&'a String> {
    let mut strings = Vec::new();
    if let Some(container) = target.subject.manifest() {
        strings.extend(container.command.iter().chain(&container.args).flatten());
        strings.extend(
            container
                .env
                .iter()
                .flatten()
                .flat_map(|variable| &variable.value),
        );
    }
    let names = rbac::names(target.settings, ObjectKind::ConfigMap);
    for config_map in &target.objects.config_maps {
        if config_map
            .metadata
            .name
            .as_ref()
            .is_some_and(|name| names.contains(name))
        {
            strings.extend(config_map.data.iter().flatten().map(|(_, text)| text));
        }
    }
    strings
}

/// Returns whether a string names `path` or a file under it.
fn has_path(strings: &[&String], path: &str) -> bool {
    let is_separator = |c: char| !c.is_alphanumeric() && !"/._-".contains(c);
    let mut words = strings.iter().flat_map(|text| text.split(is_separator));
    words.any(|word| Path::new(word).starts_with(path))
}

/// Returns the path at which the container mounts a ConfigMap or Secret, directly or in a projected volume.
fn mount_path<'a>(subject: &'a Subject, kind: ObjectKind, name: &str) -> Option<&'a str> {
    let has_object = |volume: &&Volume| {
        let projected = volume.projected.iter();
        let mut sources = projected.flat_map(|projected| projected.sources.iter().flatten());
        match kind {
            ObjectKind::ConfigMap => {
                volume.config_map.iter().any(|found| found.name == name)
                    || sources
                        .any(|source| source.config_map.iter().any(|found| found.name == name))
            }
            ObjectKind::Secret => {
                let mut secret = volume.secret.iter();
                secret.any(|found| found.secret_name.as_deref() == Some(name))
                    || sources.any(|source| source.secret.iter().any(|found| found.name == name))
            }
        }
    };
    let mounts = subject.manifest()?.volume_mounts.as_ref()?;
    let volumes = subject.pod.spec.as_ref()?.volumes.iter().flatten();
    let mount = volumes
        .filter(has_object)
        .find_map(|volume| mounts.iter().find(|mount| mount.name == volume.name))?;
    Some(&mount.mount_path)
}
