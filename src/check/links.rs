//! Finds the links that kubesup cannot create, so that the Pod would never start.

use std::path::{Path, PathBuf};

use k8s_openapi::api::core::v1::{Container, PodSpec, VolumeMount};
use kubesup_settings::{Key, Link, LinkKind};

use crate::finding::Finding;
use crate::rule::Rule;
use crate::target::Target;

/// The directory in which the container runtime mounts a writable file system, even with a read-only root.
const SHARED_MEMORY: &str = "/dev/shm";

/// The directories that every user can write to in most images.
const TEMPORARY_DIRECTORIES: [&str; 2] = ["/tmp", "/var/tmp"];

pub(crate) fn findings(target: &Target<'_>) -> Vec<Finding> {
    let (Some(spec), Some(container)) = (&target.subject.pod.spec, target.subject.manifest())
    else {
        return Vec::new();
    };
    let links = target.settings.links.iter();
    links
        .filter_map(|link| unwritable(spec, container, link, is_directory(target, link)))
        .map(|finding| finding.with_setting(Key::Link))
        .collect()
}

/// Returns whether the link's target is known to be a directory.
fn is_directory(target: &Target<'_>, link: &Link) -> bool {
    let has_files = || {
        let (top, name) = link.target.split_once('/')?;
        let (inputs, prefix) = (&target.observed.state.as_ref()?.inputs, format!("{name}/"));
        let has_prefix = |path: &String| path.starts_with(&prefix);
        if top == "files" {
            let mut following = inputs.files.range(prefix.clone()..);
            return Some(following.next().is_some_and(|(path, _)| has_prefix(path)));
        }
        let mut overlay = inputs.overlay.range(format!("{}/", link.target)..);
        let mut base = target.base?.config.range(prefix.clone()..);
        Some(
            overlay.next().is_some_and(|(path, _)| link.covers(path))
                || base.next().is_some_and(|(path, _)| has_prefix(path)),
        )
    };
    link.kind == LinkKind::Directory || has_files() == Some(true)
}

fn unwritable(
    spec: &PodSpec,
    container: &Container,
    link: &Link,
    is_directory: bool,
) -> Option<Finding> {
    let location = resolved(&link.path);
    let mounts = container.volume_mounts.iter().flatten();
    let mounts = mounts.map(|mount| (resolved(mount.mount_path.as_ref()), mount));
    let outer = mounts.filter(|(at, _)| location.starts_with(at));
    let finding = |rule, cause: &str, fix: String| {
        let text = format!("cannot link {}: {cause}", link.path.display());
        Some(Finding::new(rule, text).with_suggestion(&[fix]))
    };
    let directory = if is_directory {
        link.path.display()
    } else {
        link.path.parent()?.display()
    };
    if let Some((at, mount)) = outer.max_by_key(|(at, _)| at.components().count()) {
        let (name, path) = (&mount.name, &mount.mount_path);
        return if at == location && !is_directory {
            let cause = format!("the volume {name} is mounted at that path");
            let fix = "remove that entry from volumeMounts".to_owned();
            finding(Rule::UnwritableLink, &cause, fix)
        } else if is_read_only(spec, mount) {
            let cause = format!("the volume {name} at {path} is read-only");
            let fix = format!("mount a writable emptyDir at {directory} instead");
            finding(Rule::UnwritableLink, &cause, fix)
        } else {
            None
        };
    }
    let fix = format!("mount an emptyDir at {directory}, which hides the image's files there");
    let context = container.security_context.as_ref();
    if location.starts_with(SHARED_MEMORY) {
        None
    } else if context.and_then(|it| it.read_only_root_filesystem) == Some(true) {
        // An image can have a symbolic link into a volume, or already have a single link, so only the rule for a whole
        // directory is an error.
        let rule = if is_directory {
            Rule::UnwritableLink
        } else {
            Rule::LinkWithoutVolume
        };
        finding(rule, "the root file system is read-only", fix)
    } else if is_directory
        && is_non_root(spec, container)
        && !TEMPORARY_DIRECTORIES
            .iter()
            .any(|it| location.starts_with(it))
    {
        let cause =
            "the container does not run as root, and in most images only root can write there";
        finding(Rule::LinkWithoutVolume, cause, fix)
    } else {
        None
    }
}

/// Resolves `/var/run`, which is a symbolic link to `/run` in most images.
fn resolved(path: &Path) -> PathBuf {
    match path.strip_prefix("/var/run") {
        Ok(rest) => Path::new("/run").join(rest),
        Err(_) => path.to_owned(),
    }
}

/// Returns whether the mount is read-only, or has a kind of volume that the kubelet always mounts read-only.
fn is_read_only(spec: &PodSpec, mount: &VolumeMount) -> bool {
    let mut volumes = spec.volumes.iter().flatten();
    let volume = volumes.find(|volume| volume.name == mount.name);
    mount.read_only == Some(true)
        || volume.is_some_and(|it| {
            it.config_map.is_some()
                || it.secret.is_some()
                || it.projected.is_some()
                || it.downward_api.is_some()
                || it.image.is_some()
        })
}

/// Returns whether the manifest shows that the container does not run as root.
fn is_non_root(spec: &PodSpec, container: &Container) -> bool {
    let (own, pod) = (
        container.security_context.as_ref(),
        spec.security_context.as_ref(),
    );
    match own
        .and_then(|it| it.run_as_user)
        .or(pod.and_then(|it| it.run_as_user))
    {
        Some(user) => user != 0,
        None => {
            own.and_then(|it| it.run_as_non_root)
                .or(pod.and_then(|it| it.run_as_non_root))
                == Some(true)
        }
    }
}
