//! Finds a container in which kubesup would refuse to write the content of a Secret, because its files are on a disk.

use kubesup_render::renderer::RenderedConfig;
use kubesup_render::template::undefined::UnknownValues;
use kubesup_settings::cache::Secrets;
use kubesup_settings::keys::CFG_VARIABLE;
use kubesup_settings::paths::{DISK, WRITTEN};
use kubesup_settings::{Key, ObjectKind};
use kubesup_state::{ClusterState, References};

use crate::finding::Finding;
use crate::rule::Rule;
use crate::target::Target;

/// Reports a Secret that the Pod names for its files or values. The Secret need not be in the manifests.
pub(crate) fn named(target: &Target<'_>) -> Option<Finding> {
    names_secret(target).then(|| finding(target))?
}

/// Reports a Secret that only the render reveals, such as a variable that a template prints.
pub(crate) fn rendered(
    target: &Target<'_>,
    state: &ClusterState,
    config: &RenderedConfig,
    unknown: UnknownValues,
) -> Option<Finding> {
    let reads_external = unknown.cfg || (unknown.env && config.secret_paths.in_context);
    let has_secret = reads_external || config.has_secret_content(state);
    (has_secret && !names_secret(target)).then(|| finding(target))?
}

fn names_secret(target: &Target<'_>) -> bool {
    let is_written = |(key, kind, _)| kind == ObjectKind::Secret && key != Key::Env;
    let pod = target.observed.pod.as_ref();
    References::of(target.settings).iter().any(is_written)
        || pod.is_some_and(|pod| pod.container.secret_variables.contains(CFG_VARIABLE))
}

fn finding(target: &Target<'_>) -> Option<Finding> {
    let mounts = &target.observed.pod.as_ref()?.container.mounts;
    let is_in_memory = |name: &&str| mounts.is_in_memory(&target.paths.svc.join(name));
    if target.settings.cache.secrets == Secrets::Anywhere || WRITTEN.iter().all(is_in_memory) {
        return None;
    }
    let root = target.paths.root.display();
    let text = format!(
        "the program does not start, because kubesup writes the content of a Secret only to memory, and {} is on the \
         node's disk",
        target.paths.svc.display()
    );
    let finding = Finding::new(Rule::SecretOnDisk, text).with_suggestion(&[
        format!(
            "mount a volume with emptyDir: {{medium: Memory}} at {}",
            target.paths.volume().display()
        ),
        format!(
            "to keep the program's data/ and var/ on a disk, also mount a volume at {root}/{DISK}"
        ),
        "or accept a disk with the variable KUBESUP_CACHE_SECRETS=true".to_owned(),
    ]);
    Some(finding.with_key(target.subject.container_field("volumeMounts")))
}
