//! Finds volume mounts that silently disable a feature: the reload of a file, or the cache.
//! Also finds a missing kubesup executable.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use k8s_openapi::api::core::v1::{Container, KeyToPath, Volume, VolumeMount};
use kubesup_settings::{FilesRef, Key, ObjectKind, RolloutMode, Settings};
use kubesup_state::pod::containers;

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
    let (settings, subject) = (target.settings, target.subject);
    let Some(container) = subject.manifest() else {
        return Vec::new();
    };
    let mut watched = Vec::new();
    for (key, kind, objects) in [
        (Key::Config, ObjectKind::ConfigMap, &settings.config),
        (Key::Templates, ObjectKind::ConfigMap, &settings.templates),
        (Key::Secrets, ObjectKind::Secret, &settings.secrets),
    ] {
        watched.extend(objects.iter().map(|object| (key, kind, object, None)));
    }
    for files in &settings.files {
        watched.push((Key::Files, files.kind, &files.object, Some(files)));
    }
    let mut findings = Vec::new();
    for (key, kind, object, entry) in watched {
        let name = &object.name;
        // The program can read the ConfigMap's other keys, such as scripts, from another volume.
        let keys = entry.and_then(|entry| item_keys(subject, entry));
        let Some((_, mount)) = mounts(subject, container, kind, name)
            .find(|(volume, mount)| keys.as_ref().is_none_or(|it| has_key(volume, mount, it)))
        else {
            continue;
        };
        let path = &mount.mount_path;
        let mut suggestion =
            vec!["if the program does not read the volume, remove the mount".to_owned()];
        // A watched file has no canary and no rollback.
        if settings.rollout != RolloutMode::Canary {
            suggestion.push(format!(
                "if the program must read the volume, use this annotation instead: kubesup.dev/watch: {path}"
));
        }
        if let Some(entry) = entry {
            let top = target.paths.join("files");
            let written = format!("{top}/{}", object.directory);
            let written = written.trim_end_matches('/');
            let inputs = program_inputs(target);
            let values: Vec<_> = settings.raw_values.values().collect();
            let names_mount = has_path(&inputs, path) || has_path(&values, path);
            // The values of a chart often cannot remove a mount that the program no longer reads.
            if (is_linked(settings, entry) || has_path(&inputs, &top)) && !names_mount {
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

/// Returns the keys in the `items` of the volume that a `volume/NAME` entry names, or `None` if all keys count.
pub(crate) fn item_keys<'a>(subject: &'a Subject, entry: &FilesRef) -> Option<BTreeSet<&'a str>> {
    let name = entry.volume.as_ref()?;
    let mut volumes = subject.pod.spec.as_ref()?.volumes.iter().flatten();
    let items = items(volumes.find(|volume| volume.name == *name)?)?;
    Some(items.iter().map(|item| item.key.as_str()).collect())
}

/// Returns the `items` of a ConfigMap volume, or `None` if the volume has all keys.
fn items(volume: &Volume) -> Option<&[KeyToPath]> {
    let items = volume.config_map.as_ref()?.items.as_deref();
    items.filter(|items| !items.is_empty())
}

/// Returns whether any container of the Pod mounts the ConfigMap.
pub(crate) fn is_mounted_in_pod(subject: &Subject, name: &str) -> bool {
    containers(&subject.pod).any(|container| {
        let mut mounts = mounts(subject, container, ObjectKind::ConfigMap, name);
        mounts.next().is_some()
    })
}

/// Returns whether a mount of an object provides one of these keys.
fn has_key(volume: &Volume, mount: &VolumeMount, keys: &BTreeSet<&str>) -> bool {
    let part = mount.sub_path.as_deref().unwrap_or_default();
    match items(volume) {
        Some(items) => (items.iter())
            .any(|item| keys.contains(&*item.key) && Path::new(&item.path).starts_with(part)),
        None => part.is_empty() || volume.config_map.is_none() || keys.contains(part),
    }
}

/// Returns the container's mounts of a ConfigMap or Secret, directly or in a projected volume.
fn mounts<'a>(
    subject: &'a Subject,
    container: &'a Container,
    kind: ObjectKind,
    name: &str,
) -> impl Iterator<Item = (&'a Volume, &'a VolumeMount)> {
    let has_object = move |volume: &&Volume| {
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
    let volumes = subject
        .pod
        .spec
        .iter()
        .flat_map(|it| it.volumes.iter().flatten());
    volumes.filter(has_object).flat_map(|volume| {
        let mounts = container.volume_mounts.iter().flatten();
        let mounts = mounts.filter(|mount| mount.name == volume.name);
        mounts.map(move |mount| (volume, mount))
    })
}

/// Returns whether a link leads to the files of an entry. Any link to a service file counts for an entry that names its
/// object, because one of several objects can have only files that the others include.
fn is_linked(settings: &Settings, entry: &FilesRef) -> bool {
    let mut directory = PathBuf::from("files");
    if entry.volume.is_some() {
        directory.push(&entry.object.directory);
    }
    let mut targets = settings.links.iter().map(|link| Path::new(&link.target));
    targets.any(|target| target.starts_with(&directory) || directory.starts_with(target))
}
